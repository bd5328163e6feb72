package headroom.servlet;

import headroom.Decision;
import headroom.http.Admission;
import headroom.http.Gate;
import headroom.http.Incoming;
import headroom.http.Refusal;
import headroom.http.Reply;
import headroom.http.Route;
import jakarta.servlet.AsyncEvent;
import jakarta.servlet.AsyncListener;
import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.ServletRequest;
import jakarta.servlet.ServletRequestWrapper;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.TreeMap;
import java.util.function.Function;
import java.util.function.IntFunction;

/**
 * One request over all its dispatches, from its checks to the end of its response. It is public for the integration
 * with Spring; applications use {@link RateLimitFilter}.
 */
public final class Exchange {
    private static final String ATTRIBUTE = Exchange.class.getName();

    private final Admission admission = new Admission();
    private final HttpServletResponse response;
    private final WatchedResponse watched;
    private IntFunction<Refusal> deferredCheck;
    /** Calls the hook that belongs to the latest check. */
    private Function<Decision, Reply> askHook;
    private volatile boolean isInFilter;
    private volatile boolean isListening;
    private volatile boolean isRefused;
    private volatile boolean isReplaced;
    private volatile boolean hasFailed;
    private volatile boolean hasHungUp;

    public Exchange(HttpServletRequest request, HttpServletResponse response) {
        this.response = response;
        watched = new WatchedResponse(response, this, request.getMethod().equals("HEAD"));
        request.setAttribute(ATTRIBUTE, this);
    }

    /** Null unless the request has one. */
    public static Exchange of(ServletRequest request) {
        return (Exchange) request.getAttribute(ATTRIBUTE);
    }

    /** Runs the work of a filter. The outermost filter begins the exchange, and ends it when the response ends. */
    public static void filter(HttpServletRequest request, HttpServletResponse response, FilterChain work)
            throws IOException, ServletException {
        Exchange exchange = of(request);
        if (exchange == null) {
            exchange = new Exchange(request, response);
            exchange.dispatch(request, exchange.watched, work);
        } else if (exchange.isInFilter) {
            work.doFilter(request, response);
        } else {
            exchange.dispatch(request, response, work);
        }
    }

    /**
     * Checks the request and waits out its delay. Returns null if it is admitted.
     *
     * @param mount see {@link Incoming#mount}
     * @param hook is called only if the refusal is then sent
     */
    public Refusal check(Gate gate, HttpServletRequest request, String mount, Map<String, String> identity,
            Route route, RefusalHook hook) {
        askHook = decision -> {
            try {
                return hook.onRefusal(decision, request);
            } catch (Exception failure) {
                gate.warnOfHook(failure);
                return null;
            }
        };
        Refusal refusal = gate.check(read(request, mount), identity, route, admission).join().orElse(null);
        if (refusal == null) {
            admission.headers().forEach(response::setHeader);
        }
        return refusal;
    }

    /**
     * Answers with the refusal, unless that is null. Returns whether the request may go on. The answer may be a
     * filter's wrapper, which passes the refusal on only later.
     */
    public boolean enforce(Refusal refusal, HttpServletResponse answer) throws IOException {
        if (refusal != null) {
            deferredCheck = null;
            isRefused = true;
            write(refusal, answer);
        }
        return !isRefused;
    }

    /**
     * Sets a check that is made if the application answers first, and that gets the answer's status. Its refusal takes
     * the answer's place. Null withdraws it.
     */
    public void defer(IntFunction<Refusal> check) {
        deferredCheck = check;
    }

    public boolean hasDeferredCheck() {
        return deferredCheck != null;
    }

    /** Makes the deferred check, if there is one. False says that the answer has been replaced. */
    public boolean mayAnswer(int status) {
        IntFunction<Refusal> check = deferredCheck;
        deferredCheck = null;
        Refusal refusal = check == null ? null : check.apply(status);
        if (refusal != null) {
            isRefused = true;
            isReplaced = true;
            replaceAnswer(refusal);
        }
        return !isReplaced;
    }

    public boolean isRefused() {
        return isRefused;
    }

    /** Frees the slots, and sends the outcome. Further calls do nothing. */
    public void end() {
        hasHungUp |= watched.hasWriterFailed();
        int status = hasFailed && !hasHungUp ? HttpServletResponse.SC_INTERNAL_SERVER_ERROR : response.getStatus();
        admission.end(status, hasHungUp).join();
        admission.release();
    }

    boolean isReplaced() {
        return isReplaced;
    }

    /** Unless the caller has left: then the slots last as long as the handler. */
    void beforeLastByte() {
        if (!hasHungUp) {
            admission.release();
        }
    }

    void noteHangUp() {
        hasHungUp = true;
    }

    private void dispatch(HttpServletRequest request, HttpServletResponse answer, FilterChain work)
            throws IOException, ServletException {
        boolean hasReturned = false;
        isInFilter = true;
        try {
            work.doFilter(request, answer);
            hasReturned = true;
        } finally {
            isInFilter = false;
            hasFailed |= !hasReturned;
            mayAnswer(hasReturned ? response.getStatus() : HttpServletResponse.SC_INTERNAL_SERVER_ERROR);
            if (!request.isAsyncStarted()) {
                end();
            } else if (!isListening) {
                isListening = true;
                request.getAsyncContext().addListener(new Completion());
            }
        }
    }

    /** Drops the answer's headers, which may hold a session or a token, except those that let a browser read it. */
    private void replaceAnswer(Refusal refusal) {
        if (response.isCommitted()) {
            return;
        }
        Map<String, List<String>> kept = new HashMap<>();
        for (String name : response.getHeaderNames()) {
            if (name.matches("(?i)access-control-.*|vary")) {
                kept.put(name, List.copyOf(response.getHeaders(name)));
            }
        }
        response.reset();
        kept.forEach((name, lines) -> lines.forEach(line -> response.addHeader(name, line)));
        try {
            write(refusal, response);
        } catch (IOException failure) {
            noteHangUp();
        }
    }

    private void write(Refusal refusal, HttpServletResponse answer) throws IOException {
        Reply reply = replyTo(refusal);
        byte[] body = reply.body();
        answer.setStatus(reply.status());
        answer.setContentType(reply.headers().get("Content-Type"));
        reply.headers().forEach(answer::setHeader);
        answer.setContentLength(body.length);
        answer.getOutputStream().write(body);
        answer.flushBuffer();
    }

    private Reply replyTo(Refusal refusal) {
        Reply own = refusal.decisionForHook().map(askHook).orElse(null);
        if (own == null) {
            return refusal.usualReply();
        }
        admission.noteReplaced(refusal);
        return refusal.withHeaders(own);
    }

    /**
     * Takes the address from the container's own request. Spring's ForwardedHeaderFilter puts the first entry of
     * X-Forwarded-For in its place, which any client can choose.
     */
    private static Incoming read(HttpServletRequest request, String mount) {
        HttpServletRequest received = request;
        while (received instanceof ServletRequestWrapper wrapper) {
            received = (HttpServletRequest) wrapper.getRequest();
        }
        Map<String, List<String>> headers = headersOf(request);
        headers.putIfAbsent("Host", List.of(received.getServerName())); // HTTP/2 has :authority in its place.
        return new Incoming(request.getMethod(), received.getRequestURI(), request.getRequestURI(),
                request.getContextPath(), mount, Objects.toString(request.getQueryString(), ""), headers,
                received.getRemoteAddr(), received == request ? headers : headersOf(received));
    }

    private static Map<String, List<String>> headersOf(HttpServletRequest request) {
        Map<String, List<String>> headers = new TreeMap<>(String.CASE_INSENSITIVE_ORDER);
        for (String name : Collections.list(request.getHeaderNames())) {
            headers.computeIfAbsent(name, same -> Collections.list(request.getHeaders(same)));
        }
        return headers;
    }

    private final class Completion implements AsyncListener {
        @Override
        public void onComplete(AsyncEvent event) {
            end();
        }

        @Override
        public void onError(AsyncEvent event) {
            hasHungUp |= event.getThrowable() instanceof IOException;
        }

        @Override
        public void onTimeout(AsyncEvent event) {
            // The status that the container or the application then sets is the outcome.
        }

        @Override
        public void onStartAsync(AsyncEvent event) {
            event.getAsyncContext().addListener(this); // A new cycle forgets its listeners.
        }
    }
}
