package headroom.http;

import headroom.Decision;
import headroom.Limit;
import headroom.Request;
import java.util.List;
import java.util.stream.Stream;

/**
 * One check of a request.
 *
 * @param namesLimits whether the application has chosen its limits
 * @param decision null if earlier checks have paid all limits that apply
 */
record Check(Gate gate, Request request, boolean namesLimits, long sentAtNanos, Decision decision) {
    boolean isAdmitted() {
        return decision == null || decision.allowed();
    }

    boolean isByRule() {
        return decision != null && decision.reason() == Decision.Reason.RULE;
    }

    List<Limit> limits() {
        return decision == null ? List.of() : decision.limits();
    }

    Stream<String> limitNames() {
        return limits().stream().map(Limit::name);
    }
}
