package headroom.servlet;

import headroom.HeadroomClient;
import headroom.http.Gate;
import headroom.http.Refusal;
import headroom.http.Route;
import headroom.http.Settings;
import jakarta.servlet.Filter;
import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.ServletRequest;
import jakarta.servlet.ServletResponse;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.util.Map;
import java.util.Objects;
import java.util.UUID;

/**
 * Checks each request once, however often it is dispatched, and passes only admitted ones on. Attributes, response
 * headers and refusals are those of forward auth. Slots are held until the response ends, also an asynchronous one.
 */
public final class RateLimitFilter implements Filter {
    private final String visitedAttribute = RateLimitFilter.class.getName() + "." + UUID.randomUUID();
    private final Gate gate;
    private final Identity identity;
    private volatile RefusalHook hook = (decision, request) -> null;

    public RateLimitFilter(HeadroomClient client) {
        this(client, new Settings());
    }

    public RateLimitFilter(HeadroomClient client, Settings settings) {
        this(client, settings, request -> Map.of());
    }

    public RateLimitFilter(HeadroomClient client, Settings settings, Identity identity) {
        this.gate = new Gate(client, settings);
        this.identity = identity;
    }

    /** Sets the hook that makes the response to a denial, and returns this filter. */
    public RateLimitFilter onRefusal(RefusalHook hook) {
        this.hook = Objects.requireNonNull(hook);
        return this;
    }

    @Override
    public void doFilter(ServletRequest servletRequest, ServletResponse servletResponse, FilterChain chain)
            throws IOException, ServletException {
        HttpServletRequest request = (HttpServletRequest) servletRequest;
        Exchange.filter(request, (HttpServletResponse) servletResponse, (same, response) -> {
            if (admit(request, (HttpServletResponse) response)) {
                chain.doFilter(request, response);
            }
        });
    }

    private boolean admit(HttpServletRequest request, HttpServletResponse response) throws IOException {
        Exchange exchange = Exchange.of(request);
        if (exchange.isRefused() || request.getAttribute(visitedAttribute) != null) {
            return !exchange.isRefused();
        }
        request.setAttribute(visitedAttribute, true);
        Refusal refusal = exchange.check(gate, request, "", identity.of(request), Route.UNDECLARED, hook);
        return exchange.enforce(refusal, response);
    }
}
