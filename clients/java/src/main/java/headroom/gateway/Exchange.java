package headroom.gateway;

import headroom.Decision;
import headroom.http.Admission;
import headroom.http.Gate;
import headroom.http.Incoming;
import headroom.http.Refusal;
import headroom.http.Reply;
import headroom.http.Route;
import java.net.InetSocketAddress;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Function;
import org.springframework.cloud.gateway.filter.GatewayFilterChain;
import org.springframework.cloud.gateway.filter.ratelimit.RateLimiter.Response;
import org.springframework.http.HttpStatus;
import org.springframework.http.HttpStatusCode;
import org.springframework.http.server.reactive.ServerHttpRequest;
import org.springframework.http.server.reactive.ServerHttpRequestDecorator;
import org.springframework.http.server.reactive.ServerHttpResponse;
import org.springframework.http.server.reactive.ServerHttpResponseDecorator;
import org.springframework.web.ErrorResponse;
import org.springframework.web.server.ServerWebExchange;
import org.springframework.web.server.WebFilterChain;
import reactor.core.publisher.Mono;
import reactor.core.scheduler.Scheduler;
import reactor.core.scheduler.Schedulers;
import reactor.netty.http.server.HttpServerRequest;

/**
 * One request, from its checks to the end of its response. A RateLimiter gets neither the request nor its end, so a
 * WebFilter puts this in the subscriber's context.
 */
final class Exchange {
    private record Admitted(Object filter, Map<String, String> identity, Route route) {
    }

    /** As it was before the gateway's filters. */
    final ServerWebExchange unfiltered;

    private final ServerHttpRequest request;
    private final ServerHttpResponse response;
    private final GatewayRefusalHook hook;
    private final Admission admission = new Admission();
    private final Set<Admitted> admitted = ConcurrentHashMap.newKeySet();
    private volatile CompletableFuture<?> lastCheck = CompletableFuture.completedFuture(null);
    private volatile Reply reply;
    private volatile Scheduler eventLoop;
    private boolean hasEnded;

    private Exchange(ServerWebExchange web, GatewayRefusalHook hook) {
        this.hook = hook;
        unfiltered = web;
        request = web.getRequest();
        response = web.getResponse();
    }

    /** The hook may be null. */
    static Mono<Void> filter(ServerWebExchange web, WebFilterChain chain, GatewayRefusalHook hook) {
        Exchange exchange = new Exchange(web, hook);
        return chain.filter(hook == null ? web : web.mutate().response(exchange.new ReplyingResponse()).build())
                .doOnSuccess(none -> exchange.end(exchange.response.getStatusCode(), false))
                .doOnError(error -> exchange.end(error instanceof ErrorResponse known
                        ? known.getStatusCode() : HttpStatus.INTERNAL_SERVER_ERROR, false))
                .doOnCancel(() -> exchange.end(exchange.response.getStatusCode(), true))
                .contextWrite(context -> context.put(Exchange.class, exchange));
    }

    /** The first of the gateway's filters. */
    static Mono<Void> releaseBeforeLastBytes(ServerWebExchange web, GatewayFilterChain chain) {
        return Mono.deferContextual(context -> {
            Exchange exchange = context.getOrDefault(Exchange.class, null);
            if (exchange == null) {
                return chain.filter(web);
            }
            return new ReleasingResponse(web.getResponse(), exchange.admission, () -> exchange.eventLoop)
                    .filter(web, chain);
        });
    }

    /** A request that a Retry filter sends through the same filter again has paid already. */
    synchronized Mono<Response> check(Object filter, Gate gate, Function<String, Incoming> requestFor,
            Map<String, String> identity, Route route) {
        Admitted pass = new Admitted(filter, identity, route);
        if (hasEnded || admitted.contains(pass)) {
            return Mono.just(new Response(!hasEnded, Map.of()));
        }
        eventLoop = findEventLoop();
        CompletableFuture<Optional<Refusal>> check = gate.check(requestFor, identity, route, admission);
        lastCheck = check;
        Mono<Optional<Refusal>> verdict = Mono.fromFuture(check, true)
                .delayUntil(refusal -> refusal.map(one -> askHook(gate, one)).orElseGet(Mono::empty));
        return verdict.publishOn(eventLoop).map(refusal -> {
            if (refusal.isEmpty()) {
                admitted.add(pass);
            } else if (reply == null && refusal.get().status() != HttpStatus.TOO_MANY_REQUESTS.value()) {
                // The filter has one status for all refusals.
                response.beforeCommit(() -> Mono.fromRunnable(() -> response.setRawStatusCode(refusal.get().status())));
            }
            Map<String, String> headers = refusal.map(Refusal::headers).orElseGet(admission::headers);
            // This drops those of an earlier check. HttpHeaders.remove has another signature in Spring 7.
            headers.keySet().forEach(name -> response.getHeaders().put(name, new ArrayList<>()));
            return new Response(refusal.isEmpty(), headers);
        });
    }

    /** Keeps the hook's reply, if it gives one. It never fails. */
    private Mono<Void> askHook(Gate gate, Refusal refusal) {
        Optional<Decision> decision = refusal.decisionForHook();
        if (hook == null || decision.isEmpty()) {
            return Mono.empty();
        }
        return Mono.defer(() -> hook.onRefusal(decision.get(), request)).subscribeOn(eventLoop).doOnNext(own -> {
            reply = own;
            admission.noteReplaced(refusal);
        }).doOnError(gate::warnOfHook).onErrorComplete().then();
    }

    /** A caller may hang up during a check, which then still takes its slots. Before an answer there is no outcome. */
    private synchronized void end(HttpStatusCode status, boolean hasHungUp) {
        hasEnded = true;
        int code = status == null ? HttpStatus.OK.value() : status.value();
        int outcome = hasHungUp && !response.isCommitted() ? HttpStatus.INTERNAL_SERVER_ERROR.value() : code;
        lastCheck.thenRun(() -> admission.end(outcome, hasHungUp));
    }

    /** A refusal that another thread sends can leave the connection's next request unanswered. */
    private Scheduler findEventLoop() {
        AtomicReference<Executor> loop = new AtomicReference<>();
        HttpServerRequest received = ServerHttpRequestDecorator.getNativeRequest(request);
        received.withConnection(connection -> loop.set(connection.channel().eventLoop()));
        return Schedulers.fromExecutor(loop.get());
    }

    /** Takes the address from the connection. With server.forward-headers-strategy, a client can choose Spring's. */
    Incoming read(ServerHttpRequest filtered) {
        HttpServerRequest received = ServerHttpRequestDecorator.getNativeRequest(request);
        Map<String, List<String>> receivedHeaders = new TreeMap<>(String.CASE_INSENSITIVE_ORDER);
        received.requestHeaders().names().forEach(
                name -> receivedHeaders.put(name, received.requestHeaders().getAll(name)));
        String peer = received.connectionRemoteAddress() instanceof InetSocketAddress address
                ? address.getAddress().getHostAddress() : "";
        Map<String, List<String>> headers = new TreeMap<>(String.CASE_INSENSITIVE_ORDER);
        filtered.getHeaders().forEach(headers::put); // HttpHeaders is no Map in Spring 7.
        return new Incoming(filtered.getMethod().name(), request.getPath().value(), filtered.getPath().value(),
                filtered.getPath().contextPath().value(), "", Objects.toString(filtered.getURI().getRawQuery(), ""),
                headers, peer, receivedHeaders);
    }

    /** The gateway's filter ends a refusal without a body. The hook's reply is sent at that moment. */
    private final class ReplyingResponse extends ServerHttpResponseDecorator {
        ReplyingResponse() {
            super(response);
        }

        @Override
        public Mono<Void> setComplete() {
            if (reply == null || isCommitted()) {
                return super.setComplete();
            }
            byte[] body = reply.body();
            setRawStatusCode(reply.status());
            reply.headers().forEach(getHeaders()::set);
            getHeaders().setContentLength(body.length);
            return writeWith(Mono.just(bufferFactory().wrap(body)));
        }
    }
}
