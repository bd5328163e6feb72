package headroom.spring;

import headroom.ClientBuilder;
import headroom.FailMode;
import headroom.HeadroomClient;
import headroom.http.Settings;
import headroom.http.Source;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;

/**
 * The properties {@code headroom.*}. Those up to {@code rememberDenials} are as in {@link ClientBuilder}, and the
 * others as in {@link Settings}. An unknown one is an error, because a misspelt one could switch a limit off.
 *
 * @param attributes for each attribute its sources, as in {@link Source#of}
 * @param addressLimits the limits that are checked before Spring Security, at a cost of 1
 */
@ConfigurationProperties(prefix = "headroom", ignoreUnknownFields = false)
public record HeadroomProperties(@DefaultValue("true") boolean enabled, List<String> nodes, Path profile,
        Duration timeout, FailMode failMode, String token, Path tlsCa, Boolean rememberDenials,
        @DefaultValue Map<String, List<String>> attributes, List<String> trustedProxies,
        @DefaultValue List<String> limits, @DefaultValue List<String> addressLimits, Long cost, Duration maxDelay,
        boolean xRateLimitHeaders, boolean report) {

    ClientBuilder clientBuilder() {
        ClientBuilder builder = HeadroomClient.builder().profile(profile).token(token);
        Optional.ofNullable(nodes).ifPresent(builder::nodes);
        Optional.ofNullable(timeout).ifPresent(builder::timeout);
        Optional.ofNullable(failMode).ifPresent(builder::failMode);
        Optional.ofNullable(tlsCa).ifPresent(builder::tlsCa);
        Optional.ofNullable(rememberDenials).ifPresent(builder::rememberDenials);
        return builder;
    }

    public Settings settings() {
        Settings settings = new Settings().limits(limits.toArray(String[]::new)).xRateLimitHeaders(xRateLimitHeaders)
                .report(report);
        attributes.forEach((name, sources) -> settings.attribute(name,
                sources.stream().map(Source::of).toArray(Source[]::new)));
        Optional.ofNullable(trustedProxies).ifPresent(list -> settings.trustedProxies(list.toArray(String[]::new)));
        Optional.ofNullable(cost).ifPresent(settings::cost);
        Optional.ofNullable(maxDelay).ifPresent(settings::maxDelay);
        return settings;
    }

    /** Keeps the token out of logs. */
    @Override
    public String toString() {
        return "HeadroomProperties[nodes=" + nodes + "]";
    }
}
