package headroom;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.ProtocolException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

class WireTest {
    private static final Path GOLDEN = Path.of("../../tests/golden/rpc");

    private static byte[] golden(Path file) throws IOException {
        return HexFormat.of().parseHex(Files.readString(file).replaceAll("#.*|\\s", ""));
    }

    private static List<byte[]> goldenAnswers() throws IOException {
        List<byte[]> answers = new ArrayList<>();
        try (Stream<Path> files = Files.list(GOLDEN)) {
            for (Path file : files.filter(file -> file.toString().contains("/answer_")).sorted().toList()) {
                answers.add(golden(file));
            }
        }
        assertFalse(answers.isEmpty());
        return answers;
    }

    private static Wire.Response decode(String hex) throws IOException {
        return Wire.decode(ByteBuffer.wrap(HexFormat.of().parseHex(hex)));
    }

    @Test
    void encodesTheDocumentedRequest() {
        assertEquals("940002a5636865636b9181aa6174747269627574657381a76170695f6b6579a26b31",
                HexFormat.of().formatHex(Wire.encode(2, "check", Map.of("attributes", Map.of("api_key", "k1")))));
    }

    @Test
    void takesEachAnswerOnlyWhenItIsWhole() throws IOException {
        for (byte[] answer : goldenAnswers()) {
            for (int length = 0; length < answer.length; length++) {
                ByteBuffer part = ByteBuffer.wrap(answer, 0, length);
                assertNull(Wire.decode(part));
                assertEquals(0, part.position());
            }
            ByteBuffer twice = ByteBuffer.allocate(2 * answer.length).put(answer).put(answer).flip();
            assertEquals(Wire.decode(twice), Wire.decode(twice));
            assertFalse(twice.hasRemaining());
        }
    }

    @Test
    void refusesWhatIsBeyondItsBounds() {
        for (String result : List.of("db7fffffff", "dbffffffff", "c67fffffff", "c97fffffff00", "dfffffffff", "c1",
                "91".repeat(100_000), "dd7fffffff" + "80".repeat(100_000), "cfffffffffffffffff")) {
            assertThrows(ProtocolException.class, () -> decode("940101c0" + result));
        }
    }

    @Test
    void passesOverValuesOfOtherTypes() throws IOException {
        Wire.Response response = decode("940101c083" + "a161cb0000000000000000" + "a162d40000" + "a163c3");
        assertTrue(response.result().flag("c"));
    }

    /** Any bytes give a response, a wish for more, or a ProtocolException. -Dfuzz.runs and -Dfuzz.seed go further. */
    @Test
    void survivesMutatedAnswers() throws IOException {
        List<byte[]> seeds = goldenAnswers();
        Random random = new Random(Long.getLong("fuzz.seed", 1));
        int decoded = 0;
        int refused = 0;
        for (int run = Integer.getInteger("fuzz.runs", 30_000); run > 0; run--) {
            byte[] bytes = seeds.get(random.nextInt(seeds.size())).clone();
            for (int changes = 1 + random.nextInt(4); changes > 0; changes--) {
                int header = 0xc0 + random.nextInt(0x20);
                bytes[random.nextInt(bytes.length)] = (byte) (random.nextBoolean() ? header : random.nextInt());
            }
            try {
                Wire.Response response = Wire.decode(ByteBuffer.wrap(bytes));
                if (response != null) {
                    interpret(response);
                    decoded++;
                }
            } catch (ProtocolException e) {
                refused++;
            }
        }
        assertTrue(decoded > 0 && refused > 0);
    }

    private static void interpret(Wire.Response response) {
        Call call = new Call(Method.CHECK, Map.of("peek", true), 1);
        call.answer(response);
        if (call.error == null) {
            Decision decision = Decision.of(call.result).repeatedAfter(1);
            assertFalse(decision.delay().isNegative());
            assertNotNull(decision.toString() + decision.reason() + decision.retryAfter());
            decision.limits().forEach(limit -> assertNotNull(limit.window().toString() + limit.lease()));
        }
    }
}
