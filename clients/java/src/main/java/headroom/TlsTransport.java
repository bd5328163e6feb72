package headroom;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLEngineResult;
import javax.net.ssl.SSLEngineResult.HandshakeStatus;
import javax.net.ssl.SSLEngineResult.Status;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLParameters;

/** TLS over a socket. The certificate must name the host as it was configured. */
final class TlsTransport extends Transport {
    private final SSLEngine engine;
    private final ByteBuffer received = ByteBuffer.allocate(READ_BYTES);
    private final ByteBuffer unsent = ByteBuffer.allocate(READ_BYTES).flip();

    TlsTransport(SocketChannel channel, SSLContext context, Endpoint endpoint) throws SSLException {
        super(channel);
        engine = context.createSSLEngine(endpoint.host, endpoint.port);
        engine.setUseClientMode(true);
        SSLParameters parameters = engine.getSSLParameters();
        parameters.setEndpointIdentificationAlgorithm("HTTPS");
        engine.setSSLParameters(parameters);
        engine.beginHandshake();
    }

    @Override
    boolean isReady() {
        return engine.getHandshakeStatus() == HandshakeStatus.NOT_HANDSHAKING;
    }

    @Override
    boolean read(ByteBuffer input) throws IOException {
        boolean open = super.read(received);
        received.flip();
        SSLEngineResult result;
        do {
            write(ByteBuffer.allocate(0)); // The handshake may have to send before it reads on.
            result = engine.unwrap(received, input);
        } while (result.getStatus() == Status.OK && result.bytesConsumed() > 0);
        received.compact();
        if (result.getStatus() == Status.BUFFER_OVERFLOW) {
            throw new SSLException("a TLS record is too large");
        }
        return open && result.getStatus() != Status.CLOSED;
    }

    @Override
    boolean write(ByteBuffer output) throws IOException {
        while (super.write(unsent)) {
            for (Runnable task = engine.getDelegatedTask(); task != null; task = engine.getDelegatedTask()) {
                task.run();
            }
            if (!output.hasRemaining() && engine.getHandshakeStatus() != HandshakeStatus.NEED_WRAP) {
                return true;
            }
            SSLEngineResult result = engine.wrap(output, unsent.clear());
            unsent.flip();
            if (result.getStatus() != Status.OK) {
                throw new SSLException("the TLS session has ended");
            }
            if (result.bytesProduced() == 0) {
                return true; // The handshake waits for the node.
            }
        }
        return false;
    }
}
