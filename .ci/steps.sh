# shellcheck shell=bash
# What .ci/run and .ci/long share. A step is a function step_NAME, the tests that `select_tests NAME` names, or both
# in that order. A step that fails does not stop the others. Each script defines `build_tested PRESET`.
jobs=$(nproc)
logs=$(mktemp -d)
trap 'rm -rf "$logs"' EXIT
export CI=true            # a skip is a failure unless tests/skips.txt lists it
export HEADROOM_WERROR=ON # the presets read it, also in the scripts and tests that configure a build
unset SUDO_USER           # tests/run.sh and deploy/try.sh stay root, like the other steps

# Recorded answers of other limiters, which are not part of the repository.
if [ -z "${HEADROOM_RECORDINGS:-}" ] && [ -d ../shared/conformance ]; then
    HEADROOM_RECORDINGS=$(realpath ../shared/conformance)
    export HEADROOM_RECORDINGS
fi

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

# select_tests STEP PRESET CTEST-ARGUMENT...: adds a run of ctest to a step. No argument may hold a space.
selections=()
select_tests() { selections+=("$*"); }

# selections_of STEP...: their lines "STEP PRESET CTEST-ARGUMENT...".
selections_of() {
    local step selection
    for step; do
        for selection in "${selections[@]}"; do
            if [ "${selection%% *}" = "$step" ]; then
                echo "$selection"
            fi
        done
    done
}

# run_step NAME
run_step() {
    local rows row words status=0
    if declare -F "step_$1" >/dev/null; then
        "step_$1"
    fi
    mapfile -t rows < <(selections_of "$1")
    for row in "${rows[@]}"; do
        read -ra words <<<"$row"
        build_tested "${words[1]}"
        sh tests/ctest.sh --preset "${words[1]}" --parallel "$jobs" "${words[@]:2}" || status=1
    done
    return "$status"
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

list_steps() {
    {
        compgen -A function step_ | cut -d _ -f 2-
        printf '%s\n' "${selections[@]%% *}"
    } | sort -u
}

# require_steps NAME...
require_steps() {
    local step
    for step; do
        if ! grep -qxF -- "$step" <<<"$(list_steps)"; then
            echo "no step '$step'; there are: $(list_steps | xargs)" >&2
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
            export HEADROOM_TEST_TIMES=$logs/$step.times
            run_step "$step"
        ) 2>&1 | tee "$logs/$step.log"
        status=${PIPESTATUS[0]}
        set -e
        result=$([ "$status" -eq 0 ] && echo passed || echo FAILED)
        printf '==== %s: %s after %d s\n' "$step" "$result" $((SECONDS - begin)) | tee "$logs/$step.result"
    done
}

# report_times STEP...: keeps each step's table of tests in build/test-times/SCRIPT-STEP.tsv, and prints the slowest.
report_times() {
    local step
    mkdir -p build/test-times
    printf '\nThe slowest tests, in seconds of wall time; all are in build/test-times:\n'
    for step; do
        if [ -e "$logs/$step.times" ]; then
            sort -rn "$logs/$step.times" | tee "build/test-times/${0##*/}-$step.tsv" | sed "s/\$/\t$step/"
        fi
    done | sort -rn | awk 'NR <= 30 { printf "%8.1f  %s (%s)\n", $1, $3, $4 }'
}

# summarize NAME...: repeats why steps failed, since the end of a long log is what gets read. Fails if any did.
summarize() {
    local step failed=0
    report_times "$@"
    echo
    for step; do
        cat "$logs/$step.result" || true
        if ! grep -qs ': passed after' "$logs/$step.result"; then
            failed=$((failed + 1))
            {
                grep -E '\*\*\*(Failed|Timeout|Exception|Not Run)|^(FAIL|ERROR): |^[A-Za-z]*Error: |: error: ' \
                    "$logs/$step.log" || tail -n 10 "$logs/$step.log"
                sed -n '/^FAIL: a skip is not listed/,$p' "$logs/$step.log" | tail -n +2
            } | cut -c1-200 | tail -n 30 || true
        fi
    done
    printf '\n%d s in all\n%d passed, %d failed\n' "$SECONDS" $(($# - failed)) "$failed"
    [ "$failed" -eq 0 ]
}
