package headroom.gateway;

import headroom.HeadroomClient;
import headroom.gateway.FilterFactory.Call;
import headroom.http.Gate;
import headroom.http.Incoming;
import headroom.http.LayoutWarning;
import headroom.http.Route;
import headroom.http.Settings;
import headroom.spring.UserNames;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import java.util.regex.Pattern;
import org.springframework.cloud.gateway.event.FilterArgsEvent;
import org.springframework.cloud.gateway.filter.ratelimit.AbstractRateLimiter;
import org.springframework.cloud.gateway.support.ConfigurationService;
import org.springframework.web.server.ServerWebExchange;
import reactor.core.publisher.Mono;

/**
 * The RateLimiter for the gateway's RequestRateLimiter filter. A check has the attributes of forward auth, the route's
 * id as "route", and the KeyResolver's key as "user". It never blocks.
 */
public final class HeadroomRateLimiter extends AbstractRateLimiter<HeadroomRateLimiter.Config> {
    /** Whether an attribute is read before the gateway's filters, or as the earlier ones have left it. */
    public enum Read { ORIGINAL, FILTERED }

    /** What a route declares, in the filter's arguments {@code headroom.*}. */
    public static final class Config {
        private final Map<String, Read> read = new HashMap<>();
        private Route route = Route.UNDECLARED;
        private String keyAttribute = "user";

        public Long getCost() {
            return route.cost();
        }

        public void setCost(Long cost) {
            route = new Route(cost, route.limits());
        }

        public List<String> getLimits() {
            return route.limits();
        }

        public void setLimits(List<String> limits) {
            route = new Route(route.cost(), limits);
        }

        /** By attribute. The map can be changed. */
        public Map<String, Read> getRead() {
            return read;
        }

        public String getKeyAttribute() {
            return keyAttribute;
        }

        public void setKeyAttribute(String name) {
            Route.requireName("an attribute", name);
            keyAttribute = name;
        }
    }

    private static final String NAME_CURE = "let the KeyResolver return the id of the account";
    private static final Pattern UNKNOWN_ARGUMENT =
            Pattern.compile("(?i)headroom\\.(?!(cost|key[-_]?attribute|read\\..+|limits(\\.\\d+|\\[\\d+])?)$).*");

    private final Gate gate;
    private final Readings readings;
    private final UserNames names = new UserNames(NAME_CURE);
    private final LayoutWarning unfiltered = new LayoutWarning("a filter of your own calls the limiter, which then "
            + "reads the caller's own headers and not those that earlier filters set; use RequestRateLimiter");

    HeadroomRateLimiter(HeadroomClient client, Settings settings, ConfigurationService configuration) {
        this(new Gate(client, settings), new Readings(settings), configuration);
    }

    private HeadroomRateLimiter(Gate gate, Readings readings, ConfigurationService configuration) {
        super(Config.class, "headroom", configuration);
        this.gate = gate;
        this.readings = readings;
    }

    /** Returns a limiter for one filter, which is unaffected by the route's other filters. */
    HeadroomRateLimiter forFilter(String routeId, Config config) {
        readings.requireKnown(routeId, config.read);
        HeadroomRateLimiter limiter = new HeadroomRateLimiter(gate, readings, null);
        limiter.getConfig().put(routeId, config);
        return limiter;
    }

    /** An unknown argument is an error, because a misspelt one could weaken a limit. */
    @Override
    public void onApplicationEvent(FilterArgsEvent event) {
        for (String name : event.getArgs().keySet()) {
            if (UNKNOWN_ARGUMENT.matcher(name).matches()) {
                throw new IllegalArgumentException("the route " + event.getRouteId() + " has the unknown argument "
                        + name
                        + "; there are headroom.cost, headroom.limits, headroom.read.NAME and headroom.key-attribute");
            }
        }
        super.onApplicationEvent(event);
    }

    /** An empty key leaves the attribute to its sources, if it has any. */
    @Override
    public Mono<Response> isAllowed(String routeId, String key) {
        Config config = getConfig().getOrDefault(routeId, new Config());
        Map<String, String> identity = new HashMap<>(Map.of("route", routeId));
        if (!key.isEmpty()) {
            identity.put(config.keyAttribute, key);
        }
        return Mono.deferContextual(context -> {
            Exchange exchange = context.get(Exchange.class);
            if (!context.hasKey(Call.class)) {
                unfiltered.log(routeId);
            }
            Call call = context.getOrDefault(Call.class, new Call(this, exchange.unfiltered));
            Function<String, Incoming> requestFor = readings.choose(routeId, config.read,
                    exchange.read(exchange.unfiltered.getRequest()), exchange.read(call.web().getRequest()));
            return gateFor(call.web(), config.keyAttribute, key)
                    .flatMap(own -> exchange.check(call.filter(), own, requestFor, identity, config.route));
        });
    }

    /** Asking for the user may load a session, so it is done only for a key that may be an object's toString(). */
    private Mono<Gate> gateFor(ServerWebExchange web, String attribute, String key) {
        if (!key.contains("@") && !key.contains("=")) {
            return Mono.just(gate);
        }
        return web.getPrincipal().filter(user -> key.equals(user.getName()) && !names.hasName(user))
                .map(user -> gate.lacking(attribute, "the signed-in account has no name; " + NAME_CURE))
                .defaultIfEmpty(gate);
    }
}
