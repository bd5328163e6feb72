#!/bin/sh
# check_selections.sh SOURCE BUILD: each test of the build is in a step of .ci/run or in a part of .ci/long, each of
# their selections has a test, and neither script runs a test twice on one build. The scripts print the arguments that
# they give to ctest, and ctest says what they select.
set -euf
source=${1:?usage: check_selections.sh SOURCE BUILD}
build=${2:?usage: check_selections.sh SOURCE BUILD}
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT

# A folder of its own keeps ctest from replacing the build's log.
echo "subdirs([[$(realpath "$build")]])" >"$folder/CTestTestfile.cmake"

# names CTEST-ARGUMENT...: without the fixtures that ctest would add.
names() {
    ctest --test-dir "$folder" --show-only --fixture-exclude-any . "$@" >"$folder/shown"
    sed -n 's/^ *Test *#[0-9]*: \([^ ]*\).*/\1/p' "$folder/shown"
}

status=0
: >"$folder/selected"
for script in run long; do
    "$source/.ci/$script" --selections >"$folder/selections"
    : >"$folder/runs"
    while read -r step preset arguments; do
        # shellcheck disable=SC2086 # one word for each argument
        names $arguments >"$folder/names"
        if [ ! -s "$folder/names" ]; then
            echo ".ci/$script: $step selects no test"
            status=1
        fi
        cat "$folder/names" >>"$folder/selected"
        sed "s,^,$preset/," "$folder/names" >>"$folder/runs"
    done <"$folder/selections"
    for run in $(sort "$folder/runs" | uniq -d); do
        echo ".ci/$script runs $run twice"
        status=1
    done
done

names >"$folder/all"
for name in $(grep -vxFf "$folder/selected" "$folder/all" || true); do
    echo "$name: neither .ci/run nor a part of .ci/long runs this test"
    status=1
done
exit "$status"
