package headroom.gateway;

import java.util.Objects;
import org.springframework.beans.BeanUtils;
import org.springframework.cloud.gateway.filter.GatewayFilter;
import org.springframework.cloud.gateway.filter.factory.RequestRateLimiterGatewayFilterFactory;
import org.springframework.web.server.ServerWebExchange;

/**
 * The gateway's RequestRateLimiter, but each filter keeps its own arguments. The gateway gives them to the limiter by
 * the route's id alone, so a route's last filter would switch off the others, and that of default-filters.
 *
 * <p>It also gives the limiter the request as the earlier filters have left it, in the subscriber's context.
 */
final class FilterFactory extends RequestRateLimiterGatewayFilterFactory {
    /** Those of a filter in a route's definition. A route in Java has a plain Config. */
    public static final class Arguments extends Config {
        private final HeadroomRateLimiter.Config headroom = new HeadroomRateLimiter.Config();

        public HeadroomRateLimiter.Config getHeadroom() {
            return headroom;
        }
    }

    /** The filter that calls the limiter, and what it has got. Routes in Java share one limiter among their filters. */
    record Call(Object filter, ServerWebExchange web) {
    }

    FilterFactory(RequestRateLimiterGatewayFilterFactory stock) {
        super(stock.getDefaultRateLimiter(), stock.getDefaultKeyResolver());
        BeanUtils.copyProperties(stock, this); // Later versions of the gateway have more settings.
    }

    @Override
    public String name() {
        return "RequestRateLimiter";
    }

    @Override
    @SuppressWarnings("unchecked") // The gateway binds a new instance of it.
    public Class<Config> getConfigClass() {
        return (Class<Config>) (Class<?>) Arguments.class;
    }

    @Override
    public GatewayFilter apply(Config config) {
        Object limiter = Objects.requireNonNullElse(config.getRateLimiter(), getDefaultRateLimiter());
        if (config instanceof Arguments arguments && limiter instanceof HeadroomRateLimiter shared) {
            config.setRateLimiter(shared.forFilter(config.getRouteId(), arguments.headroom));
        }
        GatewayFilter stock = super.apply(config);
        return (web, chain) -> stock
                .filter(web, next -> chain.filter(next).contextWrite(context -> context.delete(Call.class)))
                .contextWrite(context -> context.put(Call.class, new Call(stock, web)));
    }
}
