package headroom.http;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.Collections;
import java.util.Map;
import java.util.TreeMap;

/** The response to a refused request, as a RefusalHook returns it. It is immutable. */
public final class Reply {
    private final int status;
    private final Map<String, String> headers = new TreeMap<>(String.CASE_INSENSITIVE_ORDER);
    private final byte[] body;

    private Reply(int status, Map<String, String> headers, byte[] body) {
        this.status = status;
        this.headers.putAll(headers);
        this.body = body;
    }

    /** The status is from 300 to 599. */
    public static Reply of(int status, String contentType, byte[] body) {
        if (status < 300 || status > 599) {
            throw new IllegalArgumentException("the status of a refusal must be from 300 to 599, not " + status);
        }
        return new Reply(status, Map.of(), body.clone()).header("Content-Type", contentType);
    }

    /** The body is sent as UTF-8. */
    public static Reply of(int status, String contentType, String body) {
        return of(status, contentType, body.getBytes(UTF_8));
    }

    public static Reply json(int status, String json) {
        return of(status, "application/json", json);
    }

    /** Returns a copy with this header, which replaces a rate limit header of the same name. */
    public Reply header(String name, String value) {
        if (!name.matches("[\\w!#$%&'*+.^`|~-]+") || !value.matches("[\\t -~]*")) {
            throw new IllegalArgumentException("a header needs a token as its name, and printable ASCII as its value");
        }
        if (name.matches("(?i)content-length|transfer-encoding")) {
            throw new IllegalArgumentException("the header " + name + " follows from the body");
        }
        Reply copy = new Reply(status, headers, body);
        copy.headers.put(name, value);
        return copy;
    }

    public int status() {
        return status;
    }

    public Map<String, String> headers() {
        return Collections.unmodifiableMap(headers);
    }

    public byte[] body() {
        return body.clone();
    }

    /** Returns a copy that also has those of these headers that it lacks. */
    Reply withDefaults(Map<String, String> defaults) {
        Reply copy = new Reply(status, defaults, body);
        copy.headers.putAll(headers);
        return copy;
    }
}
