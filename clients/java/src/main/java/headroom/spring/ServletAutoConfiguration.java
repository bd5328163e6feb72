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
    /** Spring Boot 3 and 4 have this constant in different classes. */
    private static final int DEFAULT_SECURITY_ORDER = -100;

    @Bean
    Limiter headroomLimiter(HeadroomClient client, HeadroomProperties properties, Environment environment,
            ObjectProvider<Plans> plans, ObjectProvider<Identity> identity, ObjectProvider<RefusalHook> hook) {
        if (properties.trustedProxies() != null || properties.attributes().containsKey("ip")) {
            warnOfContainerProxies(environment);
        }
        return new Limiter(new Gate(client, properties.settings()), mount(environment),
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
            HeadroomProperties properties, Environment environment, ObjectProvider<Probes> probeBeans) {
        Settings settings = properties.settings().cost(1).report(false)
                .limits(properties.addressLimits().toArray(String[]::new));
        Probes probes = probeBeans.getIfAvailable();
        Filter filter = limiter.addressFilter(new Gate(client, settings),
                request -> probes != null && probes.isProbe(request));
        FilterRegistrationBean<Filter> address = register("address", filter,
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

    private static String mount(Environment environment) {
        return environment.getProperty("spring.mvc.servlet.path", "").replaceAll("/+$", "");
    }

    private static int securityOrder(Environment environment) {
        return environment.getProperty("spring.security.filter.order", Integer.class, DEFAULT_SECURITY_ORDER);
    }

    /** Under these conditions, Spring Boot lets the container replace the peer's address before any filter runs. */
    private static void warnOfContainerProxies(Environment environment) {
        CloudPlatform platform = CloudPlatform.getActive(environment);
        String strategy = environment.getProperty("server.forward-headers-strategy", "").trim();
        boolean isNative = strategy.isEmpty()
                ? platform != null && platform.isUsingForwardHeaders() : strategy.equalsIgnoreCase("native");
        if (isNative || StringUtils.hasText(environment.getProperty("server.tomcat.remoteip.remote-ip-header"))
                || StringUtils.hasText(environment.getProperty("server.tomcat.remoteip.protocol-header"))) {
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
    @ConditionalOnClass(name = "org.springframework.security.web.SecurityFilterChain")
    static class Security {
        @Bean
        SignIns headroomSignIns(Limiter limiter) {
            return new SignIns(limiter);
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = "org.springframework.web.servlet.DispatcherServlet")
    static class Mvc {
        @Bean
        Probes headroomProbes(ListableBeanFactory beans, Environment environment) {
            return new Probes(beans, mount(environment));
        }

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
