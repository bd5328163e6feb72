package headroom.http;

import static org.junit.jupiter.api.Assertions.assertTrue;

import headroom.HeadroomClient;
import headroom.Request;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import java.util.stream.Stream;

/** An end user with an API key of its own. */
public final class Caller {
    public static final HttpClient HTTP = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
    private static final Duration PATIENCE = Duration.ofSeconds(60);

    public final String key = UUID.randomUUID().toString();
    private final String base;
    private final HeadroomClient client;

    public Caller(int port, String context, HeadroomClient client) {
        base = "http://127.0.0.1:" + port + context;
        this.client = client;
    }

    public static void until(String what, BooleanSupplier condition) {
        long startedAt = System.nanoTime();
        while (!condition.getAsBoolean()) {
            assertTrue(System.nanoTime() - startedAt < PATIENCE.toNanos(), what);
            LockSupport.parkNanos(10_000_000);
        }
    }

    /** The line is a path, or a method and a path. Headers are names and values in turn. */
    public CompletableFuture<HttpResponse<String>> start(String line, String... headers) {
        String[] words = (line.startsWith("/") ? "GET " + line : line).split(" ");
        HttpRequest.Builder request = HttpRequest.newBuilder(URI.create(base + words[1])).timeout(PATIENCE)
                .method(words[0], HttpRequest.BodyPublishers.noBody()).header("X-Api-Key", key);
        if (headers.length > 0) {
            request.headers(headers);
        }
        return HTTP.sendAsync(request.build(), HttpResponse.BodyHandlers.ofString());
    }

    public HttpResponse<String> send(String line, String... headers) {
        return start(line, headers).join();
    }

    public List<Integer> statuses(int times, String line, String... headers) {
        return Stream.generate(() -> send(line, headers).statusCode()).limit(times).toList();
    }

    /** The status of a GET without the API key. */
    public int statusWithoutKey(String path, String... headers) {
        var request = HttpRequest.newBuilder(URI.create(base + path)).timeout(PATIENCE).headers(headers).build();
        return HTTP.sendAsync(request, HttpResponse.BodyHandlers.discarding()).join().statusCode();
    }

    public long used(String limit) {
        return used(limit, "api_key", key);
    }

    public long used(String limit, String attribute, String value) {
        return client.usage(Request.of(attribute, value).limits(limit)).get(0).used();
    }
}
