package headroom.servlet;

import jakarta.servlet.http.HttpServletRequest;
import java.util.Map;

/** Gives the attributes that only the application knows, such as the caller's organization. */
@FunctionalInterface
public interface Identity {
    /** They replace attributes of the same name. A value that is null or empty stands for an absent attribute. */
    Map<String, String> of(HttpServletRequest request);
}
