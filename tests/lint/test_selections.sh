#!/bin/sh
# check_selections.sh must find a test that no part runs, one that two run, and a part without tests. Each is planted
# in a copy of .ci.
set -eu
root=$(CDPATH='' cd -- "$(dirname -- "$0")/../.." && pwd)
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
mkdir "$folder/tests"
cp -R "$root/.ci" "$folder"
cp "$root/tests/run.sh" "$folder/tests"
cat >"$folder/CTestTestfile.cmake" <<END
add_test(region/wan_planted true)
set_tests_properties(region/wan_planted PROPERTIES LABELS long)
END

# expect COUNT TEXT: the check fails, and that many lines of its report have the text.
expect() {
    if sh "$root/tests/lint/check_selections.sh" "$folder" "$folder" >"$folder/report" ||
        [ "$(grep -cF "$2" "$folder/report")" -ne "$1" ]; then
        echo "expected a failure with $1 lines of '$2' in:"
        cat "$folder/report"
        exit 1
    fi
}

expect 1 '.ci/long: packages selects no test'
expect 0 'region/wan_planted: neither'
expect 0 twice
sed -i '/^select_tests scale /{p;s/scale/quiet/}' "$folder/.ci/long"
expect 1 '.ci/long runs release/region/wan_planted twice'
sed -i -E '/^select_tests (scale|quiet) /d' "$folder/.ci/long"
expect 1 'region/wan_planted: neither'
