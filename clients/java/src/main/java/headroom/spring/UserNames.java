package headroom.spring;

import headroom.http.LayoutWarning;
import java.security.Principal;
import java.util.UUID;
import org.springframework.security.core.AuthenticatedPrincipal;
import org.springframework.security.core.Authentication;
import org.springframework.security.core.userdetails.UserDetails;
import org.springframework.util.ClassUtils;

/**
 * Tells whether a user's name can be the key of a limit. Spring Security names an account of a type that it does not
 * know by its toString(), which differs for each object unless the type overrides that or hashCode(). It is public
 * for the gateway.
 */
public final class UserNames {
    static final boolean HAS_SECURITY = ClassUtils.isPresent(
            "org.springframework.security.core.context.SecurityContextHolder", UserNames.class.getClassLoader());

    private final LayoutWarning namedByText;

    /** The cure is what the log advises. */
    public UserNames(String cure) {
        namedByText = new LayoutWarning("a user is named by the toString() of the account, so its limits restart when "
                + "that changes, and accounts with the same text share them; " + cure);
    }

    public boolean hasName(Principal user) {
        String name = user.getName();
        if (name == null || name.isEmpty()) {
            return false;
        }
        Object account = HAS_SECURITY ? Security.unknownAccount(user) : null;
        if (account == null) {
            return true;
        }
        // A lazy proxy is of a subclass, and prints as the account that it stands for.
        for (Class<?> type = account.getClass(); type != null; type = type.getSuperclass()) {
            if (name.startsWith(type.getName() + "@") && printsIdentityHash(name, type, account)) {
                return false;
            }
        }
        if (name.equals(account.toString())) {
            namedByText.log(account.getClass().getName());
        }
        return true;
    }

    private static boolean printsIdentityHash(String name, Class<?> type, Object account) {
        return ClassUtils.getMethod(type, "hashCode").getDeclaringClass() == Object.class
                || name.contains("@" + Integer.toHexString(System.identityHashCode(account)));
    }

    /** It is loaded only if Spring Security is there. */
    private static final class Security {
        /** Null if the account has a name, or is an id. */
        static Object unknownAccount(Principal user) {
            Object account = user instanceof Authentication authentication ? authentication.getPrincipal() : null;
            boolean isNamed = account instanceof UserDetails || account instanceof AuthenticatedPrincipal
                    || account instanceof Principal;
            boolean isId = account instanceof CharSequence || account instanceof Number || account instanceof UUID;
            return isNamed || isId ? null : account;
        }
    }
}
