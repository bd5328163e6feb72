#!/bin/sh
# tidy.sh BUILD CHECKS FILE: clang-tidy on one file, with CHECKS added to those of .clang-tidy.
#
# A file that has passed is remembered in the user's cache folder, by a hash of all that the result depends on: the
# tool, its settings, the common flags, and the file with every header that it includes.
set -eu
build=${1:?usage: tidy.sh BUILD CHECKS FILE} checks=$2 file=$3
passed=${XDG_CACHE_HOME:-$HOME/.cache}/headroom/tidy

headers=$(clang-22 -M -MT x -std=c23 -D_GNU_SOURCE -I. -I"$build/generated" -I/usr/share/include/llhttp \
    -idirafter clients/c "$file")

inputs() {
    printf '%s\n' "${headers#x:}" | tr -s ' \134' '\n' | grep .
    sh tests/lint/files.sh '*.clang-tidy' cmake/HeadroomOptions.cmake
}

key=$({
    clang-tidy-22 --version | grep version
    echo "$checks"
    inputs | xargs sha256sum
} | sha256sum | cut -d ' ' -f 1)
if [ ! -e "$passed/$key" ]; then
    # The extra argument drops clang's count of suppressed warnings.
    clang-tidy-22 -p "$build" --quiet --extra-arg=-fno-caret-diagnostics --checks="$checks" "$file"
    mkdir -p "$passed"
    : >"$passed/$key"
fi
