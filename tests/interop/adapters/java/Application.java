package adapter;

import com.fasterxml.jackson.databind.JsonNode;
import jakarta.servlet.AsyncContext;
import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.ServletRequest;
import jakarta.servlet.ServletResponse;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletRequestWrapper;
import jakarta.servlet.http.HttpServletResponse;
import jakarta.servlet.http.HttpUpgradeHandler;
import jakarta.servlet.http.WebConnection;
import java.io.IOException;
import java.io.OutputStream;
import java.net.Socket;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Enumeration;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.locks.LockSupport;

/** What the suite's application does, for both servers. */
final class Application {
    private Application() {
    }

    static void serve(HttpServletRequest request, HttpServletResponse response) throws IOException, ServletException {
        if (request.getHeader("Upgrade") != null) {
            response.setHeader("Connection", "upgrade");
            response.setHeader("Upgrade", "websocket");
            request.upgrade(Silence.class);
            return;
        }
        String[] test = Objects.toString(request.getHeader("X-Test"), "200").split(":");
        byte[] body = {'o', 'k'};
        switch (test[0]) {
            case "crash" -> throw new IllegalStateException("as asked");
            case "hold" -> {
                AsyncContext async = request.startAsync(request, response);
                async.setTimeout(0);
                async.start(() -> hold(async));
                return;
            }
            case "work" -> {
                try (Socket work = new Socket("127.0.0.1", Integer.parseInt(test[1]))) {
                    work.getInputStream().readAllBytes();
                }
            }
            case "large" -> {
                body = new byte[32 << 20];
                response.setContentLength(body.length);
            }
            default -> response.setStatus(Integer.parseInt(test[0]));
        }
        response.getOutputStream().write(body);
    }

    /** Copies X-Login to X-Api-Key. */
    static void authenticate(ServletRequest request, ServletResponse response, FilterChain chain)
            throws IOException, ServletException {
        String login = ((HttpServletRequest) request).getHeader("X-Login");
        chain.doFilter(login == null ? request : new HttpServletRequestWrapper((HttpServletRequest) request) {
            @Override
            public Enumeration<String> getHeaderNames() {
                List<String> names = new ArrayList<>(Collections.list(super.getHeaderNames()));
                names.add("X-Api-Key");
                return Collections.enumeration(names);
            }

            @Override
            public Enumeration<String> getHeaders(String name) {
                return super.getHeaders(name.equalsIgnoreCase("X-Api-Key") ? "X-Login" : name);
            }
        }, response);
    }

    /** The sources of an attribute in a node file, as texts for Source.of. */
    static List<String> sources(JsonNode sources) {
        if (sources.isArray()) {
            return sources.valueStream().flatMap(source -> sources(source).stream()).toList();
        } else if (sources.isObject()) {
            String kind = sources.fieldNames().next();
            return List.of(kind.equals("bearer") ? kind : kind + ":" + sources.get(kind).asText());
        }
        return sources.isNull() ? List.of() : List.of(sources.asText());
    }

    static String[] texts(JsonNode array) {
        return array.valueStream().map(JsonNode::asText).toArray(String[]::new);
    }

    /** A servlet learns of a hang-up only when a write fails. */
    private static void hold(AsyncContext async) {
        try {
            OutputStream body = async.getResponse().getOutputStream();
            while (true) {
                body.write(new byte[] {'o', 'k'});
                body.flush();
                LockSupport.parkNanos(20_000_000);
            }
        } catch (IOException hangUp) {
            System.err.println("the caller has hung up"); // The container completes the request.
        }
    }

    /** An upgraded connection on which nothing is said. */
    public static final class Silence implements HttpUpgradeHandler {
        @Override
        public void init(WebConnection connection) {
        }

        @Override
        public void destroy() {
        }
    }
}
