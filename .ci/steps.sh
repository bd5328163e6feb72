# shellcheck shell=bash
# What .ci/run and .ci/long share. A step is a function step_NAME; one that fails does not stop the others.
jobs=$(nproc)
logs=$(mktemp -d)
trap 'rm -rf "$logs"' EXIT

# build PRESET [ARGUMENT...]: without the progress lines. Steps that run side by side take turns with a preset.
build() {
    mkdir -p build
    (
        flock 9
        { [ -e "$logs/$1.configured" ] || cmake --preset "$1" -DBUILD_TESTING=ON; } && touch "$logs/$1.configured" &&
            cmake --build --preset "$1" --parallel "$jobs" "${@:2}" -- -k 20
    ) 9>"build/$1.lock" 2>&1 | sed '/^\[[0-9]*\/[0-9]*\] /d; /^-- /d'
}

# run_tests PRESET [CTEST-ARGUMENT...]
run_tests() {
    build "$1"
    ctest --preset "$1" --parallel "$jobs" "${@:2}"
}

# require_steps NAME...
require_steps() {
    for step; do
        if ! declare -F "step_$step" >/dev/null; then
            echo "no step '$step'; there are: $(compgen -A function step_ | cut -d _ -f 2- | xargs)" >&2
            exit 2
        fi
    done
}

# run_steps NAME...
run_steps() {
    local step begin status result
    for step; do
        begin=$SECONDS
        printf '\n==== %s\n' "$step"
        set +e # the subshell stops at its first error; as an `if` condition it would not
        (
            set -e
            "step_$step"
        ) 2>&1 | tee "$logs/$step.log"
        status=${PIPESTATUS[0]}
        set -e
        result=$([ "$status" -eq 0 ] && echo passed || echo FAILED)
        printf '==== %s: %s after %d s\n' "$step" "$result" $((SECONDS - begin)) | tee "$logs/$step.result"
    done
}

# summarize NAME...: repeats why steps failed, since the end of a long log is what gets read. Fails if any did.
summarize() {
    local step failed=0
    echo
    for step; do
        cat "$logs/$step.result" || true
        if ! grep -qs ': passed after' "$logs/$step.result"; then
            failed=$((failed + 1))
            {
                grep -E '\*\*\*(Failed|Timeout|Exception|Not Run)|^(FAIL|ERROR): |^[A-Za-z]*Error: |: error: ' \
                    "$logs/$step.log" || tail -n 10 "$logs/$step.log"
            } | cut -c1-200 | tail -n 30 || true
        fi
    done
    printf '\n%d s in all\n%d passed, %d failed\n' "$SECONDS" $(($# - failed)) "$failed"
    [ "$failed" -eq 0 ]
}
