package adapter;

import com.fasterxml.jackson.databind.JsonNode;
import headroom.http.Settings;
import headroom.http.Source;
import headroom.servlet.RateLimitFilter;
import jakarta.servlet.DispatcherType;
import jakarta.servlet.Filter;
import jakarta.servlet.FilterRegistration;
import jakarta.servlet.ServletContext;
import jakarta.servlet.ServletException;
import jakarta.servlet.ServletRegistration;
import jakarta.servlet.http.HttpServlet;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.EnumSet;
import java.util.logging.Level;
import java.util.logging.Logger;
import org.apache.catalina.LifecycleException;
import org.apache.catalina.startup.Tomcat;

/** The filter in a bare Tomcat, mapped to every kind of dispatch. */
final class ServletServer {
    private static final Logger TOMCAT_LOG = Logger.getLogger("org.apache");

    private ServletServer() {
    }

    static int start(JsonNode options, Path folder) throws LifecycleException {
        TOMCAT_LOG.setLevel(Level.WARNING);
        Tomcat tomcat = new Tomcat();
        tomcat.setBaseDir(folder.toString());
        tomcat.setPort(0);
        tomcat.getConnector().setProperty("address", "127.0.0.1");
        Servers.relax(tomcat.getConnector());
        tomcat.addContext(options.path("mount").asText(), null)
                .addServletContainerInitializer((classes, context) -> install(context, options), null);
        tomcat.start();
        return tomcat.getConnector().getLocalPort();
    }

    private static void install(ServletContext context, JsonNode options) {
        addFilter(context, "authentication", Application::authenticate);
        addFilter(context, "outer", new RateLimitFilter(Options.client(options).build(), settings(options, options)));
        if (options.has("inner")) {
            addFilter(context, "inner",
                    new RateLimitFilter(Options.client(options).build(), settings(options, options.get("inner"))));
        }
        ServletRegistration.Dynamic servlet = context.addServlet("application", new Handler());
        servlet.setAsyncSupported(true);
        servlet.addMapping("/");
    }

    private static void addFilter(ServletContext context, String name, Filter filter) {
        FilterRegistration.Dynamic registration = context.addFilter(name, filter);
        registration.setAsyncSupported(true);
        registration.addMappingForUrlPatterns(EnumSet.allOf(DispatcherType.class), true, "/*");
    }

    private static Settings settings(JsonNode options, JsonNode instance) {
        Settings settings = new Settings().limits(Application.texts(instance.path("limits")))
                .report(instance.path("report").asBoolean())
                .xRateLimitHeaders(options.path("x_ratelimit_headers").asBoolean());
        instance.path("attributes").forEachEntry((name, sources) -> settings.attribute(name,
                Application.sources(sources).stream().map(Source::of).toArray(Source[]::new)));
        if (instance.has("cost")) {
            settings.cost(instance.get("cost").asLong());
        }
        if (options.has("trusted_proxies")) {
            settings.trustedProxies(Application.texts(options.get("trusted_proxies")));
        }
        if (options.has("max_delay_ms")) {
            settings.maxDelay(Duration.ofMillis(options.get("max_delay_ms").asLong()));
        }
        return settings;
    }

    private static final class Handler extends HttpServlet {
        private static final long serialVersionUID = 1;

        @Override
        protected void service(HttpServletRequest request, HttpServletResponse response)
                throws IOException, ServletException {
            Application.serve(request, response);
        }
    }
}
