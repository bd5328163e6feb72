package headroom.gateway;

import static org.junit.jupiter.api.Assertions.assertEquals;

import com.sun.net.httpserver.HttpServer;
import headroom.HeadroomClient;
import headroom.http.Caller;
import headroom.http.Refusals;
import headroom.junit.HeadroomNode;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import reactor.core.publisher.Mono;

class GatewayRefusalsTest extends Refusals {
    @RegisterExtension
    static final HeadroomNode NODE = HeadroomNode.withLimits(LIMITS);

    private static final AtomicInteger RUNS = new AtomicInteger();
    private static HttpServer upstream;
    private static ConfigurableApplicationContext gateway;

    static class Hook {
        /** It answers on another thread. */
        @Bean
        GatewayRefusalHook refusals() {
            return (decision, request) -> Mono.justOrEmpty(hook(decision, request.getHeaders().getFirst("X-Hook")))
                    .delayElement(Duration.ofMillis(1));
        }
    }

    @BeforeAll
    static void start() throws IOException {
        upstream = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
        upstream.createContext("/", request -> {
            RUNS.incrementAndGet();
            request.sendResponseHeaders(200, -1);
            request.close();
        });
        upstream.start();
        String route = "spring.cloud.gateway.server.webflux.routes[0].";
        gateway = new SpringApplicationBuilder(GatewayTest.Gateway.class, Hook.class).web(WebApplicationType.REACTIVE)
                .properties("server.address=127.0.0.1", "server.port=0", "server.shutdown=immediate",
                        "headroom.nodes=" + NODE.address(), "headroom.timeout=30s", "headroom.report=true",
                        route + "id=all", route + "predicates[0]=Path=/**",
                        route + "uri=http://127.0.0.1:" + upstream.getAddress().getPort(),
                        route + "filters[0].name=RequestRateLimiter",
                        route + "filters[0].args[headroom.limits]=outer,guesses",
                        route + "filters[1].name=RequestRateLimiter",
                        route + "filters[1].args[headroom.limits]=credits").run();
    }

    @AfterAll
    static void stop() {
        gateway.close();
        upstream.stop(0);
    }

    @Test
    void anAdmittedRequestIsServed() {
        assertEquals(List.of(200, 402, 402), new Caller(port(), "", client()).statuses(3, "/plain"));
    }

    @Override
    protected int port() {
        return gateway.getEnvironment().getRequiredProperty("local.server.port", Integer.class);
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
