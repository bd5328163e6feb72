package headroom;

import headroom.HeadroomException.Code;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.stream.Collectors;

/**
 * Talks to the nodes of one region. It moves to another node when one fails, and its retries charge once. Make one and
 * share it: it has one I/O thread, and at most one connection to each node.
 *
 * <p>A call that fails throws a {@link HeadroomException}. The blocking calls have a timeout and ignore
 * interrupts, so that an interrupt cannot admit a request. The {@code Async} calls never block. Their futures complete
 * on a small pool of the library, never on the I/O thread; give a continuation that blocks an executor of its own.
 */
public final class HeadroomClient implements AutoCloseable {
    /** The status of a request that has timed out, for {@link #report}. */
    public static final int STATUS_TIMEOUT = -1;

    final Settings settings;

    private final Set<String> nodes;
    private final Region region;
    private final FailMode failMode;
    private final boolean remembersDenials;
    private final Consumer<Event> hook;
    private volatile Denials denials = new Denials();

    HeadroomClient(List<Endpoint> endpoints, Settings settings, FailMode failMode, boolean remembersDenials,
            Consumer<Event> hook) {
        this.settings = settings;
        this.failMode = failMode;
        this.remembersDenials = remembersDenials;
        this.hook = hook;
        nodes = endpoints.stream().map(Endpoint::toString).collect(Collectors.toUnmodifiableSet());
        region = new Region(endpoints, settings);
    }

    public static ClientBuilder builder() {
        return new ClientBuilder();
    }

    /** The nodes' addresses, each as {@code HOST:PORT}. */
    public Set<String> nodes() {
        return nodes;
    }

    /**
     * Decides a request, and charges it if it is admitted. The caller waits out the decision's delay and frees its
     * slots; {@link #acquire} does both.
     */
    public Decision check(Request request) {
        return decide(request).await();
    }

    /** If the future is cancelled, the request may still be charged, but slots that it takes are freed. */
    public CompletableFuture<Decision> checkAsync(Request request) {
        return decide(request).async(unwanted -> releaseUnwanted(request, unwanted));
    }

    /** Decides a request without charging it. */
    public Decision peek(Request request) {
        return check(request.param("peek", true));
    }

    public CompletableFuture<Decision> peekAsync(Request request) {
        return checkAsync(request.param("peek", true));
    }

    /** Books a cost that is known only after the work, into debt if need be. Returns whether a counter has changed. */
    public boolean charge(Request request) {
        return adjust(Method.CHARGE, request).await();
    }

    public CompletableFuture<Boolean> chargeAsync(Request request) {
        return adjust(Method.CHARGE, request).async();
    }

    /** Gives a cost back. Returns whether a counter has changed. */
    public boolean refund(Request request) {
        return adjust(Method.REFUND, request).await();
    }

    public CompletableFuture<Boolean> refundAsync(Request request) {
        return adjust(Method.REFUND, request).async();
    }

    /**
     * Tells breakers and penalties the HTTP status with which a request has ended. Limits whose {@code refund_on} has
     * the status give the cost back. A report is sent twice only if it has an {@link Request#id}.
     */
    public boolean report(Request request, int status) {
        return adjust(Method.REPORT, request.status(status)).await();
    }

    public CompletableFuture<Boolean> reportAsync(Request request, int status) {
        return adjust(Method.REPORT, request.status(status)).async();
    }

    /** Reads what a key has used of the named limits, or of all that apply. It needs the role {@code read}. */
    public List<Usage> usage(Request request) {
        return readUsage(request).await();
    }

    public CompletableFuture<List<Usage>> usageAsync(Request request) {
        return readUsage(request).async();
    }

    /**
     * Checks a request, waits out its delay, and holds its slots until the lease is closed.
     *
     * @throws DeniedException if the request is denied
     * @throws InterruptedException if the thread is interrupted during the delay; the slots are then freed
     */
    public Lease acquire(Request request) throws InterruptedException {
        Lease lease = hold(check(request));
        try {
            if (!lease.decision().delay().isZero()) {
                Thread.sleep(lease.decision().delay());
            }
            return lease;
        } catch (InterruptedException e) {
            lease.releaseAsync();
            throw e;
        }
    }

    /** If the future is cancelled, the slots are freed. */
    public CompletableFuture<Lease> acquireAsync(Request request) {
        CompletableFuture<Lease> acquired = new CompletableFuture<>();
        checkAsync(request).thenApply(this::hold).whenComplete((lease, error) -> {
            if (error != null) {
                acquired.completeExceptionally(error);
                return;
            }
            Future<?> delay = Threads.after(lease.decision().delay().toMillis(),
                    () -> acquired.completeAsync(() -> lease, Threads.CALLBACKS));
            acquired.whenComplete((received, cause) -> {
                if (received != lease) {
                    delay.cancel(false);
                    lease.releaseAsync();
                }
            });
        });
        return acquired;
    }

    /**
     * Renews the slots that a check has just taken, until the lease is closed. It does not wait out the delay.
     *
     * @throws DeniedException if the decision is a denial
     */
    public Lease hold(Decision decision) {
        if (!decision.allowed()) {
            throw new DeniedException(decision);
        }
        return new Lease(this, decision);
    }

    /** Waits for the calls that are under way, and closes the connections. Leases that are still held expire. */
    @Override
    public void close() {
        region.close();
    }

    /** Leaves the slots to a caller who can ask for the decision again. */
    private void releaseUnwanted(Request request, Decision decision) {
        if (decision.allowed() && !request.params().containsKey("id")) {
            hold(decision).releaseAsync();
        }
    }

    private Pending<Decision> decide(Request request) {
        return new Pending<>(Method.CHECK, request, params -> {
            int size = sizeOf(Method.CHECK, params);
            // A peek asks how things are now, and a caller's id may have an answer already.
            boolean remembers = remembersDenials && size <= Denials.MAX_REQUEST_BYTES
                    && !params.containsKey("peek") && !params.containsKey("id");
            Denials known = denials;
            long askedAt = Threads.nowMs();
            Decision remembered = remembers ? known.find(params, askedAt) : null;
            if (remembered != null) {
                return CompletableFuture.completedFuture(new Result<>(remembered, null));
            }
            return send(Method.CHECK, params, size).thenApply(result -> {
                if (result.error() != null) {
                    return new Result<>(applyFailMode(result.error()), result.error());
                }
                Decision decision = Decision.of(result.value());
                if (remembers) {
                    known.add(params, decision, askedAt, Threads.nowMs());
                }
                return new Result<>(decision, null);
            });
        });
    }

    /** Returns null if the error stands. A full node or queue is no outage, because end users can fill it. */
    private Decision applyFailMode(HeadroomException error) {
        if (!error.isUnavailable() || failMode == FailMode.THROW) {
            return null;
        }
        if (error.code() == Code.RESOURCE_EXHAUSTED) {
            settings.warnings().warn("denying, because a node or the client is full", error.getMessage());
            return Decision.ofFullNode();
        }
        settings.warnings().warn(failMode == FailMode.OPEN ? "failing open" : "failing closed", error.getMessage());
        return Decision.ofOutage(failMode == FailMode.OPEN, error);
    }

    private Pending<Boolean> adjust(Method method, Request request) {
        return call(method, request, result -> result.flag(method.flag));
    }

    private Pending<List<Usage>> readUsage(Request request) {
        return call(Method.USAGE, request, result -> result.list("limits").stream().map(Usage::new).toList());
    }

    /** The future completes on the I/O thread, so that a busy application cannot hold up renewals. */
    CompletableFuture<Result<Fields>> callInBackground(Method method, String lease, String warning) {
        Pending<Fields> pending = call(method, Request.EMPTY.param("lease", lease), result -> result);
        return pending.future.whenComplete((result, never) -> {
            if (result.error() != null) {
                settings.warnings().warn(warning, result.error().getMessage());
                Threads.CALLBACKS.execute(() -> pending.observe(result));
            }
        });
    }

    private <T> Pending<T> call(Method method, Request request, Function<Fields, T> read) {
        return new Pending<>(method, request, params -> send(method, params, sizeOf(method, params))
                .thenApply(result -> result.map(read)));
    }

    private static int sizeOf(Method method, Map<String, Object> params) {
        return Wire.encode(0, method.wireName, params).length;
    }

    private CompletableFuture<Result<Fields>> send(Method method, Map<String, Object> params, int size) {
        if (size > Call.MAX_REQUEST_BYTES) {
            HeadroomException error = new HeadroomException(Code.INVALID_ARGUMENT, "the request is too large");
            return CompletableFuture.completedFuture(new Result<>(null, error));
        }
        long timeoutMs = method == Method.CHECK ? settings.checkTimeoutMs() : settings.otherTimeoutMs();
        return region.submit(new Call(method, params, timeoutMs)).handle((fields, error) -> {
            if (method == Method.REFUND) {
                denials = new Denials();
            }
            return new Result<>(fields, (HeadroomException) error);
        });
    }

    /** A call that is under way. It hands its result from the I/O thread to the hook and the caller. */
    private final class Pending<T> {
        private final Method method;
        private final Request request;
        private final long startedNs = System.nanoTime();
        private final CompletableFuture<Result<T>> future;

        Pending(Method method, Request request, Function<Map<String, Object>, CompletableFuture<Result<T>>> start) {
            this.method = method;
            this.request = request;
            future = start.apply(method.paramsOf(request));
        }

        T await() {
            return observe(future.join()).get();
        }

        CompletableFuture<T> async() {
            return async(unwanted -> { });
        }

        /** {@code undo} gets a value that comes after the caller has cancelled the future, or has timed it out. */
        CompletableFuture<T> async(Consumer<T> undo) {
            CompletableFuture<T> delivered = new CompletableFuture<>();
            future.thenApplyAsync(result -> observe(result).get(), Threads.CALLBACKS).whenComplete((value, error) -> {
                if (error != null) {
                    delivered.completeExceptionally(error);
                } else if (!delivered.complete(value)) {
                    undo.accept(value);
                }
            });
            return delivered;
        }

        Result<T> observe(Result<T> result) {
            Decision decision = result.value() instanceof Decision value ? value : null;
            if (hook != null && request.isObserved() && (decision != null || result.error() != null)) {
                try {
                    hook.accept(new Event(method.wireName, request.attributes(), Optional.ofNullable(decision),
                            Optional.ofNullable(result.error()), Duration.ofNanos(System.nanoTime() - startedNs)));
                } catch (RuntimeException e) {
                    settings.warnings().warn("the hook has thrown", e);
                }
            }
            return result;
        }
    }
}
