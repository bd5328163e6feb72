package headroom;

import java.time.Duration;
import java.util.OptionalLong;

/** What a key has used of one limit. */
public final class Usage {
    /** How far a figure may be off. */
    public enum Accuracy {
        /** It is what callers were told. */
        EXACT,
        /** It is off by at most what the key sent during incidents, plus units that are preallocated or lent. */
        BRIEF,
        /** A node or region is away or late. Ask again. */
        PENDING,
        /** It may be off by any amount. */
        LOSS
    }

    private final Fields fields;

    Usage(Fields fields) {
        this.fields = fields;
    }

    public String name() {
        return fields.text("name").orElse("");
    }

    /** It may exceed the limit. It says nothing if the limit is {@link #strict}. */
    public long used() {
        return fields.number("used").orElse(0);
    }

    public long limit() {
        return fields.number("limit").orElse(0);
    }

    /** It is negative for a quota per lifetime. */
    public Duration resetAfter() {
        return fields.millis("reset_after_ms");
    }

    /** What was used in the last period, if the limit has {@code keep_previous} and the total is known. */
    public OptionalLong previous() {
        return fields.number("previous");
    }

    /** Whether it is a strict cap over several regions, whose total no region knows. */
    public boolean strict() {
        return fields.flag("strict");
    }

    public Accuracy accuracy() {
        return accuracy("accuracy");
    }

    public Accuracy previousAccuracy() {
        return accuracy("previous_accuracy");
    }

    private Accuracy accuracy(String key) {
        // An older node names no class for an estimate, and a newer one may have other classes.
        return switch (fields.flag("estimate") ? fields.text(key).orElse("") : "exact") {
            case "exact" -> Accuracy.EXACT;
            case "brief" -> Accuracy.BRIEF;
            case "pending" -> Accuracy.PENDING;
            default -> Accuracy.LOSS;
        };
    }

    @Override
    public String toString() {
        return name() + ": " + used() + " of " + limit() + " used";
    }
}
