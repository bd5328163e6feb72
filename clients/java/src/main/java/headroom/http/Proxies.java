package headroom.http;

import java.math.BigInteger;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;

/** Finds the client behind trusted proxies. */
final class Proxies {
    private static final int LINES_MAX = 8;
    private static final Map<String, List<String>> NAMED = Map.of(
            "loopback", List.of("127.0.0.0/8", "::1"),
            "private", List.of("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"));
    private static final String OCTET = "(25[0-5]|2[0-4]\\d|1\\d\\d|[1-9]?\\d)";
    private static final Pattern V4 = Pattern.compile(OCTET + "(\\." + OCTET + "){3}");
    private static final Pattern V6 = Pattern.compile("(\\p{XDigit}{0,4}:){2,8}(\\p{XDigit}{0,4}|" + V4 + ")");

    static final Proxies DEFAULT = new Proxies(List.of("loopback", "private"), true);

    private record Network(byte[] address, int bits) {
        boolean contains(byte[] other) {
            return other.length == address.length && prefixOf(other).equals(prefixOf(address));
        }

        private BigInteger prefixOf(byte[] bytes) {
            return new BigInteger(1, bytes).shiftRight(bytes.length * 8 - bits);
        }
    }

    private final List<Network> networks = new ArrayList<>();
    private final boolean believesOnlyPeer; // By default clients may be on the trusted networks too.

    Proxies(List<String> trusted, boolean believesOnlyPeer) {
        this.believesOnlyPeer = believesOnlyPeer;
        for (String text : trusted) {
            NAMED.getOrDefault(text, List.of(text)).forEach(network -> networks.add(parseNetwork(network)));
        }
    }

    /** Reads X-Forwarded-For from the right. A peer without an IP address, as on a Unix socket, counts as loopback. */
    String client(String peer, List<String> lines) {
        byte[] client = parseEntry(peer);
        if (client == null) {
            client = new byte[] {127, 0, 0, 1};
        }
        String[] entries = String.join(",", lines.subList(Math.max(lines.size() - LINES_MAX, 0), lines.size()))
                .split(",");
        for (int i = entries.length - 1; i >= 0 && trusts(client); i--) {
            if (entries[i].isBlank()) {
                continue;
            }
            byte[] address = parseEntry(entries[i].trim());
            if (address == null) {
                break;
            }
            client = address;
            if (believesOnlyPeer) {
                break;
            }
        }
        return format(client);
    }

    private boolean trusts(byte[] address) {
        return networks.stream().anyMatch(network -> network.contains(address));
    }

    private static Network parseNetwork(String text) {
        String[] parts = text.split("/", 2);
        byte[] address = parse(parts[0]);
        if (address != null && parts.length == 1) {
            return new Network(address, address.length * 8);
        }
        if (address != null && parts[1].matches("\\d{1,3}") && Integer.parseInt(parts[1]) <= address.length * 8) {
            return new Network(address, Integer.parseInt(parts[1]));
        }
        throw new IllegalArgumentException(
                "a trusted proxy is an address, a network, \"loopback\" or \"private\", not \"" + text + "\"");
    }

    /** The address alone of "1.2.3.4:80", "[::1]:80" and "fe80::1%eth0", or null. */
    private static byte[] parseEntry(String entry) {
        String address = entry;
        if (entry.startsWith("[")) {
            address = entry.substring(1).split("]", 2)[0];
        } else if (entry.indexOf(':') == entry.lastIndexOf(':')) {
            address = entry.split(":", 2)[0];
        }
        return parse(address.split("%", 2)[0]);
    }

    /** InetAddress alone would take "1.2.3", and look up names. */
    private static byte[] parse(String text) {
        boolean isV6 = V6.matcher(text).matches();
        try {
            return isV6 || V4.matcher(text).matches()
                    ? InetAddress.getByName(isV6 ? "[" + text + "]" : text).getAddress() : null;
        } catch (UnknownHostException malformed) {
            return null;
        }
    }

    /** As a node's inet_ntop: "::" for the longest run of zeros, and dots in an IPv4-compatible address. */
    private static String format(byte[] address) {
        if (address.length == 4) {
            return (address[0] & 0xff) + "." + (address[1] & 0xff) + "." + (address[2] & 0xff) + "."
                    + (address[3] & 0xff);
        }
        List<String> groups = new ArrayList<>();
        int zeros = 0;
        int longest = 0;
        int end = 0;
        for (int i = 0; i < 8; i++) {
            int group = (address[2 * i] & 0xff) << 8 | address[2 * i + 1] & 0xff;
            groups.add(Integer.toHexString(group));
            zeros = group == 0 ? zeros + 1 : 0;
            if (zeros > longest) {
                longest = zeros;
                end = i + 1;
            }
        }
        if (longest < 2) {
            return String.join(":", groups);
        } else if (longest == 6 && end == 6) {
            return "::" + format(Arrays.copyOfRange(address, 12, 16));
        }
        return String.join(":", groups.subList(0, end - longest)) + "::" + String.join(":", groups.subList(end, 8));
    }
}
