package headroom.gateway;

import headroom.http.Admission;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Supplier;
import org.reactivestreams.Publisher;
import org.springframework.cloud.gateway.filter.GatewayFilterChain;
import org.springframework.core.io.buffer.DataBuffer;
import org.springframework.core.io.buffer.DataBufferUtils;
import org.springframework.http.HttpStatusCode;
import org.springframework.http.server.reactive.ServerHttpResponse;
import org.springframework.http.server.reactive.ServerHttpResponseDecorator;
import org.springframework.web.server.ServerWebExchange;
import reactor.core.publisher.Flux;
import reactor.core.publisher.Mono;
import reactor.core.scheduler.Scheduler;

/** Frees a request's slots before the last bytes of its response, so that the caller's next request finds them free. */
final class ReleasingResponse extends ServerHttpResponseDecorator {
    private final Admission admission;
    private final Supplier<Scheduler> eventLoop;
    private final AtomicLong writtenBytes = new AtomicLong();
    private volatile boolean watchesBody;
    private volatile boolean hasReleased;

    ReleasingResponse(ServerHttpResponse response, Admission admission, Supplier<Scheduler> eventLoop) {
        super(response);
        this.admission = admission;
        this.eventLoop = eventLoop;
    }

    /** Gives a route's filters the response itself, because SetStatus sets no custom status through a decorator. */
    static Mono<Void> unwrap(ServerWebExchange web, GatewayFilterChain chain) {
        if (web.getResponse() instanceof ReleasingResponse wrapper) {
            return chain.filter(web.mutate().response(wrapper.getDelegate()).build());
        }
        return chain.filter(web);
    }

    /** A response without a body, or that to an error, is sent only after the chain. */
    Mono<Void> filter(ServerWebExchange web, GatewayFilterChain chain) {
        beforeCommit(() -> Mono.defer(() -> isOwnShortAnswer() ? release() : Mono.empty()));
        return chain.filter(web.mutate().response(this).build())
                .onErrorResume(error -> release().then(Mono.error(error))).then(release());
    }

    @Override
    public Mono<Void> writeWith(Publisher<? extends DataBuffer> body) {
        if (!admission.hasTakenSlots()) {
            return super.writeWith(body);
        }
        watchesBody = true;
        Flux<DataBuffer> watched = watch(body).concatWith(release());
        return super.writeWith(body instanceof Mono ? watched.singleOrEmpty() : watched); // A Mono gets a length.
    }

    @Override
    public Mono<Void> writeAndFlushWith(Publisher<? extends Publisher<? extends DataBuffer>> body) {
        if (!admission.hasTakenSlots()) {
            return super.writeAndFlushWith(body);
        }
        watchesBody = true;
        return super.writeAndFlushWith(Flux.from(body).map(this::watch).concatWith(release()));
    }

    /** Whether the gateway itself answers, as with a redirect, and begins no stream. */
    private boolean isOwnShortAnswer() {
        HttpStatusCode status = getStatusCode();
        return admission.hasTakenSlots() && !watchesBody
                && (getHeaders().getContentLength() >= 0 || status != null && status.value() >= 300);
    }

    /** With a Content-Length, the caller does not wait for the end of the stream. So the last buffer is held back. */
    private Flux<DataBuffer> watch(Publisher<? extends DataBuffer> body) {
        return Flux.from(body).concatMap(buffer -> {
            long length = getHeaders().getContentLength();
            boolean isLast = writtenBytes.addAndGet(buffer.readableByteCount()) >= length && length >= 0;
            return isLast ? afterRelease(buffer) : Mono.just(buffer);
        }).doOnDiscard(DataBuffer.class, DataBufferUtils::release);
    }

    /** The buffer goes back to its pool if the caller hangs up meanwhile. */
    private Mono<DataBuffer> afterRelease(DataBuffer buffer) {
        AtomicReference<DataBuffer> held = new AtomicReference<>(buffer);
        return release().then(Mono.fromSupplier(() -> held.getAndSet(null)))
                .doFinally(signal -> DataBufferUtils.release(held.getAndSet(null)));
    }

    /** It is empty. Only its first subscriber waits for the node. */
    private <T> Mono<T> release() {
        return Mono.defer(() -> {
            if (hasReleased || !admission.hasTakenSlots()) {
                return Mono.empty();
            }
            hasReleased = true;
            return Mono.fromFuture(admission.releaseAsync(), true).publishOn(eventLoop.get()).then(Mono.empty());
        });
    }
}
