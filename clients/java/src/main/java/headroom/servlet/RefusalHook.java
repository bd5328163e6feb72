package headroom.servlet;

import headroom.Decision;
import headroom.http.Reply;
import jakarta.servlet.http.HttpServletRequest;

/** Answers a denial that is not degraded in the application's own words. */
@FunctionalInterface
public interface RefusalHook {
    /** If it returns null or throws, the usual response is sent. */
    Reply onRefusal(Decision decision, HttpServletRequest request) throws Exception;
}
