#!/bin/sh
# defects.sh HEADROOM-CHAOS STRICT-SIM UNIT-TESTS-DIR [unit|strict|sim]...: runs the planted defects of a build with
# HEADROOM_DEFECTS: all, or those of the named tables.
# A checker must catch each, under the seed that is named here or, if a change of the protocols has shifted the timing,
# under one of the first seeds. A crash does not count. Without a defect, the same runs must pass.
set -eu
chaos=$1
strict=$2
units=$3
shift 3
seeds_max=40
schedules_max=400
cd "$(dirname -- "$0")/../.."

# defect, seed, regions, nodes, requests a second, length, and what else
table() {
    spared=chaos/defects/spared
    copy=chaos/defects/copy
    unstored=chaos/defects/unstored
    idle=chaos/defects/idle
    overload="--limits chaos/defects/overload.yaml --schedule chaos/defects/overload.txt"
    reserved=chaos/defects/reserved.yaml
    starved="--limits $reserved --schedule chaos/defects/starved.txt"
    moving="--workload moving --keys 200 --limits chaos/defects/moving.yaml"
    seen=chaos/defects/observed
    loose='--loose --workload customers --keys 100 --schedule chaos/defects/handover.txt'
    observed="--workload customers --keys 100 --limits $seen.yaml --schedule $seen.txt"
    fallback="1 3 400 80s --keys 10 --limits chaos/defects/fallback.yaml --schedule chaos/defects/fallback.txt"
    hot='1 3 3000 50s --keys 30 --limits chaos/defects/hot.yaml --schedule chaos/defects/hot.txt'
    calm='1 3 3000 30s --keys 30 --limits chaos/defects/hot.yaml --faults none'
    burst='1 3 3000 70s --keys 30 --limits chaos/defects/burst.yaml --faults none'
    memory='1 3 600 70s --keys 1000 --limits chaos/actions/memory.yaml --schedule chaos/actions/memory.txt'
    credits='--keys 30 --workload mixed --limits chaos/defects/credits.yaml --schedule chaos/defects'
    windows='--keys 30 --workload mixed --limits chaos/defects/first-use.yaml --schedule chaos/defects'
    across='--keys 100 --limits chaos/defects/across.yaml'
    acts='--quotas --keys 30 --schedule chaos/actions'
    cat <<TABLE
free-tokens     1 2 1 300 200s
window-forgets  1 2 1 300 200s
log-forgets     1 2 1 300 200s
quota-reopens   2 2 1 300 200s
wall-rates      1 2 1 300 200s
slot-stays      1 2 1 300 200s
slot-twice      1 2 1 300 200s
id-forgets      1 2 1 300 200s
restore-drains  1 2 1 300 200s
denied-charges  1 2 1 300 200s
sync-believed   1 2 1 300 60s --keys 300 --limits chaos/defects/stored.yaml --schedule chaos/defects/stored.txt
mark-early      1 2 1 300 60s --keys 300 --limits chaos/defects/stored.yaml --schedule chaos/defects/stored.txt
raise-repeats   1 1 3 100 30s --keys 300 --clocks right --limits $reserved --schedule chaos/defects/rolling.txt
lease-alone     2 1 3 30 60s
evicts-early    2 1 3 30 60s
map-older       18 1 3 30 60s
founds-alone    1 1 3 30 60s --schedule chaos/defects/alone.txt
serves-alone    1 1 3 30 60s --schedule chaos/defects/alone.txt
handover-loses  4 1 3 150 90s
no-custody      1 1 3 600 35s --keys 100000 --limits chaos/defects/custody.yaml --schedule chaos/defects/custody.txt
copy-dropped    4 1 3 150 90s
copy-stale      1 1 3 150 70s --keys 30 --flush 100ms --limits $copy.yaml --schedule $copy.txt
copy-halved     1 1 3 30 45s --workload mixed --keys 1000 --limits $unstored.yaml --schedule chaos/defects/halved.txt
store-believed  1 1 3 300 60s --limits $unstored.yaml --schedule $unstored.txt
standby-spared  1 1 3 4000 80s --keys 1 --route 100 --limits $spared.yaml --schedule $spared.txt
denial-undoes   12 1 3 1000 22s --workload mixed --keys 1000 --ids --flush 100ms --clocks right $starved
loan-kept       1 2 3 5 70s --workload mixed --keys 300 --limits $idle.yaml --schedule $idle.txt
hold-twice      7 1 3 150 90s
commit-gives    1 1 3 150 90s
outcome-lost    1 1 3 150 90s
silence-waits   1 1 3 150 90s
share-free      2 1 3 150 90s
fallback-blind  1 $fallback
fallback-whole  1 1 3 400 60s --keys 10 --limits chaos/defects/fallback.yaml --schedule chaos/defects/isolated.txt
busy-is-dead    1 1 3 200 28s --workload customers --keys 200 --flush 100ms $overload
charge-lost     1 $fallback
charge-twice    1 $fallback
copy-dropped    1 1 3 400 80s --keys 10 --limits $spared.yaml --schedule chaos/defects/several.txt
crash-unmarked  1 1 3 300 30s --keys 30 --flush 1000ms --clocks right --schedule chaos/defects/killed.txt
stop-marks      1 1 3 150 30s --keys 30 --clocks right --schedule chaos/defects/rolling.txt
block-free      8 $burst
block-outlives  1 $hot
block-moves     1 $hot
return-lost     1 $calm
recall-skipped  1 $calm
block-refills   8 $burst
denial-stays    8 $burst
map-entry-older 6 1 3 150 90s
never-refutes   1 1 3 150 90s
tenant-merges   1 1 3 150 60s --keys 10 --limits chaos/defects/tenants.yaml
charge-short    1 2 1 300 60s
charge-short    1 1 3 300 60s --faults none
refund-doubles  1 2 1 300 60s
refund-doubles  1 1 3 300 60s --faults none
refund-doubles  1 2 2 100 60s --faults none --loose
refund-first    1 2 1 300 60s
reset-keeps     1 2 1 300 60s
reset-keeps     1 1 3 300 60s --faults none
reset-blocks    1 1 3 300 60s --faults none --policy
lifetime-restarts 1 1 3 100 45s $credits/rolling.txt
lifetime-restarts 1 1 3 100 45s $credits/killed.txt
first-use-aligned 1 1 3 100 45s $windows/rolling.txt
first-use-aligned 1 1 3 100 45s $windows/killed.txt
amount-lost     1 1 3 300 30s --faults none --keys 30 --limits chaos/defects/amounts.yaml
report-lost     1 1 3 300 60s --faults none --policy
breaker-alone   1 1 3 30 90s --faults none
gauge-highest   1 1 3 30 90s --faults none
override-returns 1 2 2 30 90s --limits chaos/defects/overrides.yaml
override-unseen 1 2 2 30 30s --limits chaos/defects/overrides.yaml --faults none
cap-whole       1 3 2 100 60s --caps
cap-part        7 3 2 100 60s --caps
cap-lent        1 3 2 100 60s --keys 10 --limits chaos/defects/lent.yaml
usage-twice     1 2 3 100 45s $loose
usage-echoed    1 2 3 100 45s $loose
usage-lost      1 2 3 100 45s $loose
observed-shares 1 3 2 100 250s $observed
observed-whole  1 3 2 100 250s $observed
presumed-real   1 3 2 100 250s $observed
observed-early  1 2 2 100 50s $moving --schedule chaos/defects/moving.txt
slow-link-used  1 3 2 100 50s $across --schedule chaos/defects/slow-link.txt
no-relay        1 3 2 100 50s $across --schedule chaos/defects/link.txt
no-clock-hold   1 3 2 100 50s $across --schedule chaos/defects/step.txt
sides-alone     1 3 2 100 50s $across --schedule chaos/defects/split.txt
reset-local     1 2 2 100 40s $across --faults whole-regions
refund-local    1 2 2 100 40s $across --faults whole-regions
override-local  1 2 2 100 40s $across --faults whole-regions
next-period-lost 1 2 2 100 40s $across --faults whole-regions
shedding-stays  1 1 3 1000 30s --workload mixed --keys 10 --limits chaos/defects/overload.yaml --faults overload
window-leaks    1 1 3 300 30s --keys 10 --faults none
detour-stays    1 3 2 100 50s $across --schedule chaos/defects/link.txt
relay-drops     1 3 2 100 50s $across --schedule chaos/defects/link.txt
step-stays-held 1 3 2 100 50s $across --schedule chaos/defects/step.txt
step-hold-ends  1 3 2 100 50s $across --schedule chaos/defects/step.txt
silence-stays   1 3 2 100 50s $across --schedule chaos/defects/split.txt
reset-repeats   1 2 2 100 40s $across --faults whole-regions
reset-once      3 2 2 100 60s $across --faults whole-regions
reports-stall   1 2 2 100 40s $across --faults whole-regions
dormant-dropped   1 2 2 50 60s $acts/reloads.txt
dormant-stays     1 2 2 50 60s $acts/reloads.txt
dormant-swept     1 2 2 50 60s $acts/reloads.txt
dormant-refused   1 2 2 50 60s $acts/restarts.txt
rekey-unsynced    1 2 2 50 60s $acts/reloads.txt
founds-alone      1 2 3 50 50s $acts/seeds.txt
epoch-stuck       1 2 2 50 60s $acts/lower.txt
debt-forgiven     1 2 2 50 75s $acts/weight.txt
lone-forgets      1 2 2 50 60s $acts/add.txt
ledger-dropped    1 2 2 50 60s $acts/retire.txt
retired-keeps     1 3 2 10 90s --keys 100 --limits $idle.yaml --schedule chaos/defects/retired.txt
removed-forgotten 1 3 2 50 60s $acts/retire.txt
weight-splits     1 3 2 50 60s $acts/retire.txt
return-recounts   1 3 2 50 80s $acts/return.txt
revert-ignored    1 2 2 50 60s $acts/put.txt
revert-deletes    1 2 2 50 60s $acts/delete.txt
start-unguarded   1 2 2 50 60s $acts/reshard.txt
peers-unheard     1 2 3 50 60s $acts/replace.txt
one-key           1 2 2 50 60s $acts/rotate.txt
backup-unowned    1 2 3 50 70s $acts/restore.txt
copies-crowd      1 $memory
arrival-crowded   1 $memory
lost-loan-stays   1 3 2 50 60s $acts/lost.txt
remembers-too-long 1 1 3 1000 30s --keys 10 --ids --faults none --limits chaos/defects/remember.yaml
remembers-strikes  1 1 3 1000 30s --keys 10 --ids --faults none --limits chaos/defects/remember.yaml
TABLE
}

# defect, and the kind of schedule in which the strict simulator must catch it
strict_table() {
    cat <<TABLE
recall-unacked    rate
lease-receipt     rate
no-quarantine     rate
lease-revives     rate
depth-full        rate
grant-older       rate
stale-dropped     rate
epoch-early       rate
quarantine-short  rate
transfer-twice    rate
transfer-unbacked rate
units-unlogged    quota
units-added       quota
rows-older        quota
TABLE
}

# defect, and the program and unit test that must fail with it; for a slow test also the case
unit_table() {
    cat <<TABLE
override-by-clock unit/gossip/unit_gossip unit/gossip/sync/override_exchange
previous-lost     unit_limiter unit/limiter/memory/previous
previous-unsent   unit_region unit/region/global/loose/previous
one-key           unit/gossip/unit_gossip unit/gossip/message/envelope
key-unbound       unit/gossip/unit_gossip unit/gossip/message/envelope
loan-empties      unit_node unit/node/core/sharing
delays-bunch      unit_node unit/node/core/sharing
queue-shared      unit_node unit/node/core/sharing
epoch-stuck       unit_node unit/node/core/cap_regions a_typo_in_one_region_is_reported_and_undone
debt-forgiven     unit_node unit/node/core/cap_regions
retired-keeps     unit_node unit/node/core/cap_regions
removed-forgotten unit_node unit/node/core/cap_regions
lost-loan-stays   unit_node unit/node/core/cap_regions
weights-outrun    unit_node unit/node/core/cap_regions
skipped-is-low    unit_node unit/node/core/cap_regions
joins-adopted     unit_node unit/node/core/cap_regions
guard-unchecked   unit_node unit/node/core/cap_regions
gain-starts-full  unit_node unit/node/core/cap_regions
new-limit-gains   unit_node unit/node/core/cap_regions
request-starves   unit_node unit/node/core/cap_regions
lost-usage-returns unit_node unit/node/core/cap_regions
lone-forgets      unit_node unit/node/core/cap_regions
ledger-dropped    unit_node unit/node/core/cap_regions
deferred-unasked  unit_node unit/node/core/deferred_commits
backup-unowned    unit_node unit/node/core/backup
restore-no-totals unit_node unit/node/core/backup
restore-twice     unit_node unit/node/core/backup
restore-unforfeits unit_node unit/node/core/backup
restore-unsynced  unit_node unit/node/core/backup
lone-absorbs      unit_chaos unit/chaos/sim/incidents a_retired_region_that_returns_leaves_the_usage_exact
reports-unordered unit_chaos unit/chaos/sim/congestion
standby-unasked   unit_chaos unit/chaos/sim/retries
claim-forgets     unit_chaos unit/chaos/sim/retries
claim-twice       unit_chaos unit/chaos/sim/retries
duplicate-kept    unit_chaos unit/chaos/sim/retries
reorder-forgets   unit_chaos unit/chaos/sim/retries
upgrade-forgets   unit_node unit/node/core/anchors
cross-forgets     unit_node unit/node/core/anchors
lease-lost        unit_chaos unit/chaos/sim/retries
release-undone    unit_chaos unit/chaos/sim/retries
copies-crowd      unit_region unit/region/transfer/migration
shed-claimed      unit_region unit/region/transfer/migration
shed-stays        unit_region unit/region/transfer/migration
return-unsettled  unit_region unit/region/global/loose/presumption
generation-none   unit_region unit/region/global/loose/across
orphans-unshared  unit_region unit/region/global/loose/across
ages-lost         unit_region unit/region/global/loose/across
refund-stays      unit_region unit/region/global/loose/across
refunds-exceed    unit_region unit/region/global/loose/across
refunds-pile-up   unit_region unit/region/global/loose/across
refund-dropped    unit_region unit/region/global/loose/across
refund-early      unit_region unit/region/global/loose/across
release-once      unit_region unit/region/global/loose/across
strikes-stay      unit_node unit/node/policy/penalty
penalty-stays     unit_node unit/node/policy/penalty
weight-splits     unit_region unit/region/global/loose/peers
store-doubled     unit_region unit/region/transfer/arrivals
store-emptied     unit_region unit/region/transfer/arrivals
store-aged        unit_region unit/region/transfer/arrivals
copy-doubled      unit_region unit/region/transfer/arrivals
copy-emptied      unit_region unit/region/transfer/arrivals
copy-aged         unit_region unit/region/transfer/arrivals
handover-doubled  unit_region unit/region/transfer/arrivals
handover-emptied  unit_region unit/region/transfer/arrivals
handover-aged     unit_region unit/region/transfer/arrivals
returning-doubled unit_region unit/region/transfer/arrivals
returning-emptied unit_region unit/region/transfer/arrivals
returning-aged    unit_region unit/region/transfer/arrivals
backup-doubled    unit_region unit/region/transfer/arrivals
backup-emptied    unit_region unit/region/transfer/arrivals
backup-aged       unit_region unit/region/transfer/arrivals
TABLE
}

sim() { # SEED REGIONS NODES RPS LASTS [OPTION...]; of clients that do not route, as when the seeds were chosen
    seed=$1 regions=$2 nodes=$3 rps=$4 lasts=$5
    shift 5
    "$chaos" sim --seed "$seed" --regions "$regions" --nodes "$nodes" --rps "$rps" --lasts "$lasts" --route 0 \
        --unit-costs --no-shrink "$@" 2>/dev/null
}

# catch DEFECT SEED ...: true and the invariants that were violated, if it is caught.
catch() {
    defect=$1
    shift
    status=0
    found=$(sim "$@" --defect "$defect") || status=$?
    [ "$status" -eq 1 ] || return 1
    printf '%-15s caught under %s: %s\n' "$defect" "$1" \
        "$(printf '%s\n' "$found" | awk '/VIOLATED/ {printf "%s ", $1}')"
}

catch_anywhere() { # DEFECT SEED ...
    defect=$1 named=$2
    shift 2
    for seed_tried in "$named" $(seq "$seeds_max"); do
        ! catch "$defect" "$seed_tried" "$@" || return 0
    done
    printf '%-15s MISSED under %s and the first %s seeds (%s)\n' "$defect" "$named" "$seeds_max" "$*"
    return 1
}

check_unit() { # DEFECT PROGRAM NAME [CASE]; the program ends at its next output after the first failure
    found=$(HEADROOM_DEFECT=$1 HEADROOM_DEFECT_CASE=${4:-*} "$units/$2" "$3" 2>&1 |
        grep -m 1 '^\[  FAILED  \] [a-z]') || { printf '%-17s MISSED by %s\n' "$1" "$3"; return 1; }
    printf '%-17s caught by %s\n' "$1" "${found##* }"
}

check_strict() { # DEFECT KIND
    status=0
    found=$("$strict" search "$2" "$schedules_max" "$1") || status=$?
    [ "$status" -eq 1 ] || { printf '%-17s MISSED (exit status %s)\n' "$1" "$status"; return 1; }
    printf '%-17s caught by %s\n' "$1" "$found"
}

check_without_defect() { # SEED ...
    sim "$@" >/dev/null || { printf 'without a defect: an invariant was violated (%s)\n' "$*"; return 1; }
}

# for_each_row FUNCTION: calls it with the words of each line of standard input, on all processors.
for_each_row() { xargs -L 1 -P "$(nproc)" sh chaos/scripts/defects.sh "$chaos" "$strict" "$units" --row "$1"; }

if [ "${1:-}" = --row ]; then
    shift
    "$@"
    exit
fi

for defect in $("$chaos" list | sed '1,/^defects/d' | awk '{print $1}'); do
    { table; strict_table; unit_table; } | grep -q "^$defect " || { echo "$defect is in no table of $0"; exit 1; }
done

[ $# -gt 0 ] || set -- unit strict sim
failed=0
for part; do
    case $part in
    unit) unit_table | for_each_row check_unit || failed=1 ;;
    strict)
        strict_table | for_each_row check_strict || failed=1
        "$strict" search rate "$schedules_max" || failed=1
        "$strict" search quota "$schedules_max" || failed=1
        ;;
    sim)
        table | for_each_row catch_anywhere || failed=1
        table | cut -d ' ' -f 2- | sed 's/^ *//' | sort -u | for_each_row check_without_defect || failed=1
        ;;
    *) echo "no table '$part'; there are: unit strict sim" >&2; exit 2 ;;
    esac
done
[ "$failed" -eq 0 ]
echo "every defect of these tables is caught: $*"
