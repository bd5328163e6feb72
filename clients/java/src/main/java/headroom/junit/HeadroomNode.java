package headroom.junit;

import headroom.ClientBuilder;
import headroom.FailMode;
import headroom.HeadroomClient;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Comparator;
import java.util.Objects;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

/**
 * A JUnit 5 extension that runs a real {@code headroomd --dev} on loopback. In an instance field, each test gets a new
 * node. In a static field, the tests of the class share one.
 *
 * <pre>
 * &#64;RegisterExtension
 * final HeadroomNode node = HeadroomNode.withLimits("limits: [{name: per-user, key: user, rate: 2/h}]");
 * </pre>
 *
 * <p>The program is {@code $HEADROOMD}, or else {@code headroomd} on the PATH. If it is missing or refuses the limits,
 * the test fails with the cause.
 */
public final class HeadroomNode
        implements BeforeAllCallback, BeforeEachCallback, AfterEachCallback, AfterAllCallback, AutoCloseable {
    private static final Duration PATIENCE = Duration.ofSeconds(30);
    private static final Pattern READY = Pattern.compile("event=ready .*rpc=(\\S+)\\s");

    private final String limitsText;
    private final Path limitsFile;
    private final Thread killAtExit = new Thread(this::stop);
    private String program = Objects.requireNonNullElse(System.getenv("HEADROOMD"), "headroomd");

    /** The class or the test whose end closes the node. */
    private ExtensionContext owner;
    private Path folder;
    private volatile Process process;
    private String address;
    private HeadroomClient client;

    private HeadroomNode(String limitsText, Path limitsFile) {
        this.limitsText = limitsText;
        this.limitsFile = limitsFile;
    }

    /** Takes the text of a limits file. */
    public static HeadroomNode withLimits(String yaml) {
        return new HeadroomNode(Objects.requireNonNull(yaml), null);
    }

    public static HeadroomNode withLimits(Path file) {
        return new HeadroomNode(null, Objects.requireNonNull(file));
    }

    /** Names the path of {@code headroomd}. */
    public synchronized HeadroomNode program(Path path) {
        program = path.toString();
        return this;
    }

    /** The address of the RPC port. It starts the node if JUnit has not yet, as for Spring's dynamic properties. */
    public synchronized String address() {
        if (address == null) {
            try {
                address = start();
            } catch (IOException e) {
                close();
                throw new UncheckedIOException(e.getMessage(), e);
            }
        }
        return address;
    }

    /**
     * A builder for this node. A client that fails open lets a test pass with no limiter at all, so it has {@link
     * FailMode#THROW} and a timeout of 30 s. It remembers no denials.
     */
    public ClientBuilder clientBuilder() {
        return HeadroomClient.builder().nodes(address()).timeout(PATIENCE).failMode(FailMode.THROW)
                .rememberDenials(false);
    }

    /** A client from {@link #clientBuilder}, which is closed with the node. */
    public synchronized HeadroomClient client() {
        if (client == null) {
            client = clientBuilder().build();
        }
        return client;
    }

    /** Kills the node, which its clients see as an outage. */
    public void stop() {
        Process running = process;
        if (running != null) {
            running.destroyForcibly().onExit().join();
        }
    }

    /** Kills the node and removes its files. JUnit does this; call it if you use the node without JUnit. */
    @Override
    public synchronized void close() {
        if (client != null) {
            client.close();
        }
        stop();
        Runtime.getRuntime().removeShutdownHook(killAtExit);
        Path files = folder;
        client = null;
        address = null;
        folder = null;
        owner = null;
        if (files != null) {
            delete(files);
        }
    }

    @Override
    public void beforeAll(ExtensionContext context) {
        enter(context);
    }

    @Override
    public void beforeEach(ExtensionContext context) {
        enter(context);
    }

    @Override
    public void afterEach(ExtensionContext context) {
        exit(context);
    }

    @Override
    public void afterAll(ExtensionContext context) {
        exit(context);
    }

    private synchronized void enter(ExtensionContext context) {
        if (owner == null) {
            address();
            owner = context;
        }
    }

    private synchronized void exit(ExtensionContext context) {
        if (owner != null && owner.getUniqueId().equals(context.getUniqueId())) {
            close();
        }
    }

    private String start() throws IOException {
        folder = Files.createTempDirectory("headroom-");
        Path limits = limitsFile != null ? limitsFile : Files.writeString(folder.resolve("limits.yaml"), limitsText);
        Path log = folder.resolve("log");
        try {
            process = new ProcessBuilder(program, "--dev", "--rpc", "127.0.0.1:0", "--limits", limits.toString(),
                    "--data", folder.resolve("data").toString())
                    .redirectErrorStream(true).redirectOutput(log.toFile()).start();
        } catch (IOException e) {
            throw new IOException(e.getMessage() + "; install headroomd, or set HEADROOMD to its path", e);
        }
        Runtime.getRuntime().addShutdownHook(killAtExit);
        long deadline = System.nanoTime() + PATIENCE.toNanos();
        while (true) {
            boolean exited = exitsSoon();
            String text = new String(Files.readAllBytes(log), StandardCharsets.UTF_8);
            Matcher ready = READY.matcher(text);
            if (ready.find()) {
                return ready.group(1);
            }
            if (exited || System.nanoTime() - deadline > 0) {
                throw new IOException(program + " has not become ready:\n" + text);
            }
        }
    }

    private boolean exitsSoon() throws InterruptedIOException {
        try {
            return process.waitFor(10, TimeUnit.MILLISECONDS);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new InterruptedIOException("interrupted while " + program + " was starting");
        }
    }

    private static void delete(Path top) {
        try (Stream<Path> paths = Files.walk(top)) {
            for (Path path : paths.sorted(Comparator.reverseOrder()).toList()) {
                Files.delete(path);
            }
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }
}
