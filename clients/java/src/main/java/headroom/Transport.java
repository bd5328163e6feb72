package headroom;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;

/** The bytes of a connected socket, in cleartext. No method blocks. */
class Transport {
    /** The free space that {@link #read} needs: twice the largest TLS record. */
    static final int READ_BYTES = 36 << 10;

    final SocketChannel channel;

    Transport(SocketChannel channel) {
        this.channel = channel;
    }

    /** Whether it can carry requests yet. */
    boolean isReady() {
        return true;
    }

    /** Appends what has arrived. Returns false at the end of the stream. */
    boolean read(ByteBuffer input) throws IOException {
        return channel.read(input) >= 0;
    }

    /** Returns false if the socket is full. Then call it again when the socket is writable. */
    boolean write(ByteBuffer output) throws IOException {
        if (output.hasRemaining()) {
            channel.write(output);
        }
        return !output.hasRemaining();
    }
}
