package headroom.http;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import headroom.Decision;
import headroom.HeadroomClient;
import headroom.Request;
import java.net.http.HttpResponse;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.logging.Logger;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * What each integration does with a hook for refusals. It checks "outer" and "guesses" first, and then "credits". A
 * request chooses the hook's behaviour with the header X-Hook.
 */
public abstract class Refusals {
    protected static final String LIMITS = """
            limits:
              - {name: credits, key: api_key, quota: 1/year}
              - {name: outer, key: api_key, quota: 100/year, refund_on: [429]}
              - {name: guesses, key: api_key, rate: 100/d,
                 penalty: {within: 10m, on_status: [401], steps: [{after: 1, do: block, for: 15m}]}}
            """;

    private static final Logger LOG = Logger.getLogger("headroom");
    private static final List<String> WARNINGS = new CopyOnWriteArrayList<>();

    protected Caller caller;

    protected abstract int port();

    protected abstract HeadroomClient client();

    /** How often the handler has run. */
    protected abstract int runs();

    public static Reply hook(Decision decision, String behaviour) {
        Reply pay = Reply.json(402, "{\"error\":\"no " + decision.decidedBy().orElseThrow() + " €\"}");
        return switch (String.valueOf(behaviour)) {
            case "declines" -> null;
            case "throws" -> throw new IllegalStateException("a bug");
            case "says 200" -> Reply.json(200, "{}");
            case "says 401" -> Reply.json(401, "{}");
            case "sets headers" -> pay.header("retry-after", "7");
            default -> pay;
        };
    }

    @BeforeAll
    protected static void watchTheLog() {
        WARNINGS.clear();
        LOG.setFilter(line -> WARNINGS.add(line.getMessage()));
    }

    @AfterAll
    protected static void leaveTheLog() {
        LOG.setFilter(null);
    }

    @BeforeEach
    protected void spendTheCredits() {
        caller = new Caller(port(), "", client());
        client().check(Request.of("api_key", caller.key).limits("credits"));
    }

    protected HttpResponse<String> refused(int status, String path, String behaviour) {
        int before = runs();
        HttpResponse<String> response = caller.send(path, "X-Hook", behaviour);
        assertEquals(List.of(status, before), List.of(response.statusCode(), runs()));
        assertTrue(response.headers().firstValue("RateLimit").orElseThrow().startsWith("\"credits\";r=0"));
        assertEquals(1, response.headers().allValues("Retry-After").size());
        return response;
    }

    protected void assertPays(HttpResponse<String> response) {
        assertEquals("{\"error\":\"no credits €\"}", response.body());
        assertEquals(List.of("application/json"), response.headers().allValues("Content-Type"));
    }

    @Test
    protected void emptyCreditsGetThe402() {
        assertPays(refused(402, "/plain", "pays"));
    }

    @Test
    protected void theHooksHeadersReplaceTheUsualOnes() {
        assertEquals(List.of("7"), refused(402, "/plain", "sets headers").headers().allValues("Retry-After"));
    }

    @ParameterizedTest
    @ValueSource(strings = {"declines", "throws", "says 200"})
    protected void aHookThatDeclinesOrFailsGivesTheUsualAnswer(String behaviour) {
        refused(429, "/plain", behaviour);
        Caller.until("a failure is logged", () -> behaviour.equals("declines")
                || WARNINGS.stream().anyMatch(line -> line.contains("onRefusal has failed")));
    }

    @Test
    protected void aBadRequestKeepsTheUsualAnswer() {
        assertEquals(400, caller.send("/plain", "X-Api-Key", "a second one").statusCode());
    }

    @Test
    protected void anEarlierCheckCountsTheUsualStatus() {
        refused(401, "/plain", "says 401");
        Caller.until("the 429 is refunded", () -> caller.used("outer") == 0);
        assertTrue(client().check(Request.of("api_key", caller.key).limits("guesses")).allowed());
    }
}
