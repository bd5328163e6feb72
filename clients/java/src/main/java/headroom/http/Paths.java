package headroom.http;

import java.util.ArrayList;
import java.util.List;

/** The readings of an escaped path. All take and give {@link Bytes}. */
final class Paths {
    /** A name is decoded and has no parameters. The separator is the one after it as written, or empty at the end. */
    private record Segment(String name, boolean hasParameters, boolean isEncodedTwice, String separator) {}

    private Paths() {}

    /** Decoded, and without parameters, repeated slashes and dot segments. */
    static String clean(String path) {
        return normalize(path, false);
    }

    /** The same for routers that take ".." for a name, as Spring's does. */
    static String withDots(String path) {
        return normalize(path, true);
    }

    /** For routers that normalize nothing. */
    static String literal(String path) {
        return path.isEmpty() ? "/" : Bytes.unescape(path, "/\\");
    }

    /** What follows a prefix of whole segments, or the path itself if it has no such prefix. */
    static String below(String prefix, String path) {
        if (path.equals(prefix)) {
            return "/";
        }
        return path.startsWith(prefix + "/") ? path.substring(prefix.length()) : path;
    }

    static String toValue(String path) {
        return Bytes.toValue(Bytes.truncate(path, Bytes.VALUE_MAX));
    }

    /** Refuses a path that servers take to different routes. */
    private static String normalize(String path, boolean keepsDots) {
        boolean hasControl = path.chars().anyMatch(Paths::isControl) || path.contains("%00");
        boolean hasSplitParameters = false;
        boolean goesUp = false;
        boolean isUnclear = false;
        boolean isName = false;
        List<String> names = new ArrayList<>();
        for (Segment segment : split(path)) {
            String name = segment.name;
            boolean isLast = segment.separator.isEmpty();
            boolean hasOddSeparator = !isLast && !segment.separator.equals("/");
            isName = !name.isEmpty() && !name.equals(".") && (keepsDots || !name.equals(".."));

            hasControl |= !name.isEmpty() && (isControl(name.charAt(0)) || isControl(name.charAt(name.length() - 1)));
            hasSplitParameters |= segment.hasParameters && hasOddSeparator;
            isUnclear |= segment.isEncodedTwice || hasOddSeparator || segment.hasParameters && !isName
                    || !isLast && name.isEmpty() && !names.isEmpty();
            if (isName) {
                names.add(name);
            } else if (name.equals("..")) {
                goesUp = true;
                if (!names.isEmpty()) {
                    names.removeLast();
                }
            }
        }
        if (hasControl) {
            throw Refusal.invalid("the path has a control character");
        } else if (hasSplitParameters) {
            throw Refusal.invalid("the path has an encoded slash or a backslash after a semicolon");
        } else if (goesUp && isUnclear) {
            throw Refusal.invalid("the path has \"..\" and segments that servers split differently");
        }
        if (!isName) {
            names.add(""); // The trailing slash stays.
        }
        return "/" + String.join("/", names);
    }

    private static List<Segment> split(String path) {
        List<Segment> segments = new ArrayList<>();
        StringBuilder name = new StringBuilder();
        boolean hasParameters = false;
        boolean isEncodedTwice = false;
        int at = 0;
        while (at < path.length()) {
            int end = endOfByte(path, at);
            char c = end == at + 1 ? path.charAt(at) : (char) Bytes.hexAt(path, end - 2);
            isEncodedTwice |= end - at > "%2F".length();
            if (c == '/' || c == '\\') {
                segments.add(new Segment(name.toString(), hasParameters, isEncodedTwice, path.substring(at, end)));
                name.setLength(0);
                hasParameters = false;
                isEncodedTwice = false;
            } else if (path.charAt(at) == ';') {
                hasParameters = true;
            } else if (!hasParameters) {
                name.append(c);
            }
            at = end;
        }
        segments.add(new Segment(name.toString(), hasParameters, isEncodedTwice, ""));
        return segments;
    }

    /** A byte that can spell a route is decoded however often it was encoded. Any other is decoded once. */
    private static int endOfByte(String path, int at) {
        if (path.charAt(at) != '%' || Bytes.hexAt(path, at + 1) < 0) {
            return at + 1;
        }
        int digits = at + 1;
        while (Bytes.hexAt(path, digits) == '%') {
            digits += 2;
        }
        int innermost = Bytes.hexAt(path, digits);
        return Bytes.isAlphanumeric(innermost) || "-._~/\\".indexOf(innermost) >= 0 ? digits + 2 : at + 3;
    }

    private static boolean isControl(int c) {
        return c < 0x20 || c == 0x7f;
    }
}
