package headroom;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** A node's host and port, with the addresses that the host last had. */
final class Endpoint {
    private static final String DEFAULT_PORT = "7400";
    private static final Pattern FORM =
            Pattern.compile("(?:tcp://)?(?:([\\w.-]+)|\\[([\\p{XDigit}.]*:[\\w:.%-]+)])(?::(\\d{1,5}))?");
    private static final Pattern IPV4 = Pattern.compile("((25[0-5]|(2[0-4]|1\\d|[1-9])?\\d)(\\.(?!$)|$)){4}");

    final String host;
    final int port;

    /** The address that the host spells out, or null if it is a name. */
    private final List<InetAddress> literal;
    private CompletableFuture<List<InetAddress>> lookup;
    private volatile List<InetAddress> known;

    Endpoint(String text) {
        Matcher found = FORM.matcher(text);
        port = found.matches() ? Integer.parseInt(Objects.requireNonNullElse(found.group(3), DEFAULT_PORT)) : 0;
        if (port < 1 || port > 65535) {
            throw new IllegalArgumentException(
                    "a node is HOST, HOST:PORT or [IPV6]:PORT of its RPC port, not \"" + text + "\"");
        }
        host = Objects.requireNonNullElse(found.group(1), found.group(2));
        if (found.group(2) != null || IPV4.matcher(host).matches()) {
            try {
                literal = List.of(InetAddress.getByName(found.group(2) == null ? host : "[" + host + "]"));
            } catch (UnknownHostException e) {
                throw new IllegalArgumentException("\"" + text + "\" has no valid address", e);
            }
        } else {
            literal = null;
            lookUp(); // The first call should not have to wait for DNS.
        }
    }

    /**
     * Gives the host's addresses: its last ones if DNS fails or takes longer than {@code patienceMs}. A slow lookup
     * goes on, and serves the next connection.
     */
    CompletableFuture<List<InetAddress>> resolve(long patienceMs) {
        if (literal != null) {
            return CompletableFuture.completedFuture(literal);
        }
        List<InetAddress> last = known;
        if (last == null) {
            return lookUp();
        }
        CompletableFuture<List<InetAddress>> addresses = lookUp().exceptionally(error -> last);
        Threads.after(patienceMs, () -> addresses.complete(last));
        return addresses;
    }

    /** Starts a lookup in the background, unless one is under way. */
    private synchronized CompletableFuture<List<InetAddress>> lookUp() {
        if (lookup == null || lookup.isDone()) {
            CompletableFuture<List<InetAddress>> result = new CompletableFuture<>();
            Threads.BLOCKING.execute(() -> askResolver(result));
            lookup = result;
        }
        return lookup;
    }

    private void askResolver(CompletableFuture<List<InetAddress>> result) {
        try {
            known = List.of(InetAddress.getAllByName(host));
            result.complete(known);
        } catch (UnknownHostException | RuntimeException e) {
            result.completeExceptionally(e);
        }
    }

    @Override
    public String toString() {
        return (host.contains(":") ? "[" + host + "]" : host) + ":" + port;
    }
}
