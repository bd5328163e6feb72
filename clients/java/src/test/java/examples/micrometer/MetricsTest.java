package examples.micrometer;

import static org.junit.jupiter.api.Assertions.assertEquals;

import headroom.FailMode;
import headroom.HeadroomClient;
import headroom.Request;
import headroom.junit.HeadroomNode;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.simple.SimpleMeterRegistry;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

class MetricsTest {
    @RegisterExtension
    final HeadroomNode node = HeadroomNode.withLimits("limits: [{name: per-key, key: api_key, rate: 2/d}]");

    private final MeterRegistry registry = new SimpleMeterRegistry();

    @Test
    void countsDecisionsAndFailures() {
        Request request = Request.of("api_key", "k");
        try (HeadroomClient client = node.clientBuilder().failMode(FailMode.OPEN).onEvent(new Metrics(registry))
                .build()) {
            client.check(request);
            client.checkAsync(request).join();
            client.check(request);
            node.stop();
            client.check(request);
        }
        assertEquals(2, count("headroom.decisions", "outcome", "allowed", "failed", "false"));
        assertEquals(1, count("headroom.decisions", "outcome", "denied", "failed", "false"));
        assertEquals(1, count("headroom.decisions", "outcome", "allowed", "failed", "true"));
        assertEquals(1, count("headroom.failures", "method", "check", "code", "UNAVAILABLE"));
        assertEquals(4, registry.get("headroom.duration").timer().count());
    }

    private double count(String name, String... tags) {
        return registry.get(name).tags(tags).counter().count();
    }
}
