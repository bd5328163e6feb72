package headroom;

import javax.net.ssl.SSLContext;

/** What the parts of a client share. The token and the TLS context may be null. */
record Settings(long checkTimeoutMs, long otherTimeoutMs, String token, SSLContext tls, Warnings warnings) {
    /** A node that sends nothing for this long is left. */
    long patienceMs() {
        return Math.max(checkTimeoutMs / 4, 1);
    }
}
