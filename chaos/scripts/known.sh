#!/bin/sh
# known.sh HEADROOM-CHAOS: shows each known failure (chaos/check/known_failures.h) in one of a few seeds. If none shows
# it, it may be fixed: then remove it from the list, so that the checkers stop allowing for it.
set -eu
chaos=$1
cd "$(dirname -- "$0")/../.."
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT

quota='{name: q, key: customer, quota: 30000/day, keep_previous: true, durability: periodic}'
echo "limits: [$quota]" >"$folder/quota.yaml"
echo "limits: [$quota, {name: all, key: route, rate: 20/s}]" >"$folder/two.yaml"
echo 'limits: [{name: q, key: customer, quota: 20/day}]' >"$folder/spent.yaml"
echo 'limits: [{name: q, key: customer, quota: 3000/day, scope: global}]' >"$folder/strict.yaml"
echo 'limits: [{name: q, key: customer, quota: 30000/day, on_unavailable: deny}]' >"$folder/deny.yaml"

# show NAME LIMITS SCHEDULE [OPTION...]; semicolons separate the schedule's lines
show() {
    name=$1 limits=$folder/$2.yaml
    echo "$3" | tr ';' '\n' >"$folder/schedule"
    shift 3
    for seed in $(seq 20); do
        "$chaos" sim --workload mixed --seed "$seed" --regions 1 --nodes 3 --workers 1 --rps 200 --keys 30 --lasts 50s \
            --clocks right --route 0 --flush 100ms --limits "$limits" --schedule "$folder/schedule" "$@" \
            >"$folder/told" 2>&1 || { cat "$folder/told"; exit 1; }
        if grep -A 1 "^known failure $name:" "$folder/told"; then
            touch "$folder/shown-$name"
            return
        fi
    done
}

show share-forfeited strict '10s 25s reboot eu 8s' --regions 2 --rps 30 --keys 300
show other-file-serves spent '20s 15s limits-missing eu-1'

sed -n 's/^ *X([A-Z_]*, "\([a-z-]*\)".*/\1/p' chaos/check/known_failures.h | while read -r name; do
    [ -e "$folder/shown-$name" ] || { echo "no run has shown the known failure $name"; exit 1; }
done
