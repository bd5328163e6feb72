package headroom.http;

import headroom.Lease;
import headroom.Limit;
import headroom.Request;
import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import java.util.function.Predicate;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** The checks that have admitted one request, and their slots. */
public final class Admission {
    /** How long a response waits for its report, so that a penalty holds for the end user's next request. */
    private static final long REPORT_WAIT_MS = 100;

    private final List<Check> checks = new ArrayList<>();
    private final List<Lease> leases = new CopyOnWriteArrayList<>();
    private Refusal replaced;

    /** One set for all checks. */
    public synchronized Map<String, String> headers() {
        return headersOf(checks);
    }

    /** Notes that a hook answers the refusal. Its status is not the application's, so the usual one is the outcome. */
    public synchronized void noteReplaced(Refusal refusal) {
        replaced = refusal;
    }

    /** Frees the slots, and blocks as {@link Lease#close} does. */
    public void release() {
        leases.forEach(Lease::close);
    }

    /** As {@link #release}, without blocking. */
    public CompletableFuture<Void> releaseAsync() {
        return CompletableFuture.allOf(leases.stream().map(Lease::closeAsync).toArray(CompletableFuture<?>[]::new));
    }

    public boolean hasTakenSlots() {
        return !leases.isEmpty();
    }

    /**
     * Begins to free the slots, to report the outcome, and to ask for the refunds by outcome, each once. The future
     * waits a moment for the latter two, and never fails.
     */
    public synchronized CompletableFuture<Void> end(int sentStatus, boolean hasHungUp) {
        int status = replaced == null ? sentStatus : replaced.status();
        List<CompletableFuture<?>> calls = new ArrayList<>();
        // Hanging up makes handlers fail. It must not open a breaker, nor escape a penalty.
        if (!hasHungUp || status < 500) {
            checks.stream().filter(check -> check.gate().settings.reports).reduce((first, last) -> last)
                    .ifPresent(check -> calls.add(report(check, status)));
        }
        if (!hasHungUp) {
            checks.stream().filter(check -> check.decision() != null && check.decision().refundable())
                    .forEach(check -> calls.add(refund(check, status)));
        }
        checks.clear();
        leases.forEach(Lease::releaseAsync);
        return CompletableFuture.allOf(calls.toArray(CompletableFuture<?>[]::new))
                .completeOnTimeout(null, REPORT_WAIT_MS, TimeUnit.MILLISECONDS);
    }

    synchronized void add(Check check) {
        checks.add(check);
        if (check.limits().stream().anyMatch(limit -> limit.lease().isPresent())) {
            leases.add(check.gate().client.hold(check.decision()));
        }
    }

    synchronized Set<String> limitsPaid(Predicate<Check> by) {
        return checks.stream().filter(by).flatMap(Check::limitNames).collect(Collectors.toSet());
    }

    synchronized Map<String, String> headersOfDenial(Check denied) {
        return RateLimitHeaders.withRetryAfter(headersOf(Stream.concat(checks.stream(), Stream.of(denied)).toList()),
                denied.decision());
    }

    private static Map<String, String> headersOf(List<Check> checks) {
        Map<String, Limit> limits = new LinkedHashMap<>();
        checks.forEach(check -> check.limits().forEach(limit -> limits.put(limit.name(), limit)));
        boolean hasXHeaders = checks.stream().anyMatch(check -> check.gate().settings.sendsXHeaders);
        return RateLimitHeaders.of(limits.values(), hasXHeaders);
    }

    /** It has the attributes of all checks, and no cost: a report could refund a limit that was not charged. */
    private CompletableFuture<?> report(Check reporter, int status) {
        Request request = reporter.request().cost(0).limits();
        for (Check check : checks) {
            for (Map.Entry<String, String> attribute : check.request().attributes().entrySet()) {
                if (!reporter.request().attributes().containsKey(attribute.getKey())) {
                    request = request.attribute(attribute.getKey(), attribute.getValue());
                }
            }
        }
        return logged(reporter, reporter.gate().client.reportAsync(request, status));
    }

    private static CompletableFuture<?> refund(Check check, int status) {
        Duration age = Duration.ofNanos(System.nanoTime() - check.sentAtNanos()).plusMillis(1);
        Request request = check.request().limits(check.limitNames().toList()).status(status).age(age);
        return logged(check, check.gate().client.refundAsync(request));
    }

    private static CompletableFuture<?> logged(Check check, CompletableFuture<Boolean> call) {
        return call.exceptionally(error -> {
            check.gate().warnings.warn("cannot report an outcome", error);
            return false;
        });
    }
}
