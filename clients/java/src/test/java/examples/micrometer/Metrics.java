package examples.micrometer;

import headroom.Event;
import io.micrometer.core.instrument.MeterRegistry;
import java.util.function.Consumer;

/**
 * An example to copy, for {@code builder.onEvent(new Metrics(registry))}. It exports no attribute of a request, since
 * those may be secrets.
 */
public record Metrics(MeterRegistry registry) implements Consumer<Event> {
    @Override
    public void accept(Event event) {
        registry.timer("headroom.duration", "method", event.method()).record(event.duration());
        event.decision().ifPresent(decision -> registry.counter("headroom.decisions",
                "outcome", decision.allowed() ? "allowed" : "denied",
                "failed", String.valueOf(decision.failure().isPresent())).increment());
        event.error().ifPresent(error -> registry.counter("headroom.failures",
                "method", event.method(), "code", error.code().name()).increment());
    }
}
