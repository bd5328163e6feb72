package headroom.http;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.stream.Collectors;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class InputTest {
    private static final List<String> PIECES = List.of("/", "/", "\\", ".", "..", ";", "%", "%2", "%25", "%2f", "%00",
            "\u00ff", "\u20ac", "\ud800", "\0", "\"", "\\7", "\\141", "$1", "=", "&", ",", ":", "::", "[", "]", " ",
            "k=", "1.2.3.4", "f", "Bearer ", "x".repeat(600));

    /** The conformance suite compares the values with a node's, but only for requests that Tomcat lets through. */
    @Test
    void anyRequestGivesValidAttributesOrA400() {
        Settings settings = new Settings().trustedProxies("0.0.0.0/0", "::/0").attribute("q", Source.query("k"))
                .attribute("c", Source.cookie("k")).attribute("b", Source.bearer());
        Random dice = new Random(1);
        int admitted = 0;
        for (int i = 0; i < 5000; i++) {
            Map<String, List<String>> headers = Map.of("Host", List.of(text(dice)), "Cookie", List.of(text(dice)),
                    "X-Forwarded-For", List.of(text(dice), text(dice)), "Authorization", List.of(text(dice)),
                    "X-Api-Key", List.of(text(dice)));
            String path = "/app/" + text(dice);
            Incoming incoming = new Incoming("GET", path, path, "/app", "", text(dice), headers, text(dice), headers);
            try {
                Question question = Question.of(attribute -> incoming, settings, Map.of(), Map.of());
                for (String value : question.request().attributes().values()) {
                    assertTrue(value.getBytes(UTF_8).length <= 1024 && value.indexOf(0) < 0, incoming::toString);
                }
                admitted++;
            } catch (Refusal refusal) {
                assertEquals(400, refusal.status());
            }
        }
        assertTrue(admitted > 2500);
    }

    @ParameterizedTest
    @ValueSource(strings = {"localhost", "10.0.0.0/33", "10.0.0/8", "10.0.0.0/", "::1/x", ""})
    void aBadProxyIsNamed(String proxy) {
        Exception failure = assertThrows(IllegalArgumentException.class, () -> new Settings().trustedProxies(proxy));
        assertTrue(failure.getMessage().endsWith("\"" + proxy + "\""));
    }

    @Test
    void badSettingsFailAtOnce() {
        assertThrows(IllegalArgumentException.class, () -> new Settings().cost(-1));
        assertThrows(IllegalArgumentException.class, () -> new Settings().limits("per key"));
        assertThrows(IllegalArgumentException.class, () -> new Settings().attribute("ip", Source.query("ip")));
        assertThrows(IllegalArgumentException.class, () -> Source.of("form:key"));
    }

    private static String text(Random dice) {
        return dice.ints(dice.nextInt(6), 0, PIECES.size()).mapToObj(PIECES::get).collect(Collectors.joining());
    }
}
