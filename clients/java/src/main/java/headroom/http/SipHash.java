package headroom.http;

import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.Arrays;
import java.util.HexFormat;

/** SipHash-2-4 with 128 bits of output and a key of zeros. Neither the JDK nor Guava has this variant. */
final class SipHash {
    private long v0 = 0x736f6d6570736575L;
    private long v1 = 0x646f72616e646f6dL ^ 0xee;
    private long v2 = 0x6c7967656e657261L;
    private long v3 = 0x7465646279746573L;

    private SipHash() {}

    static String hex(byte[] message) {
        byte[] padded = Arrays.copyOf(message, message.length / 8 * 8 + 8);
        padded[padded.length - 1] = (byte) message.length;
        ByteBuffer words = ByteBuffer.wrap(padded).order(ByteOrder.LITTLE_ENDIAN);
        SipHash state = new SipHash();
        while (words.hasRemaining()) {
            long word = words.getLong();
            state.v3 ^= word;
            state.rounds(2);
            state.v0 ^= word;
        }
        state.v2 ^= 0xee;
        long first = state.rounds(4);
        state.v1 ^= 0xdd;
        return HexFormat.of().toHexDigits(first) + HexFormat.of().toHexDigits(state.rounds(4));
    }

    private long rounds(int count) {
        for (int i = 0; i < count; i++) {
            v0 += v1;
            v2 += v3;
            v1 = Long.rotateLeft(v1, 13) ^ v0;
            v3 = Long.rotateLeft(v3, 16) ^ v2;
            v0 = Long.rotateLeft(v0, 32) + v3;
            v2 += v1;
            v1 = Long.rotateLeft(v1, 17) ^ v2;
            v3 = Long.rotateLeft(v3, 21) ^ v0;
            v2 = Long.rotateLeft(v2, 32);
        }
        return v0 ^ v1 ^ v2 ^ v3;
    }
}
