package headroom.gateway;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import headroom.http.Caller;
import headroom.junit.HeadroomNode;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.http.HttpResponse;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.boot.web.embedded.netty.NettyReactiveWebServerFactory;
import org.springframework.cloud.gateway.filter.ratelimit.KeyResolver;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.security.config.web.server.ServerHttpSecurity;
import org.springframework.security.web.server.SecurityWebFilterChain;
import reactor.core.publisher.Mono;

class GatewayTest {
    @RegisterExtension
    static final HeadroomNode NODE = HeadroomNode.withLimits("""
            rules: [{name: closed, when: {path: /closed}, action: deny}]
            limits:
              - {name: per-key, key: api_key, quota: 4/lifetime}
              - {name: per-team, key: team, when: {route: all}, quota: 100/lifetime}
              - {name: per-address, key: ip, quota: 1000/lifetime}
              - {name: unless-failed, key: api_key, quota: 100/lifetime, refund_on: [5xx]}
              - {name: slot, key: api_key, when: {path: [/hold, /queue]}, slots: 2, ttl: 1h}
              - {name: queue, key: api_key, when: {path: /queue}, algorithm: leaky_bucket, rate: 1/s, burst: 5}
            """);

    private static final AtomicInteger RUNS = new AtomicInteger();
    private static final BlockingQueue<HttpExchange> HELD = new LinkedBlockingQueue<>();
    private static HttpServer upstream;
    private static ConfigurableApplicationContext gateway;

    private final int port = gateway.getEnvironment().getRequiredProperty("local.server.port", Integer.class);
    private final Caller caller = new Caller(port, "", NODE.client());
    private final int runsBefore = RUNS.get();

    @EnableAutoConfiguration
    static class Gateway {
        @Bean
        KeyResolver team() {
            return web -> Mono.just(Objects.toString(web.getRequest().getHeaders().getFirst("X-Team"), ""));
        }

        @Bean
        SecurityWebFilterChain open(ServerHttpSecurity http) {
            return http.build();
        }

        @Bean
        NettyReactiveWebServerFactory netty() {
            return new NettyReactiveWebServerFactory(); // Tomcat is on the class path too.
        }
    }

    @BeforeAll
    static void start() throws IOException {
        upstream = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
        upstream.createContext("/", request -> {
            RUNS.incrementAndGet();
            switch (request.getRequestURI().getPath()) {
                case "/hold" -> HELD.add(request);
                case "/fail" -> answer(request, 503);
                default -> answer(request, 200);
            }
        });
        upstream.start();
        String route = "spring.cloud.gateway.server.webflux.routes[0].";
        gateway = new SpringApplicationBuilder(Gateway.class).web(WebApplicationType.REACTIVE).properties(
                "server.address=127.0.0.1", "server.port=0", "server.shutdown=immediate",
                "server.forward-headers-strategy=framework", "headroom.nodes=" + NODE.address(), "headroom.timeout=30s",
                "headroom.fail-mode=closed", route + "id=all", route + "predicates[0]=Path=/**",
                route + "uri=http://127.0.0.1:" + upstream.getAddress().getPort(), route + "filters[0]=Retry=1",
                route + "filters[1].name=RequestRateLimiter", route + "filters[1].args[headroom.cost]=2",
                route + "filters[1].args[headroom.key-attribute]=team").run();
    }

    @AfterAll
    static void stop() {
        gateway.close();
        upstream.stop(0);
    }

    @Test
    void aRoutePaysItsCostUntilTheLimitIsSpent() {
        HttpResponse<String> first = caller.send("/", "X-Team", caller.key);
        assertTrue(first.headers().firstValue("RateLimit").orElseThrow().startsWith("\"per-key\";r=2"));
        assertEquals(List.of(200, 429, 429), caller.statuses(3, "/"));
        assertEquals(2, RUNS.get() - runsBefore);
        assertEquals(2, caller.used("per-team", "team", caller.key));
    }

    @Test
    void otherRefusalsHaveTheirOwnStatus() {
        assertEquals(403, caller.send("/closed").statusCode());
        assertEquals(400, caller.send("/", "X-Api-Key", "second").statusCode());
        assertEquals(runsBefore, RUNS.get());
    }

    @Test
    void aClientCannotChooseItsAddress() {
        caller.send("/", "X-Forwarded-For", "198.51.100.1, 198.51.100.2");
        assertEquals(2, caller.used("per-address", "ip", "198.51.100.2"));
    }

    @Test
    void aRetriedFailureIsChargedOnceAndRefunded() {
        assertEquals(503, caller.send("/fail").statusCode());
        assertEquals(2, RUNS.get() - runsBefore);
        assertEquals(2, caller.used("per-key"));
        Caller.until("the cost is refunded", () -> caller.used("unless-failed") == 0);
    }

    @Test
    void slotsAreHeldUntilTheResponseEnds() throws InterruptedException, IOException {
        CompletableFuture<HttpResponse<String>> response = caller.start("/hold");
        HttpExchange held = HELD.poll(60, TimeUnit.SECONDS);
        assertEquals(429, caller.send("/hold").statusCode());
        answer(held, 200);
        assertEquals(200, response.join().statusCode());
        Caller.until("the slot is free", () -> caller.used("slot") == 0);
    }

    @Test
    void aCallerThatHangsUpDuringItsDelayKeepsNoSlot() throws IOException {
        assertEquals(200, caller.send("/queue").statusCode());
        Caller.until("the slot is free", () -> caller.used("slot") == 0);
        try (Socket socket = new Socket("127.0.0.1", port)) {
            socket.getOutputStream().write(("GET /queue HTTP/1.1\r\nHost: x\r\nX-Api-Key: " + caller.key + "\r\n\r\n")
                    .getBytes(StandardCharsets.US_ASCII));
            Caller.until("the request is charged", () -> caller.used("per-key") == 4);
        }
        Caller.until("the slot is free", () -> caller.used("slot") == 0);
    }

    private static void answer(HttpExchange request, int status) throws IOException {
        request.sendResponseHeaders(status, -1);
        request.close();
    }
}
