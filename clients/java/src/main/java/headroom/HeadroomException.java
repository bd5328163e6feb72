package headroom;

import java.util.Arrays;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The failure of a call. Its code is stable; its message is for people. */
public final class HeadroomException extends RuntimeException {
    private static final long serialVersionUID = 1;
    private static final Pattern UNKNOWN_KEY = Pattern.compile("INVALID_ARGUMENT: unknown key \"(\\w+)\"");

    /** The error codes of the protocol, and two of the client's own. */
    public enum Code {
        INVALID_ARGUMENT, NOT_FOUND, UNAVAILABLE, DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED, UNAUTHENTICATED,
        PERMISSION_DENIED, UNIMPLEMENTED, INTERNAL,
        /** The node has sent a code that is newer than this client. */
        UNKNOWN,
        /** The client is closed. */
        CLOSED
    }

    private final Code code;

    HeadroomException(Code code, String message) {
        this(code + ": " + message, code);
    }

    private HeadroomException(String text, Code code) {
        super(text);
        this.code = code;
    }

    /** Reads a node's {@code CODE: message}. */
    static HeadroomException parse(String text) {
        Code code = Arrays.stream(Code.values()).filter(known -> text.startsWith(known + ": ")).findAny()
                .orElse(Code.UNKNOWN);
        return new HeadroomException(text, code);
    }

    /** Returns a copy with the stack trace of the calling thread. */
    HeadroomException rethrown() {
        return new HeadroomException(getMessage(), code);
    }

    public Code code() {
        return code;
    }

    /** Whether no node could serve the call, as opposed to a mistake in the call or in the token. */
    public boolean isUnavailable() {
        return isTransient() || code == Code.RESOURCE_EXHAUSTED || code == Code.INTERNAL;
    }

    /** The parameter that the node is too old for. */
    public Optional<String> unknownKey() {
        Matcher found = UNKNOWN_KEY.matcher(getMessage());
        return found.matches() ? Optional.of(found.group(1)) : Optional.empty();
    }

    boolean isTransient() {
        return code == Code.UNAVAILABLE || code == Code.DEADLINE_EXCEEDED;
    }

    /** Whether the node has no room for another id. Older nodes send no detail code. */
    boolean isIdsFull() {
        return code == Code.RESOURCE_EXHAUSTED
                && (getMessage().endsWith(" [IDS_FULL]") || getMessage().contains("to remember"));
    }
}
