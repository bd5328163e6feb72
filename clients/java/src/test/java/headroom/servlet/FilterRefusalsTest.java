package headroom.servlet;

import headroom.HeadroomClient;
import headroom.http.Refusals;
import headroom.http.Settings;
import headroom.junit.HeadroomNode;
import jakarta.servlet.Filter;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.catalina.Context;
import org.apache.catalina.LifecycleException;
import org.apache.catalina.servlets.DefaultServlet;
import org.apache.catalina.startup.Tomcat;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.io.TempDir;

class FilterRefusalsTest extends Refusals {
    @RegisterExtension
    static final HeadroomNode NODE = HeadroomNode.withLimits(LIMITS);

    private static final Tomcat TOMCAT = new Tomcat();
    private static final AtomicInteger RUNS = new AtomicInteger();

    @BeforeAll
    static void start(@TempDir Path folder) throws LifecycleException {
        List<Filter> filters = List.of(
                new RateLimitFilter(NODE.client(), new Settings().limits("outer", "guesses").report(true)),
                (request, response, chain) -> {
                    response.setContentType("text/stale");
                    response.setContentLength(1);
                    chain.doFilter(request, response);
                },
                new RateLimitFilter(NODE.client(), new Settings().limits("credits"))
                        .onRefusal((decision, request) -> hook(decision, request.getHeader("X-Hook"))),
                (request, response, chain) -> RUNS.incrementAndGet());
        TOMCAT.setBaseDir(folder.toString());
        TOMCAT.setPort(0);
        TOMCAT.getConnector().setProperty("address", "127.0.0.1");
        Context context = TOMCAT.addContext("", null);
        context.addServletContainerInitializer((classes, application) -> {
            for (Filter filter : filters) {
                application.addFilter(filter.toString(), filter).addMappingForUrlPatterns(null, true, "/*");
            }
            application.addServlet("files", new DefaultServlet()).addMapping("/");
        }, null);
        TOMCAT.start();
    }

    @AfterAll
    static void stop() throws LifecycleException {
        TOMCAT.stop();
        TOMCAT.destroy();
    }

    @Override
    protected int port() {
        return TOMCAT.getConnector().getLocalPort();
    }

    @Override
    protected HeadroomClient client() {
        return NODE.client();
    }

    @Override
    protected int runs() {
        return RUNS.get();
    }
}
