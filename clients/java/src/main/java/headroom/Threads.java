package headroom;

import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.ForkJoinWorkerThread;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.TimeUnit;

/** The threads that all clients share. They are daemons, start when they are needed, and end when they are idle. */
final class Threads {
    /** Runs the application's code: hooks and the continuations of futures. */
    static final Executor CALLBACKS = new ForkJoinPool(Math.max(4, Runtime.getRuntime().availableProcessors()),
            Threads::callbackThread, null, true);
    /** Looks up names and writes the log. Its users bound how many tasks they have under way. */
    static final Executor BLOCKING = Executors.newCachedThreadPool(daemons("headroom-blocking"));

    private static final ScheduledThreadPoolExecutor TIMER =
            new ScheduledThreadPoolExecutor(1, daemons("headroom-timer"));

    static {
        TIMER.setRemoveOnCancelPolicy(true);
        TIMER.setKeepAliveTime(1, TimeUnit.MINUTES);
        TIMER.allowCoreThreadTimeOut(true);
    }

    private Threads() {
    }

    /** The task must not block, nor run the application's code. */
    static Future<?> after(long millis, Runnable task) {
        return TIMER.schedule(task, millis, TimeUnit.MILLISECONDS);
    }

    /** The time of a steady clock. */
    static long nowMs() {
        return Math.floorDiv(System.nanoTime(), 1_000_000);
    }

    /** A pool's default is the system class loader, which does not see the classes of a Spring Boot jar or a war. */
    private static ForkJoinWorkerThread callbackThread(ForkJoinPool pool) {
        ForkJoinWorkerThread thread = ForkJoinPool.defaultForkJoinWorkerThreadFactory.newThread(pool);
        thread.setName("headroom-callback");
        thread.setContextClassLoader(Threads.class.getClassLoader());
        return thread;
    }

    static ThreadFactory daemons(String name) {
        return task -> {
            Thread thread = new Thread(null, task, name, 0, false);
            thread.setDaemon(true);
            return thread;
        };
    }
}
