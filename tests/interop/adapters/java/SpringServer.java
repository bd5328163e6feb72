package adapter;

import com.fasterxml.jackson.databind.JsonNode;
import headroom.servlet.Identity;
import headroom.spring.ClientAutoConfiguration;
import headroom.spring.RateLimit;
import headroom.spring.ServletAutoConfiguration;
import jakarta.servlet.Filter;
import jakarta.servlet.ServletException;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.File;
import java.io.IOException;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.autoconfigure.web.servlet.DispatcherServletAutoConfiguration;
import org.springframework.boot.autoconfigure.web.servlet.ServletWebServerFactoryAutoConfiguration;
import org.springframework.boot.autoconfigure.web.servlet.WebMvcAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.boot.web.context.WebServerApplicationContext;
import org.springframework.boot.web.embedded.tomcat.TomcatServletWebServerFactory;
import org.springframework.context.annotation.Bean;
import org.springframework.core.env.Environment;
import org.springframework.stereotype.Controller;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RequestMapping;

/** Spring Boot, configured by properties. A first instance that names limits is the one before authentication. */
@ImportAutoConfiguration({ServletWebServerFactoryAutoConfiguration.class, DispatcherServletAutoConfiguration.class,
    WebMvcAutoConfiguration.class, ClientAutoConfiguration.class, ServletAutoConfiguration.class})
final class SpringServer {
    /** An annotation's values are constants, so each value of the option route has a class. */
    private static final Map<String, Class<?>> ROUTES = Map.of("{\"cost\":1}", CostOfOne.class,
            "{\"cost\":4}", CostOfFour.class, "{\"cost\":4,\"limits\":[\"accounts\"]}", OnlyAccounts.class);

    static int start(JsonNode options, Path folder) {
        Class<?>[] controllers = {Everything.class};
        if (options.has("route")) {
            controllers = new Class<?>[] {Undeclared.class, ROUTES.get(options.get("route").toString())};
        }
        Map<String, Object> properties = properties(options);
        properties.putAll(Map.of("server.address", "127.0.0.1", "server.port", 0, "server.tomcat.basedir", folder + "",
                "server.servlet.context-path", options.path("mount").asText(), "logging.level.root", "warn",
                "spring.main.banner-mode", "off", "spring.cloud.compatibility-verifier.enabled", false));
        SpringApplicationBuilder builder = new SpringApplicationBuilder(SpringServer.class).sources(controllers)
                .web(WebApplicationType.SERVLET).properties(properties);
        return ((WebServerApplicationContext) builder.run()).getWebServer().getPort();
    }

    private static Map<String, Object> properties(JsonNode options) {
        Map<String, Object> properties = new HashMap<>();
        JsonNode instance = options;
        if (options.has("inner")) {
            properties.put("headroom.address-limits", Application.texts(options.get("limits")));
            instance = options.get("inner");
        }
        Map.of("nodes", "nodes", "timeout_ms", "timeout", "fail", "fail-mode", "token", "token", "tls_ca", "tls-ca",
                "trusted_proxies", "trusted-proxies", "x_ratelimit_headers", "x-rate-limit-headers",
                "max_delay_ms", "max-delay").forEach((option, name) -> set(properties, name, options.get(option)));
        for (String name : new String[] {"limits", "cost", "report"}) {
            set(properties, name, instance.get(name));
        }
        instance.path("attributes").forEachEntry((name, sources) ->
                properties.put("headroom.attributes." + name, String.join(",", Application.sources(sources))));
        return properties;
    }

    private static void set(Map<String, Object> properties, String name, JsonNode value) {
        if (value != null) {
            properties.put("headroom." + name,
                    value.isArray() ? String.join(",", Application.texts(value)) : value.asText());
        }
    }

    @Bean
    TomcatServletWebServerFactory tomcat(Environment environment) {
        TomcatServletWebServerFactory factory = new TomcatServletWebServerFactory();
        factory.setBaseDirectory(environment.getProperty("server.tomcat.basedir", File.class));
        factory.setDocumentRoot(environment.getProperty("server.tomcat.basedir", File.class));
        factory.addConnectorCustomizers(Servers::relax);
        return factory;
    }

    @Bean
    Filter authentication() {
        return (servletRequest, response, chain) -> {
            HttpServletRequest request = (HttpServletRequest) servletRequest;
            if (request.getMethod().equals("GET") && request.getRequestURI().equals("/declared")) {
                if ("401".equals(request.getHeader("X-Test"))) {
                    ((HttpServletResponse) response).sendError(401);
                    return;
                }
                request.setAttribute("account", request.getHeader("X-Api-Key"));
            }
            Application.authenticate(request, response, chain);
        };
    }

    @Bean
    Identity identity() {
        return request -> request.getAttribute("account") instanceof String account
                ? Map.of("account", account) : Map.of();
    }

    @Controller
    static class Everything {
        @RequestMapping("/**")
        void serve(HttpServletRequest request, HttpServletResponse response) throws IOException, ServletException {
            Application.serve(request, response);
        }
    }

    @Controller
    static class Undeclared {
        @RequestMapping("/")
        void serve(HttpServletRequest request, HttpServletResponse response) throws IOException, ServletException {
            Application.serve(request, response);
        }

        @RateLimit(exempt = true)
        @RequestMapping("/exempt")
        void exempt(HttpServletRequest request, HttpServletResponse response) throws IOException, ServletException {
            Application.serve(request, response);
        }
    }

    @Controller
    abstract static class Declared {
        @GetMapping("/declared")
        void serve(HttpServletRequest request, HttpServletResponse response) throws IOException, ServletException {
            Application.serve(request, response);
        }
    }

    @RateLimit(cost = 1)
    static class CostOfOne extends Declared {
    }

    @RateLimit(cost = 4)
    static class CostOfFour extends Declared {
    }

    @RateLimit(cost = 4, limits = "accounts")
    static class OnlyAccounts extends Declared {
    }
}
