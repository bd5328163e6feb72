package headroom.http;

import headroom.Decision;
import headroom.Limit;
import java.math.BigInteger;
import java.time.Duration;
import java.util.Collection;
import java.util.Comparator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/** The response headers of draft-ietf-httpapi-ratelimit-headers, as forward auth writes them. */
public final class RateLimitHeaders {
    private static final int POLICIES_MAX = 8;
    private static final long INTEGER_MAX = 999_999_999_999_999L; // RFC 9651, 3.3.1

    private RateLimitHeaders() {}

    /** RateLimit, RateLimit-Policy and Retry-After, for a handler that makes its own check. */
    public static Map<String, String> of(Decision decision) {
        return withRetryAfter(of(decision.limits(), false), decision);
    }

    static Map<String, String> withRetryAfter(Map<String, String> headers, Decision decision) {
        if (!decision.allowed() && seconds(decision.retryAfter()) > 0) {
            headers.put("Retry-After", Long.toString(seconds(decision.retryAfter())));
        }
        return headers;
    }

    static Map<String, String> of(Collection<Limit> limits, boolean hasXHeaders) {
        List<Limit> shown = limits.stream().filter(limit -> !limit.shadow() && !limit.hidden())
                .sorted(Comparator.comparingLong(RateLimitHeaders::slack)).limit(POLICIES_MAX).toList();
        Map<String, String> headers = new LinkedHashMap<>();
        if (shown.isEmpty()) {
            return headers;
        }
        headers.put("RateLimit-Policy", shown.stream().map(RateLimitHeaders::policy).collect(Collectors.joining(", ")));
        headers.put("RateLimit", shown.stream().map(RateLimitHeaders::state).collect(Collectors.joining(", ")));
        if (hasXHeaders) {
            Limit tightest = shown.getFirst();
            headers.put("X-RateLimit-Limit", Long.toString(tightest.limit()));
            headers.put("X-RateLimit-Remaining", Long.toString(tightest.remaining()));
            if (hasReset(tightest)) {
                headers.put("X-RateLimit-Reset", Long.toString(resetIn(tightest)));
            }
        }
        return headers;
    }

    /** No name of a limit needs an escape. */
    private static String policy(Limit limit) {
        String quota = "\"" + limit.name() + "\";q=" + Math.min(limit.limit(), INTEGER_MAX);
        if (limit.resetAfter().isNegative()) {
            return quota;
        }
        return quota + (limit.window().isZero() ? ";qu=\"concurrent-requests\"" : ";w=" + seconds(limit.window()));
    }

    private static String state(Limit limit) {
        return "\"" + limit.name() + "\";r=" + Math.min(limit.remaining(), INTEGER_MAX)
                + (hasReset(limit) ? ";t=" + moreIn(limit) : "");
    }

    /** Limits that deny come first, by their wait, and then the others by what remains. */
    private static long slack(Limit limit) {
        if (limit.allowed()) {
            return limit.remaining();
        }
        return hasReset(limit) ? Long.MIN_VALUE / 2 - resetIn(limit) : Long.MIN_VALUE;
    }

    /** False for a quota per lifetime, unless it denies only for a while. */
    private static boolean hasReset(Limit limit) {
        return !limit.resetAfter().isNegative() || resetIn(limit) > 0;
    }

    /** For a limit that denies, this is when a retry fits, so that it agrees with Retry-After. */
    private static long resetIn(Limit limit) {
        return seconds(!limit.allowed() && seconds(limit.retryAfter()) > 0 ? limit.retryAfter() : limit.resetAfter());
    }

    /** A bucket or a sliding limit gains its next unit long before it is whole. */
    private static long moreIn(Limit limit) {
        if (limit.allowed() && seconds(limit.moreAfter()) > 0) {
            return seconds(limit.moreAfter());
        }
        boolean isRefilling = limit.allowed() && limit.refills() && seconds(limit.resetAfter()) > 0
                && limit.remaining() >= 0 && limit.remaining() < limit.limit();
        if (!isRefilling) {
            return resetIn(limit);
        }
        long othersMs = BigInteger.valueOf(limit.limit() - limit.remaining() - 1)
                .multiply(BigInteger.valueOf(limit.window().toMillis()))
                .divide(BigInteger.valueOf(limit.limit())).longValue();
        return Math.max(seconds(limit.resetAfter().minusMillis(othersMs)), 1);
    }

    /** Rounds up. */
    private static long seconds(Duration time) {
        return (Math.max(time.toMillis(), 0) + 999) / 1000;
    }
}
