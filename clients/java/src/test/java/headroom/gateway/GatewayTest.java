package headroom.gateway;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import headroom.gateway.HeadroomRateLimiter.Read;
import headroom.http.Caller;
import headroom.junit.HeadroomNode;
import headroom.spring.RateLimit;
import java.io.IOException;
import java.io.InputStream;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.URI;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandlers;
import java.net.http.WebSocket;
import java.nio.charset.StandardCharsets;
import java.security.Principal;
import java.util.Collections;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.logging.Logger;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.reactivestreams.Publisher;
import org.springframework.boot.SpringBootVersion;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.cloud.gateway.filter.GatewayFilterChain;
import org.springframework.cloud.gateway.filter.factory.rewrite.RewriteFunction;
import org.springframework.cloud.gateway.filter.ratelimit.KeyResolver;
import org.springframework.cloud.gateway.route.RouteLocator;
import org.springframework.cloud.gateway.route.builder.GatewayFilterSpec;
import org.springframework.cloud.gateway.route.builder.RouteLocatorBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.ImportSelector;
import org.springframework.core.type.AnnotationMetadata;
import org.springframework.security.authentication.UsernamePasswordAuthenticationToken;
import org.springframework.security.config.web.server.ServerHttpSecurity;
import org.springframework.security.web.server.SecurityWebFilterChain;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.server.ServerWebExchange;
import reactor.core.publisher.Mono;
import reactor.netty.DisposableServer;

class GatewayTest {
    @RegisterExtension
    static final HeadroomNode NODE = HeadroomNode.withLimits("""
            rules: [{name: closed, when: {path: /closed}, action: deny}]
            limits:
              - {name: per-key, key: api_key, when: {route: all}, quota: 4/lifetime}
              - {name: per-org, key: org, quota: 2/lifetime, overrides: [{when: {plan: pro}, quota: 100/lifetime}]}
              - {name: per-user, key: user, quota: 2/lifetime}
              - {name: sent-path, key: api_key, when: {path: /signed/in}, quota: 100/lifetime}
              - {name: routed-path, key: api_key, when: {path: /in}, quota: 100/lifetime}
              - {name: one, key: api_key, when: {path: "/one/*"}, slots: 1, ttl: 1h}
              - {name: per-team, key: team, when: {route: all}, quota: 100/lifetime}
              - {name: per-address, key: ip, when: {route: all}, quota: 1000/lifetime}
              - {name: unless-failed, key: api_key, quota: 100/lifetime, refund_on: [5xx]}
              - {name: slot, key: api_key, when: {path: [/hold, /queue]}, slots: 2, ttl: 1h}
              - {name: queue, key: api_key, when: {path: /queue}, algorithm: leaky_bucket, rate: 1/s, burst: 5}
            """);

    private static final String BODY = "x".repeat(50_000);
    private static final AtomicInteger RUNS = new AtomicInteger();
    private static final BlockingQueue<HttpExchange> HELD = new LinkedBlockingQueue<>();
    private static final Logger LOG = Logger.getLogger("headroom");
    private static final List<String> WARNINGS = new CopyOnWriteArrayList<>();
    private static DisposableServer sockets;
    private static HttpServer upstream;
    private static ConfigurableApplicationContext gateway;

    private final int port = gateway.getEnvironment().getRequiredProperty("local.server.port", Integer.class);
    private final Caller caller = new Caller(port, "", NODE.client());
    private final int runsBefore = RUNS.get();

    @EnableAutoConfiguration
    @Import(Netty.class)
    static class Gateway {
        @Bean
        KeyResolver team() {
            return web -> Mono.just(Objects.toString(web.getRequest().getHeaders().getFirst("X-Team"), ""));
        }

        @Bean
        SecurityWebFilterChain open(ServerHttpSecurity http) {
            return http.build();
        }
    }

    /** Tomcat is on the class path too. */
    static class Netty implements ImportSelector {
        @Override
        public String[] selectImports(AnnotationMetadata importer) {
            String place = SpringBootVersion.getVersion().startsWith("3.") ? "web.embedded" : "reactor";
            return new String[] {"org.springframework.boot." + place + ".netty.NettyReactiveWebServerFactory"};
        }
    }

    /** Unlike a lambda, it has the erased signatures that versions 4 and 5 of the gateway call. */
    static class Rewrite<T> implements RewriteFunction<T, String> {
        @Override
        public Publisher<String> apply(ServerWebExchange web, T body) {
            return Mono.just("new");
        }
    }

    @RestController
    static class MoreRoutes {
        @RateLimit(cost = 10)
        @GetMapping("/local")
        String local() {
            return "local";
        }

        @Bean
        RouteLocator routes(RouteLocatorBuilder builder, HeadroomRateLimiter limiter) {
            HeadroomRateLimiter.Config bothPaths = new HeadroomRateLimiter.Config();
            bothPaths.getRead().put("path", Read.FILTERED);
            limiter.getConfig().put("signed", bothPaths);
            String uri = "http://127.0.0.1:" + upstream.getAddress().getPort();
            return builder.routes()
                    .route(route -> route.order(-2).path("/twice")
                            .filters(all -> limited(limited(all).filter(MoreRoutes::authenticate))).uri(uri))
                    .route("signed", route -> route.order(-2).path("/signed/**")
                            .filters(all -> limited(all.filter(MoreRoutes::authenticate).stripPrefix(1))).uri(uri))
                    .route(route -> route.order(-2).path("/one/redirect")
                            .filters(all -> limited(all).redirect(302, uri)).uri(uri))
                    .route(route -> route.order(-2).path("/one/custom")
                            .filters(all -> limited(all).setStatus(432)).uri(uri))
                    .route(route -> route.order(-2).path("/one/modified").filters(all -> limited(all)
                            .modifyResponseBody(String.class, String.class, new Rewrite<>())).uri(uri))
                    .route(route -> route.order(-2).path("/one/forward")
                            .filters(MoreRoutes::limited).uri("forward:/local"))
                    .route(route -> route.order(-2).path("/one/socket")
                            .filters(MoreRoutes::limited).uri("ws://127.0.0.1:" + sockets.port()))
                    .route(route -> route.order(-1).path("/one/**").filters(MoreRoutes::limited).uri(uri))
                    .build();
        }

        private static GatewayFilterSpec limited(GatewayFilterSpec filters) {
            return filters.requestRateLimiter(config -> config.setKeyResolver(
                    web -> web.getPrincipal().map(Principal::getName).defaultIfEmpty("")));
        }

        /** The header X-Token stands for credentials, and names the plan. */
        private static Mono<Void> authenticate(ServerWebExchange web, GatewayFilterChain chain) {
            String token = web.getRequest().getHeaders().getFirst("X-Token");
            if (token.equals("nameless")) {
                Principal user = UsernamePasswordAuthenticationToken.authenticated(new Object(), null, List.of());
                return chain.filter(web.mutate().principal(Mono.just(user)).build());
            }
            String org = web.getRequest().getHeaders().getFirst("X-Api-Key");
            return chain.filter(web.mutate().request(own -> own.header("X-Plan", token).header("X-Org", org)).build());
        }
    }

    @BeforeAll
    static void start() throws IOException {
        LOG.setFilter(line -> WARNINGS.add(line.getMessage()));
        sockets = reactor.netty.http.server.HttpServer.create().host("127.0.0.1")
                .handle((request, response) -> response.sendWebsocket((in, out) -> in.receive().then())).bindNow();
        upstream = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
        upstream.createContext("/", request -> {
            RUNS.incrementAndGet();
            switch (request.getRequestURI().getPath()) {
                case "/hold", "/one/hold" -> HELD.add(request);
                case "/fail" -> answer(request, 503);
                case "/one/broken" -> request.close();
                case "/one/sized", "/one/modified" -> answer(request, "text/plain", BODY.length());
                case "/one/chunked" -> answer(request, "text/plain", 0);
                case "/one/events" -> answer(request, "text/event-stream", 0);
                default -> answer(request, 200);
            }
        });
        upstream.start();
        String route = "spring.cloud.gateway.server.webflux.routes[0].";
        gateway = new SpringApplicationBuilder(Gateway.class, MoreRoutes.class).properties(
                "spring.main.web-application-type=reactive",
                "headroom.attributes.plan=X-Plan", "headroom.attributes.org=X-Org",
                "server.address=127.0.0.1", "server.port=0", "server.shutdown=immediate",
                "server.forward-headers-strategy=framework", "headroom.nodes=" + NODE.address(), "headroom.timeout=30s",
                "headroom.fail-mode=closed", route + "id=all", route + "predicates[0]=Path=/**",
                route + "uri=http://127.0.0.1:" + upstream.getAddress().getPort(), route + "filters[0]=Retry=1",
                route + "filters[1].name=RequestRateLimiter", route + "filters[1].args[headroom.cost]=2",
                route + "filters[1].args[headroom.key-attribute]=team").run();
    }

    @AfterAll
    static void stop() {
        sockets.disposeNow();
        gateway.close();
        upstream.stop(0);
        LOG.setFilter(null);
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

    @ParameterizedTest
    @CsvSource({"free, pro, 2", "pro, free, 20"})
    void theRequestIsReadAsEarlierFiltersLeftIt(String plan, String claimed, long admitted) {
        assertEquals(admitted, Collections.frequency(
                caller.statuses(20, "/signed/in", "X-Token", plan, "X-Plan", claimed, "X-Org", "another"), 200));
        assertEquals(List.of(admitted, 0L, admitted, admitted), List.of(caller.used("per-org", "org", caller.key),
                caller.used("per-org", "org", "another"), caller.used("sent-path"), caller.used("routed-path")));
    }

    @Test
    void aSecondFilterWithEqualArgumentsChecksToo() {
        assertEquals(List.of(200, 200, 429), caller.statuses(3, "/twice", "X-Token", "free"));
    }

    @Test
    void anAccountWithoutANameIsAnError() {
        assertEquals(List.of(500, 500, 500), caller.statuses(3, "/signed/in", "X-Token", "nameless"));
        assertEquals(runsBefore, RUNS.get());
        Caller.until("the cure is logged", () -> WARNINGS.toString().contains("KeyResolver"));
    }

    @Test
    void theStartWarnsOfADeclarationUnderWebFlux() {
        Caller.until("the method is named", () -> WARNINGS.toString().contains("MoreRoutes.local()"));
    }

    /** The node is asked directly too, which is quicker than the next request. */
    @ParameterizedTest
    @CsvSource({"/one/empty, 200", "/one/sized, 200", "/one/chunked, 200", "/one/events, 200", "HEAD /one/empty, 200",
        "/one/modified, 200", "/one/redirect, 302", "/one/forward, 200", "/one/custom, 432", "/one/broken, 500"})
    void oneRequestAfterAnotherFindsItsSlotFree(String line, int status) {
        for (int i = 0; i < 20; i++) {
            assertEquals(List.of(status, status), caller.statuses(2, line));
            assertEquals(0, caller.used("one"));
        }
    }

    @ParameterizedTest
    @ValueSource(ints = {0, 2})
    void aSlotIsHeldWhileTheBodyComes(int contentLength) throws InterruptedException, IOException {
        var response = Caller.HTTP.sendAsync(HttpRequest.newBuilder(URI.create("http://127.0.0.1:" + port)
                .resolve("/one/hold")).header("X-Api-Key", caller.key).build(), BodyHandlers.ofInputStream());
        HttpExchange held = HELD.poll(60, TimeUnit.SECONDS);
        held.sendResponseHeaders(200, contentLength);
        held.getResponseBody().write('a');
        held.getResponseBody().flush();
        try (InputStream body = response.orTimeout(60, TimeUnit.SECONDS).join().body()) {
            assertEquals('a', body.read());
            assertEquals(429, caller.send("/one/sized").statusCode());
            held.getResponseBody().write('b');
            held.close();
            assertEquals("b", new String(body.readAllBytes(), StandardCharsets.US_ASCII));
        }
        assertEquals(BODY, caller.send("/one/sized").body());
    }

    @Test
    void aWebSocketHoldsItsSlotOnlyDuringItsHandshake() {
        WebSocket socket = Caller.HTTP.newWebSocketBuilder().header("X-Api-Key", caller.key)
                .buildAsync(URI.create("ws://127.0.0.1:" + port + "/one/socket"), new WebSocket.Listener() { }).join();
        assertEquals(1, caller.used("unless-failed"));
        Caller.until("the slot is free", () -> caller.used("one") == 0);
        socket.abort();
    }

    /** With a length of 0, the body is chunked. */
    private static void answer(HttpExchange request, String type, int length) throws IOException {
        request.getResponseHeaders().set("Content-Type", type);
        request.sendResponseHeaders(200, length);
        request.getResponseBody().write(BODY.getBytes(StandardCharsets.US_ASCII));
        request.close();
    }

    private static void answer(HttpExchange request, int status) throws IOException {
        request.sendResponseHeaders(status, -1);
        request.close();
    }
}
