package headroom;

import headroom.HeadroomException.Code;
import java.security.SecureRandom;
import java.util.Base64;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;

/**
 * One call over all its attempts. It decides from each outcome whether another attempt is safe and may help.
 *
 * <p>A call is in doubt if it was sent and nothing says that the node has not carried it out. It is then sent again
 * only if it has an id, or if it cannot charge.
 */
final class Call {
    /** It leaves room for a msgid and an id. A node closes the connection on more, which would look like an outage. */
    static final int MAX_REQUEST_BYTES = Wire.MAX_MESSAGE_BYTES - 64;

    /** The parameters that a call can do without if a node is too old for them. */
    private static final Set<String> HINTS = Set.of("id_ttl_ms", "windows", "max_delay_ms", "other_path", "full_path",
            "other_full_path", "delay_left_ms");
    /** How long a node remembers an id without id_ttl_ms. */
    private static final long DEFAULT_ID_TTL_MS = 60_000;
    /** The time that a request is given to reach the node before its id expires. */
    private static final long TRANSIT_MS = 500;
    private static final SecureRandom RANDOM = new SecureRandom();

    final Method method;
    final Map<String, Object> params;
    /** It completes on the {@link EventLoop}. */
    final CompletableFuture<Fields> future = new CompletableFuture<>();

    /** What is left for waiting for nodes. */
    long timeLeftMs;
    boolean repeatable;
    boolean resendsToken;
    boolean done;
    /** The real time after which it must not be sent. */
    long sendBy = Long.MAX_VALUE;
    Fields result;
    /** The latest one, or null with a result. */
    HeadroomException error;

    private boolean hasGeneratedId;
    private boolean inDoubt;

    Call(Method method, Map<String, Object> given, long timeoutMs) {
        this.method = method;
        params = new HashMap<>(given);
        timeLeftMs = timeoutMs;
        repeatable = method.isIdempotent() || params.containsKey("id") || params.containsKey("peek");
        // Breakers count every report, even with a repeated id, so only the caller may give it one.
        if (!repeatable && method != Method.REPORT) {
            byte[] id = new byte[16];
            RANDOM.nextBytes(id);
            params.put("id", Base64.getEncoder().withoutPadding().encodeToString(id));
            params.put("id_ttl_ms", timeoutMs + 1000);
            hasGeneratedId = true;
            repeatable = true;
        }
    }

    /** Records an attempt that brought no outcome. */
    void fail(HeadroomException cause, boolean mayHaveRun) {
        error = cause;
        inDoubt |= mayHaveRun;
        done = mayHaveRun && !repeatable;
    }

    /**
     * Follows the outcome of each attempt. An id expires in real time, which a pause of the JVM uses up though the
     * timeout does not count it. A check is sent again even then, because the alternative is to fail open.
     */
    void limitResending(long sentAt) {
        if (inDoubt && method != Method.CHECK && params.containsKey("id") && sendBy == Long.MAX_VALUE) {
            sendBy = sentAt + (long) params.getOrDefault("id_ttl_ms", DEFAULT_ID_TTL_MS) - TRANSIT_MS;
        }
    }

    /** Records a node's answer. Unless the call is done then, another attempt may help. */
    void answer(Wire.Response response) {
        if (response.error() != null) {
            refuse(HeadroomException.parse(response.error()));
        } else if (method.flag != null && !response.result().hasFlag(method.flag)) {
            refuse(new HeadroomException(Code.INTERNAL, "cannot read the answer to " + method.wireName));
        } else {
            result = response.result();
            error = null;
            done = true;
        }
    }

    private void refuse(HeadroomException refusal) {
        error = refusal;
        if (refusal.isIdsFull() && hasGeneratedId && !inDoubt) {
            // Nothing was charged, and an answer that cannot be retried is better than none.
            params.remove("id");
            params.remove("id_ttl_ms");
            hasGeneratedId = false;
            repeatable = false;
        } else if (refusal.isTransient()) {
            // A check is all or nothing. Any other call may have been carried out in part.
            fail(refusal, refusal.code() != Code.UNAVAILABLE || method != Method.CHECK);
        } else if (refusal.code() == Code.UNAUTHENTICATED && !resendsToken) {
            resendsToken = true; // The node may have learnt the token since the connection was opened.
        } else {
            done = !refusal.unknownKey().map(this::dropOptional).orElse(false);
        }
    }

    private boolean dropOptional(String key) {
        if (method == Method.REPORT && key.equals("cost")) {
            return params.remove(key, 0L); // A node that refuses it refunds nothing anyway.
        }
        return HINTS.contains(key) && params.remove(key) != null;
    }
}
