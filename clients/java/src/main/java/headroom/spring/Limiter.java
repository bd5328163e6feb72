package headroom.spring;

import headroom.http.Gate;
import headroom.http.LayoutWarning;
import headroom.http.Refusal;
import headroom.http.Route;
import headroom.servlet.Exchange;
import headroom.servlet.Identity;
import headroom.servlet.RefusalHook;
import jakarta.servlet.DispatcherType;
import jakarta.servlet.Filter;
import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.ServletRequest;
import jakarta.servlet.ServletResponse;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletRequestWrapper;
import jakarta.servlet.http.HttpServletResponse;
import jakarta.servlet.http.HttpUpgradeHandler;
import java.io.IOException;
import java.security.Principal;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Predicate;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.security.authentication.AuthenticationTrustResolverImpl;
import org.springframework.security.core.Authentication;
import org.springframework.security.core.context.SecurityContextHolder;
import org.springframework.util.function.SingletonSupplier;
import org.springframework.web.cors.CorsUtils;

/**
 * Makes a request's one check as late as it can, so that it knows the user and the handler: in the interceptor, or in
 * the last filter before another servlet than Spring's. A request that is answered earlier is checked at that moment.
 */
final class Limiter {
    /** Spring Boot 3 and 4 have this constant in different packages. */
    private static final String DISPATCHER_SERVLET = "dispatcherServlet";
    private static final String NAME_CURE = "give the attribute user with a bean of the type headroom.servlet.Identity";
    private static final String OPEN_RULE = Limiter.class.getName() + ".openRule";
    private static final String KEPT_IDENTITY = Limiter.class.getName() + ".keptIdentity";

    private record Caller(Map<String, String> attributes, boolean lacksName) {
    }

    private final Gate gate;
    private final String mount;
    private final boolean namesUser;
    private final SingletonSupplier<Plans> plans;
    private final SingletonSupplier<Identity> identity;
    private final RefusalHook hook;
    private final UserNames names = new UserNames(NAME_CURE);
    /** Set from a sign-in until its request passes Spring Security, as a token filter may let it. */
    private final ThreadLocal<Boolean> signingIn = new ThreadLocal<>();
    private final LayoutWarning answeredEarly = new LayoutWarning("a filter has served a request before its check, so "
            + "a limit can replace the answer but not prevent the work; name such limits in headroom.address-limits");

    /** The beans are looked up when they are first needed, since they may depend on those that depend on this. */
    Limiter(Gate gate, String mount, boolean namesUser, ObjectProvider<Plans> plans,
            ObjectProvider<Identity> identity, ObjectProvider<RefusalHook> hooks) {
        this.gate = gate;
        this.mount = mount;
        this.namesUser = namesUser;
        this.plans = SingletonSupplier.of(() -> plans.getIfAvailable(() -> user -> null));
        this.identity = SingletonSupplier.of(() -> identity.getIfAvailable(() -> request -> Map.of()));
        var bean = SingletonSupplier.of(() -> hooks.getIfAvailable(() -> (decision, request) -> null));
        this.hook = (decision, request) -> bean.obtain().onRefusal(decision, request);
    }

    void firstFilter(ServletRequest servletRequest, ServletResponse servletResponse, FilterChain chain)
            throws IOException, ServletException {
        HttpServletRequest request = (HttpServletRequest) servletRequest;
        Exchange.filter(request, (HttpServletResponse) servletResponse, (same, response) -> {
            if (request.getDispatcherType() == DispatcherType.REQUEST) {
                defer(request);
            }
            try {
                chain.doFilter(request, response);
            } finally {
                signingIn.remove();
            }
        });
    }

    void noteSignIn() {
        signingIn.set(true);
    }

    /**
     * Checks the limits by address. A require_limit rule sees only those, and the limit that it asks for may need the
     * user. So a rule's denial is left to the later check.
     */
    Filter addressFilter(Gate addressGate, Predicate<HttpServletRequest> isProbe) {
        return (servletRequest, servletResponse, chain) -> {
            HttpServletRequest request = (HttpServletRequest) servletRequest;
            if (isProbe.test(request)) {
                chain.doFilter(request, servletResponse);
                return;
            }
            Exchange.filter(request, (HttpServletResponse) servletResponse, (same, response) -> {
                Exchange exchange = Exchange.of(request);
                Refusal refusal = exchange.check(addressGate, request, "", Map.of(), Route.UNDECLARED, hook);
                if (refusal != null && refusal.isByRule()) {
                    request.setAttribute(OPEN_RULE, true);
                    chain.doFilter(request, response);
                } else if (exchange.enforce(refusal, (HttpServletResponse) response)) {
                    chain.doFilter(request, response);
                }
            });
        };
    }

    /** It comes right after Spring Security, for requests that a later filter answers. */
    void identityFilter(ServletRequest request, ServletResponse response, FilterChain chain)
            throws IOException, ServletException {
        signingIn.remove();
        try {
            chain.doFilter(request, response);
        } finally {
            keepIdentity((HttpServletRequest) request);
        }
    }

    void lastFilter(ServletRequest servletRequest, ServletResponse response, FilterChain chain)
            throws IOException, ServletException {
        HttpServletRequest request = (HttpServletRequest) servletRequest;
        Exchange exchange = Exchange.of(request);
        if (exchange.hasDeferredCheck() && isForSpring(request)) {
            defer(request); // This request has what the filters have added.
        } else if (exchange.hasDeferredCheck()) {
            admit(request, (HttpServletResponse) response, Route.UNDECLARED);
        }
        if (exchange.isRefused()) {
            return;
        }
        try {
            chain.doFilter(request.getHeader("Upgrade") == null ? request : new Handshake(request), response);
        } catch (IOException failure) {
            if (!exchange.isRefused()) { // As by Handshake.
                throw failure;
            }
        } finally {
            keepIdentity(request);
        }
    }

    /** Leaves a request unchecked, unless a rule has denied its check by address. */
    boolean exempt(HttpServletRequest request, HttpServletResponse response) throws IOException {
        if (request.getAttribute(OPEN_RULE) != null) {
            return admit(request, response, new Route(0L, List.of()));
        }
        Exchange.of(request).defer(null);
        return true;
    }

    /** Makes the check, and answers if it refuses. */
    boolean admit(HttpServletRequest request, HttpServletResponse response, Route route) throws IOException {
        Exchange exchange = Exchange.of(request);
        Caller caller = identify(request, !CorsUtils.isPreFlightRequest(request));
        exchange.defer(null);
        return exchange.enforce(check(request, caller, route), response);
    }

    private void defer(HttpServletRequest request) {
        Exchange.of(request).defer(status -> {
            if (status >= 200 && status < 300 && !CorsUtils.isPreFlightRequest(request)) {
                answeredEarly.log(request.getRequestURI());
            }
            return check(request, callerOfAnswer(request, status), Route.UNDECLARED);
        });
    }

    /**
     * A sign-in is checked just as a wrong password is. A user who has spent a quota can then sign in to pay, and a
     * refusal does not tell whether the password was right.
     */
    private Caller callerOfAnswer(HttpServletRequest request, int status) {
        if (signingIn.get() != null && status < 400) {
            return SignIns.withoutUser(() -> identify(request, false));
        }
        return request.getAttribute(KEPT_IDENTITY) instanceof Caller kept ? kept : identify(request, false);
    }

    /** After an exception or an answer without a body, the check comes when the filters have forgotten the user. */
    private void keepIdentity(HttpServletRequest request) {
        if (Exchange.of(request).hasDeferredCheck() && request.getAttribute(KEPT_IDENTITY) == null) {
            request.setAttribute(KEPT_IDENTITY, identify(request, false));
        }
    }

    private Refusal check(HttpServletRequest request, Caller caller, Route route) {
        Gate own = caller.lacksName ? gate.lacking("user", "the signed-in account has no name; " + NAME_CURE) : gate;
        return Exchange.of(request).check(own, request, isForSpring(request) ? mount : "", caller.attributes, route,
                hook);
    }

    /** The application's beans may fail on a request that has not passed authentication. It keeps its own answer. */
    private Caller identify(HttpServletRequest request, boolean isAuthenticated) {
        Map<String, String> attributes = new HashMap<>();
        Principal user = request.getUserPrincipal();
        if (user == null && UserNames.HAS_SECURITY) {
            user = Security.user();
        }
        boolean hasIdentityFailed = false;
        try {
            String plan = user == null ? null : plans.obtain().of(user);
            if (plan != null) {
                attributes.put("plan", plan);
            }
            attributes.putAll(identity.obtain().of(request));
        } catch (RuntimeException failure) {
            if (isAuthenticated) {
                throw failure;
            }
            hasIdentityFailed = true;
        }
        boolean needsName = user != null && namesUser && !attributes.containsKey("user");
        if (needsName && names.hasName(user)) {
            attributes.put("user", user.getName());
            return new Caller(attributes, false);
        }
        return new Caller(attributes, needsName && !hasIdentityFailed);
    }

    /** MockMvc names no servlet. */
    private static boolean isForSpring(HttpServletRequest request) {
        String servlet = request.getHttpServletMapping().getServletName();
        return servlet == null || servlet.isEmpty() || servlet.equals(DISPATCHER_SERVLET);
    }

    /** The container's own filter upgrades the requests of a ServerEndpoint, so that they meet no interceptor. */
    private static final class Handshake extends HttpServletRequestWrapper {
        Handshake(HttpServletRequest request) {
            super(request);
        }

        @Override
        public <T extends HttpUpgradeHandler> T upgrade(Class<T> handler) throws IOException, ServletException {
            if (!Exchange.of(this).mayAnswer(HttpServletResponse.SC_SWITCHING_PROTOCOLS)) {
                throw new IOException("the rate limiter has refused the handshake");
            }
            return super.upgrade(handler);
        }
    }

    /** Knows the user whom Spring Security refuses with 403. It is loaded only if Spring Security is there. */
    private static final class Security {
        static Principal user() {
            Authentication user = SecurityContextHolder.getContext().getAuthentication();
            boolean hasSignedIn = user != null && user.isAuthenticated()
                    && !new AuthenticationTrustResolverImpl().isAnonymous(user);
            return hasSignedIn ? user : null;
        }
    }
}
