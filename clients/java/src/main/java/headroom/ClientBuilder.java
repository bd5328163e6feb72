package headroom;

import java.io.IOException;
import java.io.InputStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.util.Arrays;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.function.Consumer;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

/** Configures a {@link HeadroomClient}. A bad value or an unreadable file is an {@link IllegalArgumentException}. */
public final class ClientBuilder {
    /** It leaves a second of the minute for which nodes remember an id. */
    private static final Duration MAX_TIMEOUT = Duration.ofSeconds(59);
    private static final int MAX_PROFILE_FILE_BYTES = 64 << 10;

    private List<String> nodes;
    private Path profile;
    private long checkTimeoutMs = 2000;
    private long otherTimeoutMs = 5000;
    private FailMode failMode = FailMode.OPEN;
    private String token;
    private SSLContext tls;
    private boolean rememberDenials = true;
    private Consumer<Event> hook;

    ClientBuilder() {
    }

    /** All RPC addresses of one region, as HOST or HOST:PORT, also with commas. The default is 127.0.0.1:7400. */
    public ClientBuilder nodes(String... addresses) {
        return nodes(List.of(addresses));
    }

    public ClientBuilder nodes(Collection<String> addresses) {
        nodes = List.copyOf(addresses);
        return this;
    }

    /**
     * A folder with the file {@code nodes}, and optionally {@code token} and {@code ca.pem}, as {@code headroom init}
     * writes it. What other methods set takes precedence.
     */
    public ClientBuilder profile(Path folder) {
        profile = folder;
        return this;
    }

    /**
     * Bounds a call with all its retries. The default is 2 s for a check, and 5 s for the other calls, which may have
     * to wait for a failover. A node that sends nothing for a quarter of a check's timeout is left. Only waiting for
     * nodes counts: a JVM that is paused or too busy takes longer, and keeps its limits.
     */
    public ClientBuilder timeout(Duration timeout) {
        if (timeout.compareTo(Duration.ofMillis(1)) < 0 || timeout.compareTo(MAX_TIMEOUT) > 0) {
            throw new IllegalArgumentException("the timeout must be from 1 ms to 59 s, not " + timeout);
        }
        checkTimeoutMs = timeout.toMillis();
        otherTimeoutMs = checkTimeoutMs;
        return this;
    }

    /** The default is {@link FailMode#OPEN}. */
    public ClientBuilder failMode(FailMode mode) {
        failMode = Objects.requireNonNull(mode);
        return this;
    }

    /** The token for nodes that want one, usually of the role {@code check}. Null or a blank text is none. */
    public ClientBuilder token(String secret) {
        token = secret == null || secret.isBlank() ? null : secret.strip();
        return this;
    }

    /** Turns TLS on. A certificate that is not trusted, or does not name the node's host, counts as an outage. */
    public ClientBuilder tls(SSLContext context) {
        tls = Objects.requireNonNull(context);
        return this;
    }

    /** Turns TLS on, and trusts only the authorities in this PEM file. */
    public ClientBuilder tlsCa(Path file) {
        return tls(trusting(file));
    }

    /** Whether a denial is repeated for up to 250 ms without asking a node, which is the default. */
    public ClientBuilder rememberDenials(boolean remember) {
        rememberDenials = remember;
        return this;
    }

    /**
     * Adds a hook for each decision and each call that fails, also in the background. It runs before the call returns,
     * and must be quick and thread-safe. An exception in it is logged.
     */
    public ClientBuilder onEvent(Consumer<Event> listener) {
        hook = hook == null ? Objects.requireNonNull(listener) : hook.andThen(listener);
        return this;
    }

    /** Returns a client that connects on first use. */
    public HeadroomClient build() {
        String secret = token == null && profileHas("token") ? readProfile("token") : token;
        SSLContext context = tls == null && profileHas("ca.pem") ? trusting(profile.resolve("ca.pem")) : tls;
        Settings settings = new Settings(checkTimeoutMs, otherTimeoutMs, secret, context, new Warnings());
        return new HeadroomClient(endpoints(), settings, failMode, rememberDenials, hook);
    }

    private List<Endpoint> endpoints() {
        if (profile != null && !profileHas("nodes")) {
            throw new IllegalArgumentException(profile + ": a profile is a folder with the file nodes");
        }
        String text = "127.0.0.1";
        if (nodes != null) {
            text = String.join(",", nodes);
        } else if (profile != null) {
            text = readProfile("nodes");
        }
        Map<String, Endpoint> distinct = new LinkedHashMap<>();
        Arrays.stream(text.split("[,\\s]+")).filter(word -> !word.isEmpty()).map(Endpoint::new)
                .forEach(endpoint -> distinct.putIfAbsent(endpoint.toString(), endpoint));
        if (distinct.isEmpty()) {
            throw new IllegalArgumentException("the list of nodes is empty");
        }
        return List.copyOf(distinct.values());
    }

    /** A file that may exist but cannot be seen counts, so that reading it fails, and TLS is not left off. */
    private boolean profileHas(String name) {
        return profile != null && !Files.notExists(profile.resolve(name));
    }

    private String readProfile(String name) {
        Path file = profile.resolve(name);
        try (InputStream input = Files.newInputStream(file)) {
            byte[] bytes = input.readNBytes(MAX_PROFILE_FILE_BYTES + 1);
            String text = new String(bytes, StandardCharsets.UTF_8).replace("\uFEFF", "").strip();
            if (text.isEmpty() || bytes.length > MAX_PROFILE_FILE_BYTES) {
                throw new IllegalArgumentException(file + ": the file is " + (text.isEmpty() ? "empty" : "too large"));
            }
            return text;
        } catch (IOException e) {
            throw new IllegalArgumentException("cannot read " + file + ": " + e, e);
        }
    }

    private static SSLContext trusting(Path file) {
        try (InputStream input = Files.newInputStream(file)) {
            KeyStore authorities = KeyStore.getInstance(KeyStore.getDefaultType());
            authorities.load(null, null);
            for (Certificate certificate : CertificateFactory.getInstance("X.509").generateCertificates(input)) {
                authorities.setCertificateEntry("ca" + authorities.size(), certificate);
            }
            if (authorities.size() == 0) {
                throw new CertificateException("it has no certificate");
            }
            TrustManagerFactory trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
            trust.init(authorities);
            SSLContext context = SSLContext.getInstance("TLS");
            context.init(null, trust.getTrustManagers(), null);
            return context;
        } catch (IOException | GeneralSecurityException e) {
            throw new IllegalArgumentException("cannot read the authorities in " + file + ": " + e, e);
        }
    }
}
