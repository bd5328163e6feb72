package headroom;

import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;

/**
 * The attributes and parameters of a call. It is immutable: each method returns a changed copy. A call ignores the
 * parameters that are not for it, so one request serves for a check and for its refund or report.
 */
public final class Request {
    static final Request EMPTY = of(Map.of());

    private static final Duration MAX_DELAY = Duration.ofMillis(0xffff_ffffL);

    private final Map<String, String> attributes;
    private final Map<String, Object> params;
    private final boolean observed;

    private Request(Map<String, String> attributes, Map<String, Object> params, boolean observed) {
        this.attributes = attributes;
        this.params = params;
        this.observed = observed;
    }

    /** Leaves out the attributes whose value is null. Without any, rules and limits that have no key still apply. */
    public static Request of(Map<String, String> attributes) {
        Map<String, String> present = new HashMap<>(attributes);
        present.values().removeIf(Objects::isNull);
        return new Request(Map.copyOf(present), Map.of(), true);
    }

    public static Request of(String name, String value) {
        return EMPTY.attribute(name, value);
    }

    public Map<String, String> attributes() {
        return attributes;
    }

    /** Sets an attribute, or removes it if the value is null. */
    public Request attribute(String name, String value) {
        return new Request(with(attributes, name, value), params, observed);
    }

    /** The units that the request takes. The default is 1. */
    public Request cost(long units) {
        return param("cost", units);
    }

    /** The only limits that apply. Without a name, all do. */
    public Request limits(String... names) {
        return limits(List.of(names));
    }

    public Request limits(Collection<String> names) {
        return param("limits", names.isEmpty() ? null : List.copyOf(names));
    }

    /** Makes a call that is repeated within a minute get its first answer. The client's own retries need none. */
    public Request id(String id) {
        return param("id", id);
    }

    /** For a check: denies a request that a leaky bucket would delay for longer. */
    public Request maxDelay(Duration longest) {
        return param("max_delay_ms", millis(longest.compareTo(MAX_DELAY) < 0 ? longest : MAX_DELAY));
    }

    /** For a refund or report: the time since the check was sent, so that nothing is credited to a later period. */
    public Request age(Duration age) {
        return param("age_ms", millis(age));
    }

    /** For the refund of a request that is still waiting out its delay: the rest of that delay. */
    public Request delayLeft(Duration rest) {
        return param("delay_left_ms", millis(rest.plusNanos(999_999)));
    }

    /** For a refund: only the limits whose {@code refund_on} has this HTTP status give the cost back. */
    public Request status(int status) {
        return param("status", status == HeadroomClient.STATUS_TIMEOUT ? "timeout" : (Object) (long) status);
    }

    /** The attribute {@code path} with its mount or prefix, or null. */
    public Request fullPath(String path) {
        return param("full_path", path);
    }

    /** For a check: a second reading of the attribute {@code path}, or null. It fails if that is limited more. */
    public Request otherPath(String path) {
        return param("other_path", path);
    }

    /** For a check: a second reading of the full path, or null. */
    public Request otherFullPath(String path) {
        return param("other_full_path", path);
    }

    /**
     * For a check: attributes whose value could not be read, each with the reason. If a limit or rule uses one of them,
     * the check fails with that reason.
     */
    public Request invalidAttributes(Map<String, String> reasons) {
        return param("invalid_attributes", reasons.isEmpty() ? null : Map.copyOf(reasons));
    }

    /** Keeps the call from the client's hook. It is for the peeks that middleware makes besides its check. */
    public Request unobserved() {
        return new Request(attributes, params, false);
    }

    boolean isObserved() {
        return observed;
    }

    Map<String, Object> params() {
        return params;
    }

    Request param(String key, Object value) {
        return new Request(attributes, with(params, key, value), observed);
    }

    private static long millis(Duration time) {
        return time.isNegative() ? 0 : time.toMillis();
    }

    private static <V> Map<String, V> with(Map<String, V> map, String key, V value) {
        Map<String, V> changed = new HashMap<>(map);
        changed.compute(key, (name, old) -> value);
        return Map.copyOf(changed);
    }
}
