package headroom.gateway;

import headroom.Warnings;
import headroom.gateway.HeadroomRateLimiter.Read;
import headroom.http.Incoming;
import headroom.http.Settings;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Function;

/** Chooses for each attribute whether it is read from the original request, or as earlier filters have left it. */
final class Readings {
    /** Routes rewrite these for the upstream. */
    private static final Set<String> ORIGINAL_BY_DEFAULT = Set.of("api_key", "host", "method", "path");

    private final Settings settings;
    private final Set<String> attributes = new TreeSet<>(ORIGINAL_BY_DEFAULT);
    private final Set<List<String>> warned = ConcurrentHashMap.newKeySet();

    Readings(Settings settings) {
        this.settings = settings;
        attributes.addAll(settings.attributeNames());
        attributes.remove("ip");
    }

    void requireKnown(String routeId, Map<String, Read> choices) {
        for (String name : choices.keySet()) {
            if (!attributes.contains(name)) {
                throw new IllegalArgumentException("the route " + routeId + " has the unknown argument headroom.read."
                        + name + "; the attributes are " + attributes);
            }
        }
    }

    /** Warns once for each route and attribute if a default ignores a value, which may be the key of a limit. */
    Function<String, Incoming> choose(String routeId, Map<String, Read> choices, Incoming original, Incoming filtered) {
        requireKnown(routeId, choices);
        for (String name : attributes) {
            if (choices.containsKey(name)) {
                continue;
            }
            boolean isOriginal = byDefault(name) == Read.ORIGINAL;
            List<String> ignored = settings.values(name, isOriginal ? filtered : original);
            if (!ignored.isEmpty() && !ignored.equals(settings.values(name, isOriginal ? original : filtered))
                    && warned.add(List.of(routeId, name))) {
                new Warnings().warn("a filter of the route " + routeId + " changes " + name
                        + ", and the limiter ignores the " + (isOriginal ? "filter's" : "caller's") + " value",
                        "set the argument headroom.read." + name + " to filtered if the filter authenticates, "
                        + "or to original to use the caller's value");
            }
        }
        return name -> choices.getOrDefault(name, byDefault(name)) == Read.ORIGINAL ? original : filtered;
    }

    private static Read byDefault(String attribute) {
        return ORIGINAL_BY_DEFAULT.contains(attribute) ? Read.ORIGINAL : Read.FILTERED;
    }
}
