package headroom;

import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.StandardSocketOptions;
import java.nio.ByteBuffer;
import java.nio.channels.SelectionKey;
import java.nio.channels.SocketChannel;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;

/**
 * Opens the socket of a {@link Connection}, with its TLS handshake, on the loop's thread.
 *
 * <p>It tries the host's addresses in turn. An attempt that is silent goes on beside the next, because its node may
 * only be slow. The next may be at the same address, where a load balancer chooses another node.
 */
final class Dialer {
    private final EventLoop loop;
    private final Endpoint endpoint;
    private final Settings settings;
    private final Connection connection;
    private final List<InetAddress> addresses = new ArrayList<>();
    private final List<Attempt> attempts = new ArrayList<>();
    private int begun;
    private long begunMs;

    Dialer(EventLoop loop, Endpoint endpoint, Settings settings, Connection connection) {
        this.loop = loop;
        this.endpoint = endpoint;
        this.settings = settings;
        this.connection = connection;
    }

    void start() {
        endpoint.resolve(settings.patienceMs() / 4).whenCompleteAsync((found, error) -> {
            if (error != null) {
                connection.end(error.toString());
            } else if (!connection.hasEnded()) {
                addresses.addAll(found);
                Collections.shuffle(addresses);
                tryNextAddress("the host has no address");
            }
        }, loop);
    }

    void onTick() {
        if (!attempts.isEmpty() && loop.waitedMs() - begunMs >= settings.patienceMs()) {
            new Attempt().begin();
        }
    }

    /** Ends the attempts that are under way. */
    void close() {
        List.copyOf(attempts).forEach(Attempt::close);
    }

    private void tryNextAddress(String lastProblem) {
        if (begun < addresses.size()) {
            new Attempt().begin();
        } else if (attempts.isEmpty()) {
            connection.end(lastProblem);
        }
    }

    private final class Attempt {
        private final ByteBuffer input = ByteBuffer.allocate(2 * Transport.READ_BYTES);
        private SocketChannel channel;
        private SelectionKey key;
        /** It is null until TCP has connected. */
        private Transport transport;

        void begin() {
            InetAddress address = addresses.get(begun++ % addresses.size());
            begunMs = loop.waitedMs();
            attempts.add(this);
            try {
                channel = SocketChannel.open();
                channel.configureBlocking(false);
                channel.setOption(StandardSocketOptions.TCP_NODELAY, true);
                key = loop.register(channel, this::onSelected);
                if (channel.connect(new InetSocketAddress(address, endpoint.port))) {
                    onSelected();
                }
            } catch (IOException | UnsupportedOperationException | IllegalArgumentException e) { // As without IPv6.
                fail(e.toString());
            }
        }

        private void onSelected() {
            try {
                if (channel.finishConnect()) {
                    shakeHands();
                }
            } catch (IOException e) {
                fail(e.toString());
            }
        }

        private void shakeHands() throws IOException {
            if (transport == null) {
                transport = settings.tls() == null
                        ? new Transport(channel) : new TlsTransport(channel, settings.tls(), endpoint);
            } else if (!transport.read(input)) {
                fail("closed the connection");
                return;
            }
            boolean written = transport.write(ByteBuffer.allocate(0));
            key.interestOps(written ? SelectionKey.OP_READ : SelectionKey.OP_READ | SelectionKey.OP_WRITE);
            if (transport.isReady()) {
                attempts.remove(this);
                Dialer.this.close();
                connection.establish(transport, key, input);
            }
        }

        private void fail(String problem) {
            close();
            tryNextAddress(problem);
        }

        void close() {
            attempts.remove(this);
            try {
                if (channel != null) {
                    channel.close();
                }
            } catch (IOException e) {
                settings.warnings().warn("cannot close a connection", e);
            }
        }
    }
}
