package headroom;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import headroom.junit.HeadroomNode;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;

/** Bursts and pauses of the client's own process. */
@Timeout(value = 120, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class OverloadTest {
    @RegisterExtension
    static final HeadroomNode NODE = HeadroomNode.withLimits("limits: [{name: quota, key: key, quota: 100/lifetime}]");

    private static final long TIMEOUT_MS = 2000;

    @Test
    void aBurstDoesNotFailOpen() {
        try (HeadroomClient client = NODE.clientBuilder().failMode(FailMode.OPEN).rememberDenials(false)
                .timeout(Duration.ofMillis(2 * TIMEOUT_MS)).build()) {
            List<CompletableFuture<Decision>> checks =
                    Stream.generate(() -> client.checkAsync(Request.of("key", "burst"))).limit(200_000).toList();
            assertEquals(100, checks.stream().filter(check -> check.join().allowed()).count());
        }
    }

    @Test
    void aFullQueueDeniesAndAnOutageEmptiesIt() throws IOException {
        ServerSocket silent = listen();
        try (HeadroomClient client = HeadroomClient.builder().nodes("127.0.0.1:" + silent.getLocalPort())
                .timeout(Duration.ofSeconds(59)).build()) {
            Request request = Request.of("key", "full");
            List<CompletableFuture<Decision>> checks =
                    Stream.generate(() -> client.checkAsync(request)).limit(Region.MAX_CALLS).toList();
            assertFalse(client.check(request).allowed());
            assertTrue(assertThrows(HeadroomException.class, () -> client.charge(request)).getMessage()
                    .contains("queue is full"));
            silent.close();
            assertTrue(checks.stream().allMatch(check -> check.join().failure().isPresent()));
        }
    }

    @Test
    void aChargeIsNotRepeatedWithAnExpiredId() throws IOException {
        Request request = Request.of("key", "charge").cost(10);
        CompletableFuture<Fields> charge = loseTheAnswerInAPause(Method.CHARGE, request);
        assertEquals(10, NODE.client().usage(request).get(0).used());
        assertTrue(assertThrows(CompletionException.class, charge::join).getMessage().contains("id has expired"));
    }

    @Test
    void aCheckWithAnExpiredIdGetsADecision() throws IOException {
        assertTrue(loseTheAnswerInAPause(Method.CHECK, Request.of("key", "check")).join().flag("allowed"));
    }

    /** The node carries the call out. Then its connection ends, while the I/O thread stands still. */
    private static CompletableFuture<Fields> loseTheAnswerInAPause(Method method, Request request) throws IOException {
        try (ServerSocket proxy = listen()) {
            Region region = new Region(List.of(new Endpoint("127.0.0.1:" + proxy.getLocalPort())),
                    new Settings(59_000, 59_000, null, null, new Warnings()));
            region.submit(new Call(Method.USAGE, Method.USAGE.paramsOf(request), 59_000)).thenRun(() ->
                    new CompletableFuture<>().completeOnTimeout(null, TIMEOUT_MS + 2000, TimeUnit.MILLISECONDS).join());
            CompletableFuture<Fields> result;
            try (Socket first = proxy.accept()) {
                byte[] startsThePause = askNode(first);
                result = region.submit(new Call(method, method.paramsOf(request), TIMEOUT_MS));
                askNode(first);
                first.getOutputStream().write(startsThePause);
            }
            CompletableFuture.runAsync(region::close, Threads.BLOCKING);
            try (Socket second = proxy.accept()) {
                second.getOutputStream().write(askNode(second));
                result.exceptionally(error -> null).join();
            }
            return result;
        }
    }

    /** Passes one request on, if one comes, and returns the answer. */
    private static byte[] askNode(Socket client) throws IOException {
        byte[] request = read(client);
        if (request.length == 0) {
            return request;
        }
        Endpoint address = new Endpoint(NODE.address());
        try (Socket node = new Socket(address.host, address.port)) {
            node.getOutputStream().write(request);
            return read(node);
        }
    }

    private static byte[] read(Socket socket) throws IOException {
        byte[] buffer = new byte[4096];
        return Arrays.copyOf(buffer, Math.max(socket.getInputStream().read(buffer), 0));
    }

    private static ServerSocket listen() throws IOException {
        return new ServerSocket(0, 50, InetAddress.getByName("127.0.0.1"));
    }
}
