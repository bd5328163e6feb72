package headroom.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import headroom.Event;
import headroom.http.Caller;
import headroom.junit.HeadroomNode;
import headroom.servlet.Identity;
import jakarta.servlet.Filter;
import jakarta.servlet.http.HttpServletRequest;
import java.io.IOException;
import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.URI;
import java.net.http.HttpResponse;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Consumer;
import java.util.logging.Logger;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.MethodOrderer;
import org.junit.jupiter.api.Order;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestMethodOrder;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.boot.SpringBootVersion;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.boot.web.servlet.FilterRegistrationBean;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Primary;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;
import org.springframework.security.authentication.UsernamePasswordAuthenticationToken;
import org.springframework.security.config.annotation.web.builders.HttpSecurity;
import org.springframework.security.core.context.SecurityContextHolder;
import org.springframework.security.web.SecurityFilterChain;
import org.springframework.security.web.access.intercept.AuthorizationFilter;
import org.springframework.security.web.authentication.preauth.RequestHeaderAuthenticationFilter;

/** The shop with accounts of its own, services, and Kubernetes' probes. */
@TestMethodOrder(MethodOrderer.OrderAnnotation.class)
class AccountsAndProbesTest {
    @RegisterExtension
    static final HeadroomNode NODE = HeadroomNode.withLimits("""
            limits:
              - {name: per-user, key: user, when: {path: {not: /functional}}, quota: 2/lifetime}
              - {name: per-address, key: ip, when: {ip: {cidr: 198.51.100.0/24}}, quota: 3/lifetime}
              - {name: per-login, key: login, quota: 3/lifetime}
              - {name: one, key: api_key, when: {path: [/callable, /logo.txt, /missing]}, slots: 1, ttl: 1h}
            """);

    private static final Logger LOG = Logger.getLogger("headroom");
    private static final List<String> WARNINGS = new CopyOnWriteArrayList<>();
    private static final AtomicInteger CALLS = new AtomicInteger();
    private static ConfigurableApplicationContext application;

    private final Caller caller = new Caller(
            application.getEnvironment().getRequiredProperty("local.server.port", Integer.class), "/shop",
            NODE.client());
    private final String signIn = "POST /login?username=" + caller.key + "&password=";

    static class Account {
    }

    static class Entity {
        private final String id;

        Entity(String id) {
            this.id = id;
        }

        @Override
        public boolean equals(Object other) {
            return other instanceof Entity entity && id.equals(entity.id);
        }

        @Override
        public int hashCode() {
            return id.hashCode();
        }
    }

    record PrintableAccount(String id) {
    }

    /** It is behind a proxy that has only its interface. */
    static class Mailer implements Runnable {
        @Async
        @Override
        @RateLimit(cost = 5)
        public void run() {
            Shop.run();
        }
    }

    @RateLimit(cost = 5)
    static class Archive {
    }

    @EnableAsync
    static class Parts {
        @Bean
        FilterRegistrationBean<Filter> tokenFilter() {
            FilterRegistrationBean<Filter> filter = new FilterRegistrationBean<>((request, response, chain) -> {
                String token = ((HttpServletRequest) request).getHeader("X-Token");
                if (token != null) {
                    Object account = switch (token) {
                        case "nameless" -> new Account();
                        case "entity-1", "entity-2" -> new Entity(token);
                        default -> new PrintableAccount(token);
                    };
                    SecurityContextHolder.getContext().setAuthentication(
                            UsernamePasswordAuthenticationToken.authenticated(account, null, List.of()));
                }
                chain.doFilter(request, response);
            });
            filter.setOrder(0);
            return filter;
        }

        /** Its last filter answers, as a token endpoint does. */
        @Bean
        @org.springframework.core.annotation.Order(0)
        SecurityFilterChain singleSignOn(HttpSecurity http) throws Exception {
            RequestHeaderAuthenticationFilter header = new RequestHeaderAuthenticationFilter();
            header.setPrincipalRequestHeader("X-Remote-User");
            header.setExceptionIfHeaderMissing(false);
            header.setApplicationEventPublisher(http.getSharedObject(ApplicationContext.class));
            header.setAuthenticationManager(
                    user -> UsernamePasswordAuthenticationToken.authenticated(user.getName(), null, List.of()));
            Filter answer = (request, response, chain) -> response.getWriter().append("a token").close();
            return http.securityMatcher(request -> request.getRequestURI().contains("/sso/"))
                    .csrf(csrf -> csrf.disable()).formLogin(form -> form.loginProcessingUrl("/sso/login"))
                    .rememberMe(cookie -> cookie.alwaysRemember(true)).addFilter(header)
                    .addFilterAfter(answer, AuthorizationFilter.class).build();
        }

        @Bean
        @Primary
        Identity accounts() {
            return request -> request.getHeader("X-Id") != null ? Map.of("user", request.getHeader("X-Id"))
                    : Collections.singletonMap("login", request.getParameter("username"));
        }

        @Bean
        Consumer<Event> calls() {
            return event -> CALLS.incrementAndGet();
        }
    }

    @BeforeAll
    static void start() {
        assertEquals(System.getProperty("spring-boot.version"), SpringBootVersion.getVersion());
        LOG.setFilter(line -> WARNINGS.add(line.getMessage()));
        application = new SpringApplicationBuilder(Shop.class, Parts.class, Mailer.class, Archive.class).properties(
                "server.address=127.0.0.1", "server.port=0", "server.shutdown=immediate",
                "server.servlet.context-path=/shop", "management.endpoint.health.probes.enabled=true",
                "management.endpoint.health.probes.add-additional-paths=true", "headroom.address-limits=per-address",
                "headroom.nodes=" + NODE.address(), "headroom.timeout=30s", "headroom.fail-mode=closed",
                "spring.cloud.gateway.server.webflux.enabled=false").run();
    }

    @AfterAll
    static void stop() {
        application.close();
        LOG.setFilter(null);
    }

    @Test
    void anAccountWithoutANameIsAnErrorThatNamesTheCure() {
        int runs = Shop.RUNS.get();
        assertEquals(Collections.nCopies(50, 500), caller.statuses(50, "/plain", "X-Token", "nameless"));
        assertEquals(runs, Shop.RUNS.get());
        assertTrue(caller.send("/plain", "X-Token", "nameless").body().contains("headroom.servlet.Identity"));
        awaitWarning("has no name.*Identity");
    }

    @Test
    void aProxyOfAnAccountWithoutANameHasNoName() {
        Account proxy = new Account() {
            @Override
            public String toString() {
                return new Account().toString();
            }
        };
        assertFalse(new UserNames("").hasName(
                UsernamePasswordAuthenticationToken.authenticated(proxy, null, List.of())));
    }

    @Test
    void anAccountNeedsNoNameWithAnIdentityOrWithoutALimitByUser() {
        assertEquals(List.of(200, 200, 429), caller.statuses(3, "/plain", "X-Token", "nameless", "X-Id", caller.key));
        assertEquals(200, caller.send("/functional", "X-Token", "nameless").statusCode());
    }

    @Test
    @Order(0) // Only the first such account is logged.
    void anAccountWithItsOwnTextIsLimitedWithAWarning() {
        assertEquals(List.of(200, 200, 429), caller.statuses(3, "/plain", "X-Token", caller.key));
        awaitWarning("toString.*Identity.*PrintableAccount");
    }

    @Test
    void anAccountWithItsOwnHashCodeIsLimited() {
        assertEquals(List.of(200, 200, 429), caller.statuses(3, "/plain", "X-Token", "entity-1"));
        assertEquals(200, caller.send("/plain", "X-Token", "entity-2").statusCode());
    }

    @Test
    void aPreAuthenticatedRequestIsNoSignIn() {
        assertEquals(List.of(200, 200, 429), caller.statuses(3, "/sso/token", "X-Remote-User", caller.key));
    }

    @Test
    void aRememberedUsersRequestIsNoSignIn() {
        String cookie = caller.send("POST /sso/login?password=secret&username=" + caller.key).headers()
                .allValues("Set-Cookie").stream().filter(line -> line.startsWith("remember-me=")).findFirst()
                .orElseThrow().split(";")[0];
        assertEquals(List.of(200, 200, 429), caller.statuses(3, "/sso/token", "Cookie", cookie));
    }

    @Test
    void theStartWarnsOfDeclarationsOnServicesAndOfNoOthers() {
        awaitWarning("@RateLimit is ignored.*Mailer.run");
        awaitWarning("@RateLimit is ignored.*Archive");
        assertEquals(2, WARNINGS.stream().filter(line -> line.contains("is ignored")).count(), WARNINGS::toString);
    }

    @Test
    void aUserWhoHasSpentTheQuotaSignsInAndReachesAnExemptPage() {
        assertEquals(List.of(200, 200, 429), caller.statuses(3, "/plain", "X-Id", caller.key));
        HttpResponse<String> answer = caller.send(signIn + "secret");
        assertEquals(302, answer.statusCode());
        String session = answer.headers().firstValue("Set-Cookie").orElseThrow().split(";")[0];
        assertEquals(200, caller.send("/free", "Cookie", session).statusCode());
        assertEquals(429, caller.send("/private/plain", "Cookie", session).statusCode());
    }

    @Test
    void afterTooManyWrongPasswordsTheRightOneIsRefusedToo() {
        assertEquals(List.of(302, 302, 302, 429), caller.statuses(4, signIn + "wrong"));
        assertEquals(429, caller.send(signIn + "secret").statusCode());
    }

    @Test
    void wrongPasswordsAreLimitedOnAProbesPath() {
        int logins = Shop.LOGINS.get();
        assertEquals(List.of(401, 401, 401, 429), caller.statuses(4, "/actuator/health/liveness",
                "Authorization", "Basic YTpi", "X-Forwarded-For", "198.51.100.1"));
        assertEquals(3, Shop.LOGINS.get() - logins);
    }

    @Test
    void oneRequestAfterAnotherFindsItsSlotFree() {
        for (String path : List.of("/callable", "/logo.txt", "/missing")) {
            assertEquals(0, Collections.frequency(caller.statuses(30, path), 429), path);
        }
    }

    @Test
    @Order(Integer.MAX_VALUE)
    void probesNeverCallHeadroom() throws IOException {
        NODE.stop();
        for (String path : List.of("/actuator", "/actuator/health/../../plain", "/livez?access_token=guess")) {
            assertEquals(503, probe("GET", path, Map.of()), path);
        }
        for (String header : List.of("X-Api-Key", "Cookie", "X-Secret")) {
            assertEquals(503, probe("GET", "/livez", Map.of(header, "a=guess")), header);
        }
        int calls = CALLS.get();
        for (String path : List.of("/actuator/health", "/actuator/health/liveness", "/actuator/health/readiness",
                "/livez")) {
            assertEquals(200, probe("GET", path, Map.of()), path);
        }
        assertEquals(200, probe("HEAD", "/readyz", Map.of("X-Request-Id", "1")));
        assertEquals(calls, CALLS.get());
    }

    /** Unlike a Caller, it sends no API key. */
    private static int probe(String method, String path, Map<String, String> headers) throws IOException {
        String port = application.getEnvironment().getRequiredProperty("local.server.port");
        URI address = URI.create("http://127.0.0.1:" + port + "/shop" + path);
        HttpURLConnection request = (HttpURLConnection) address.toURL().openConnection(Proxy.NO_PROXY);
        request.setRequestMethod(method);
        request.setRequestProperty("Accept", "*/*");
        headers.forEach(request::setRequestProperty);
        try {
            return request.getResponseCode();
        } finally {
            request.disconnect();
        }
    }

    private static void awaitWarning(String pattern) {
        Caller.until(pattern, () -> WARNINGS.stream().anyMatch(line -> line.matches(".*" + pattern + ".*")));
    }
}
