package headroom;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.ProtocolException;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.msgpack.core.MessageBufferPacker;
import org.msgpack.core.MessageInsufficientBufferException;
import org.msgpack.core.MessagePack;
import org.msgpack.core.MessagePackException;
import org.msgpack.core.MessagePacker;
import org.msgpack.core.MessageUnpacker;

/** Encodes the requests of MessagePack-RPC, and decodes its responses. */
final class Wire {
    /** A node closes the connection on a larger request. The answers that this client asks for are far smaller. */
    static final int MAX_MESSAGE_BYTES = 1 << 20;

    private static final int MAX_DEPTH = 16;
    private static final int MAX_VALUES = 1 << 16;
    private static final MessagePack.PackerConfig PACKER = new MessagePack.PackerConfig().withBufferSize(256);

    static {
        // Otherwise msgpack-core uses sun.misc.Unsafe, and the JVM prints a warning. It reads this at its first buffer.
        System.getProperties().putIfAbsent("msgpack.universal-buffer", "true");
    }

    /** The error is null on success. */
    record Response(long msgid, String error, Fields result) {
    }

    private Wire() {
    }

    static byte[] encode(long msgid, String method, Map<String, ?> params) {
        try (MessageBufferPacker packer = PACKER.newBufferPacker()) {
            pack(packer, List.of(0L, msgid, method, List.of(params)));
            return packer.toByteArray();
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    private static void pack(MessagePacker packer, Object value) throws IOException {
        switch (value) {
            case Map<?, ?> map -> {
                packer.packMapHeader(map.size());
                for (Map.Entry<?, ?> entry : map.entrySet()) {
                    pack(packer, entry.getKey());
                    pack(packer, entry.getValue());
                }
            }
            case List<?> list -> {
                packer.packArrayHeader(list.size());
                for (Object item : list) {
                    pack(packer, item);
                }
            }
            case Long number -> packer.packLong(number);
            case Boolean flag -> packer.packBoolean(flag);
            default -> packer.packString((String) value);
        }
    }

    /**
     * Takes the next response from a heap buffer, or returns null if it has not all arrived. Memory grows with the
     * bytes that have arrived, never with a length that they claim.
     */
    static Response decode(ByteBuffer input) throws IOException {
        if (!input.hasRemaining()) {
            return null;
        }
        int size = Math.min(input.remaining(), MAX_MESSAGE_BYTES);
        try (MessageUnpacker unpacker = MessagePack.newDefaultUnpacker(input.array(), input.position(), size)) {
            if (unpacker.unpackArrayHeader() != 4 || unpacker.unpackInt() != 1) {
                throw notRpc();
            }
            Decoder decoder = new Decoder(unpacker, size);
            long msgid = unpacker.unpackLong();
            String error = unpacker.tryUnpackNil() ? null : decoder.text();
            Response response = new Response(msgid, error, Fields.of(decoder.value(1)));
            input.position(input.position() + (int) unpacker.getTotalReadBytes());
            return response;
        } catch (MessageInsufficientBufferException e) {
            if (size == MAX_MESSAGE_BYTES) {
                throw tooLarge();
            }
            return null;
        } catch (MessagePackException e) {
            throw notRpc();
        }
    }

    private static IOException notRpc() {
        return new ProtocolException("the answer is not MessagePack-RPC: is this the node's RPC port?");
    }

    private static IOException tooLarge() {
        return new ProtocolException("the answer is too large or too deep");
    }

    /** Reads values as maps, lists, strings, longs and booleans. Any other value is null. */
    private static final class Decoder {
        private final MessageUnpacker unpacker;
        private final int size;
        private int values;

        Decoder(MessageUnpacker unpacker, int size) {
            this.unpacker = unpacker;
            this.size = size;
        }

        Object value(int depth) throws IOException {
            if (depth > MAX_DEPTH || ++values > MAX_VALUES) {
                throw tooLarge();
            }
            return switch (unpacker.getNextFormat().getValueType()) {
                case BOOLEAN -> unpacker.unpackBoolean();
                case INTEGER -> unpacker.unpackLong();
                case STRING, BINARY -> text();
                case ARRAY -> list(depth);
                case MAP -> map(depth);
                case EXTENSION -> {
                    payload(unpacker.unpackExtensionTypeHeader().getLength());
                    yield null;
                }
                case NIL, FLOAT -> {
                    unpacker.skipValue();
                    yield null;
                }
            };
        }

        String text() throws IOException {
            return new String(payload(unpacker.unpackRawStringHeader()), StandardCharsets.UTF_8);
        }

        private List<Object> list(int depth) throws IOException {
            List<Object> list = new ArrayList<>();
            for (int left = unpacker.unpackArrayHeader(); left > 0; left--) {
                list.add(value(depth + 1));
            }
            return list;
        }

        private Map<String, Object> map(int depth) throws IOException {
            Map<String, Object> map = new HashMap<>();
            for (int left = unpacker.unpackMapHeader(); left > 0; left--) {
                map.put(text(), value(depth + 1));
            }
            return map;
        }

        private byte[] payload(int length) throws IOException {
            if (length > MAX_MESSAGE_BYTES) {
                throw tooLarge();
            }
            if (length > size - unpacker.getTotalReadBytes()) {
                throw new MessageInsufficientBufferException();
            }
            return unpacker.readPayload(length);
        }
    }
}
