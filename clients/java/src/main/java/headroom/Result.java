package headroom;

import java.util.function.Function;

/** How a call has ended: with a value, with an error, or with a decision that stands in for an error. */
record Result<T>(T value, HeadroomException error) {
    <U> Result<U> map(Function<T, U> function) {
        return new Result<>(value == null ? null : function.apply(value), error);
    }

    T get() {
        if (value == null) {
            throw error.rethrown();
        }
        return value;
    }
}
