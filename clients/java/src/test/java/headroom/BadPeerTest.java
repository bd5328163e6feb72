package headroom;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.io.OutputStream;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.SocketException;
import java.nio.charset.StandardCharsets;
import java.security.GeneralSecurityException;
import java.time.Duration;
import java.util.HexFormat;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;
import javax.net.ssl.SSLContext;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Peers that do what no node does. */
@Timeout(value = 60, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class BadPeerTest {
    private static final Request REQUEST = Request.of("api_key", "k");

    private final ServerSocket server = new ServerSocket(0, 50, InetAddress.getByName("127.0.0.1"));
    private final ClientBuilder builder = HeadroomClient.builder().nodes("127.0.0.1:" + server.getLocalPort())
            .timeout(Duration.ofSeconds(59)).failMode(FailMode.CLOSED);

    BadPeerTest() throws IOException {
    }

    @AfterEach
    void closeServer() throws IOException {
        server.close();
    }

    /** Returns the connection once a request is arriving on it. */
    private Socket accept() throws IOException {
        Socket peer = server.accept();
        assertTrue(peer.getInputStream().read() >= 0);
        return peer;
    }

    private void assertAsyncCallsReturn(Request request) throws IOException {
        try (HeadroomClient client = builder.build()) {
            List<CompletableFuture<Decision>> checks =
                    Stream.generate(() -> client.checkAsync(request)).limit(64).toList();
            Socket peer = accept();
            assertFalse(client.checkAsync(request).isDone());
            assertTrue(checks.stream().noneMatch(CompletableFuture::isDone));
            server.close();
            peer.close();
            assertTrue(checks.stream().allMatch(check -> check.join().failure().isPresent()));
        }
    }

    @Test
    void aFullSocketBlocksNoCaller() throws IOException {
        assertAsyncCallsReturn(Request.of("api_key", "x".repeat(500_000)));
    }

    @Test
    void aStalledHandshakeBlocksNoCaller() throws IOException, GeneralSecurityException {
        builder.tls(SSLContext.getDefault());
        assertAsyncCallsReturn(REQUEST);
    }

    @Test
    void aSilentPeerIsLeftWithAReset() throws IOException {
        try (HeadroomClient client = builder.timeout(Duration.ofMillis(400)).build()) {
            CompletableFuture<Decision> check = client.checkAsync(REQUEST);
            try (Socket peer = server.accept()) {
                assertThrows(SocketException.class, peer.getInputStream()::readAllBytes);
            }
            assertFalse(check.join().allowed());
        }
    }

    @Test
    void anotherProtocolIsNamedAsTheCause() throws IOException {
        try (HeadroomClient client = builder.build()) {
            CompletableFuture<Decision> check = client.checkAsync(REQUEST);
            try (Socket first = accept()) {
                first.getOutputStream().write("HTTP/1.1 400 Bad Request\r\n".getBytes(StandardCharsets.US_ASCII));
                try (Socket second = accept()) {
                    second.getOutputStream().write('-');
                    assertTrue(check.join().failure().orElseThrow().getMessage().contains("the node's RPC port?"));
                }
            }
        }
    }

    @Test
    void anAnswerThatIsNoDecisionIsAFailure() throws IOException {
        try (HeadroomClient client = builder.build()) {
            CompletableFuture<Decision> check = client.checkAsync(REQUEST);
            try (Socket peer = accept()) {
                peer.getOutputStream().write(HexFormat.of().parseHex("940163c080" + "940101c080"));
                assertEquals(HeadroomException.Code.INTERNAL, check.join().failure().orElseThrow().code());
            }
        }
    }

    @Test
    void anEndlessAnswerEndsTheConnection() throws IOException {
        try (HeadroomClient client = builder.build()) {
            CompletableFuture<Decision> check = client.checkAsync(REQUEST);
            try (Socket peer = accept()) {
                server.close();
                OutputStream output = peer.getOutputStream();
                output.write(HexFormat.of().parseHex("940101c0dd7fffffff"));
                byte[] text = HexFormat.of().parseHex("daffff" + "78".repeat(0xffff));
                assertThrows(SocketException.class, () -> {
                    for (int i = 0; i < 1000; i++) {
                        output.write(text);
                    }
                });
            }
            assertFalse(check.join().allowed());
        }
    }
}
