package headroom;

import java.lang.System.Logger.Level;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;

/** Logs problems that may come with every request, each at most once in five seconds, to the logger "headroom". */
public final class Warnings {
    private static final System.Logger LOGGER = System.getLogger("headroom");
    private static final long INTERVAL_NS = TimeUnit.SECONDS.toNanos(5);

    private final Map<String, Long> loggedAt = new ConcurrentHashMap<>();

    /**
     * Returns at once, and logs on another thread, because a log may block.
     *
     * @param message a constant, since it is kept
     * @param cause what the log has after the message
     */
    public void warn(String message, Object cause) {
        long now = System.nanoTime();
        Long last = loggedAt.putIfAbsent(message, now);
        if (last == null || now - last >= INTERVAL_NS && loggedAt.replace(message, last, now)) {
            Threads.BLOCKING.execute(() -> LOGGER.log(Level.WARNING, "headroom: " + message + ": " + cause));
        }
    }
}
