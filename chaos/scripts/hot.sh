#!/bin/sh
# chaos/scripts/hot.sh HEADROOM-CHAOS SEEDS: loads under which counters are hot, under scripted and random faults.
# A run in which no block was seen fails, because it has shown nothing.
set -eu
chaos=$1
seeds=$2
files=$(dirname -- "$0")/../defects

sim() {
    if ! report=$("$chaos" sim --rps 3000 --lasts 50s --keys 30 --no-shrink "$@" 2>&1) ||
        ! printf '%s\n' "$report" | grep -q 'blocks-covered  *held'; then
        printf '%s\n%s\n' "$*" "$report"
        exit 1
    fi
}

for seed in $(seq "$seeds"); do
    sim --seed "$seed" --regions 1 --nodes 3 --limits "$files/hot.yaml" --schedule "$files/hot.txt"
    sim --seed "$seed" --regions 1 --nodes $((3 + seed % 3)) --workers $((1 + seed % 2)) --limits "$files/hot.yaml"
    sim --seed "$seed" --regions 1 --nodes 3 --limits "$files/exhausted.yaml"
    # For 65 s after its start, a node looks for an id where an older release had it.
    sim --seed "$seed" --regions 1 --nodes 3 --workers $((1 + seed % 2)) --limits "$files/hot-first.yaml" --ids \
        --rps 1000 --lasts 120s
    sim --seed "$seed" --regions 2 --nodes 3 --limits "$files/hot-loose.yaml"
done
echo "hot counters held under $seeds seeds"
