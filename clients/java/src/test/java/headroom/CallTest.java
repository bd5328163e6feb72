package headroom;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.Map;
import java.util.Optional;
import org.junit.jupiter.api.Test;

/** When a call is sent again. */
class CallTest {
    private static final Request REQUEST = Request.of("api_key", "k");
    private static final String IDS_FULL = "RESOURCE_EXHAUSTED: no room [IDS_FULL]";

    private static Call refused(Method method, Request request, String... errors) {
        Call call = new Call(method, method.paramsOf(request), 2000);
        for (String error : errors) {
            assertFalse(call.done);
            call.answer(new Wire.Response(1, error, new Fields(Map.of())));
        }
        return call;
    }

    private static String unknown(String key) {
        return "INVALID_ARGUMENT: unknown key \"" + key + "\"";
    }

    @Test
    void anIdOutlastsTheTimeout() {
        assertEquals(3000L, refused(Method.CHARGE, REQUEST).params.get("id_ttl_ms"));
    }

    @Test
    void anIdIsDroppedOnlyIfNothingCanHaveBeenCharged() {
        assertFalse(refused(Method.CHECK, REQUEST, "UNAVAILABLE: x", IDS_FULL).params.containsKey("id"));
        assertTrue(refused(Method.CHECK, REQUEST, "DEADLINE_EXCEEDED: x", IDS_FULL).done);
        assertTrue(refused(Method.CHARGE, REQUEST, "UNAVAILABLE: x", IDS_FULL).done);
        assertTrue(refused(Method.CHECK, REQUEST.id("mine"), IDS_FULL).done);
        assertTrue(refused(Method.CHECK, REQUEST, IDS_FULL, "DEADLINE_EXCEEDED: x").done);
    }

    @Test
    void onlyWhatACallCanDoWithoutIsDroppedForAnOlderNode() {
        assertFalse(refused(Method.CHECK, REQUEST.fullPath("/a"), unknown("full_path"), unknown("windows")).done);
        assertTrue(refused(Method.CHECK, REQUEST, unknown("full_path")).done);
        assertFalse(refused(Method.REPORT, REQUEST.cost(0), unknown("cost")).done);
        assertTrue(refused(Method.REPORT, REQUEST.cost(2), unknown("cost")).done);
        assertTrue(refused(Method.REFUND, REQUEST.status(500), unknown("status")).done);

        Call call = refused(Method.CHECK, REQUEST.invalidAttributes(Map.of("ip", "x")), unknown("invalid_attributes"));
        assertTrue(call.done);
        assertEquals(Optional.of("invalid_attributes"), call.error.unknownKey());
    }

    @Test
    void anUnknownCodeIsNoOutage() {
        Call call = refused(Method.CHECK, REQUEST, "NEWER: x");
        assertTrue(call.done);
        assertFalse(call.error.isUnavailable());
    }
}
