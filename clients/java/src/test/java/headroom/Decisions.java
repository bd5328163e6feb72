package headroom;

import java.util.Map;

/** Makes decisions for the tests of other packages. */
public final class Decisions {
    private Decisions() {
    }

    public static Decision denialWith(String field, Object value) {
        return Decision.of(new Fields(Map.of("allowed", false, "decided_by", "credits", field, value)));
    }
}
