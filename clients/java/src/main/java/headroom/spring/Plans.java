package headroom.spring;

import java.security.Principal;

/** A bean of this type gives the attribute "plan". It is asked only about users who have signed in. */
@FunctionalInterface
public interface Plans {
    /** Null if the user has none. With Spring Security the principal is an Authentication. */
    String of(Principal user);
}
