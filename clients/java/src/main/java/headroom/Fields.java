package headroom;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;

/** A map of a node's answer. A value of an unexpected type counts as absent. */
record Fields(Map<?, ?> values) {
    static Fields of(Object value) {
        return new Fields(value instanceof Map<?, ?> map ? map : Map.of());
    }

    boolean hasFlag(String key) {
        return values.get(key) instanceof Boolean;
    }

    boolean flag(String key) {
        return Boolean.TRUE.equals(values.get(key));
    }

    OptionalLong number(String key) {
        return values.get(key) instanceof Long number ? OptionalLong.of(number) : OptionalLong.empty();
    }

    Duration millis(String key) {
        return Duration.ofMillis(number(key).orElse(0));
    }

    /** A time that counts down to zero, as it stands {@code ageMs} after the answer. A negative one means never. */
    Duration countdown(String key, long ageMs) {
        long millis = number(key).orElse(0);
        return Duration.ofMillis(millis < 0 ? millis : Math.max(millis - ageMs, 0));
    }

    Optional<String> text(String key) {
        return values.get(key) instanceof String text ? Optional.of(text) : Optional.empty();
    }

    List<Fields> list(String key) {
        return values.get(key) instanceof List<?> items ? items.stream().map(Fields::of).toList() : List.of();
    }
}
