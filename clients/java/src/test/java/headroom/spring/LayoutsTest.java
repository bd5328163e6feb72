package headroom.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import headroom.http.Caller;
import headroom.junit.HeadroomNode;
import jakarta.servlet.Filter;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.time.Duration;
import java.util.Base64;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import java.util.logging.Logger;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.boot.web.servlet.FilterRegistrationBean;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.web.filter.ShallowEtagHeaderFilter;
import org.springframework.web.method.HandlerMethod;
import org.springframework.web.servlet.HandlerInterceptor;
import org.springframework.web.servlet.config.annotation.InterceptorRegistry;
import org.springframework.web.servlet.config.annotation.WebMvcConfigurer;
import org.springframework.web.servlet.mvc.method.annotation.RequestMappingHandlerMapping;
import org.springframework.web.util.ContentCachingResponseWrapper;
import reactor.netty.http.HttpProtocol;
import reactor.netty.http.client.HttpClient;

/** The shop with more parts, each of which a request chooses with the header X-Part. */
class LayoutsTest {
    @RegisterExtension
    static final HeadroomNode NODE = HeadroomNode.withLimits("""
            rules:
              - {name: closed-host, when: {host: admin.example}, action: deny}
              - {name: closed-key, when: {api_key: closed}, action: deny}
              - {name: needs-user, when: {path: /reports/new}, action: require_limit}
            limits:
              - {name: per-key, key: api_key, when: {path: [/plain, /export]}, quota: 2/lifetime,
                 overrides: [{when: {plan: pro}, quota: 100/lifetime}]}
              - {name: per-user, key: user, quota: 100/lifetime}
              - {name: per-address, key: ip, when: {path: /login-like}, quota: 100/lifetime}
            """);

    private static final Logger LOG = Logger.getLogger("headroom");
    private static final List<String> WARNINGS = new CopyOnWriteArrayList<>();
    private static ConfigurableApplicationContext application;

    private final int port = application.getEnvironment().getRequiredProperty("local.server.port", Integer.class);
    private final Caller caller = new Caller(port, "", NODE.client());
    private final String payer =
            "Basic " + Base64.getEncoder().encodeToString(("pro-" + caller.key + ":secret").getBytes(UTF_8));
    private final int runsBefore = Shop.RUNS.get();

    static class Parts implements WebMvcConfigurer {
        @Bean
        FilterRegistrationBean<Filter> partsFilter() {
            Filter etag = new ShallowEtagHeaderFilter();
            FilterRegistrationBean<Filter> filter = new FilterRegistrationBean<>((request, response, chain) -> {
                String part = ((HttpServletRequest) request).getHeader("X-Part");
                if ("etag".equals(part)) {
                    etag.doFilter(request, response, chain);
                } else if ("cache".equals(part)) {
                    var cache = new ContentCachingResponseWrapper((HttpServletResponse) response);
                    chain.doFilter(request, cache);
                    cache.copyBodyToResponse();
                } else if (goesOn("filter", part, (HttpServletResponse) response)) {
                    chain.doFilter(request, response);
                }
            });
            filter.setOrder(0);
            return filter;
        }

        @Bean
        RequestMappingHandlerMapping secondMapping() {
            RequestMappingHandlerMapping mapping = new RequestMappingHandlerMapping() {
                @Override
                protected HandlerMethod getHandlerInternal(HttpServletRequest request) throws Exception {
                    return "mapping".equals(request.getHeader("X-Part")) ? super.getHandlerInternal(request) : null;
                }
            };
            mapping.setOrder(-1);
            return mapping;
        }

        @Override
        public void addInterceptors(InterceptorRegistry registry) {
            registry.addInterceptor(new HandlerInterceptor() {
                @Override
                public boolean preHandle(HttpServletRequest request, HttpServletResponse response, Object handler) {
                    return goesOn("interceptor", request.getHeader("X-Part"), response);
                }
            }).excludePathPatterns("/error");
        }

        private static boolean goesOn(String place, String part, HttpServletResponse response) {
            if ((place + " throws").equals(part)) {
                throw new IllegalStateException(part);
            } else if ((place + " answers").equals(part)) {
                response.setStatus(304);
                return false;
            }
            return true;
        }
    }

    @BeforeAll
    static void startWithAllParts() {
        LOG.setFilter(line -> WARNINGS.add(line.getMessage()));
        application = start("server.forward-headers-strategy=none", "server.http2.enabled=true",
                "headroom.address-limits=per-address");
    }

    @AfterAll
    static void stop() {
        application.close();
        LOG.setFilter(null);
    }

    @Test
    void http2HasAHost() {
        assertEquals(403, status(HttpProtocol.H2C, "/plain", "Host", "Admin.example:8080"));
        assertEquals(200, status(HttpProtocol.H2C, "/plain", "Host", "shop.example"));
    }

    @ParameterizedTest
    @ValueSource(strings = {"etag", "cache", "mapping"})
    void aRefusalArrivesWholeAndRunsNoHandler(String part) {
        assertEquals(List.of(200, 200), caller.statuses(2, "/plain", "X-Part", part));
        assertTrue(caller.start("/plain", "X-Part", part).orTimeout(30, TimeUnit.SECONDS).join()
                .body().contains("over the limit per-key"));
        assertEquals(2, Shop.RUNS.get() - runsBefore);
    }

    @ParameterizedTest
    @CsvSource({"interceptor throws, 500", "interceptor answers, 304", "filter throws, 500", "filter answers, 304"})
    void aPayerKeepsThePlanWithoutAHandler(String part, int status) {
        assertEquals(List.of(status, status, status),
                caller.statuses(3, "/plain", "X-Part", part, "Authorization", payer));
        assertEquals(3, caller.used("per-user", "user", "pro-" + caller.key));
    }

    @Test
    void aUsersLimitSatisfiesRequireLimitBehindAddressLimits() {
        assertEquals(403, caller.send("/reports/new").statusCode());
        assertEquals(200, caller.send("/reports/new", "Authorization", payer).statusCode());
        assertEquals(1, Shop.RUNS.get() - runsBefore);
    }

    @ParameterizedTest
    @ValueSource(strings = {"/plain", "/free", "/servlet", "/private/plain"})
    void aDenyRuleHoldsBehindAddressLimits(String path) {
        assertEquals(403, status(HttpProtocol.HTTP11, path, "X-Api-Key", "closed"));
        assertEquals(runsBefore, Shop.RUNS.get());
    }

    @Test
    void theStartWarnsIfTheContainerOverrulesTrustedProxies() {
        caller.send("/login-like", "X-Forwarded-For", "198.51.100.1");
        assertEquals(1, caller.used("per-address", "ip", "127.0.0.1"));
        assertFalse(hasWarnedOfProxies());
        start().close();
        Caller.until("the cure is logged", LayoutsTest::hasWarnedOfProxies);
    }

    private static boolean hasWarnedOfProxies() {
        return WARNINGS.stream().anyMatch(line -> line.contains("server.forward-headers-strategy"));
    }

    /** Reads the body too. Otherwise the client resets the stream, and Tomcat may close the pooled connection. */
    private int status(HttpProtocol protocol, String path, String header, String value) {
        return HttpClient.create().protocol(protocol).headers(headers -> headers.set(header, value)).get()
                .uri("http://127.0.0.1:" + port + path)
                .responseSingle((response, body) -> body.asString().thenReturn(response.status().code()))
                .block(Duration.ofSeconds(60));
    }

    private static ConfigurableApplicationContext start(String... properties) {
        return new SpringApplicationBuilder(Shop.class, Parts.class).properties(properties).properties(
                "server.address=127.0.0.1", "server.port=0", "server.shutdown=immediate",
                "spring.main.cloud-platform=kubernetes", "headroom.trusted-proxies=",
                "headroom.nodes=" + NODE.address(), "headroom.timeout=30s", "headroom.fail-mode=closed",
                "spring.cloud.gateway.server.webflux.enabled=false").run();
    }
}
