package headroom.http;

import static java.util.concurrent.CompletableFuture.completedFuture;

import headroom.Decision;
import headroom.HeadroomClient;
import headroom.HeadroomException;
import headroom.Limit;
import headroom.Request;
import headroom.Warnings;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;

/** Admits or refuses HTTP requests. It never blocks. */
public final class Gate {
    final HeadroomClient client;
    final Settings settings;
    final Warnings warnings;

    private final LayoutWarning chargedTwice;
    /** The attributes that the application has failed to give, each with the reason. */
    private final Map<String, String> lacking;

    public Gate(HeadroomClient client, Settings settings) {
        this.client = client;
        this.settings = settings.copy();
        warnings = new Warnings();
        chargedTwice = new LayoutWarning(
                "two checks of one request charge the same limit; let each name the limits that it is for");
        lacking = Map.of();
    }

    private Gate(Gate other, Map<String, String> lacking) {
        client = other.client;
        settings = other.settings;
        warnings = other.warnings;
        chargedTwice = other.chargedTwice;
        this.lacking = lacking;
    }

    /**
     * Returns a gate for a request for which the application has failed to give an attribute. If a limit or rule needs
     * that, it answers 500 and logs the reason, which is ASCII of at most 200 bytes.
     */
    public Gate lacking(String attribute, String reason) {
        return new Gate(this, Map.of(attribute, reason));
    }

    /**
     * Checks a request and waits out its delay. If it is admitted, the result is empty and the check is added to the
     * admission. The identity replaces attributes of the same name.
     */
    public CompletableFuture<Optional<Refusal>> check(Incoming incoming, Map<String, String> identity, Route declared,
            Admission admission) {
        return check(attribute -> incoming, identity, declared, admission);
    }

    /** The same for a request that filters have changed. The function gives the version to read an attribute from. */
    public CompletableFuture<Optional<Refusal>> check(Function<String, Incoming> requestFor,
            Map<String, String> identity, Route declared, Admission admission) {
        Route route = settings.route.with(declared);
        Question question;
        try {
            question = Question.of(requestFor, settings, identity, lacking);
        } catch (Refusal refusal) {
            return completedFuture(Optional.of(refusal));
        }
        return ask(question.request(), route, admission).thenCompose(check -> {
            // An allow rule must hold for the literal path too. It has charged nothing, so that check takes its place.
            boolean asksAgain = check.isByRule() && check.isAdmitted() && question.literal() != null;
            return asksAgain ? ask(question.literal(), route, admission) : completedFuture(check);
        }).thenCompose(check -> conclude(check, admission)).exceptionally(error -> Optional.of(refusalOf(error)));
    }

    /** Logs the failure of the application's hook for refusals. */
    public void warnOfHook(Throwable failure) {
        warnings.warn("onRefusal has failed", failure);
    }

    /** A check that names no limits leaves out those that an earlier one has named. A peek tells which are left. */
    private CompletableFuture<Check> ask(Request question, Route route, Admission admission) {
        Request request = question.cost(route.cost()).limits(route.limits());
        boolean namesLimits = !route.limits().isEmpty();
        Set<String> paid = admission.limitsPaid(Check::namesLimits);
        if (namesLimits || paid.isEmpty()) {
            return send(request, namesLimits);
        }
        return client.peekAsync(request.cost(0).unobserved()).thenCompose(peek -> {
            if (peek.failure().isPresent() || peek.reason() != Decision.Reason.NONE) {
                return send(request, false);
            }
            Check free = new Check(this, request, false, System.nanoTime(), null);
            List<String> due = peek.limits().stream().map(Limit::name).filter(name -> !paid.contains(name)).toList();
            // A rule that denies now and did not deny the peek is require_limit, which the paid limits satisfy.
            return due.isEmpty() ? completedFuture(free) : send(request.limits(due), false).thenApply(
                    check -> check.isByRule() && !check.decision().degraded() ? free : check);
        });
    }

    private CompletableFuture<Check> send(Request request, boolean namesLimits) {
        long sentAtNanos = System.nanoTime();
        return client.checkAsync(request).thenApply(
                decision -> new Check(this, request, namesLimits, sentAtNanos, decision));
    }

    private CompletableFuture<Optional<Refusal>> conclude(Check check, Admission admission) {
        Decision decision = check.decision();
        if (!check.isAdmitted() && decision.failure().isPresent()) {
            return completedFuture(Optional.of(Refusal.unavailable()));
        } else if (!check.isAdmitted()) {
            return completedFuture(Optional.of(Refusal.denial(decision, admission.headersOfDenial(check))));
        }
        check.limitNames().filter(admission.limitsPaid(earlier -> true)::contains).forEach(chargedTwice::log);
        admission.add(check);
        if (decision == null || decision.delay().isZero()) {
            return completedFuture(Optional.empty());
        }
        return new CompletableFuture<Optional<Refusal>>()
                .completeOnTimeout(Optional.empty(), decision.delay().toMillis(), TimeUnit.MILLISECONDS);
    }

    /** End users are told no cause that names the nodes. The application may be the cause of a 400, so it is logged. */
    private Refusal refusalOf(Throwable wrapped) {
        Throwable error = wrapped instanceof CompletionException ? wrapped.getCause() : wrapped;
        if (error instanceof HeadroomException failure && failure.code() == HeadroomException.Code.INVALID_ARGUMENT) {
            String detail = failure.getMessage().replaceFirst("^INVALID_ARGUMENT: ", "");
            if (lacking.values().stream().anyMatch(detail::contains)) {
                warnings.warn("a limit or rule lacks an attribute", detail);
                return Refusal.misconfigured(detail);
            }
            warnings.warn("a node finds a request invalid", failure.getMessage());
            return Refusal.invalid(detail);
        }
        warnings.warn("cannot check a request", error);
        return error instanceof HeadroomException failure && failure.isUnavailable()
                ? Refusal.unavailable() : Refusal.misconfigured("the rate limiter refuses this server");
    }
}
