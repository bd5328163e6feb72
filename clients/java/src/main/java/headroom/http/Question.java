package headroom.http;

import headroom.Request;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.function.Function;

/**
 * What a gate asks the node about a request.
 *
 * @param literal the same for routers that normalize no path, or null if that makes no difference
 */
record Question(Request request, Request literal) {
    private static final int REASON_BYTES_MAX = 200;

    /** Throws a {@link Refusal} if the request cannot be checked. */
    static Question of(Function<String, Incoming> requestFor, Settings settings, Map<String, String> identity,
            Map<String, String> lacking) {
        Map<String, String> invalid = new HashMap<>();
        Map<String, String> found = readSources(requestFor, settings, invalid);
        Map<String, String> attributes = new HashMap<>();
        found.forEach((name, bytes) -> attributes.put(name, Bytes.toValue(bytes)));
        attributes.put("ip", address(requestFor.apply("ip"), settings));
        String method = requestFor.apply("method").method();
        attributes.put("method", attributes.getOrDefault("method", method).toUpperCase(Locale.ROOT));
        String authority = requestFor.apply("host").lines("host").stream().findFirst().orElse("");
        attributes.put("host", host(found.getOrDefault("host", authority)));
        identity.forEach((name, text) -> {
            Route.requireName("an attribute", name);
            invalid.remove(name);
            attributes.put(name, text == null || text.isEmpty() ? null : Bytes.toValue(Bytes.ofText(text)));
        });
        attributes.keySet().removeAll(lacking.keySet());
        invalid.putAll(lacking);
        Request request = Request.of(attributes).invalidAttributes(invalid).maxDelay(settings.maxDelay);
        if (identity.containsKey("path")) {
            return new Question(request, null);
        } else if (found.containsKey("path")) {
            String path = found.get("path").split("[?#]", 2)[0];
            return withPaths(request, path, path, "", "");
        }
        Incoming incoming = requestFor.apply("path");
        return withPaths(request, Bytes.ofRequest(incoming.fullPath()), Bytes.ofRequest(incoming.path()),
                Bytes.ofRequest(incoming.contextPath()), Bytes.ofText(incoming.mount()));
    }

    /** The value of each attribute's first source that has one. Two values in any source make it invalid. */
    private static Map<String, String> readSources(Function<String, Incoming> requestFor, Settings settings,
            Map<String, String> invalid) {
        Map<String, String> found = new HashMap<>();
        settings.attributes.forEach((name, sources) -> {
            Incoming incoming = requestFor.apply(name);
            for (Source source : name.equals("ip") ? List.<Source>of() : sources) {
                List<String> values = source.values(incoming);
                // A gateway that removes a client's X-Plan leaves its X_Plan, so only an API key may be misspelt.
                boolean isMisspelt = source.isHeader() && !values.isEmpty() && !name.equals("api_key")
                        && incoming.lines(source.name()).isEmpty();
                if (values.size() > 1 || isMisspelt) {
                    if (Settings.REQUEST_LINE.contains(name)) {
                        throw Refusal.invalid(source.conflict());
                    }
                    invalid.put(name, Bytes.truncate(source.conflict(), REASON_BYTES_MAX));
                    found.remove(name);
                    return;
                }
                values.forEach(value -> found.putIfAbsent(name, value));
            }
        });
        return found;
    }

    private static String address(Incoming incoming, Settings settings) {
        List<Source> header = settings.attributes.get("ip");
        return settings.proxies.client(incoming.peer(), Incoming.lines(incoming.receivedHeaders(),
                name -> !header.isEmpty() && name.equalsIgnoreCase(header.getFirst().name())));
    }

    /** In lower case, without its port and final dots. */
    private static String host(String authority) {
        int end = authority.startsWith("[") ? authority.indexOf(']') + 1 : authority.indexOf(':');
        if (end < 0 || end == 0 && authority.startsWith("[")) {
            end = authority.length();
        }
        while (end > 0 && authority.charAt(end - 1) == '.') {
            end--;
        }
        return Bytes.lower(Bytes.toValue(authority.substring(0, end)));
    }

    /**
     * A container finds the context and the servlet by the clean path. Spring removes the context as it was spelt, and
     * routes on the rest without resolving "..". So "/api/../api/login" is "/login" only to the former.
     */
    private static Question withPaths(Request request, String full, String path, String context, String mount) {
        String cleanContext = Paths.clean(context).replaceFirst("/$", "");
        // Tomcat's context path has only the last of several leading slashes.
        String rest = context.isEmpty() ? path : Paths.below(context, path.replaceFirst("^/+", "/"));
        String clean = Paths.toValue(Paths.below(mount, Paths.below(cleanContext, Paths.clean(path))));
        String cleanFull = Paths.toValue(Paths.clean(full));
        String literal = Paths.toValue(Paths.below(mount, Paths.literal(rest)));
        String literalFull = Paths.toValue(Paths.literal(full));

        Request normalized = request.attribute("path", clean).fullPath(unless(clean, cleanFull))
                .otherPath(unless(clean, Paths.toValue(Paths.below(mount, Paths.withDots(rest)))));
        if (!cleanFull.equals(clean)) {
            normalized = normalized.otherFullPath(unless(cleanFull, Paths.toValue(Paths.withDots(full))));
        }
        if (literal.equals(clean) && literalFull.equals(cleanFull)) {
            return new Question(normalized, null);
        }
        return new Question(normalized, request.attribute("path", literal).fullPath(unless(literal, literalFull)));
    }

    private static String unless(String known, String path) {
        return path.equals(known) ? null : path;
    }
}
