#!/bin/sh
# How many instructions a check costs, from bytes in to bytes out, and a counter that is saved anew, one out of many:
# counted by valgrind, so that it hardly depends on the machine or on what else that does. Fails where one is more than
# TOLERANCE per cent above what bench/count.txt keeps, which is to be raised with a reason, and lowered with joy.
# It also fails if the names of keys on the dashboard make a check more than 2 per cent dearer.
#
# usage: count.sh BUILD [--keep]      a release build by gcc; --keep: writes bench/count.txt anew
set -eu
here=$(CDPATH='' cd -- "$(dirname -- "$0")" && pwd)
build=$1
kept=$here/count.txt
tolerance=5
names_tolerance=2
few=8192
many=24576
counters=262144

# All that is not the checks' own, such as the start, is the same in both runs, and drops out.
count() { # PROGRAM ARGUMENT...
    program=$1
    shift
    valgrind --tool=callgrind --fair-sched=yes --callgrind-out-file=/dev/null "$build/bench/$program" "$@" 2>&1 |
        sed -n 's/^==[0-9]*== Collected : //p'
}

each() { # TOGETHER [names|hashes]
    echo $((($(count count_uv "$many" "$@") - $(count count_uv "$few" "$@")) / (many - few)))
}

alone=$(each 1)
together=$(each 64)
saved=$((($(count count_save "$counters" 2) - $(count count_save "$counters" 1)) / counters))
if [ "${2:-}" = --keep ]; then
    printf 'alone %d\ntogether %d\nsaved %d\n' "$alone" "$together" "$saved" >"$kept"
fi

status=0
compare() { # NAME INSTRUCTIONS WHAT
    was=$(sed -n "s/^$1 //p" "$kept")
    echo "$3, $1: $2 instructions; kept: $was"
    if [ $(($2 * 100)) -gt $((was * (100 + tolerance))) ]; then
        echo "more than $tolerance % above what is kept in bench/count.txt"
        status=1
    fi
}
compare alone "$alone" "a check"
compare together "$together" "a check"
compare saved "$saved" "a counter"

hashes=$(each 64 hashes)
names=$(each 64 names)
echo "a check with the dashboard's sampler: $hashes instructions; with names of keys: $names"
if [ $((names * 100)) -gt $((hashes * (100 + names_tolerance))) ]; then
    echo "names cost more than $names_tolerance %"
    status=1
fi
exit $status
