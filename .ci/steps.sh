# shellcheck shell=bash
# What .ci/run and .ci/long share. A step is a function step_NAME, the tests that `select_tests NAME` names, or both
# in that order. A step that fails does not stop the others.
#
# Each script defines `build_tested PRESET`, sets these lists, and calls `main`.
packages=()  # sections of deploy/packages.txt
first=()     # steps that run one after the other
waiting=()   # then these, whose real processes mostly wait,
computing=() # and meanwhile these at idle priority, since no clock matters to them
last=()      # and then these, with the machine to themselves

jobs=$(nproc)
slots=${HEADROOM_SLOTS:-$((5 * jobs))} # of ctest's queue; weights.py says how many a test takes
ctest_output=--output-on-failure
logs=$(mktemp -d)
trap 'rm -rf "$logs"' EXIT
touch "$logs"/{inputs,always,reasons,left_out,selections}
export PYTHONDONTWRITEBYTECODE=1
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

repository() { git --git-dir=.git "$@"; }

# select_tests STEP PRESET CTEST-ARGUMENT...: adds tests to a step's queue. No argument may hold a space.
select_tests() { echo "$*" >>"$logs/selections"; }

# selections_of STEP
selections_of() { awk -v step="$1" '$1 == step' "$logs/selections"; }

# inputs REGEX PATH...: such checks are left out if they have passed with these files as they are now (passes.py).
# A test is the check PRESET/NAME. The first line that matches a check counts, here and in `explain`.
inputs() { echo "$*" >>"$logs/inputs"; }

# always REGEX: such checks run even then.
always() { echo "$1" >>"$logs/always"; }

# explain REGEX REASON: what the summary says of such checks if they were left out.
explain() { echo "$*" >>"$logs/reasons"; }

# once CHECK COMMAND...: a check that is no test of ctest. If it fails, its step goes on, and fails at the end.
once() {
    if ! "$python" .ci/passes.py "$logs" once "$@"; then
        echo "FAIL: $1"
        step_status=1
    fi
}

# build PRESET [ARGUMENT...]: without the progress lines. Steps that run side by side take turns with a preset.
build() {
    mkdir -p build
    (
        flock 9
        bash tests/quiet.sh cmake --preset "$1" -DBUILD_TESTING=ON
        bash tests/quiet.sh cmake --build --preset "$1" --parallel "$jobs" "${@:2}" -- -k 20
    ) 9>"build/$1.lock"
}

# built PRESET: builds once in a run, so that no program is replaced while tests run it.
built() {
    if [ ! -e "$logs/$1.built" ]; then
        build_tested "$1"
        touch "$logs/$1.built"
    fi
}

# tidy BASE: clang-tidy, with clang's own flags, on what has changed since that commit or CI_BASE.
tidy() {
    build clang --target hr_base envoy_proto
    bash tests/lint/check_tidy.sh build/clang "${CI_BASE:-$1}"
}

# run_step NAME
run_step() {
    local preset queue=$logs/$1.queue step_status=0
    if declare -F "step_$1" >/dev/null; then
        "step_$1"
    fi
    for preset in $(selections_of "$1" | cut -d ' ' -f 2); do
        built "$preset"
    done
    mkdir -p "$queue"
    selections_of "$1" | "$python" .ci/enqueue.py "$logs" "$slots" >"$queue/CTestTestfile.cmake"
    if [ -s "$queue/CTestTestfile.cmake" ]; then
        sh tests/ctest.sh --progress --test-dir "$queue" --parallel "$slots" --no-tests=error "$ctest_output"
    fi
    return "$step_status"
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
        ) </dev/null 2>&1 | tee "$logs/$step.log"
        status=${PIPESTATUS[0]}
        set -e
        result=$([ "$status" -eq 0 ] && echo passed || echo FAILED)
        printf '==== %s: %s after %d s\n' "$step" "$result" $((SECONDS - begin)) | tee "$logs/$step.result"
    done
}

run_all_steps() {
    run_steps "${first[@]}"
    # A pipeline, since a background job would ignore an interrupt.
    {
        local self=$BASHPID
        chrt --idle --pid 0 "$self" || renice -n 19 -p "$self"
        run_steps "${computing[@]}"
    } >"$logs/computing" 2>&1 | run_steps "${waiting[@]}"
    cat "$logs/computing"
    run_steps "${last[@]}"
}

# report_times STEP...: keeps each step's table of tests in build/test-times/SCRIPT-STEP.tsv, and prints the slowest.
report_times() {
    local step
    mkdir -p build/test-times
    printf '\nThe slowest tests, in seconds of wall and CPU time; all are in build/test-times:\n'
    for step; do
        if [ -e "$logs/$step.times" ]; then
            sort -rn "$logs/$step.times" | tee "build/test-times/${0##*/}-$step.tsv" | sed "s/\$/\t$step/"
        fi
    done | sort -rn | awk 'NR <= 30 { printf "%8.1f %8s  %s (%s)\n", $1, $2, $4, $5 }'
}

# report_left_out STEP...: of a run of these steps. A step may print lines "Left out: ..." of its own.
report_left_out() {
    local step regex reason checks others
    if others=$(list_steps | grep -vxF "$(printf '%s\n' "$@")"); then
        echo "Left out: the steps that were not named: ${others//$'\n'/ }"
    fi
    for step; do
        grep -s '^Left out: ' "$logs/$step.log" || true
        if checks=$(grep -sE '^skipped [^ ]+[,:]' "$logs/$step.log" | cut -d ' ' -f 2 | tr -d ,: | sort -u); then
            echo "Skipped in whole or in part, for the reasons that the step $step has printed: ${checks//$'\n'/ }"
        fi
    done
    others=$(sort "$logs/left_out")
    while read -r regex reason; do
        if checks=$(grep -E "$regex" <<<"$others"); then
            echo "Left out, since $reason (--all runs them): ${checks//$'\n'/ }"
        fi
        others=$(grep -vE "$regex" <<<"$others" || true)
    done < <(cat "$logs/reasons" && echo '. they have passed with the same inputs')
}

# summarize NAME...: repeats why steps failed, since the end of a long log is what gets read. Fails if any did.
summarize() {
    local step failed=0
    report_times "$@"
    echo
    report_left_out "$@" | fold -s -w 120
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

list_steps() { printf '%s\n' "${first[@]}" "${waiting[@]}" "${computing[@]}" "${last[@]}"; }

# main ARGUMENT...: those of the script.
main() {
    local step steps
    mapfile -t steps < <(list_steps)
    case ${1:-} in
    --list)
        list_steps
        return
        ;;
    --selections)
        for step in "${steps[@]}"; do
            selections_of "$step"
        done
        return
        ;;
    --all)
        always .
        shift
        ;;
    esac
    for step; do
        if ! grep -qxF -- "$step" <<<"$(list_steps)"; then
            echo "no step '$step'; there are: ${steps[*]}" >&2
            return 2
        fi
    done

    sh deploy/install-packages.sh "${packages[@]}"
    python=$(sh tests/python.sh)
    "$python" .ci/passes.py "$logs" begin
    if [ $# -gt 0 ]; then
        run_steps "$@"
        summarize "$@"
    else
        run_all_steps
        summarize "${steps[@]}"
    fi
}
