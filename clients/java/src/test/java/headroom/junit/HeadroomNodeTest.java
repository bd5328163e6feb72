package headroom.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import headroom.HeadroomException;
import headroom.Request;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.RepetitionInfo;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.io.TempDir;

class HeadroomNodeTest {
    private static final String LIMITS = "limits: [{name: per-key, key: api_key, rate: 9/d}]";
    private static final Request REQUEST = Request.of("api_key", "k");

    @RegisterExtension
    static final HeadroomNode SHARED = HeadroomNode.withLimits(LIMITS);

    private static long remainingAfterCheck(HeadroomNode node) {
        return node.client().check(REQUEST).limits().get(0).remaining();
    }

    @Nested
    class Lifetime {
        @RegisterExtension
        final HeadroomNode own = HeadroomNode.withLimits(LIMITS);

        @RepeatedTest(2)
        void onlyAStaticNodeOutlastsATest(RepetitionInfo repetition) {
            assertEquals(8, remainingAfterCheck(own));
            assertEquals(9 - repetition.getCurrentRepetition(), remainingAfterCheck(SHARED));
        }
    }

    @Test
    void itsClientDoesNotFailOpen(@TempDir Path folder) throws IOException {
        try (HeadroomNode node = HeadroomNode.withLimits(Files.writeString(folder.resolve("limits.yaml"), LIMITS))) {
            assertEquals(8, remainingAfterCheck(node));
            node.stop();
            assertThrows(HeadroomException.class, () -> node.client().check(REQUEST));
        }
    }

    @Test
    void itSaysWhyTheNodeDoesNotStart() {
        String refused = assertThrows(UncheckedIOException.class,
                HeadroomNode.withLimits("limits: [{name: a, key: a, rtae: 1/d}]")::address).getMessage();
        assertTrue(refused.contains("rtae"), refused);
        String missing = assertThrows(UncheckedIOException.class,
                HeadroomNode.withLimits(LIMITS).program(Path.of("no-such-program"))::address).getMessage();
        assertTrue(missing.contains("set HEADROOMD"), missing);
    }
}
