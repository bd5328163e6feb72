package headroom;

/**
 * What a check gives when no node can answer. It does not cover a malformed request or a wrong token, which always
 * throw, so that neither can turn the limits off.
 */
public enum FailMode {
    /** Admits the request. */
    OPEN,
    /** Denies the request. */
    CLOSED,
    /** Throws a {@link HeadroomException}. */
    THROW
}
