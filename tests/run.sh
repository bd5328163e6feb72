#!/bin/sh
# Installs missing packages, builds, and runs tests. It prints its progress, a summary, the output of the tests that
# fail, and what was skipped and why. When CI is set, it builds with the address and undefined behaviour sanitizers.
#
#   tests/run.sh                    the unit tests, except those labelled heavy, and one test of a real cluster
#   tests/run.sh --all [ARGUMENT]   every test but the full-scale runs of .ci/long
#   tests/run.sh ARGUMENT...        the tests that these ctest arguments select, such as -R unit/limiter
#   tests/run.sh --selection        runs nothing, and prints the ctest arguments of the first form
#
# Under sudo, only the installation of packages runs as root. `sudo env -u SUDO_USER sh tests/run.sh` stays root, for
# the tests that need it.
set -eu
cd "$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd)"
selection='--tests-regex ^unit/|^region/counting$ --label-exclude ^(heavy|slow|long)$'
if [ "${1:-}" = --selection ]; then
    echo "$selection"
    exit 0
fi
preset=quick
[ -z "${CI:-}" ] || preset=asan
if [ -n "${SUDO_USER:-}" ]; then
    . deploy/leave-root.sh
    leave_root 'build test' build/$preset tests/run.sh "$@"
fi
jobs=$(nproc)
began=$(date +%s)

targets=all
if [ $# -eq 0 ]; then
    targets='units headroomd'
    # shellcheck disable=SC2086 # one word for each argument
    set -- $selection
elif [ "$1" = --all ]; then
    shift
    set -- --label-exclude '^long$' "$@"
fi

sh deploy/install-packages.sh build test
echo "building in build/$preset"
bash tests/quiet.sh cmake --preset $preset -DBUILD_TESTING=ON
# shellcheck disable=SC2086 # one word for each target
bash tests/quiet.sh --progress cmake --build --preset $preset --parallel "$jobs" --target $targets
echo 'testing'
status=0
sh tests/ctest.sh --progress --preset $preset --parallel "$jobs" "$@" || status=$?
echo "$(($(date +%s) - began)) s in all"
exit $status
