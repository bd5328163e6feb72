package headroom.http;

import java.util.List;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * What a route declares.
 *
 * @param cost null to keep the limiter's
 * @param limits the only limits that apply, beside any that the limiter names. If neither names any, all apply
 */
public record Route(Long cost, List<String> limits) {
    public static final Route UNDECLARED = new Route(null, List.of());

    private static final long COST_MAX = (1L << 53) - 1;
    private static final int LIMITS_MAX = 32;
    private static final Pattern NAME = Pattern.compile("[A-Za-z0-9_.-]{1,64}");

    /** A mistake of the application would otherwise show only as a 400 for each of its callers. */
    public Route {
        limits = List.copyOf(limits);
        limits.forEach(name -> requireName("a limit", name));
        if (limits.size() > LIMITS_MAX) {
            throw new IllegalArgumentException("a check names at most " + LIMITS_MAX + " limits");
        }
        if (cost != null && (cost < 0 || cost > COST_MAX)) {
            throw new IllegalArgumentException("a cost is from 0 to 2^53 - 1, not " + cost);
        }
    }

    /** The limits of both, at the inner cost if there is one. */
    public Route with(Route inner) {
        return new Route(inner.cost != null ? inner.cost : cost,
                Stream.concat(limits.stream(), inner.limits.stream()).distinct().toList());
    }

    public static void requireName(String of, String name) {
        if (!NAME.matcher(name).matches()) {
            throw new IllegalArgumentException(
                    "the name of " + of + " has 1 to 64 letters, digits or \"_.-\", unlike \"" + name + "\"");
        }
    }
}
