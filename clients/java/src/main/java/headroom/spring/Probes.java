package headroom.spring;

import jakarta.servlet.http.HttpServletRequest;
import java.util.Collections;
import java.util.List;
import java.util.Set;
import java.util.regex.Pattern;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.util.function.SingletonSupplier;
import org.springframework.web.method.HandlerMethod;
import org.springframework.web.servlet.mvc.method.RequestMappingInfoHandlerMapping;

/**
 * Recognizes requests to Actuator's health endpoint, on whatever path and port it is. They must not wait for Headroom,
 * or its outage would get the application restarted. A request with credentials is no probe: it may guess a password.
 */
final class Probes {
    /** As /actuator/mappings shows them. The handlers' classes are private, and differ between Boot 3 and 4. */
    private static final Set<String> HANDLERS =
            Set.of("Actuator web endpoint 'health'", "Actuator web endpoint 'health-path'");
    /** What probes, proxies and tracing send. Any other header may hold a credential. */
    private static final Pattern PLAIN_HEADER = Pattern.compile("(?i)host|user-agent|accept(-encoding|-language)?"
            + "|connection|content-length|cache-control|pragma|te|upgrade|http2-settings|via|forwarded|x-real-ip"
            + "|x-forwarded-(for|host|port|proto)|x-request-id|traceparent|tracestate|b3|x-amzn-trace-id"
            + "|(x-b3|x-envoy|l5d)-.*");

    private final SingletonSupplier<List<Pattern>> paths;

    Probes(ListableBeanFactory beans, String mount) {
        paths = SingletonSupplier.of(() -> beans.getBeansOfType(RequestMappingInfoHandlerMapping.class).values()
                .stream().flatMap(mapping -> mapping.getHandlerMethods().entrySet().stream())
                .filter(route -> isHealth(route.getValue()))
                .flatMap(route -> route.getKey().getPatternValues().stream())
                .map(pattern -> plainPaths(mount + pattern)).toList());
    }

    static boolean isProbe(HttpServletRequest request, Object handler) {
        return isHealth(handler) && isAnonymousRead(request);
    }

    /** For a filter, which knows no handler yet. A request that reaches another handler is checked there. */
    boolean isProbe(HttpServletRequest request) {
        String path = request.getRequestURI().substring(request.getContextPath().length());
        return isAnonymousRead(request) && paths.obtain().stream().anyMatch(one -> one.matcher(path).matches());
    }

    private static boolean isHealth(Object handler) {
        return handler instanceof HandlerMethod && HANDLERS.contains(handler.toString());
    }

    private static boolean isAnonymousRead(HttpServletRequest request) {
        boolean isRead = request.getMethod().equals("GET") || request.getMethod().equals("HEAD");
        return isRead && request.getQueryString() == null
                && Collections.list(request.getHeaderNames()).stream().allMatch(PLAIN_HEADER.asMatchPredicate());
    }

    /** The final wildcard stands for no dots or escapes, which could lead elsewhere. */
    private static Pattern plainPaths(String pattern) {
        String prefix = pattern.replaceFirst("/(\\*\\*|\\{\\*\\w+})$", "/");
        return Pattern.compile(Pattern.quote(prefix) + (prefix.equals(pattern) ? "" : "[\\w/-]*"));
    }
}
