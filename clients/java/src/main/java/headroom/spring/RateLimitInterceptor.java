package headroom.spring;

import headroom.http.LayoutWarning;
import headroom.http.Route;
import headroom.servlet.Exchange;
import jakarta.servlet.DispatcherType;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.lang.reflect.AnnotatedElement;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashSet;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Set;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.core.Ordered;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.web.cors.CorsUtils;
import org.springframework.web.method.HandlerMethod;
import org.springframework.web.servlet.HandlerInterceptor;
import org.springframework.web.servlet.config.annotation.InterceptorRegistry;
import org.springframework.web.servlet.config.annotation.WebMvcConfigurer;
import org.springframework.web.servlet.handler.AbstractUrlHandlerMapping;
import org.springframework.web.servlet.handler.MappedInterceptor;
import org.springframework.web.servlet.mvc.method.RequestMappingInfoHandlerMapping;
import org.springframework.web.servlet.mvc.method.annotation.RequestMappingHandlerMapping;

/**
 * Checks a request with what its handler declares.
 *
 * <p>It is installed twice. As a MappedInterceptor bean it reaches every handler mapping, also the actuator's, but runs
 * before the application's interceptors, which may authenticate. So for controllers it waits for its second place,
 * which is after those.
 */
final class RateLimitInterceptor
        implements HandlerInterceptor, WebMvcConfigurer, SmartInitializingSingleton, IgnoredDeclarations.Handlers {
    private static final String DECLARATION = RateLimitInterceptor.class.getName() + ".declaration";
    private static final String UNFILTERED = RateLimitInterceptor.class.getName() + ".unfiltered";

    private record Declaration(Route route, boolean isExempt) {
        static final Declaration NONE = new Declaration(Route.UNDECLARED, false);

        Declaration with(RateLimit inner) {
            if (inner == null) {
                return this;
            }
            Long cost = inner.cost() == RateLimit.INHERITED ? null : inner.cost();
            return new Declaration(route.with(new Route(cost, List.of(inner.limits()))), inner.exempt());
        }
    }

    private final Limiter limiter;
    private final ListableBeanFactory beans;
    /** The handlers of the mappings that have the second place. Another mapping may have equal ones. */
    private final Set<HandlerMethod> controllers = Collections.newSetFromMap(new IdentityHashMap<>());
    private final LayoutWarning missed = new LayoutWarning("a @RateLimit does not count, because its request was "
            + "checked earlier; put it on the handler that forwards, and use only Spring Boot's DispatcherServlet");

    RateLimitInterceptor(Limiter limiter, ListableBeanFactory beans) {
        this.limiter = limiter;
        this.beans = beans;
    }

    MappedInterceptor inEveryMapping() {
        return new MappedInterceptor(null, new HandlerInterceptor() {
            @Override
            public boolean preHandle(HttpServletRequest request, HttpServletResponse response, Object handler)
                    throws IOException {
                boolean waits = handler instanceof HandlerMethod method && Exchange.of(request) != null
                        && controllers.contains(originOf(method));
                return waits || RateLimitInterceptor.this.preHandle(request, response, handler);
            }

            @Override
            public void afterCompletion(HttpServletRequest request, HttpServletResponse response, Object handler,
                    Exception failure) {
                if (request.getAttribute(UNFILTERED) != null) {
                    Exchange.of(request).end();
                }
            }
        });
    }

    /** An application that extends WebMvcConfigurationSupport never calls this. */
    @Override
    public void addInterceptors(InterceptorRegistry registry) {
        registry.addInterceptor(this).order(Ordered.LOWEST_PRECEDENCE);
    }

    @Override
    public void afterSingletonsInstantiated() {
        beans.getBeansOfType(RequestMappingHandlerMapping.class).values().forEach(mapping -> {
            mapping.getHandlerMethods().values().forEach(RateLimitInterceptor::declarationOf); // Fails for a bad one.
            HandlerInterceptor[] interceptors = mapping.getAdaptedInterceptors();
            if (interceptors != null && Arrays.asList(interceptors).contains(this)) {
                mapping.getHandlerMethods().values().forEach(handler -> controllers.add(originOf(handler)));
            }
        });
    }

    @Override
    public Set<AnnotatedElement> handlers() {
        Set<AnnotatedElement> all = new HashSet<>();
        for (var mapping : beans.getBeansOfType(RequestMappingInfoHandlerMapping.class).values()) {
            for (HandlerMethod handler : mapping.getHandlerMethods().values()) {
                all.add(handler.getBeanType());
                all.add(handler.getMethod());
            }
        }
        for (var mapping : beans.getBeansOfType(AbstractUrlHandlerMapping.class).values()) {
            for (Object handler : mapping.getHandlerMap().values()) {
                all.add(handler instanceof String name ? beans.getType(name) : AopUtils.getTargetClass(handler));
            }
        }
        return all;
    }

    @Override
    public boolean preHandle(HttpServletRequest request, HttpServletResponse response, Object handler)
            throws IOException {
        Exchange exchange = Exchange.of(request);
        if (exchange == null) { // The actuator's own port has no filters.
            exchange = new Exchange(request, response);
            request.setAttribute(UNFILTERED, true);
        } else if (!exchange.hasDeferredCheck() && !needsLateCheck(request, handler)) {
            return !exchange.isRefused();
        }
        if (Probes.isProbe(request, handler)) {
            return limiter.exempt(request, response);
        }
        Declaration declared = CorsUtils.isPreFlightRequest(request) ? Declaration.NONE : declarationOf(handler);
        request.setAttribute(DECLARATION, declared);
        return declared.isExempt ? limiter.exempt(request, response) : limiter.admit(request, response, declared.route);
    }

    /** There is no second check. But a forward from an exempt handler to a declared one causes the first. */
    private boolean needsLateCheck(HttpServletRequest request, Object handler) {
        if (request.getDispatcherType() == DispatcherType.ERROR) {
            return false;
        }
        Declaration first = (Declaration) request.getAttribute(DECLARATION);
        Declaration declared = declarationOf(handler);
        if (declared.equals(Declaration.NONE) || declared.equals(first) || declared.isExempt) {
            return false;
        }
        if (first != null && first.isExempt) {
            return true;
        }
        missed.log(handler);
        return false;
    }

    /** The object that a mapping made when it found the method. A request gets a copy of it. */
    private static HandlerMethod originOf(HandlerMethod handler) {
        HandlerMethod source = handler.getResolvedFromHandlerMethod();
        return source == null ? handler : originOf(source);
    }

    private static Declaration declarationOf(Object handler) {
        Class<?> type = handler instanceof HandlerMethod method ? method.getBeanType() : handler.getClass();
        try {
            return Declaration.NONE.with(AnnotatedElementUtils.findMergedAnnotation(type, RateLimit.class))
                    .with(handler instanceof HandlerMethod method ? method.getMethodAnnotation(RateLimit.class) : null);
        } catch (IllegalArgumentException bad) {
            throw new IllegalArgumentException("@RateLimit on " + handler + ": " + bad.getMessage(), bad);
        }
    }
}
