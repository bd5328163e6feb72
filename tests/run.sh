#!/bin/sh
# Installs missing Debian packages, builds with the address and undefined behaviour sanitizers, and runs tests.
#
#   tests/run.sh                    the unit tests and one test of a real cluster
#   tests/run.sh --all [ARGUMENT]   every test but the full-scale runs of .ci/long
#   tests/run.sh ARGUMENT...        the tests that these ctest arguments select, such as -R unit/limiter
set -eu
cd "$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd)"
jobs=$(nproc)

if [ $# -eq 0 ]; then
    set -- --tests-regex '^unit/|^region/counting$' --label-exclude '^long$'
elif [ "$1" = --all ]; then
    shift
    set -- --label-exclude '^long$' "$@"
fi

sh deploy/install-packages.sh build test
cmake --preset asan -DBUILD_TESTING=ON
cmake --build --preset asan --parallel "$jobs"
exec ctest --preset asan --parallel "$jobs" "$@"
