package headroom.gateway;

import headroom.HeadroomClient;
import headroom.spring.ClientAutoConfiguration;
import headroom.spring.HeadroomProperties;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.autoconfigure.condition.ConditionalOnWebApplication;
import org.springframework.cloud.gateway.filter.GatewayFilterChain;
import org.springframework.cloud.gateway.filter.GlobalFilter;
import org.springframework.cloud.gateway.filter.NettyWriteResponseFilter;
import org.springframework.cloud.gateway.filter.factory.RequestRateLimiterGatewayFilterFactory;
import org.springframework.cloud.gateway.support.ConfigurationService;
import org.springframework.context.annotation.Bean;
import org.springframework.core.Ordered;
import org.springframework.web.server.ServerWebExchange;
import org.springframework.web.server.WebFilter;
import reactor.core.publisher.Mono;

/** It comes before the gateway's own, which offers the RequestRateLimiter filter only if it finds a limiter. */
@AutoConfiguration(after = ClientAutoConfiguration.class,
        beforeName = "org.springframework.cloud.gateway.config.GatewayAutoConfiguration")
@ConditionalOnClass(name = "org.springframework.cloud.gateway.filter.ratelimit.RateLimiter")
@ConditionalOnWebApplication(type = ConditionalOnWebApplication.Type.REACTIVE)
@ConditionalOnProperty(name = {"headroom.enabled", "spring.cloud.gateway.server.webflux.enabled"},
        matchIfMissing = true)
public class HeadroomGatewayAutoConfiguration {
    @Bean
    HeadroomRateLimiter headroomRateLimiter(HeadroomClient client, HeadroomProperties properties,
            ConfigurationService configuration) {
        if (!properties.addressLimits().isEmpty()) {
            throw new IllegalArgumentException("headroom.address-limits is for servlet applications, not a gateway");
        }
        return new HeadroomRateLimiter(client, properties.settings(), configuration);
    }

    /** The gateway makes its factory even if there is another, and only one can have the filter's name. */
    @Bean
    static BeanPostProcessor headroomFilterFactoryReplacer() {
        return new BeanPostProcessor() {
            @Override
            public Object postProcessAfterInitialization(Object bean, String name) {
                return bean.getClass() == RequestRateLimiterGatewayFilterFactory.class
                        ? new FilterFactory((RequestRateLimiterGatewayFilterFactory) bean) : bean;
            }
        };
    }

    @Bean
    WebFilter headroomExchangeFilter(ObjectProvider<GatewayRefusalHook> hooks) {
        GatewayRefusalHook hook = hooks.getIfAvailable();
        return (web, chain) -> Exchange.filter(web, chain, hook);
    }

    @Bean
    GlobalFilter headroomReleasingFilter() {
        return new OrderedFilter(Exchange::releaseBeforeLastBytes, Ordered.HIGHEST_PRECEDENCE);
    }

    @Bean
    GlobalFilter headroomUnwrappingFilter() {
        return new OrderedFilter(ReleasingResponse::unwrap, NettyWriteResponseFilter.WRITE_RESPONSE_FILTER_ORDER + 1);
    }

    private record OrderedFilter(GlobalFilter work, int order) implements GlobalFilter, Ordered {
        @Override
        public Mono<Void> filter(ServerWebExchange web, GatewayFilterChain chain) {
            return work.filter(web, chain);
        }

        @Override
        public int getOrder() {
            return order;
        }
    }
}
