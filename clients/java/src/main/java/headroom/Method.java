package headroom;

import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.Set;

/** The methods of the protocol that the client calls, each with the flag of its result and its parameters. */
enum Method {
    CHECK("allowed", "cost", "limits", "id", "peek", "max_delay_ms", "full_path", "other_path", "other_full_path",
            "invalid_attributes"),
    CHARGE("charged", "cost", "limits", "id", "full_path"),
    REFUND("refunded", "cost", "limits", "id", "full_path", "age_ms", "delay_left_ms", "status"),
    REPORT("reported", "cost", "limits", "id", "full_path", "age_ms", "status"),
    USAGE(null, "limits", "full_path"),
    RENEW("renewed", "lease"),
    RELEASE("released", "lease");

    /** Nodes refuse an empty map. */
    private static final Map<String, String> NO_ATTRIBUTES = Map.of("no_attributes", "true");

    final String wireName = name().toLowerCase(Locale.ROOT);
    /** The boolean that every result has, or null. */
    final String flag;
    private final Set<String> keys;

    Method(String flag, String... keys) {
        this.flag = flag;
        this.keys = Set.of(keys);
    }

    Map<String, Object> paramsOf(Request request) {
        Map<String, Object> params = new HashMap<>(request.params());
        params.keySet().retainAll(keys);
        if (!isForLease()) {
            params.put("attributes", request.attributes().isEmpty() ? NO_ATTRIBUTES : request.attributes());
        }
        if (this == CHECK) {
            params.put("windows", true);
        }
        if (this == REFUND) {
            params.putIfAbsent("cost", 1L);
        }
        return params;
    }

    boolean isForLease() {
        return keys.contains("lease");
    }

    boolean isIdempotent() {
        return !keys.contains("id");
    }
}
