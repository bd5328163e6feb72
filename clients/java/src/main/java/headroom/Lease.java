package headroom;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;

/** An admitted request with the concurrency slots that it holds, if any. They are renewed until it is closed. */
public final class Lease implements AutoCloseable {
    private static final long MIN_RENEWAL_INTERVAL_MS = 10;
    /**
     * A limit resets when its last lease expires. That is the new one, unless the ttl was lowered just now. So the
     * first renewal comes early, and learns the ttl.
     */
    private static final long MAX_FIRST_TTL_MS = 3000;

    private final HeadroomClient client;
    private final Decision decision;
    private final List<Renewal> renewals;
    private final CompletableFuture<Void> whenLost = new CompletableFuture<>();
    private boolean lost;
    private CompletableFuture<Void> released;

    Lease(HeadroomClient client, Decision decision) {
        this.client = client;
        this.decision = decision;
        Map<String, Long> ttls = new HashMap<>(); // Several limits may share a lease.
        for (Limit limit : decision.limits()) {
            limit.lease().ifPresent(id -> ttls.merge(id, limit.resetAfter().toMillis(), Math::min));
        }
        renewals = ttls.keySet().stream().map(Renewal::new).toList();
        renewals.forEach(renewal -> renewal.start(ttls.get(renewal.id)));
    }

    public Decision decision() {
        return decision;
    }

    /** Whether slots have expired or were taken away before the release, so that others may have them. */
    public synchronized boolean isLost() {
        return lost;
    }

    /** Completes when {@link #isLost} turns true. */
    public CompletionStage<Void> whenLost() {
        return whenLost.minimalCompletionStage();
    }

    /** Frees the slots once. The future never fails: the client logs why a release has failed, and the slots expire. */
    public CompletableFuture<Void> releaseAsync() {
        CompletableFuture<Void> release = release();
        return release.isDone() ? release.copy() : release.thenRunAsync(() -> { }, Threads.CALLBACKS);
    }

    /** Frees the slots once. It waits no longer than for one node; during a failover it goes on in the background. */
    @Override
    public void close() {
        withPatience(release()).join();
    }

    /** As {@link #close}, without blocking. */
    public CompletableFuture<Void> closeAsync() {
        CompletableFuture<Void> closed = withPatience(release());
        return closed.isDone() ? closed : closed.thenRunAsync(() -> { }, Threads.CALLBACKS);
    }

    private CompletableFuture<Void> withPatience(CompletableFuture<Void> release) {
        return release.copy().completeOnTimeout(null, client.settings.patienceMs(), TimeUnit.MILLISECONDS);
    }

    private synchronized CompletableFuture<Void> release() {
        if (released == null) {
            released = CompletableFuture.allOf(
                    renewals.stream().map(Renewal::release).toArray(CompletableFuture<?>[]::new));
        }
        return released;
    }

    private synchronized void markLost() {
        if (released == null) {
            lost = true;
            whenLost.completeAsync(() -> null, Threads.CALLBACKS);
        }
    }

    /** Keeps one lease of the protocol. The Lease's monitor guards it. */
    private final class Renewal {
        private final String id;
        private long ttlMs;
        private Future<?> next;
        private Future<?> expiry;

        Renewal(String id) {
            this.id = id;
        }

        void start(long resetAfterMs) {
            synchronized (Lease.this) {
                ttlMs = Math.min(resetAfterMs, MAX_FIRST_TTL_MS);
                expiry = Threads.after(resetAfterMs, Lease.this::markLost);
                schedule(0);
            }
        }

        private void schedule(long elapsedMs) {
            next = Threads.after(Math.max(ttlMs / 3 - elapsedMs, MIN_RENEWAL_INTERVAL_MS), this::renew);
        }

        private void renew() {
            long askedAt = Threads.nowMs();
            client.callInBackground(Method.RENEW, id, "cannot renew a lease")
                    .thenAccept(result -> onRenewal(result, Threads.nowMs() - askedAt));
        }

        private void onRenewal(Result<Fields> result, long elapsedMs) {
            synchronized (Lease.this) {
                if (released != null) {
                    return;
                }
                if (result.error() != null && result.error().code() != HeadroomException.Code.CLOSED) {
                    schedule(elapsedMs);
                    return;
                }
                expiry.cancel(false);
                if (result.error() == null && result.value().flag("renewed")) {
                    ttlMs = result.value().millis("ttl_ms").toMillis();
                    expiry = Threads.after(ttlMs - elapsedMs, Lease.this::markLost);
                    schedule(elapsedMs);
                } else {
                    markLost();
                }
            }
        }

        CompletableFuture<?> release() {
            next.cancel(false);
            expiry.cancel(false);
            return client.callInBackground(Method.RELEASE, id, "cannot release a lease");
        }
    }
}
