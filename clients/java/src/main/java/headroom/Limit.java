package headroom;

import java.time.Duration;
import java.util.Optional;
import java.util.OptionalLong;

/** What one limit says about a request. */
public final class Limit {
    private final Fields fields;
    private final long ageMs;

    Limit(Fields fields, long ageMs) {
        this.fields = fields;
        this.ageMs = ageMs;
    }

    public String name() {
        return fields.text("name").orElse("");
    }

    /** What this limit alone would answer. */
    public boolean allowed() {
        return fields.flag("allowed");
    }

    /** Whether the limit counts, but denies nothing. */
    public boolean shadow() {
        return fields.text("mode").equals(Optional.of("shadow"));
    }

    /** Whether end users should not be shown the limit. */
    public boolean hidden() {
        return fields.flag("hidden");
    }

    /** The amount for this key, after tiers, overrides and penalties. */
    public long limit() {
        return fields.number("limit").orElse(0);
    }

    public long remaining() {
        return fields.number("remaining").orElse(0);
    }

    /** It is negative if waiting does not help. */
    public Duration retryAfter() {
        return fields.countdown("retry_after_ms", ageMs);
    }

    /** The time until all units are available again. It is negative for a quota per lifetime. */
    public Duration resetAfter() {
        return fields.countdown("reset_after_ms", ageMs);
    }

    /** The time that {@link #limit} is for. It is zero for slots and for a quota per lifetime. */
    public Duration window() {
        return resetAfter().isNegative() ? Duration.ZERO : fields.millis("window_ms");
    }

    /** Whether its units return one by one over the window. */
    public boolean refills() {
        return fields.flag("refills");
    }

    /** For a sliding limit that admits, the time until {@link #remaining} grows, or zero if that is not known. */
    public Duration moreAfter() {
        return fields.millis("more_after_ms");
    }

    /** The id of the slots that were taken. */
    public Optional<String> lease() {
        return fields.text("lease");
    }

    /** What this region can admit of a strict cap, whose {@link #remaining} is an estimate over all regions. */
    public OptionalLong regionRemaining() {
        return fields.number("region_remaining");
    }

    /** Whether a global limit denies because this region's share is spent. */
    public boolean share() {
        return fields.flag("share");
    }

    @Override
    public String toString() {
        return name() + ": " + remaining() + " of " + limit() + " left";
    }
}
