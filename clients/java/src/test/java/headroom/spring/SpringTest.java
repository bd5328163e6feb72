package headroom.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import headroom.http.Caller;
import headroom.junit.HeadroomNode;
import java.net.URI;
import java.net.http.HttpResponse;
import java.net.http.WebSocket;
import java.net.http.WebSocketHandshakeException;
import java.util.Base64;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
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
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.NestedExceptionUtils;

class SpringTest {
    @RegisterExtension
    static final HeadroomNode NODE = HeadroomNode.withLimits("""
            limits:
              - {name: per-key, key: api_key, quota: 2/lifetime, overrides: [{when: {plan: pro}, quota: 100/lifetime}]}
              - {name: per-user, key: user, quota: 100/lifetime}
              - {name: per-address, key: ip, when: {ip: {cidr: 198.51.100.0/24}}, quota: 3/lifetime}
              - {name: jobs, key: api_key, when: {path: /job}, slots: 1, ttl: 1h}
              - {name: logins, key: api_key, when: {path: /login-like}, quota: 1/lifetime}
            """);

    private static final Logger LOG = Logger.getLogger("headroom");
    private static final List<String> WARNINGS = new CopyOnWriteArrayList<>();
    private static ConfigurableApplicationContext application;

    private final Caller caller = callerOf(application, "local.server.port", "/shop");
    private final String[] pro = signedIn("pro-" + caller.key, "secret");
    private final int runsBefore = Shop.RUNS.get();

    @BeforeAll
    static void startOnDefaultSettings() {
        application = start("server.servlet.context-path=/shop", "server.forward-headers-strategy=framework");
        LOG.setFilter(line -> WARNINGS.add(line.getMessage()));
    }

    @AfterAll
    static void stop() {
        application.close();
        LOG.setFilter(null);
    }

    @ParameterizedTest
    @CsvSource({"/plain, 200, 2", "/functional, 200, 2", "/callable, 200, 2", "/actuator/stock, 200, 2",
        "/servlet, 200, 2", "/crash, 500, 2", "/forward, 200, 2", "/logo.txt, 200, 0", "/missing, 404, 0",
        "POST /plain, 405, 0", "/private/plain, 401, 0", "/private/export, 401, 0", "/own/export, 401, 0",
        "/plain;x=y, 400, 0", "POST /login, 302, 0", "/token, 200, 0"})
    void everyLayoutIsCheckedOnce(String line, int status, int runs) {
        assertEquals(List.of(status, status, 429, 429), caller.statuses(4, line, "Accept", "application/json"));
        assertEquals(runs, Shop.RUNS.get() - runsBefore);
    }

    @Test
    void noHandlerRunsAfterAWrongPassword() {
        assertEquals(List.of(401, 401, 429), caller.statuses(3, "/private/export", signedIn("pro", "wrong")));
        assertEquals(runsBefore, Shop.RUNS.get());
    }

    @ParameterizedTest
    @CsvSource({"/private/plain, 200", "/functional, 200", "/callable, 200", "/actuator/stock, 200", "/servlet, 200",
        "/logo.txt, 200", "/missing, 404", "POST /plain, 405", "/admin, 403", "/crash, 500"})
    void aPayerIsNotDeniedByTheDefaultPlan(String line, int status) {
        assertEquals(Collections.nCopies(4, status), caller.statuses(4, line, pro));
        assertEquals(4, caller.used("per-user", "user", "pro-" + caller.key));
    }

    @Test
    void theCheckFollowsAnInterceptorThatAuthenticates() {
        assertEquals(List.of(200, 200, 200), caller.statuses(3, "/own/export", "X-Plan", "pro"));
        assertEquals(30, caller.used("per-key"));
    }

    @ParameterizedTest
    @CsvSource({"/export, 10, 10", "/reports, 5, 0", "/reports/new, 7, 7", "/free, 0, 0", "/free/crash, 0, 0",
        "/free/forward, 10, 10"})
    void declarationsChooseTheCostAndTheLimits(String path, long ofKey, long ofUser) {
        caller.send(path, pro);
        assertEquals(1, Shop.RUNS.get() - runsBefore);
        assertEquals(List.of(ofKey, ofUser),
                List.of(caller.used("per-key"), caller.used("per-user", "user", "pro-" + caller.key)));
    }

    @ParameterizedTest
    @ValueSource(strings = {"OPTIONS /export", "OPTIONS /own/export"})
    void aPreflightIsCheckedAsIfNothingWereDeclared(String line) {
        assertEquals(List.of(200, 200, 429),
                caller.statuses(3, line, "Origin", "https://app.example", "Access-Control-Request-Method", "GET"));
    }

    @ParameterizedTest
    @CsvSource({"/forward, the handler that forwards", "/token, headroom.address-limits"})
    void aLayoutThatWeakensALimitIsLoggedOnceWithTheCure(String path, String cure) {
        caller.statuses(2, path);
        Caller.until("the cure is logged", () -> WARNINGS.stream().anyMatch(line -> line.contains(cure)));
        assertEquals(1, WARNINGS.stream().filter(line -> line.contains(cure)).count());
    }

    @Test
    void aRefusalKeepsNothingOfTheAnswerButCors() {
        caller.statuses(2, "/plain");
        HttpResponse<String> token = caller.send("/token");
        assertEquals(Optional.of("*"), token.headers().firstValue("Access-Control-Allow-Origin"));
        assertFalse((token.headers().map() + token.body()).contains("a token"));
        HttpResponse<String> login = caller.send("POST /login?username=ann&password=secret");
        assertEquals(429, login.statusCode());
        assertEquals(List.of(), login.headers().allValues("Set-Cookie"));
    }

    @Test
    void anAsyncHandlerHoldsItsSlot() throws InterruptedException {
        for (int i = 0; i < 2; i++) {
            CompletableFuture<HttpResponse<String>> response = caller.start("/job", pro);
            CompletableFuture<String> job = Shop.JOBS.poll(60, TimeUnit.SECONDS);
            assertNotNull(job);
            assertEquals(429, caller.send("/job", pro).statusCode());
            job.complete("done");
            assertEquals("done", response.join().body());
            Caller.until("the slot is free", () -> caller.used("jobs") == 0);
        }
    }

    @Test
    void aWebSocketOfTheContainerIsChecked() {
        URI uri = URI.create("ws://127.0.0.1:" + application.getEnvironment().getProperty("local.server.port")
                + "/shop/socket");
        WebSocket.Builder builder = Caller.HTTP.newWebSocketBuilder().header("X-Api-Key", caller.key);
        WebSocket.Listener silence = new WebSocket.Listener() { };
        builder.buildAsync(uri, silence).join().abort();
        builder.buildAsync(uri, silence).join().abort();
        Throwable refusal = assertThrows(CompletionException.class, builder.buildAsync(uri, silence)::join).getCause();
        assertEquals(429, ((WebSocketHandshakeException) refusal).getResponse().statusCode());
        Caller.until("two sockets have opened", () -> Shop.RUNS.get() - runsBefore >= 2);
        assertEquals(List.of(429, 429, 429), caller.statuses(3, "/plain")); // A third would have opened meanwhile.
        assertEquals(2, Shop.RUNS.get() - runsBefore);
    }

    @Test
    void forwardedHeadersChooseNeitherTheAddressNorThePath() {
        caller.send("/plain", "X-Forwarded-For", "198.51.100.1, 198.51.100.2", "Forwarded", "for=198.51.100.1");
        assertEquals(1, caller.used("per-address", "ip", "198.51.100.2"));
        assertEquals(200, caller.send("/login-like", "X-Forwarded-Prefix", "/other").statusCode());
        assertEquals(1, caller.used("logins"));
    }

    @Test
    void anAddressLimitProtectsAuthenticationAndIsChargedOnce() {
        try (ConfigurableApplicationContext guarded = start("headroom.address-limits=per-address",
                "spring.mvc.servlet.path=/api", "management.server.port=0", "management.server.address=127.0.0.1")) {
            Caller guesser = callerOf(guarded, "local.server.port", "/api");
            String[] payer = {pro[0], pro[1], "X-Forwarded-For", "198.51.100.9"};
            assertEquals(200, guesser.send("/export", payer).statusCode());
            assertEquals(200, guesser.send("/login-like", payer).statusCode());
            assertEquals(List.of(2L, 11L, 1L), List.of(guesser.used("per-address", "ip", "198.51.100.9"),
                    guesser.used("per-key"), guesser.used("logins")));

            int logins = Shop.LOGINS.get();
            payer[1] = signedIn("pro", "wrong")[1];
            assertEquals(List.of(401, 429, 429), callerOf(guarded, "local.server.port", "/api")
                    .statuses(3, "/export", payer));
            assertEquals(1, Shop.LOGINS.get() - logins);

            assertEquals(List.of(200, 200, 429),
                    callerOf(guarded, "local.management.port", "").statuses(3, "/actuator/stock"));
            assertEquals(List.of(200, 200, 429), // A request with an API key is no probe.
                    callerOf(guarded, "local.management.port", "").statuses(3, "/actuator/health"));

            Caller prober = callerOf(guarded, "local.management.port", "");
            String[] spentAddress = {"X-Forwarded-For", "198.51.100.9"};
            assertEquals(429, prober.statusWithoutKey("/actuator/stock", spentAddress));
            assertEquals(200, prober.statusWithoutKey("/actuator/health", spentAddress));
        }
    }

    @Test
    void aMisspeltPropertyStopsTheStart() {
        Exception failure = assertThrows(Exception.class, () -> new SpringApplicationBuilder(
                ClientAutoConfiguration.class).web(WebApplicationType.NONE).run("--headroom.adress-limits=a"));
        assertTrue(NestedExceptionUtils.getMostSpecificCause(failure).getMessage().contains("adress-limits"));
    }

    private static ConfigurableApplicationContext start(String... properties) {
        return new SpringApplicationBuilder(Shop.class).properties(properties).properties(
                "server.address=127.0.0.1", "server.port=0", "server.shutdown=immediate",
                "headroom.nodes=" + NODE.address(), "headroom.timeout=30s", "headroom.fail-mode=closed",
                "headroom.remember-denials=false", "management.endpoints.web.exposure.include=stock,health",
                "spring.cloud.gateway.server.webflux.enabled=false").run();
    }

    private static Caller callerOf(ConfigurableApplicationContext context, String port, String path) {
        return new Caller(context.getEnvironment().getRequiredProperty(port, Integer.class), path, NODE.client());
    }

    private static String[] signedIn(String user, String password) {
        return new String[] {"Authorization",
            "Basic " + Base64.getEncoder().encodeToString((user + ":" + password).getBytes(UTF_8))};
    }
}
