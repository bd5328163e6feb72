#!/bin/sh
# incidents.sh HEADROOM-CHAOS: incidents after which every customer must have exactly what was left.
set -eu
chaos=$1
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT

# run LIMIT SCHEDULE [OPTION...]
run() {
    echo "limits: [{name: q, key: customer, $1}]" >"$folder/limits.yaml"
    echo "$2" >"$folder/schedule"
    shift 2
    for seed in 1 2 3; do
        "$chaos" sim --workload mixed --seed "$seed" --regions 1 --nodes 3 --workers 1 --rps 200 --keys 30 --lasts 50s \
            --clocks right --route 0 --flush 100ms --limits "$folder/limits.yaml" --schedule "$folder/schedule" "$@" \
            >"$folder/told" 2>&1 || { cat "$folder/told"; exit 1; }
    done
}

run 'quota: 3000/day, scope: global' '10s 25s reboot eu 8s' --regions 2 --rps 30 --keys 300
run 'quota: 3000/day, scope: global' '10s 25s power-loss eu 8s' --regions 2 --rps 30 --keys 300
run 'quota: 20/day' '20s 15s limits-missing eu-1'
run 'quota: 3000/day, scope: global' '5s 30s wipe-majority eu' --regions 2 --rps 30 --keys 300 # seed 2 recovers
