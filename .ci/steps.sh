# shellcheck shell=bash
# What .ci/run and .ci/long share. A step is a function step_NAME; one that fails does not stop the others.
jobs=$(nproc)
logs=$(mktemp -d)
trap 'rm -rf "$logs"' EXIT
export CI=true            # a third-party client that cannot run is a failure
export HEADROOM_WERROR=ON # the presets read it, also in the scripts and tests that configure a build
unset SUDO_USER           # tests/run.sh and deploy/try.sh stay root, like the other steps

# Objects are shared between checkouts, so a second run compiles only what has changed. In depend mode a miss does not
# run the preprocessor a second time.
export CMAKE_C_COMPILER_LAUNCHER=ccache CCACHE_BASEDIR=$PWD CCACHE_NOHASHDIR=1 CCACHE_DEPEND=1

repository() { git -c safe.directory="$PWD" "$@"; }

tracked() { repository ls-files --cached --others --exclude-standard "$@"; }

# build PRESET [ARGUMENT...]: without the progress lines. Steps that run side by side take turns with a preset.
build() {
    mkdir -p build
    (
        flock 9
        { [ -e "$logs/$1.configured" ] || bash tests/quiet.sh cmake --preset "$1" -DBUILD_TESTING=ON; } &&
            touch "$logs/$1.configured" &&
            bash tests/quiet.sh cmake --build --preset "$1" --parallel "$jobs" "${@:2}" -- -k 20
    ) 9>"build/$1.lock"
}

# test_built PRESET [CTEST-ARGUMENT...]: for a caller that has built the targets it needs.
test_built() { bash tests/quiet.sh ctest --preset "$1" --parallel "$jobs" --no-label-summary "${@:2}"; }

# run_tests PRESET [CTEST-ARGUMENT...]
run_tests() {
    build "$1"
    test_built "$@"
}

# tidy: clang-tidy on the C files named on standard input, with clang's own flags. What is only proved is not compiled.
tidy() {
    local file
    build clang --target hr_base envoy_proto
    while read -r file; do
        case $file in
        tests/proof/*) ;;
        # The analyzer walks every path, which takes nearly all of the time: it is for the product alone.
        tests/* | chaos/* | bench/*) printf '%s\0' '-clang-analyzer-*' "$file" ;;
        *) printf '%s\0' '' "$file" ;;
        esac
    done | xargs -0 -r -n 2 -P "$jobs" sh tests/lint/tidy.sh build/clang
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
