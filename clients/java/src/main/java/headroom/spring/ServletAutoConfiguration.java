package headroom.spring;

import headroom.HeadroomClient;
import headroom.http.Gate;
import headroom.http.Settings;
import headroom.servlet.Identity;
import headroom.servlet.RateLimitFilter;
import jakarta.servlet.DispatcherType;
import jakarta.servlet.Filter;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.autoconfigure.condition.ConditionalOnWebApplication;
import org.springframework.boot.autoconfigure.security.SecurityProperties;
import org.springframework.boot.web.servlet.FilterRegistrationBean;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.core.Ordered;
import org.springframework.core.env.Environment;
import org.springframework.web.servlet.handler.MappedInterceptor;

/** Limits every request of a servlet application. */
@AutoConfiguration(after = ClientAutoConfiguration.class)
@ConditionalOnWebApplication(type = ConditionalOnWebApplication.Type.SERVLET)
@ConditionalOnProperty(name = "headroom.enabled", matchIfMissing = true)
public class ServletAutoConfiguration {
    @Bean
    Limiter headroomLimiter(HeadroomClient client, HeadroomProperties properties, Environment environment,
            ObjectProvider<Plans> plans, ObjectProvider<Identity> identity) {
        String mount = environment.getProperty("spring.mvc.servlet.path", "").replaceAll("/+$", "");
        return new Limiter(new Gate(client, properties.settings()), mount,
                !properties.attributes().containsKey("user"), plans, identity);
    }

    @Bean
    FilterRegistrationBean<Filter> headroomFirstFilter(Limiter limiter) {
        FilterRegistrationBean<Filter> first = register("first", limiter::firstFilter, Ordered.HIGHEST_PRECEDENCE);
        first.setDispatcherTypes(DispatcherType.REQUEST, DispatcherType.ASYNC);
        return first;
    }

    @Bean
    FilterRegistrationBean<Filter> headroomAddressFilter(HeadroomClient client, HeadroomProperties properties,
            Environment environment) {
        Settings settings = properties.settings().cost(1).report(false)
                .limits(properties.addressLimits().toArray(String[]::new));
        int securityOrder = environment.getProperty("spring.security.filter.order", Integer.class,
                SecurityProperties.DEFAULT_FILTER_ORDER);
        FilterRegistrationBean<Filter> address = register("address", new RateLimitFilter(client, settings),
                Math.max(securityOrder, Ordered.HIGHEST_PRECEDENCE + 1) - 1);
        address.setEnabled(!properties.addressLimits().isEmpty());
        return address;
    }

    @Bean
    FilterRegistrationBean<Filter> headroomLastFilter(Limiter limiter) {
        return register("last", limiter::lastFilter, Ordered.LOWEST_PRECEDENCE);
    }

    private static FilterRegistrationBean<Filter> register(String name, Filter filter, int order) {
        FilterRegistrationBean<Filter> registration = new FilterRegistrationBean<>(filter);
        registration.setName("headroom-" + name);
        registration.setOrder(order);
        return registration;
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = "org.springframework.web.servlet.DispatcherServlet")
    static class Mvc {
        @Bean
        RateLimitInterceptor headroomInterceptor(Limiter limiter, ListableBeanFactory beans) {
            return new RateLimitInterceptor(limiter, beans);
        }

        @Bean
        MappedInterceptor headroomMappedInterceptor(RateLimitInterceptor interceptor) {
            return interceptor.inEveryMapping();
        }
    }
}
