package headroom;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import headroom.HeadroomException.Code;
import headroom.junit.HeadroomNode;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.function.Executable;

/** What the conformance suite does not ask, against a real node. */
@Timeout(value = 60, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class ClientTest {
    @RegisterExtension
    static final HeadroomNode NODE = HeadroomNode.withLimits("""
            limits:
              - {name: ten, key: ten, rate: 1/d, burst: 10}
              - {name: job, key: job, slots: 1, ttl: 1h}
              - {name: turn, key: turn, algorithm: leaky_bucket, rate: 1/h, burst: 5}
              - {name: quick, key: quick, algorithm: leaky_bucket, rate: 5/s, burst: 5}
              - {name: outcome, key: outcome, algorithm: sliding_log, rate: 20/h, refund_on: [5xx], warn_at: 50%}
              - {name: mounted, key: mounted, when: {path: /api/a}, rate: 1/d}
              - {name: lifetime, key: lifetime, quota: 5/lifetime, mode: shadow}
            """);

    private final HeadroomClient client = NODE.client();
    private final String key = UUID.randomUUID().toString();

    private Request request(String limit) {
        return Request.of(limit, key);
    }

    private long used(String limit) {
        return client.usage(request(limit).limits(limit)).get(0).used();
    }

    private void awaitUsed(String limit, long units) throws InterruptedException {
        while (used(limit) != units) {
            Thread.sleep(5);
        }
    }

    private static void assertFails(Code code, Executable call) {
        assertEquals(code, assertThrows(HeadroomException.class, call).code());
    }

    @Test
    void eachCallHasAnAsyncForm() {
        Request request = request("ten").cost(4);
        assertTrue(client.peekAsync(request).join().allowed());
        assertEquals(6, client.checkAsync(request).join().limits().get(0).remaining());
        assertTrue(client.chargeAsync(request).join());
        assertFalse(client.peek(request).allowed());
        assertTrue(client.refundAsync(request("ten")).join());
        Usage usage = client.usageAsync(request).join().get(0);
        assertEquals(List.of("ten", 7L, 10L, Usage.Accuracy.EXACT),
                List.of(usage.name(), usage.used(), usage.limit(), usage.accuracy()));
    }

    @Test
    void aDecisionHasWhatHeadersNeed() {
        Decision admitted = client.check(request("outcome").cost(10));
        assertTrue(admitted.warning() && admitted.refundable() && admitted.node().isPresent());
        assertEquals(50, admitted.warningPercent());
        assertEquals(Duration.ofHours(1), admitted.limits().get(0).window());

        Decision denied = client.check(request("ten").cost(11));
        assertEquals(Optional.of("ten"), denied.decidedBy());
        assertTrue(denied.retryAfter().isNegative() && denied.limits().get(0).refills());

        Limit lifetime = client.check(request("lifetime")).limits().get(0);
        assertTrue(lifetime.shadow() && lifetime.resetAfter().isNegative() && lifetime.window().isZero());
    }

    @Test
    void oneRequestServesForACheckAndItsRefundAndReport() {
        Request request = request("outcome").cost(3).maxDelay(Duration.ofDays(999)).otherPath("/b")
                .invalidAttributes(Map.of("unused", "two values")).age(Duration.ofMillis(1));
        client.check(request.cost(9));
        client.refund(request.status(200));
        client.report(request, HeadroomClient.STATUS_TIMEOUT);
        assertEquals(9, used("outcome"));
        client.refund(request.status(503).delayLeft(Duration.ZERO));
        client.reportAsync(request, 503).join();
        assertEquals(3, used("outcome"));
    }

    @Test
    void theParametersOfMiddlewareReachTheNode() {
        Request request = request("mounted").attribute("path", "/a");
        assertEquals(0, client.check(request).limits().size());
        assertEquals(1, client.peek(request.fullPath("/api/a")).limits().size());
        assertTrue(client.check(request.otherPath("/b").fullPath("/c/a").otherFullPath("/c/b")).allowed());
        assertFails(Code.INVALID_ARGUMENT, () -> client.check(request.otherPath("/api/a")));
        Request invalid = request.invalidAttributes(Map.of("ten", "two values"));
        String message = assertThrows(HeadroomException.class, () -> client.check(invalid)).getMessage();
        assertTrue(message.contains("two values"), message);

        client.check(request("turn"));
        assertFalse(client.check(request("turn").maxDelay(Duration.ofSeconds(1))).allowed());
    }

    @Test
    void longTextsOutsideAsciiAreKeys() {
        Request request = Request.of("ten", "ü".repeat(500));
        client.check(request);
        assertEquals(8, client.check(request).limits().get(0).remaining());
    }

    @Test
    void aRequestThatWouldCloseTheConnectionIsNotSent() {
        try (HeadroomClient open = NODE.clientBuilder().failMode(FailMode.OPEN).build()) {
            Request request = Request.of("ten", "x".repeat(1 << 20));
            assertFails(Code.INVALID_ARGUMENT, () -> open.check(request));
            Throwable cause = assertThrows(CompletionException.class, open.checkAsync(request)::join).getCause();
            assertEquals("INVALID_ARGUMENT: the request is too large", cause.getMessage());
        }
    }

    @Test
    void anInterruptAdmitsNothing() {
        Thread.currentThread().interrupt();
        assertFalse(client.check(request("ten").cost(11)).allowed());
        assertTrue(Thread.interrupted());
    }

    @Test
    void acquireWaitsOutTheDelay() throws InterruptedException {
        long start = System.nanoTime();
        client.acquire(request("quick")).close();
        client.acquire(request("quick")).close();
        client.acquireAsync(request("quick")).join().close();
        assertTrue(System.nanoTime() - start >= Duration.ofMillis(390).toNanos());
    }

    @Test
    void aDeniedAcquireThrows() {
        Lease lease = client.acquireAsync(request("job")).join();
        assertEquals(Optional.of("job"),
                assertThrows(DeniedException.class, () -> client.acquire(request("job"))).decision().decidedBy());
        assertInstanceOf(DeniedException.class,
                assertThrows(CompletionException.class, client.acquireAsync(request("job"))::join).getCause());
        lease.releaseAsync().join();
        assertEquals(0, used("job"));
        assertFalse(lease.isLost());
    }

    @Test
    void slotsAreFreedIfTheWaitForTheDelayIsGivenUp() throws InterruptedException {
        Request request = request("turn").attribute("job", key);
        client.check(request("turn"));
        CompletableFuture<Lease> waiting = client.acquireAsync(request);
        awaitUsed("job", 1);
        waiting.cancel(false);
        awaitUsed("job", 0);

        Thread.currentThread().interrupt();
        assertThrows(InterruptedException.class, () -> client.acquire(request));
        awaitUsed("job", 0);
    }

    @Test
    void slotsAreFreedIfTheCheckIsCancelled() throws InterruptedException {
        Semaphore cancelled = new Semaphore(0);
        try (HeadroomClient slow = NODE.clientBuilder().onEvent(event -> cancelled.acquireUninterruptibly()).build()) {
            CompletableFuture<Decision> check = slow.checkAsync(request("job"));
            awaitUsed("job", 1);
            check.cancel(false);
            cancelled.release();
            awaitUsed("job", 0);
        }
    }

    @Test
    void aLeaseIsLostWhenItCannotBeRenewed() throws InterruptedException {
        try (HeadroomNode node = HeadroomNode.withLimits("limits: [{name: job, key: job, slots: 1, ttl: 1s}]");
                Lease lease = node.client().acquire(request("job"))) {
            node.stop();
            lease.whenLost().toCompletableFuture().join();
            assertTrue(lease.isLost());
        }
    }

    @Test
    void continuationsThatBlockDoNotStallOtherCalls() {
        Semaphore end = new Semaphore(0);
        CountDownLatch blocked = new CountDownLatch(1);
        Thread test = Thread.currentThread();
        try {
            while (blocked.getCount() > 0) { // If a call is quick, its continuation runs here.
                client.peekAsync(request("ten")).thenRun(() -> {
                    if (Thread.currentThread() != test) {
                        blocked.countDown();
                        end.acquireUninterruptibly();
                    }
                });
            }
            assertTrue(client.check(request("ten")).allowed());
        } finally {
            end.release(Integer.MAX_VALUE);
        }
    }

    @Test
    void theHookCannotBreakACallAndSeesNoUnobservedOne() {
        List<Event> events = new ArrayList<>();
        try (HeadroomClient observed = NODE.clientBuilder().onEvent(events::add).onEvent(event -> {
            throw new IllegalStateException("as asked");
        }).build()) {
            assertTrue(observed.check(request("ten")).allowed());
            observed.peek(request("ten").unobserved());
        }
        assertEquals(List.of(request("ten").attributes()), events.stream().map(Event::attributes).toList());
        assertFalse(events.toString().contains(key));
    }

    @Test
    void closeWaitsForCallsAndThenNoneFailsOpen() {
        HeadroomClient closing = NODE.clientBuilder().failMode(FailMode.OPEN).build();
        List<CompletableFuture<Boolean>> charges =
                Stream.generate(() -> closing.chargeAsync(request("ten"))).limit(2000).toList();
        closing.close();
        closing.close();
        assertEquals(2000, used("ten"));
        assertTrue(charges.stream().allMatch(CompletableFuture::join));
        assertFails(Code.CLOSED, () -> closing.check(request("ten")));
    }
}
