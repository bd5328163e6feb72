#!/bin/sh
# every_fault.sh HEADROOM-CHAOS: a few runs of the simulator, in which each kind of fault must strike.
set -eu
chaos=${1:?usage: every_fault.sh HEADROOM-CHAOS}
told=$(mktemp)
trap 'cat "$told"; rm "$told"' EXIT

sim() { "$chaos" sim --workload mixed --lasts 60s --rps 100 "$@" >>"$told"; }

# Each kind of incident on its own, and the faults that the seeds below do not draw.
for kind in dead-flow dead-flow-rpc congest disk-hang reboot power-loss lose-majority wipe-majority limits-missing \
    limits-lower drift cut swizzle starve overload; do
    sim --seed 1 --regions 2 --nodes 3 --rps 50 --clocks wrong --faults "$kind"
done
sim --seed 600
sim --seed 601 --operator
sim --seed 602
sim --seed 603 --operator --quotas --faults none --lasts 90s --rps 50 --keys 30

kinds=$("$chaos" list | awk '/^faults/ { are_faults = 1; next } NF == 0 { are_faults = 0 } are_faults { print $1 }')
status=0
for kind in ${kinds:?}; do
    if ! grep -q "^faults.* $kind [0-9]" "$told"; then
        echo "FAIL: no such fault struck under any seed: $kind"
        status=1
    fi
done
exit "$status"
