package headroom;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Set;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.api.io.TempDir;

class ClientBuilderTest {
    private final ClientBuilder builder = HeadroomClient.builder();

    private Set<String> nodes() {
        try (HeadroomClient client = builder.build()) {
            return client.nodes();
        }
    }

    private static void assertRefused(String cause, Executable step) {
        String message = assertThrows(IllegalArgumentException.class, step).getMessage();
        assertTrue(message.contains(cause), message);
    }

    @Test
    void takesTheUsualSpellingsOfAddresses() {
        assertEquals(Set.of("127.0.0.1:7400"), nodes());
        builder.nodes("localhost, tcp://127.0.0.2:1,", "[::1]", " localhost:7400");
        assertEquals(Set.of("localhost:7400", "127.0.0.2:1", "[::1]:7400"), nodes());
    }

    @Test
    void namesABadValue() {
        for (String bad : List.of("http://localhost:7403", "::1", "[1:2]",
                "localhost:", "localhost:0", "localhost:65536")) {
            assertRefused('"' + bad + '"', builder.nodes(bad)::build);
        }
        assertRefused("empty", builder.nodes()::build);
        assertRefused("59 s", () -> builder.timeout(Duration.ZERO));
        assertRefused("59 s", () -> builder.timeout(Duration.ofMinutes(1)));
    }

    @Test
    void readsAProfile(@TempDir Path folder) throws IOException {
        assertRefused("a folder with the file nodes", builder.profile(folder)::build);
        Files.writeString(folder.resolve("nodes"), "\uFEFF127.0.0.1:1\r\n127.0.0.1:2,127.0.0.1:3\n");
        assertEquals(Set.of("127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"), nodes());
        builder.nodes("127.0.0.1:4");
        assertEquals(Set.of("127.0.0.1:4"), nodes());

        Files.writeString(folder.resolve("ca.pem"), "");
        assertRefused("ca.pem", builder::build);
        Files.writeString(folder.resolve("token"), "\n");
        assertRefused("token: the file is empty", builder::build);
    }
}
