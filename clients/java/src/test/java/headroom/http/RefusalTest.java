package headroom.http;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import headroom.Decisions;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class RefusalTest {
    @ParameterizedTest
    @CsvSource({"rule, true", "block, true", "challenge, true", "full, false"})
    void theHookGetsEachReasonButAFullNode(String reason, boolean isForHook) {
        Refusal refusal = Refusal.denial(Decisions.denialWith("reason", reason), Map.of());
        assertEquals(isForHook, refusal.decisionForHook().isPresent());
    }

    @Test
    void anOutageIsNotForTheHook() {
        assertFalse(Refusal.denial(Decisions.denialWith("degraded", true), Map.of()).decisionForHook().isPresent());
        assertFalse(Refusal.unavailable().decisionForHook().isPresent());
    }

    @Test
    void aReplyTakesNoHeaderThatWouldBreakTheResponse() {
        Reply reply = Reply.json(402, "{}");
        assertThrows(IllegalArgumentException.class, () -> reply.header("Link", "a\r\nb"));
        assertThrows(IllegalArgumentException.class, () -> reply.header("a name", "b"));
        assertThrows(IllegalArgumentException.class, () -> reply.header("content-length", "1"));
    }
}
