package headroom.http;

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** How requests are checked. The defaults are those of forward auth. A limiter copies its settings when it is made. */
public final class Settings {
    static final List<String> REQUEST_LINE = List.of("ip", "method", "path", "host");

    final Map<String, List<Source>> attributes = new HashMap<>(Map.of(
            "ip", List.of(Source.header("X-Forwarded-For")), "api_key", List.of(Source.header("X-Api-Key"))));
    Proxies proxies = Proxies.DEFAULT;
    Route route = new Route(1L, List.of());
    Duration maxDelay = Duration.ofSeconds(5);
    boolean sendsXHeaders;
    boolean reports;

    /**
     * Adds an attribute, or gives a default one other sources. The first source that has a value counts, so list only
     * those that the application reads, in its order. With none, nothing is read.
     */
    public Settings attribute(String name, Source... sources) {
        Route.requireName("an attribute", name);
        if (REQUEST_LINE.contains(name) && (sources.length > 1 || sources.length == 1 && !sources[0].isHeader())) {
            throw new IllegalArgumentException("the attribute " + name + " takes one header, which a proxy sets");
        }
        attributes.put(name, List.of(sources));
        return this;
    }

    /**
     * The addresses, networks, "loopback" and "private" whose X-Forwarded-For is believed. By default a peer on
     * loopback or a private network is believed for the last entry. With none, the header is ignored.
     */
    public Settings trustedProxies(String... trusted) {
        proxies = new Proxies(List.of(trusted), false);
        return this;
    }

    /** The only limits that apply. By default all do. */
    public Settings limits(String... names) {
        route = new Route(route.cost(), List.of(names));
        return this;
    }

    /** The units that a request takes. The default is 1. */
    public Settings cost(long cost) {
        route = new Route(cost, route.limits());
        return this;
    }

    /** The longest wait for a leaky bucket. A request that would wait longer is denied. The default is 5 s. */
    public Settings maxDelay(Duration maxDelay) {
        if (maxDelay.isNegative()) {
            throw new IllegalArgumentException("the longest delay must not be negative");
        }
        this.maxDelay = maxDelay;
        return this;
    }

    /** Also sends X-RateLimit-Limit, -Remaining and -Reset. */
    public Settings xRateLimitHeaders(boolean sends) {
        sendsXHeaders = sends;
        return this;
    }

    /** Tells breakers and penalties the status of each admitted request. Limits with refund_on work without it. */
    public Settings report(boolean reports) {
        this.reports = reports;
        return this;
    }

    /** The attributes that have been given sources. It is public for the gateway. */
    public Set<String> attributeNames() {
        return Set.copyOf(attributes.keySet());
    }

    /** What a request has in an attribute's sources. It is public for the gateway. */
    public List<String> values(String attribute, Incoming request) {
        return attributes.getOrDefault(attribute, List.of()).stream()
                .flatMap(source -> source.values(request).stream()).toList();
    }

    Settings copy() {
        Settings copy = new Settings().maxDelay(maxDelay).xRateLimitHeaders(sendsXHeaders).report(reports);
        copy.attributes.putAll(attributes);
        copy.proxies = proxies;
        copy.route = route;
        return copy;
    }
}
