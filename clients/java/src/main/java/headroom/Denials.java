package headroom;

import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/**
 * The denials that a client repeats without asking. To forget them all the client replaces the object, so that a
 * denial that was under way during a refund ends up in the old one.
 */
final class Denials {
    static final int MAX_REQUEST_BYTES = 2048;

    private static final int MAX_DENIALS = 1024;
    private static final long MAX_REMEMBER_MS = 250;

    private record Denial(Decision decision, long heardAt, long expiresAt) {
    }

    private final Map<Map<String, Object>, Denial> byParams = new ConcurrentHashMap<>();

    /** Returns null if the node must be asked. */
    Decision find(Map<String, Object> params, long now) {
        Denial denial = byParams.get(params);
        if (denial == null || now >= denial.expiresAt) {
            return null;
        }
        return denial.decision.repeatedAfter(Math.max(now - denial.heardAt, 0));
    }

    void add(Map<String, Object> params, Decision decision, long askedAt, long now) {
        long expiresAt = askedAt + Math.min(decision.rememberMs(), MAX_REMEMBER_MS);
        if (decision.allowed() || now >= expiresAt) {
            return;
        }
        if (byParams.size() >= MAX_DENIALS) {
            byParams.clear(); // A flood is back in it with its next request.
        }
        byParams.put(params, new Denial(decision, now, expiresAt));
    }
}
