package headroom;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/** The answer to a check. A denial is a decision, not an exception. It is immutable. */
public final class Decision {
    // The waits that forward auth gives in the same cases.
    private static final long RETRY_AFTER_OUTAGE_MS = 1000;
    private static final long RETRY_AFTER_FULL_MS = 5000;

    /** What has decided. */
    public enum Reason {
        /** The limits' counters, or the fail mode. */
        NONE,
        RULE,
        CHALLENGE,
        BLOCK,
        /** The node has no room for the request, as after a flood of new keys. */
        FULL
    }

    private final Fields fields;
    private final HeadroomException failure;
    private final boolean remembered;
    private final long ageMs;

    private Decision(Fields fields, HeadroomException failure, boolean remembered, long ageMs) {
        this.fields = fields;
        this.failure = failure;
        this.remembered = remembered;
        this.ageMs = ageMs;
    }

    static Decision of(Fields answer) {
        return new Decision(answer, null, false, 0);
    }

    static Decision ofOutage(boolean allowed, HeadroomException failure) {
        long waitMs = allowed ? 0 : RETRY_AFTER_OUTAGE_MS;
        Fields fields = new Fields(Map.of("allowed", allowed, "degraded", true, "retry_after_ms", waitMs));
        return new Decision(fields, failure, false, 0);
    }

    static Decision ofFullNode() {
        return of(new Fields(Map.of("allowed", false, "reason", "full", "retry_after_ms", RETRY_AFTER_FULL_MS)));
    }

    Decision repeatedAfter(long millis) {
        return new Decision(fields, null, true, millis);
    }

    long rememberMs() {
        return fields.number("remember_ms").orElse(0);
    }

    public boolean allowed() {
        return fields.flag("allowed");
    }

    /** How long an admitted request must wait before it goes on. */
    public Duration delay() {
        return Duration.ofMillis(Math.max(fields.number("delay_ms").orElse(0), 0));
    }

    /** How long to wait after a denial. It is negative if waiting does not help. */
    public Duration retryAfter() {
        return fields.countdown("retry_after_ms", ageMs);
    }

    /** The rule that has decided, or the first enforced limit that denies. */
    public Optional<String> decidedBy() {
        return fields.text("decided_by");
    }

    public Reason reason() {
        return switch (fields.text("reason").orElse("")) {
            case "rule" -> Reason.RULE;
            case "challenge" -> Reason.CHALLENGE;
            case "block" -> Reason.BLOCK;
            case "full" -> Reason.FULL;
            default -> Reason.NONE;
        };
    }

    /** One entry for each limit that applies. A denial leaves out a limit whose owner could not decide. */
    public List<Limit> limits() {
        return fields.list("limits").stream().map(limit -> new Limit(limit, ageMs)).toList();
    }

    /** Whether the request is admitted, and a limit has reached its {@code warn_at}. */
    public boolean warning() {
        return fields.flag("warning");
    }

    /** With a warning, the highest level of {@code warn_at} that is reached, or 0 if the node does not say. */
    public long warningPercent() {
        return fields.number("warning_percent").orElse(0);
    }

    /** Whether a limit has {@code refund_on}, so that a report may give the cost back. */
    public boolean refundable() {
        return fields.flag("refundable");
    }

    /** Whether it was made without full knowledge, because a node or a region was silent. */
    public boolean degraded() {
        return fields.flag("degraded");
    }

    /** Whether the client has repeated a recent denial of the same request, without asking a node. */
    public boolean remembered() {
        return remembered;
    }

    /** Why no node has decided. If it is present, {@link #allowed} comes from the {@link FailMode}. */
    public Optional<HeadroomException> failure() {
        return Optional.ofNullable(failure);
    }

    public Optional<String> node() {
        return fields.text("node");
    }

    public Optional<String> region() {
        return fields.text("region");
    }

    @Override
    public String toString() {
        return "Decision[allowed=" + allowed() + ", decidedBy=" + decidedBy().orElse(null) + ", limits=" + limits()
                + ", failure=" + failure + "]";
    }
}
