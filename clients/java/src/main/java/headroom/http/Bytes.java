package headroom.http;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.HexFormat;

/**
 * Strings with one character for each byte, which is how servers present headers. The values made of them equal those
 * of forward auth, so that an end user has the same counters at a gateway and here.
 */
final class Bytes {
    static final int VALUE_MAX = 1024;
    private static final int START_MAX = VALUE_MAX - 33; // Leaves room for "#" and the hash.

    private Bytes() {}

    static String ofText(String text) {
        return new String(text.getBytes(UTF_8), ISO_8859_1);
    }

    /** A part of a request is bytes already, unless a server or a wrapper has decoded it. */
    static String ofRequest(String part) {
        return part.chars().anyMatch(c -> c > 0xff) ? ofText(part) : part;
    }

    /** Makes an attribute's value of any bytes. What is too long or no text becomes its start, "#" and a hash. */
    static String toValue(String bytes) {
        if (bytes.length() <= VALUE_MAX && isText(bytes)) {
            return decode(bytes);
        }
        int end = START_MAX;
        while (end > START_MAX - 3 && end < bytes.length() && (bytes.charAt(end) & 0xc0) == 0x80) {
            end--;
        }
        String start = truncate(bytes, end);
        return (isText(start) ? decode(start) : escape(start)) + "#" + SipHash.hex(bytes.getBytes(ISO_8859_1));
    }

    static String truncate(String bytes, int length) {
        return bytes.substring(0, Math.min(bytes.length(), length));
    }

    /** Decodes each %XX once, but for the bytes in {@code keep}. A stray "%" stays. */
    static String unescape(String bytes, String keep) {
        StringBuilder decoded = new StringBuilder();
        for (int i = 0; i < bytes.length(); i++) {
            int escaped = bytes.charAt(i) == '%' ? hexAt(bytes, i + 1) : -1;
            if (escaped >= 0 && keep.indexOf(escaped) < 0) {
                decoded.append((char) escaped);
                i += 2;
            } else {
                decoded.append(bytes.charAt(i));
            }
        }
        return decoded.toString();
    }

    /** The byte that two hexadecimal digits stand for, or -1. */
    static int hexAt(String bytes, int at) {
        boolean isHex = at + 2 <= bytes.length()
                && HexFormat.isHexDigit(bytes.charAt(at)) && HexFormat.isHexDigit(bytes.charAt(at + 1));
        return isHex ? HexFormat.fromHexDigits(bytes, at, at + 2) : -1;
    }

    /** Changes only ASCII, unlike {@link String#toLowerCase}. */
    static String lower(String bytes) {
        StringBuilder lower = new StringBuilder();
        bytes.chars().forEach(c -> lower.append((char) (c < 0x80 ? Character.toLowerCase(c) : c)));
        return lower.toString();
    }

    static boolean isAlphanumeric(int c) {
        return c < 0x80 && Character.isLetterOrDigit(c);
    }

    private static boolean isText(String bytes) {
        return bytes.indexOf(0) < 0 && ofText(decode(bytes)).equals(bytes);
    }

    private static String decode(String bytes) {
        return new String(bytes.getBytes(ISO_8859_1), UTF_8);
    }

    private static String escape(String bytes) {
        StringBuilder escaped = new StringBuilder();
        for (int i = 0; i < bytes.length() && escaped.length() + 3 <= START_MAX; i++) {
            char c = bytes.charAt(i);
            escaped.append(c > 0 && c < 0x80 ? c : "%" + HexFormat.of().withUpperCase().toHexDigits((byte) c));
        }
        return escaped.toString();
    }
}
