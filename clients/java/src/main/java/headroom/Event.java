package headroom;

import java.time.Duration;
import java.util.Map;
import java.util.Optional;

/**
 * A decision, or a call that has failed. A decision that the fail mode or a full node has made is both.
 *
 * @param method that of the protocol, such as {@code check} or {@code renew}
 * @param attributes those of the request, which may be secrets such as API keys
 * @param duration with all retries, and without the decision's delay
 */
public record Event(String method, Map<String, String> attributes, Optional<Decision> decision,
        Optional<HeadroomException> error, Duration duration) {
    /** Leaves out the attributes' values. */
    @Override
    public String toString() {
        return "Event[" + method + " " + attributes.keySet() + ", " + decision + ", " + error + "]";
    }
}
