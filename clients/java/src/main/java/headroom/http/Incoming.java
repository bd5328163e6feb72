package headroom.http;

import java.util.List;
import java.util.Map;
import java.util.function.Predicate;

/**
 * What a gate reads of an HTTP request. Paths and the query are still escaped.
 *
 * @param fullPath the path that the end user has sent
 * @param path the path that the application has got, which differs after a forward
 * @param contextPath the start of {@code path} that the container has routed on, as the end user has spelt it
 * @param mount what follows that if the application does not route on it either, such as "/api"
 * @param headers those that the application sees
 * @param receivedHeaders those that the peer has sent, before a filter has removed any
 */
public record Incoming(String method, String fullPath, String path, String contextPath, String mount, String query,
        Map<String, List<String>> headers, String peer, Map<String, List<String>> receivedHeaders) {

    /** The lines that are not empty, as {@link Bytes}, of the headers whose name is accepted. */
    static List<String> lines(Map<String, List<String>> headers, Predicate<String> isName) {
        return headers.entrySet().stream().filter(header -> isName.test(header.getKey()))
                .flatMap(header -> header.getValue().stream()).map(String::trim).filter(line -> !line.isEmpty())
                .map(Bytes::ofRequest).toList();
    }

    List<String> lines(String name) {
        return lines(headers, name::equalsIgnoreCase);
    }
}
