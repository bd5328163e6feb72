package headroom.http;

import static java.nio.charset.StandardCharsets.US_ASCII;

import headroom.Decision;
import java.util.Map;
import java.util.Optional;

/** The answer to a request that is not admitted: an RFC 9457 problem. Its message is the problem's detail. */
@SuppressWarnings("serial") // It never leaves the gate as an exception.
public final class Refusal extends RuntimeException {
    public static final String CONTENT_TYPE = "application/problem+json";

    private static final Map<Integer, String> TITLES = Map.of(400, "Bad Request", 403, "Forbidden",
            429, "Too Many Requests", 500, "Internal Server Error", 503, "Service Unavailable");

    private final int status;
    private final String moreJson;
    private final Map<String, String> headers;
    private final Decision decision;

    private Refusal(int status, String detail, String moreJson, Map<String, String> headers) {
        this(status, detail, moreJson, headers, null);
    }

    private Refusal(int status, String detail, String moreJson, Map<String, String> headers, Decision decision) {
        super(detail, null, false, false);
        this.status = status;
        this.moreJson = moreJson;
        this.headers = headers;
        this.decision = decision;
    }

    static Refusal invalid(String detail) {
        return new Refusal(400, detail, member("code", "INVALID_ARGUMENT"), Map.of());
    }

    static Refusal misconfigured(String detail) {
        return new Refusal(500, detail, member("code", "INTERNAL"), Map.of());
    }

    static Refusal unavailable() {
        return new Refusal(503, "the rate limiter cannot decide now", member("code", "UNAVAILABLE"),
                Map.of("Retry-After", "1"));
    }

    static Refusal denial(Decision decision, Map<String, String> headers) {
        String name = decision.decidedBy().orElse("");
        String more = member("decided_by", name) + ",\"retry_after_ms\":" + decision.retryAfter().toMillis();
        if (decision.reason() != Decision.Reason.NONE) {
            more += member("reason", Bytes.lower(decision.reason().name()));
        }
        return switch (decision.reason()) {
            case RULE -> new Refusal(403, "denied by the rule " + name, more, headers, decision);
            case FULL -> new Refusal(429, "the rate limiter has no room for this request", more, headers, decision);
            default -> new Refusal(429, "over the limit " + name, more, headers, decision);
        };
    }

    public int status() {
        return status;
    }

    /** Whether it is by a deny rule, or by a require_limit rule that found no limit. A node does not tell which. */
    public boolean isByRule() {
        return decision != null && decision.reason() == Decision.Reason.RULE && !decision.degraded();
    }

    /** Present if the application's hook may answer. An outage or a full node must not tell a customer to pay. */
    public Optional<Decision> decisionForHook() {
        return Optional.ofNullable(decision).filter(one -> !one.degraded() && one.reason() != Decision.Reason.FULL);
    }

    public Reply usualReply() {
        return withHeaders(Reply.of(status, CONTENT_TYPE, body()));
    }

    /** Adds the rate limit headers that the reply lacks. */
    public Reply withHeaders(Reply reply) {
        return reply.withDefaults(headers);
    }

    public Map<String, String> headers() {
        return headers;
    }

    public byte[] body() {
        return ("{\"type\":\"about:blank\"" + member("title", TITLES.get(status)) + ",\"status\":" + status
                + member("detail", getMessage()) + moreJson + "}").getBytes(US_ASCII);
    }

    private static String member(String name, String text) {
        StringBuilder json = new StringBuilder(",\"" + name + "\":\"");
        for (char c : text.toCharArray()) {
            boolean isPlain = c >= ' ' && c <= '~' && c != '"' && c != '\\';
            json.append(isPlain ? c : String.format("\\u%04x", (int) c));
        }
        return json + "\"";
    }
}
