package headroom;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.stream.IntStream;
import java.util.stream.Stream;

/**
 * The JVM that tests/interop/test_java_client.py pauses and overloads. Its arguments are a profile and a timeout in
 * milliseconds. It answers each command on its input with one line, and exits with status 1 if a check fails.
 */
public final class Driver {
    private static final int THREADS = 200;

    private final ClientBuilder builder;
    private final List<Thread> threads = new ArrayList<>();
    private final AtomicLongArray admitted = new AtomicLongArray(THREADS);
    private HeadroomClient client;
    private List<CompletableFuture<Decision>> started;
    private volatile boolean stopping;
    private volatile long workNs;

    private Driver(ClientBuilder builder) {
        this.builder = builder;
    }

    public static void main(String[] arguments) throws IOException, InterruptedException {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        Driver driver = new Driver(HeadroomClient.builder().profile(Path.of(arguments[0]))
                .timeout(Duration.ofMillis(Long.parseLong(arguments[1]))).failMode(FailMode.THROW));
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split(" ");
            System.out.println(driver.run(words[0], Integer.parseInt(words[1])));
        }
        System.exit(0);
    }

    private Object run(String command, int count) throws InterruptedException {
        switch (command) {
            case "open" -> client = builder.build();
            case "start" -> started = Stream.generate(() -> client.checkAsync(Request.of("api_key", "async")))
                    .limit(count).toList();
            case "join" -> {
                return started.stream().filter(check -> check.join().allowed()).count();
            }
            case "spin" -> IntStream.range(0, count).forEach(i -> repeat(() -> { }));
            case "load" -> IntStream.range(0, THREADS).forEach(i -> repeat(() -> serve(i)));
            case "work_ms" -> workNs = count * 1_000_000L;
            case "progress" -> awaitProgress(count);
            case "stop" -> {
                stopping = true;
                for (Thread thread : threads) {
                    thread.join();
                }
                return admitted;
            }
            default -> throw new IllegalArgumentException(command);
        }
        return 0;
    }

    private void repeat(Runnable step) {
        Thread thread = new Thread(() -> {
            while (!stopping) {
                step.run();
            }
        });
        threads.add(thread);
        thread.start();
    }

    /** Each thread has a key of its own, and every other one calls asynchronously. */
    private void serve(int thread) {
        Request request = Request.of("api_key", "k" + thread);
        if ((thread % 2 == 0 ? client.check(request) : client.checkAsync(request).join()).allowed()) {
            admitted.incrementAndGet(thread);
        }
        long end = System.nanoTime() + workNs;
        while (System.nanoTime() - end < 0) {
            Thread.onSpinWait();
        }
    }

    private void awaitProgress(int checks) throws InterruptedException {
        long[] goals = IntStream.range(0, THREADS).mapToLong(i -> admitted.get(i) + checks).toArray();
        while (IntStream.range(0, THREADS).anyMatch(i -> admitted.get(i) < goals[i])) {
            Thread.sleep(10);
        }
    }
}
