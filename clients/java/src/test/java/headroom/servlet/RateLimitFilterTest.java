package headroom.servlet;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;

import headroom.http.Caller;
import headroom.junit.HeadroomNode;
import jakarta.servlet.AsyncContext;
import jakarta.servlet.DispatcherType;
import jakarta.servlet.FilterRegistration;
import jakarta.servlet.ServletException;
import jakarta.servlet.ServletRegistration;
import jakarta.servlet.http.HttpServlet;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.net.http.HttpResponse;
import java.nio.file.Path;
import java.util.EnumSet;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.catalina.Context;
import org.apache.catalina.LifecycleException;
import org.apache.catalina.startup.Tomcat;
import org.apache.tomcat.util.descriptor.web.ErrorPage;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** What the conformance suite does not know of: dispatches, and Tomcat's readings of a path. */
class RateLimitFilterTest {
    @RegisterExtension
    static final HeadroomNode NODE = HeadroomNode.withLimits("""
            limits:
              - {name: all, key: api_key, quota: 100/lifetime}
              - {name: unless-failed, key: api_key, quota: 100/lifetime, refund_on: [5xx]}
              - {name: slot, key: api_key, slots: 1, ttl: 1h}
              - {name: login, key: api_key, when: {path: /login}, quota: 100/lifetime}
              - {name: files, key: api_key, when: {path: "/files/*"}, quota: 100/lifetime}
            """);

    private static final Tomcat TOMCAT = new Tomcat();
    private static final BlockingQueue<AsyncContext> WAITING = new LinkedBlockingQueue<>();
    private static final BlockingQueue<CompletableFuture<Void>> LINGERING = new LinkedBlockingQueue<>();

    private final Caller caller = new Caller(TOMCAT.getConnector().getLocalPort(), "", NODE.client());

    @BeforeAll
    static void start(@TempDir Path folder) throws LifecycleException {
        TOMCAT.setBaseDir(folder.toString());
        TOMCAT.setPort(0);
        TOMCAT.getConnector().setProperty("address", "127.0.0.1");
        Context context = TOMCAT.addContext("/app", null);
        ErrorPage errors = new ErrorPage();
        errors.setLocation("/error");
        context.addErrorPage(errors);
        context.addServletContainerInitializer((classes, application) -> {
            FilterRegistration.Dynamic filter = application.addFilter("headroom", new RateLimitFilter(NODE.client()));
            filter.setAsyncSupported(true);
            filter.addMappingForUrlPatterns(EnumSet.allOf(DispatcherType.class), false, "/*");
            ServletRegistration.Dynamic servlet = application.addServlet("handler", new Handler());
            servlet.setAsyncSupported(true);
            servlet.addMapping("/");
        }, null);
        TOMCAT.start();
    }

    @AfterAll
    static void stop() throws LifecycleException {
        TOMCAT.stop();
        TOMCAT.destroy();
    }

    @ParameterizedTest
    @CsvSource({"/forward, 200, 1", "/dispatch, 200, 1", "/refuse, 404, 1", "/crash, 500, 0", "/timeout, 500, 0"})
    void aRequestIsCheckedOnceOverItsDispatches(String path, int status, long unlessFailed) {
        assertEquals(status, caller.send("/app" + path).statusCode());
        Caller.until("the request has ended",
                () -> caller.used("slot") == 0 && caller.used("unless-failed") == unlessFailed);
        assertEquals(1, caller.used("all"));
    }

    @Test
    void aSlotIsHeldOverTwoAsyncCycles() throws InterruptedException {
        CompletableFuture<HttpResponse<String>> response = caller.start("/app/wait");
        WAITING.poll(60, TimeUnit.SECONDS).dispatch();
        AsyncContext second = WAITING.poll(60, TimeUnit.SECONDS);
        assertEquals(429, caller.send("/app/").statusCode());
        second.complete();
        assertEquals(200, response.join().statusCode());
        Caller.until("the slot is free", () -> caller.used("slot") == 0);
    }

    @ParameterizedTest
    @ValueSource(strings = {"length", "close", "empty"})
    void aSlotIsFreeWhenTheCallerHasTheResponse(String how) throws InterruptedException {
        caller.send("/app/linger?" + how);
        CompletableFuture<Void> handler = LINGERING.poll(60, TimeUnit.SECONDS);
        assertNotNull(handler);
        long used = caller.used("slot");
        handler.complete(null);
        assertEquals(0, used);
    }

    @ParameterizedTest
    @ValueSource(strings = {"/app/login;jsessionid=1", "/app;x=y/login", "/%61pp/%6cogin", "//app//login",
        "/x/../app/login", "/app/../app/login", "/app/./login"})
    void whatTomcatRoutesToAPathCountsForIt(String path) {
        assertEquals("/login", caller.send(path).body());
        assertEquals(1, caller.used("login"));
    }

    /** Spring routes on "/files/../x". */
    @Test
    void dotsLeadOutOfNoLimitHoweverTheContextIsSpelt() {
        assertEquals(List.of(400, 400), List.of(caller.send("/app/files/../x").statusCode(),
                caller.send("/y/../app/files/../x").statusCode()));
    }

    private static final class Handler extends HttpServlet {
        private static final long serialVersionUID = 1;

        @Override
        protected void doGet(HttpServletRequest request, HttpServletResponse response)
                throws IOException, ServletException {
            switch (request.getServletPath()) {
                case "/forward" -> request.getRequestDispatcher("/target").forward(request, response);
                case "/dispatch" -> request.startAsync().dispatch("/target");
                case "/refuse" -> response.sendError(404);
                case "/crash" -> throw new IllegalStateException("as asked");
                case "/timeout" -> request.startAsync().setTimeout(1);
                case "/wait" -> WAITING.add(request.startAsync());
                case "/linger" -> answerAndLinger(request.getQueryString(), response);
                default -> response.getWriter().print(request.getServletPath());
            }
        }

        private static void answerAndLinger(String how, HttpServletResponse response) throws IOException {
            response.setHeader("Connection", "close");
            switch (how) {
                case "length" -> {
                    response.setContentLength(2);
                    response.getWriter().append("ok").flush();
                }
                case "close" -> response.getOutputStream().close();
                default -> {
                    response.setStatus(204);
                    response.flushBuffer();
                }
            }
            CompletableFuture<Void> end = new CompletableFuture<>();
            LINGERING.add(end);
            end.join();
        }
    }
}
