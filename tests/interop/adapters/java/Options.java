package adapter;

import com.fasterxml.jackson.databind.JsonNode;
import headroom.ClientBuilder;
import headroom.FailMode;
import headroom.HeadroomClient;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Locale;

/** The options that the agent and the servers share. */
final class Options {
    private Options() {
    }

    static ClientBuilder client(JsonNode options) {
        ClientBuilder builder = HeadroomClient.builder()
                .nodes(options.get("nodes").valueStream().map(JsonNode::asText).toList())
                .timeout(Duration.ofMillis(options.get("timeout_ms").asLong()))
                .token(options.path("token").asText());
        if (options.has("fail")) {
            builder.failMode(FailMode.valueOf(options.get("fail").asText().toUpperCase(Locale.ROOT)));
        }
        if (options.has("tls_ca")) {
            builder.tlsCa(Path.of(options.get("tls_ca").asText()));
        }
        if (options.has("remember_denials")) {
            builder.rememberDenials(options.get("remember_denials").asBoolean());
        }
        return builder;
    }
}
