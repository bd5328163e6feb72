package headroom.spring;

import headroom.HeadroomClient;
import headroom.Warnings;
import headroom.http.Gate;
import headroom.http.Settings;
import headroom.servlet.Identity;
import headroom.servlet.RefusalHook;
import jakarta.servlet.DispatcherType;
import jakarta.servlet.Filter;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.autoconfigure.condition.ConditionalOnWebApplication;
import org.springframework.boot.autoconfigure.security.SecurityProperties;
import org.springframework.boot.autoconfigure.web.ServerProperties;
import org.springframework.boot.cloud.CloudPlatform;
import org.springframework.boot.web.servlet.FilterRegistrationBean;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.core.Ordered;
import org.springframework.core.env.Environment;
import org.springframework.util.StringUtils;
import org.springframework.web.servlet.handler.MappedInterceptor;

/** Limits every request of a servlet application. */
@AutoConfiguration(after = ClientAutoConfiguration.class)
@ConditionalOnWebApplication(type = ConditionalOnWebApplication.Type.SERVLET)
@ConditionalOnProperty(name = "headroom.enabled", matchIfMissing = true)
public class ServletAutoConfiguration {
    @Bean
    Limiter headroomLimiter(HeadroomClient client, HeadroomProperties properties, Environment environment,
            ObjectProvider<Plans> plans, ObjectProvider<Identity> identity, ObjectProvider<RefusalHook> hook,
            ObjectProvider<ServerProperties> server) {
        if (properties.trustedProxies() != null || properties.attributes().containsKey("ip")) {
            server.ifAvailable(settings -> warnOfContainerProxies(settings, environment));
        }
        String mount = environment.getProperty("spring.mvc.servlet.path", "").replaceAll("/+$", "");
        return new Limiter(new Gate(client, properties.settings()), mount,
                !properties.attributes().containsKey("user"), plans, identity, hook);
    }

    @Bean
    FilterRegistrationBean<Filter> headroomFirstFilter(Limiter limiter) {
        FilterRegistrationBean<Filter> first = register("first", limiter::firstFilter, Ordered.HIGHEST_PRECEDENCE);
        first.setDispatcherTypes(DispatcherType.REQUEST, DispatcherType.ASYNC);
        return first;
    }

    @Bean
    FilterRegistrationBean<Filter> headroomAddressFilter(Limiter limiter, HeadroomClient client,
            HeadroomProperties properties, Environment environment) {
        Settings settings = properties.settings().cost(1).report(false)
                .limits(properties.addressLimits().toArray(String[]::new));
        FilterRegistrationBean<Filter> address = register("address", limiter.addressFilter(new Gate(client, settings)),
                Math.max(securityOrder(environment), Ordered.HIGHEST_PRECEDENCE + 1) - 1);
        address.setEnabled(!properties.addressLimits().isEmpty());
        return address;
    }

    @Bean
    FilterRegistrationBean<Filter> headroomIdentityFilter(Limiter limiter, Environment environment) {
        return register("identity", limiter::identityFilter,
                Math.min(securityOrder(environment), Ordered.LOWEST_PRECEDENCE - 1) + 1);
    }

    @Bean
    FilterRegistrationBean<Filter> headroomLastFilter(Limiter limiter) {
        return register("last", limiter::lastFilter, Ordered.LOWEST_PRECEDENCE);
    }

    private static int securityOrder(Environment environment) {
        return environment.getProperty("spring.security.filter.order", Integer.class,
                SecurityProperties.DEFAULT_FILTER_ORDER);
    }

    /** Under these conditions, Spring Boot lets the container replace the peer's address before any filter runs. */
    private static void warnOfContainerProxies(ServerProperties server, Environment environment) {
        CloudPlatform platform = CloudPlatform.getActive(environment);
        boolean isNative = server.getForwardHeadersStrategy() == null
                ? platform != null && platform.isUsingForwardHeaders()
                : server.getForwardHeadersStrategy() == ServerProperties.ForwardHeadersStrategy.NATIVE;
        ServerProperties.Tomcat.Remoteip valve = server.getTomcat().getRemoteip();
        if (isNative || StringUtils.hasText(valve.getRemoteIpHeader())
                || StringUtils.hasText(valve.getProtocolHeader())) {
            new Warnings().warn("the container believes X-Forwarded-For from private peers, whatever "
                    + "headroom.trusted-proxies and headroom.attributes.ip say",
                    "set server.forward-headers-strategy to none or framework, and no server.tomcat.remoteip.*");
        }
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
