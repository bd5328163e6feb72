#!/bin/sh
# ctest.sh [--progress] CTEST-ARGUMENT...: runs ctest through quiet.sh, and then prints what was skipped and why.
#
# When CI is set, a skip that skips.txt does not list is a failure. When HEADROOM_TEST_TIMES names a file, a line with
# each test's wall seconds, CPU seconds (from timed.sh), result and name is appended to it.
set -eu
here=$(CDPATH='' cd -- "$(dirname -- "$0")" && pwd)
progress=
if [ "${1:-}" = --progress ]; then
    progress=$1
    shift
fi

# Runs that share a build would overwrite each other's LastTest.log, so each has a report, with the tests' whole output.
report=$(mktemp)
trap 'rm -f "$report"' EXIT
output_bytes_max=1000000000
status=0
bash "$here/quiet.sh" ${progress:+"$progress"} ctest --no-label-summary --output-junit "$report" \
    --test-output-size-passed $output_bytes_max --test-output-size-failed $output_bytes_max "$@" || status=$?

if [ -n "${HEADROOM_TEST_TIMES:-}" ]; then
    awk '/^\t<testcase / { split($0, quoted, "\""); cpu = "-" }
        /^CPU seconds: / { cpu = sprintf("%.2f", $3 + $4) }
        /^\t<\/testcase>/ { printf "%.2f\t%s\t%s\t%s\n", quoted[6], cpu, quoted[8], quoted[2] }
    ' "$report" >>"$HEADROOM_TEST_TIMES"
fi
awk -v list="${CI:+$here/skips.txt}" -f "$here/skips.awk" "$report" || status=1
exit "$status"
