package headroom;

/** The denial of {@link HeadroomClient#acquire}. If the client has failed closed, its cause is the outage. */
public final class DeniedException extends RuntimeException {
    private static final long serialVersionUID = 1;

    private final transient Decision decision;

    DeniedException(Decision decision) {
        super("denied" + decision.decidedBy().map(name -> " by " + name).orElse(""), decision.failure().orElse(null));
        this.decision = decision;
    }

    public Decision decision() {
        return decision;
    }
}
