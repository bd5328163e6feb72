package headroom.http;

import headroom.Warnings;
import java.util.concurrent.atomic.AtomicBoolean;

/** A mistake in the application's layout. Each request may show it, and it is logged once. */
public final class LayoutWarning {
    private final String message;
    private final AtomicBoolean isLogged = new AtomicBoolean();

    public LayoutWarning(String message) {
        this.message = message;
    }

    public void log(Object example) {
        if (!isLogged.getAndSet(true)) {
            new Warnings().warn(message, example);
        }
    }
}
