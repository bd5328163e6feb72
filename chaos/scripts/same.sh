#!/bin/sh
# chaos/scripts/same.sh HEADROOM-CHAOS OTHER: two builds, as of two compilers, print the same for the same options.
set -eu

trace() { # PROGRAM
    # shellcheck disable=SC2086 # the options are words of their own
    "$1" sim --lasts 30s --rps 100 --no-shrink $options || {
        printf 'exit status %d: %s sim --lasts 30s --rps 100 %s\n' $? "$1" "$options" >&2
        return 1
    }
}

for options in "--seed 1 --nodes 1" "--seed 2 --regions 1 --nodes 3 --route 50" \
    "--seed 3 --regions 2 --nodes 2 --caps"; do
    first=$(trace "$1")
    second=$(trace "$2")
    [ -n "$first" ] && [ "$first" = "$second" ] || {
        printf 'different: sim --lasts 30s --rps 100 %s\n' "$options"
        exit 1
    }
done
echo "the same traces"
