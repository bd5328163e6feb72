package headroom;

import headroom.Exchange.Outcome;
import headroom.HeadroomException.Code;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.Predicate;
import java.util.stream.Collectors;

/**
 * The configured nodes, and the failover among them. All but submit and close run on the {@link EventLoop}.
 *
 * <p>Only so many calls are active at a time, and the others wait in a queue. A call's timeout starts when it leaves
 * the queue, so a burst is not taken for an outage.
 */
final class Region {
    static final int MAX_ACTIVE_CALLS = 1024;
    /** Active or queued. Calls for leases are never turned away. */
    static final int MAX_CALLS = 65_536;

    /** Clients go back to their first node, so that load evens out after restarts. */
    private static final long RETURN_AFTER_MS = 30_000;
    /** Degraded answers that were under way must not move the client round the ring. */
    private static final long AVOID_EVERY_MS = 100;
    /** A silent node may be the cause of the others' degraded answers. */
    private static final long PASS_OVER_MS = 5000;
    // Between attempts that a node turns down.
    private static final long MIN_PAUSE_MS = 10;
    private static final long MAX_PAUSE_MS = 200;
    // From the start of an outage until the first probe.
    private static final long MIN_OUTAGE_MS = 100;
    private static final long MAX_OUTAGE_MS = 1000;

    private final Settings settings;
    private final List<Node> nodes;
    private final Node first;
    private final EventLoop loop;
    private final Set<CompletableFuture<Fields>> underWay = ConcurrentHashMap.newKeySet();
    private boolean closed;

    private final Deque<Call> queue = new ArrayDeque<>();
    private int activeCalls;
    private long answeredCalls;

    private Node current;
    private long returnAt = Threads.nowMs();
    private long avoidAt = returnAt;
    /** While it is set, calls fail at once, but for a probe now and then. */
    private HeadroomException outage;
    private long probeAt;

    Region(List<Endpoint> endpoints, Settings settings) {
        this.settings = settings;
        nodes = endpoints.stream().map(Node::new).toList();
        first = nodes.get(ThreadLocalRandom.current().nextInt(nodes.size()));
        loop = new EventLoop(settings.patienceMs(), cause -> {
            HeadroomException error = new HeadroomException(Code.INTERNAL, "the client has failed: " + cause);
            underWay.forEach(future -> future.completeExceptionally(error));
        });
    }

    CompletableFuture<Fields> submit(Call call) {
        synchronized (this) {
            if (closed) {
                return CompletableFuture.failedFuture(new HeadroomException(Code.CLOSED, "the client is closed"));
            }
            if (underWay.size() >= MAX_CALLS && !call.method.isForLease()) {
                return CompletableFuture.failedFuture(new HeadroomException(Code.RESOURCE_EXHAUSTED,
                        "the client's queue is full: " + MAX_CALLS + " calls are under way"));
            }
            underWay.add(call.future);
        }
        call.future.whenComplete((result, error) -> underWay.remove(call.future));
        loop.execute(() -> enqueue(call));
        return call.future;
    }

    /** Waits for the calls that are under way. */
    void close() {
        synchronized (this) {
            closed = true;
        }
        CompletableFuture.allOf(underWay.toArray(CompletableFuture<?>[]::new)).exceptionally(error -> null).join();
        loop.stop();
    }

    private void enqueue(Call call) {
        if (call.method.isForLease()) {
            queue.addFirst(call); // A lease must not expire behind a burst.
        } else {
            queue.addLast(call);
        }
        activate();
    }

    private void activate() {
        while (activeCalls < MAX_ACTIVE_CALLS && !queue.isEmpty()) {
            Call call = queue.remove();
            activeCalls++;
            call.future.whenCompleteAsync((result, error) -> {
                activeCalls--;
                activate();
            }, loop);
            new Attempts(call).begin();
        }
    }

    private void failQueued(HeadroomException error) {
        while (!queue.isEmpty()) {
            queue.remove().future.completeExceptionally(error);
        }
    }

    /** Returns the next node of the ring, but one to pass over only if all are. */
    private Node after(Node node, Predicate<Node> passOver) {
        int start = nodes.indexOf(node) + 1;
        for (int i = 0; i < nodes.size(); i++) {
            Node next = nodes.get((start + i) % nodes.size());
            if (!passOver.test(next)) {
                return next;
            }
        }
        return nodes.get(start % nodes.size());
    }

    /** Lets later calls start elsewhere, since a node that gives a degraded answer may be cut off from the majority. */
    private void avoid(Node node) {
        long now = Threads.nowMs();
        if (current == node && now >= avoidAt) {
            current = after(node, other -> other != node && now < other.passOverUntil);
            returnAt = now + RETURN_AFTER_MS;
            avoidAt = now + AVOID_EVERY_MS;
        }
    }

    private static final class Node {
        final Endpoint endpoint;
        Connection connection;
        /** That of the last attempt, or null if it was answered. */
        String problem;
        long passOverUntil = Long.MIN_VALUE;

        Node(Endpoint endpoint) {
            this.endpoint = endpoint;
        }
    }

    /** Makes attempts until a call is done, its time is over, or all nodes refuse connections. */
    private final class Attempts {
        private final Call call;
        private final long startedAt = Threads.nowMs();
        private final long answeredBefore = answeredCalls;
        private final Set<Node> failed = new HashSet<>();
        private Node node;
        private int refusals;
        private long pauseMs = MIN_PAUSE_MS;

        Attempts(Call call) {
            this.call = call;
        }

        void begin() {
            long now = Threads.nowMs();
            if (outage != null && now < probeAt) {
                call.future.completeExceptionally(outage);
                return;
            }
            probeAt = now + settings.patienceMs(); // In an outage, this call is the probe.
            if (now >= returnAt) {
                current = first;
            }
            node = current;
            attempt();
        }

        private void attempt() {
            // The first refusal may be that of an old connection to a node that is back, so one more is allowed.
            if (call.done || call.timeLeftMs <= 0 || refusals > nodes.size()) {
                conclude();
                return;
            }
            if (node.connection == null || node.connection.hasEnded()) {
                node.connection = new Connection(loop, node.endpoint, settings);
            } else if (call.resendsToken) {
                node.connection.authenticate();
            }
            // What cannot be sent again gains nothing from giving up early.
            long patienceMs = call.repeatable ? settings.patienceMs() : 2 * settings.patienceMs();
            Exchange exchange = node.connection.send(call.method.wireName, call.params, patienceMs, call.timeLeftMs,
                    this::onOutcome);
            exchange.sendBy = call.sendBy;
        }

        private void onOutcome(Exchange exchange) {
            call.timeLeftMs = exchange.deadlineMs - exchange.finishedMs;
            if (exchange.outcome == Outcome.ANSWERED) {
                onAnswer(exchange);
                return;
            }
            String problem = node.endpoint + ": " + exchange.problem;
            call.fail(new HeadroomException(Code.UNAVAILABLE, problem), exchange.sent);
            call.limitResending(exchange.sentAt);
            if (exchange.outcome == Outcome.EXPIRED) {
                call.done = true;
            } else if (exchange.outcome == Outcome.SILENT) {
                node.passOverUntil = Threads.nowMs() + PASS_OVER_MS;
                leave(problem);
            } else if (exchange.outcome == Outcome.BROKEN) {
                refusals++;
                leave(problem);
            }
            attempt();
        }

        private void onAnswer(Exchange exchange) {
            node.problem = null;
            outage = null;
            refusals = 0;
            call.answer(exchange.response);
            call.limitResending(exchange.sentAt);
            if (call.done) {
                answeredCalls++;
            }
            if (call.done || !call.error.isTransient()) {
                attempt();
                return;
            }
            long waitMs = Math.min(ThreadLocalRandom.current().nextLong(pauseMs / 2, pauseMs), call.timeLeftMs);
            call.timeLeftMs -= waitMs;
            pauseMs = Math.min(2 * pauseMs, MAX_PAUSE_MS);
            node = after(node, failed::contains);
            Threads.after(waitMs, () -> loop.execute(this::attempt));
        }

        /** Goes on to the next node. Later calls start there, if they would have started at this one. */
        private void leave(String problem) {
            node.problem = problem;
            failed.add(node);
            Node next = after(node, failed::contains);
            if (current == node && next != node) {
                current = next;
                returnAt = Threads.nowMs() + RETURN_AFTER_MS;
                settings.warnings().warn("moving to another node", problem);
            }
            node = next;
        }

        private void conclude() {
            // An outage must not cost each call the whole timeout.
            if (!call.done && nodes.stream().allMatch(each -> each.problem != null)) {
                long now = Threads.nowMs();
                String problems = nodes.stream().map(each -> each.problem).collect(Collectors.joining("; "));
                outage = new HeadroomException(Code.UNAVAILABLE, problems);
                probeAt = now + Math.clamp(now - startedAt, MIN_OUTAGE_MS, MAX_OUTAGE_MS);
                call.error = outage;
            }
            if (call.method == Method.CHECK && !call.done && answeredCalls == answeredBefore) {
                failQueued(call.error); // No call gets through, and each would wait out a timeout in its turn.
            }
            if (call.error != null) {
                call.future.completeExceptionally(call.error);
                return;
            }
            if (call.method == Method.CHECK && call.result.flag("degraded")) {
                avoid(node);
            }
            call.future.complete(call.result);
        }
    }
}
