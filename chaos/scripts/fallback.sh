#!/bin/sh
# fallback.sh HEADROOM-CHAOS SEEDS: holds limits with long periods to the fallback's bound, under scripted and
# random faults.
set -eu
chaos=$1
seeds=$2
files=$(dirname -- "$0")/../defects

sim() {
    report=$("$chaos" sim --regions 1 --rps 400 --lasts 80s --route 0 --keys 10 --no-shrink \
        --limits "$files/fallback.yaml" "$@" 2>&1) || {
        printf '%s\n%s\n' "$*" "$report"
        exit 1
    }
}

for seed in $(seq "$seeds"); do
    sim --seed "$seed" --nodes 3 --schedule "$files/fallback.txt"
    sim --seed "$seed" --nodes 3 --schedule "$files/several.txt"
    sim --seed "$seed" --nodes $((3 + seed % 3)) --workers $((1 + seed % 2))
done
echo "the bound held under $seeds seeds"
