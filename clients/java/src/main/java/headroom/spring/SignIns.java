package headroom.spring;

import java.util.function.Supplier;
import org.springframework.context.ApplicationListener;
import org.springframework.security.authentication.event.InteractiveAuthenticationSuccessEvent;
import org.springframework.security.core.context.SecurityContext;
import org.springframework.security.core.context.SecurityContextHolder;
import org.springframework.security.web.authentication.AbstractAuthenticationProcessingFilter;

/** Tells the limiter of each sign-in. Spring Security publishes it on the request's thread, before it answers. */
final class SignIns implements ApplicationListener<InteractiveAuthenticationSuccessEvent> {
    private final Limiter limiter;

    SignIns(Limiter limiter) {
        this.limiter = limiter;
    }

    /** Runs the work as if the sign-in had failed. */
    static <T> T withoutUser(Supplier<T> work) {
        SecurityContext signedIn = SecurityContextHolder.getContext();
        SecurityContextHolder.setContext(SecurityContextHolder.createEmptyContext());
        try {
            return work.get();
        } finally {
            SecurityContextHolder.setContext(signedIn);
        }
    }

    /** The filters for remember-me and pre-authentication publish the event too, on ordinary requests. */
    @Override
    public void onApplicationEvent(InteractiveAuthenticationSuccessEvent event) {
        if (AbstractAuthenticationProcessingFilter.class.isAssignableFrom(event.getGeneratedBy())) {
            limiter.noteSignIn();
        }
    }

    @Override
    public boolean supportsAsyncExecution() {
        return false;
    }
}
