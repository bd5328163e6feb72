package headroom;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.channels.SelectionKey;
import java.nio.channels.Selector;
import java.nio.channels.SocketChannel;
import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.Executor;
import java.util.function.Consumer;

/**
 * A client's I/O thread. It owns the connections and the state of failover, and never runs the application's code.
 *
 * <p>Timeouts run on the loop's own clock, which counts only the time in which an answer could have been read. The
 * loop looks at its sockets every tick, and one round counts for two ticks at most. So a garbage collection, a stopped
 * process or a saturated CPU is not taken for a node's silence, which would fail open just when limits are needed.
 */
final class EventLoop implements Executor {
    private static final int MAX_TASKS_PER_ROUND = 1024;

    private final Selector selector;
    private final long tickMs;
    private final Consumer<Throwable> onCrash;
    private final Queue<Runnable> tasks = new ConcurrentLinkedQueue<>();
    private final List<Connection> connections = new ArrayList<>();
    private long waitedMs;
    private long lastRoundAt = Threads.nowMs();
    private long nextTickMs;
    private boolean stopped;

    /** No timeout of {@code shortestTimeoutMs} or more ends in fewer than about eight rounds. */
    EventLoop(long shortestTimeoutMs, Consumer<Throwable> onCrash) {
        this.tickMs = Math.clamp(shortestTimeoutMs / 16, 1, 10);
        this.onCrash = onCrash;
        try {
            selector = Selector.open();
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
        Threads.daemons("headroom-io").newThread(this::run).start();
    }

    @Override
    public void execute(Runnable task) {
        tasks.add(task);
        selector.wakeup();
    }

    /** Closes the connections and ends the thread, in the background. */
    void stop() {
        execute(() -> stopped = true);
    }

    /** The loop's clock. */
    long waitedMs() {
        return waitedMs;
    }

    void add(Connection connection) {
        connections.add(connection);
    }

    SelectionKey register(SocketChannel channel, Runnable onSelected) throws IOException {
        return channel.register(selector, SelectionKey.OP_CONNECT, onSelected);
    }

    private void run() {
        try (selector) {
            while (!stopped) {
                try {
                    round();
                } catch (IOException | RuntimeException | Error e) { // Callers must not wait for a dead thread.
                    connections.forEach(connection -> connection.end(e.toString()));
                    onCrash.accept(e);
                }
            }
            connections.forEach(connection -> connection.end("the client is closed"));
        } catch (IOException e) {
            onCrash.accept(e);
        }
    }

    private void round() throws IOException {
        if (tasks.isEmpty()) {
            selector.select(connections.stream().anyMatch(Connection::isWaiting) ? tickMs : 0);
        } else {
            selector.selectNow();
        }
        long now = Threads.nowMs();
        waitedMs += Math.min(now - lastRoundAt, 2 * tickMs);
        lastRoundAt = now;

        for (SelectionKey key : selector.selectedKeys()) {
            if (key.isValid()) { // An attempt to connect that succeeds closes the others.
                ((Runnable) key.attachment()).run();
            }
        }
        selector.selectedKeys().clear();
        if (waitedMs >= nextTickMs) {
            nextTickMs = waitedMs + tickMs;
            connections.forEach(Connection::onTick);
        }
        for (int i = 0; i < MAX_TASKS_PER_ROUND && !tasks.isEmpty(); i++) {
            tasks.remove().run();
        }
        connections.forEach(Connection::flush);
        connections.removeIf(Connection::hasEnded);
    }
}
