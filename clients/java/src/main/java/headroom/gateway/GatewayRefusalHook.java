package headroom.gateway;

import headroom.Decision;
import headroom.http.Reply;
import org.springframework.http.server.reactive.ServerHttpRequest;
import reactor.core.publisher.Mono;

/** A bean that answers a denial that is not degraded in the application's own words. It must not block. */
@FunctionalInterface
public interface GatewayRefusalHook {
    /** If the result is empty or fails, the usual response is sent. */
    Mono<Reply> onRefusal(Decision decision, ServerHttpRequest request);
}
