package adapter;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.catalina.connector.Connector;
import org.springframework.util.FileSystemUtils;

/**
 * The modes servlet and spring. A JVM is slow to start, so each line of input, {"server": MODE, "options": OPTIONS},
 * starts one more server.
 */
public final class Servers {
    private Servers() {
    }

    public static void main(String[] arguments) throws Exception {
        PrintStream ports = System.out;
        System.setOut(System.err); // Spring logs there.
        ObjectMapper json = new ObjectMapper();
        Path folder = Files.createTempDirectory("headroom-servers-");
        int status = 1;
        try {
            ports.println(start(arguments[0], json.readTree(arguments[1]), folder));
            BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
            for (String line = input.readLine(); line != null; line = input.readLine()) {
                JsonNode order = json.readTree(line);
                ports.println(start(order.get("server").asText(), order.get("options"), folder));
            }
            status = 0;
        } catch (Exception failure) {
            failure.printStackTrace();
        } finally {
            FileSystemUtils.deleteRecursively(folder);
            Runtime.getRuntime().halt(status); // Stopping each Tomcat would take longer than the tests.
        }
    }

    /** Tomcat's defaults refuse many odd requests, and those would never reach the filter. */
    static void relax(Connector connector) {
        connector.setEncodedSolidusHandling("passthrough");
        connector.setAllowBackslash(true);
        connector.setProperty("relaxedPathChars", "\\\"");
        connector.setProperty("relaxedQueryChars", "\\\"");
        connector.setProperty("maxHttpHeaderSize", "65536");
        connector.setProperty("minSpareThreads", "1");
    }

    private static int start(String mode, JsonNode options, Path folder) throws Exception {
        Path own = Files.createTempDirectory(folder, mode);
        return switch (mode) {
            case "servlet" -> ServletServer.start(options, own);
            case "spring" -> SpringServer.start(options, own);
            default -> throw new IllegalArgumentException("no such mode: " + mode);
        };
    }
}
