package headroom.http;

import java.util.Arrays;
import java.util.List;
import java.util.function.UnaryOperator;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** A place in a request that may hold the value of an attribute. */
public final class Source {
    private static final int DECODED_BYTES_MAX = 8192;
    private static final Pattern BEARER = Pattern.compile("(?i)bearer[ \t]+(.*)", Pattern.DOTALL);
    private static final Pattern QUOTED_ESCAPE =
            Pattern.compile("\\\\([0-3][0-7]{2})|\\\\(.)|%\\p{XDigit}{2}", Pattern.DOTALL);

    private enum Kind { HEADER, QUERY, COOKIE, BEARER }

    private final Kind kind;
    private final String name;

    private Source(Kind kind, String name) {
        if (name.isBlank()) {
            throw new IllegalArgumentException("the source of an attribute needs a name");
        }
        this.kind = kind;
        this.name = name;
    }

    public static Source header(String name) {
        return new Source(Kind.HEADER, Bytes.lower(name));
    }

    public static Source query(String name) {
        return new Source(Kind.QUERY, name);
    }

    public static Source cookie(String name) {
        return new Source(Kind.COOKIE, name);
    }

    /** The token of "Authorization: Bearer TOKEN". */
    public static Source bearer() {
        return new Source(Kind.BEARER, "authorization");
    }

    /** Reads "X-Api-Key", "header:X-Api-Key", "query:apikey", "cookie:sid" or "bearer", as in Spring's properties. */
    public static Source of(String text) {
        String[] parts = text.trim().split("\\s*:\\s*", 2);
        if (parts.length == 1) {
            return parts[0].equalsIgnoreCase("bearer") ? bearer() : header(parts[0]);
        }
        return switch (Bytes.lower(parts[0])) {
            case "header" -> header(parts[1]);
            case "query" -> query(parts[1]);
            case "cookie" -> cookie(parts[1]);
            default -> throw new IllegalArgumentException(
                    "a source is a header's name, \"query:NAME\", \"cookie:NAME\" or \"bearer\", not \"" + text + "\"");
        };
    }

    boolean isHeader() {
        return kind == Kind.HEADER;
    }

    String name() {
        return name;
    }

    /** The different values that are not empty, as {@link Bytes}. */
    List<String> values(Incoming request) {
        Stream<String> values = switch (kind) {
            case HEADER -> Incoming.lines(request.headers(), this::isSameInCgi).stream();
            case BEARER -> request.lines(name).stream().map(BEARER::matcher).filter(Matcher::matches)
                    .map(found -> found.group(1));
            case QUERY -> pairs(Bytes.ofRequest(request.query()).replace('+', ' ').split("&"),
                    text -> Bytes.unescape(text, ""));
            case COOKIE -> pairs(String.join(";", request.lines("cookie")).split(";"), String::trim)
                    .map(Source::decodeCookie);
        };
        int bytesMax = kind == Kind.QUERY || kind == Kind.COOKIE ? DECODED_BYTES_MAX : Integer.MAX_VALUE;
        return values.filter(value -> !value.isEmpty()).distinct().map(value -> Bytes.truncate(value, bytesMax))
                .toList();
    }

    /** Why the attribute is invalid if this source has two values. */
    String conflict() {
        return switch (kind) {
            case HEADER -> "a header has several values, or is misspelt";
            case QUERY -> "a query parameter has several values";
            case COOKIE -> "a cookie has several values";
            case BEARER -> "a header has several bearer tokens";
        } + ": \"" + name + "\"";
    }

    private Stream<String> pairs(String[] pairs, UnaryOperator<String> decode) {
        String wanted = Bytes.ofText(name);
        return Arrays.stream(pairs).map(pair -> pair.split("=", 2))
                .filter(pair -> pair.length == 2 && decode.apply(pair[0]).equals(wanted))
                .map(pair -> decode.apply(pair[1]));
    }

    /** Decodes %XX, and within double quotes also backslashes. */
    private static String decodeCookie(String value) {
        if (value.length() < 2 || !value.startsWith("\"") || !value.endsWith("\"")) {
            return Bytes.unescape(value, "");
        }
        return QUOTED_ESCAPE.matcher(value.substring(1, value.length() - 1)).replaceAll(found -> {
            String decoded = found.group(2);
            if (found.group(1) != null) {
                decoded = Character.toString(Integer.parseInt(found.group(1), 8));
            }
            return Matcher.quoteReplacement(decoded != null ? decoded : Bytes.unescape(found.group(), ""));
        });
    }

    /** To servers in the style of CGI, X_Api_Key is X-Api-Key. */
    private boolean isSameInCgi(String other) {
        return other.length() == name.length() && inCgi(other).equals(inCgi(name));
    }

    private static String inCgi(String name) {
        StringBuilder same = new StringBuilder();
        name.chars().forEach(c -> same.append(Bytes.isAlphanumeric(c) ? (char) Character.toLowerCase(c) : '_'));
        return same.toString();
    }
}
