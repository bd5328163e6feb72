#!/bin/sh
# smoke.sh HEADROOM-CHAOS [ROW ROWS]: the seeds that have found something once: all, or one of so many shares of them.
set -eu
program=$1 row=${2:-1} rows=${3:-1}

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT

# The old seeds below are dealt out to the rows in turn. They are counted in a file, since some run in subshells.
run_if_in_row() {
    echo >>"$folder/turns"
    if [ "$row" = $(($(wc -l <"$folder/turns") % rows + 1)) ]; then
        "$program" "$@"
    fi
}
chaos=run_if_in_row

# The faults of a seed that names none. Incidents or right clocks would change the runs that found something.
basic=crash,stop,pause,slow,step-wall,drift,disk-slow,disk-fail,disk-full
basic=$basic,cut,cut-one-way,loss,delay,twice,overtake,narrow,clog,swizzle
faults=$basic

sim() {
    "$chaos" sim --workload mixed --lasts 60s --rps 100 ${faults:+--clocks wrong --faults "$faults"} "$@"
}

# When these were found no client routed.
found() {
    sim --route 0 "$@"
}

cd "$(dirname -- "$0")/../.."

# A node that decided a request over several counters alone, before it knew any other, fell over.
found --seed 1 --regions 1 --nodes 3
# Two nodes of a region are gone at once, and a third comes and goes.
found --seed 8 --regions 2 --nodes 3
# A call comes to its owner seconds after its node has given up on it.
found --seed 71885003992695
found --seed 7009
# A request waits for the store while its partition moves away.
found --seed 104372000260136
found --seed 104372000260416
# A narrow link is wide again, and what has queued up on it must not take as long as before.
found --seed 139556372348932
# A look is decided just before a charge that is told of first. An answer that was forgotten is given anew, twice.
found --seed 5008 --regions 3 --nodes 2 --rps 50 --lasts 600s
found --seed 5008 --regions 1 --nodes 3 --lasts 600s
# What a crash has cost a bucket that is never untouched stays.
found --seed 5013 --regions 3 --nodes 2 --rps 50 --lasts 600s
# A counter that is in memory alone was said to be untouched, once.
found --seed 174740744438037
# A whole region is stopped cleanly: what a node has not saved when its standby is gone, it saves all the same.
found --seed 152964587585883
found --seed 49673410582984
# After a full disk's failure deletes are stored alone, and a crash then takes what changed before them.
found --seed 31190148378979
# A node's own part of a limit went with the partitions that moved when it was cut off, and it had that part anew.
found --seed 40446855849353
# What an owner spends ahead of its record, its standby must know of when it takes over, however long it had the copy.
cat >"$folder/schedule" <<END
551296 139385 pause eu-4
596584 107 pause eu
664480 68934 pause eu
1144041 53083 pause eu
1178191 38271 overtake eu eu-2 126441
1302060 49265 pause eu-2
END
found --seed 500197 --regions 1 --nodes 4 --lasts 1400s --rps 10 --keys 100 --flush 100ms --schedule "$folder/schedule"
# Units ahead are charged after a crash, but not beyond what there is.
echo "6121858 802 crash ap" >"$folder/schedule"
found --seed 500562 --regions 4 --nodes 1 --lasts 10800s --rps 10 --keys 10 --flush 100ms --schedule "$folder/schedule"
# A node is stopped while its disk takes nothing.
cat >"$folder/schedule" <<END
1130668 97307 disk-full eu-1
1145518 71074 stop eu-1
1175236 12215 swizzle eu-3
1178421 9577 swizzle eu-2
END
found --seed 500652 --regions 1 --nodes 3 --lasts 2631s --rps 3 --keys 100 --flush 1000ms \
    --limits docs/examples/route-cost/limits.yaml --schedule "$folder/schedule"
# A node heard the other by fits and starts, and had its own part of a quota anew each time.
cat >"$folder/schedule" <<END
801389 52214 swizzle eu-2
867900 123606 delay eu-2 eu-1 1173
1326355 10103 swizzle eu-2
1337300 181900 delay eu-2 eu-1 496
1717573 97569 delay eu eu-1 729
1940445 58574 swizzle eu-2
1999738 87251 delay eu eu-1 1610
2876112 145520 delay eu-2 all 1539
END
found --seed 700120 --regions 1 --nodes 2 --lasts 3797s --rps 3 --keys 1 --flush 1000ms \
    --limits docs/examples/plans/limits.yaml --schedule "$folder/schedule"
# A node that was taken out while it was away, and did not know it, took itself for a majority when the others left.
cat >"$folder/schedule" <<END
7613 10931 clog eu eu
8104 59674 stop eu-3
48715 31285 stop eu-1
50973 23208 pause eu-2
73633 6367 delay eu-2 all 1783
END
found --seed 65 --regions 1 --nodes 3 --lasts 90s --rps 150 --keys 1000 --flush 1000ms --schedule "$folder/schedule"
# A node leaves, and is gone before it has handed over; its counters came from one that had no copy.
cat >"$folder/schedule" <<END
33666 4609 swizzle eu-1
34236 2578 swizzle eu-2
34246 13435 stop eu-2
END
found --seed 3036 --regions 1 --nodes 3 --lasts 90s --rps 241 --keys 1 --flush 1000ms --workers 1 \
    --schedule "$folder/schedule"
# An owner charges a request, its answer is lost, and the next owner that is asked charges it again.
cat >"$folder/limits.yaml" <<END
limits:
  - {name: user, key: [tenant], when: {route: a}, algorithm: token_bucket, rate: 40/s, burst: 100}
  - {name: plan, key: [tenant], algorithm: gcra, rate: 20/s, burst: 50}
END
cat >"$folder/schedule" <<END
13361 36639 disk-full eu-4
23496 20144 loss eu-1 eu-4 103506
END
found --seed 5023 --regions 1 --nodes 4 --rps 600 --keys 30 --flush 100ms --limits "$folder/limits.yaml" \
    --schedule "$folder/schedule"
# All nodes of a region stop, and are back before a bucket that is in memory alone would have drained.
printf '34426 5062 stop eu\n59900 791 stop eu\n' >"$folder/schedule"
found --seed 900249 --regions 1 --nodes 3 --lasts 75s --rps 1033 --keys 1000 --schedule "$folder/schedule"
# Holds that overlapped gave back what had drained, and so what others had spent.
echo "17712 68288 disk-fail eu-1" >"$folder/schedule"
sim --seed 1100679 --regions 2 --nodes 2 --lasts 96s --rps 300 --keys 1 --flush 1000ms --workers 3 --route 100 \
    --schedule "$folder/schedule"
# Two nodes of a new region each begin it, before gossip has brought them together.
found --seed 1100105 --regions 8 --nodes 5 --lasts 130s --rps 300 --faults none --limits docs/examples/plans/limits.yaml
# A request whose answer a crash has taken is charged anew, and gets the same answer.
sim --seed 1201327 --regions 3 --nodes 1 --rps 1000 --lasts 1165s --limits docs/examples/classic/limits.yaml
# The same in a later window than the restart, so that the charge counts for over two periods after it.
printf '%s\n' "30122 27054 crash eu" "34421 74235 disk-slow eu 807" "56270 7334 crash eu-1" \
    "59832 57626 slow eu 141757" "102537 1580 crash eu-1" >"$folder/schedule"
found --seed 235726743796226 --regions 1 --nodes 1 --lasts 150s --rps 1000 --keys 100 --flush 100ms --workers 2 \
    --clocks right --layout single-owner --limits chaos/defects/hot.yaml --ids --schedule "$folder/schedule"
# The owner returns late from a clean stop of its region, and all ids of a minute are in doubt.
printf '%s\n' "6077 2238 stop eu" "6220 60000 stop eu-3" >"$folder/schedule"
found --seed 178723023019496 --regions 1 --nodes 3 --lasts 80s --rps 1000 --keys 100 --flush 100ms --workers 1 \
    --clocks right --layout single-owner --limits chaos/defects/hot-first.yaml --ids --schedule "$folder/schedule"
# Caps over all regions.
found --seed 1 --regions 3 --nodes 2 --caps
found --seed 2 --regions 2 --nodes 2 --caps
# The node that goes on for its region hears nobody; the other, without its lease, went on lending to the other region.
echo "11586 27571 swizzle eu-1" >"$folder/schedule"
found --seed 192332930482321 --regions 2 --nodes 2 --keys 10 --flush 1000ms --caps --rps 200 \
    --schedule "$folder/schedule"
# Nodes beside a single owner take part in a change of weights.
sim --workload mixed --seed 179302417274107 --regions 2 --nodes 2 --workers 1 --rps 30 --lasts 120s --operator \
    --keys 30 --quotas --faults none --layout single-owner

# Nodes of several workers.
found --seed 1 --regions 1 --nodes 3 --workers 3
found --seed 500 --regions 2 --nodes 2 --workers 2 --caps
# Workers that ask each other no more than whether a bucket admits a request.
echo "limits: [{name: key-rps, key: [api_key], algorithm: token_bucket, rate: 5/s, burst: 20}]" >"$folder/limits.yaml"
found --seed 3 --regions 2 --nodes 3 --workers 3 --limits "$folder/limits.yaml"
# Clients that route know who decided it last, which is old when partitions have moved.
sim --seed 1 --regions 2 --nodes 3 --route 100
sim --seed 2 --regions 1 --nodes 4 --route 50
sim --seed 1 --regions 1 --nodes 3 --rps 1000 --lasts 40s --keys 30 --limits chaos/defects/loans.yaml
# Loose caps under a cut (at whose end a sliding log forgot its own region's usage), a crash, and wrong clocks.
loose() {
    sim --loose --regions 3 --nodes 2 --workload customers --keys 100 --schedule "$folder/schedule" "$@"
}
printf '15000 25000 cut us eu\n15000 25000 cut us ap\n' >"$folder/schedule"
loose
observed=$(dirname -- "$0")/../defects/observed
sim --regions 3 --nodes 2 --workload customers --keys 100 --lasts 250s --limits "$observed.yaml" \
    --schedule "$observed.txt"
echo "20000 8000 crash us-1" >"$folder/schedule"
loose --regions 2 --nodes 3 --workers 2 --lasts 50s
# Nothing is presumed for a region that has announced its stop.
echo "15000 15000 stop us" >"$folder/schedule"
loose --seed 1 --regions 2 --lasts 45s --clocks right
printf '15000 15000 step-wall us 3600000\n20000 10000 step-wall eu-1 -9000\n15000 15000 drift eu 500\n' \
    >"$folder/schedule"
loose --regions 2 --lasts 40s
# With this seed clocks differ by over half a window, so a hand-over moves a count to a window of another number.
echo "limits: [{name: fixed, when: {plan: games}, algorithm: fixed_window, rate: 30 per 10s, key: [customer],
    scope: global, cap: loose, on_partition: observed}]" >"$folder/limits.yaml"
sim --seed 3 --regions 3 --nodes 2 --workload customers --keys 100 --rps 100 --lasts 60s \
    --limits "$folder/limits.yaml" --schedule chaos/defects/handover.txt
# A node without its store hears only another region, and must found none.
printf '10000 14457 late-seeds us-1\n17145 41209 cut-one-way us all\n' >"$folder/schedule"
sim --seed 125750101219273 --regions 2 --nodes 2 --lasts 120s --keys 1000 --flush 100ms --workers 2 --route 100 \
    --schedule "$folder/schedule"
# The final audit of many quotas fits what the nodes coordinate at a time.
echo "10000 5000 reload us-1" >"$folder/schedule"
found --seed 1 --regions 2 --nodes 2 --keys 1000 --workers 1 --schedule "$folder/schedule"
# A retry is not sent after its id has expired.
printf '26534 81466 pause eu\n40082 67918 stop eu-1\n' >"$folder/schedule"
sim --seed 125750101218889 --regions 1 --nodes 1 --lasts 120s --rps 1000 --keys 10 --flush 100ms --workers 3 \
    --route 100 --limits docs/examples/login/limits.yaml --schedule "$folder/schedule"
# A fault ends the exact account of quotas while a request is in flight.
sim --seed 125750101219123 --regions 3 --nodes 3 --workers 1 --operator --quotas
# A hold is aborted after its counter was reset, and must not take from the new count.
echo "26188 23812 delay ap-3 ap-2 1591" >"$folder/schedule"
found --seed 125750101219413 --regions 3 --nodes 3 --rps 600 --keys 10 --flush 100ms --workers 3 \
    --schedule "$folder/schedule"
# A region loses its stores twice, and its last log has a lower number than the one before.
printf '%s\n' "25856 5540 restore eu" "46875 3114 lose-store eu" "62000 26822 retire us" >"$folder/schedule"
found --seed 275499711229799 --regions 2 --nodes 2 --lasts 120s --rps 30 --keys 30 --flush 1000ms --workers 1 \
    --quotas --schedule "$folder/schedule"
# A strict quota is missing from the limits while a second region is added.
printf '%s\n' "0 10000 retire eu" "10780 4374 reload-drop all" >"$folder/schedule"
sim --seed 94127698634945 --regions 2 --nodes 3 --lasts 90s --rps 50 --keys 30 --flush 1000ms --workers 1 --route 0 \
    --clocks right --quotas --faults none --operator --schedule "$folder/schedule"
# A disk refuses deletes too. The standbys must still get the counters.
printf '%s\n' "20s 21s disk-fail eu-1" "30s 68 crash eu-1" >"$folder/schedule"
sim --seed 1 --regions 1 --nodes 3 --lasts 70s --rps 100 --keys 100 --flush 10ms --workers 1 --route 50 --clocks right \
    --schedule "$folder/schedule"
# With weights of 1, 3 and 1, a region that is alone counts its usage five times.
sim --workload mixed --seed 275499711229018 --regions 3 --nodes 2 --workers 2 --rps 30 --lasts 120s --operator --loose
# A log with presumed units is handed to a node whose clock is 6 s behind.
printf '%s\n' "7059 12937 disk-full us" "15042 61550 disk-full eu-3" "22986 41835 cut eu-1 us-1" "31078 1416 stop us" \
    "48833 31167 stop eu" "58322 21390 stop us-3" >"$folder/schedule"
sim --seed 98575958604971 --regions 2 --nodes 3 --lasts 90s --rps 200 --keys 5000 --flush 100ms --workers 1 \
    --route 100 --loose --workload customers --schedule "$folder/schedule"
# A quota is deleted and restored during an outage, and its new count lacks what the fallback admitted before.
sim --seed 144701276741710 --regions 3 --nodes 2 --workers 2 --lasts 90s --operator
# The same with an exhausted quota, of which the fallback may admit more afterwards.
echo "limits: [{name: q, key: [tenant], algorithm: quota, quota: 300/day}]" >"$folder/limits.yaml"
printf '%s\n' "30000 25000 disk-slow eu-2 996" "32000 4000 delete eu-1" "40000 8000 pause eu-2" >"$folder/schedule"
sim --seed 1 --regions 1 --nodes 2 --lasts 90s --keys 3 --limits "$folder/limits.yaml" --schedule "$folder/schedule"
# A quota leaves the limits while a charge waits for its owner, so the journal drops the charge and marks the counter.
printf '%s\n' "54571 25429 clog us all" "60232 4459 reload-rename us" >"$folder/schedule"
sim --seed 275662818108141 --regions 3 --nodes 2 --lasts 90s --rps 30 --keys 1000 --flush 1000ms --workers 1 \
    --route 0 --layout single-owner --limits chaos/defects/loose-small.yaml --operator --schedule "$folder/schedule"
# A strict quota is missing from the limits while the last region restarts as a lone one.
printf '%s\n' "10000 22708 lose-region eu" "40240 7516 reload-rename us" >"$folder/schedule"
sim --seed 98575958605319 --regions 2 --nodes 3 --lasts 120s --rps 50 --keys 30 --flush 100ms --workers 3 --route 100 \
    --quotas --schedule "$folder/schedule"
# The clock steps into the next period and back, so that every key of a quota goes on in that period.
echo "817040 199 step-wall eu 3435676" >"$folder/schedule"
sim --seed 13340185181817 --regions 1 --nodes 1 --lasts 830s --rps 100 --keys 100 --flush 10ms --workers 2 --route 100 \
    --policy --schedule "$folder/schedule"
# A strict quota is missing from the limits from before a region is declared lost until its name is removed.
sim --seed 13340185181442 --regions 3 --nodes 2 --workers 2 --rps 30 --lasts 90s --operator --keys 30 --quotas \
    --faults none
# A lone node restarts twice after a quota with keep_previous has closed a period.
printf '%s\n' "48861 496 stop us" "56495 42132 stop us-1" >"$folder/schedule"
sim --seed 144701276741780 --regions 4 --nodes 1 --lasts 120s --rps 30 --keys 1000 --flush 10ms --workers 1 --route 0 \
    --policy --schedule "$folder/schedule"
# Run-time overrides are set and deleted under faults.
sim --seed 600 --regions 2 --nodes 3 --workers 2 --rps 30 --lasts 90s --limits chaos/defects/overrides.yaml
# Each worker of a node without a copy admits one request that costs the whole burst.
sim --seed 144701276742057 --regions 1 --nodes 2 --workers 3 --rps 1000 --lasts 90s \
    --limits chaos/defects/stored.yaml --faults crash,stop,pause,disk-slow,disk-fail,disk-full
# A returning owner's counters are resent all through a one-way cut, and must not count as fresh when it ends.
sim --workload mixed --seed 77952645189906 --regions 1 --nodes 2 --workers 2 --rps 3 --lasts 300s \
    --faults stop,disk-fail,overtake,slow,loss,cut,cut-one-way,delay,pause
# A lossy link holds up the adoption of a lease, which must still end with its ttl.
sim --seed 13340185182244 --regions 1 --nodes 3 --workers 1 --rps 10 --lasts 300s \
    --limits docs/examples/route-cost/limits.yaml --faults stop,step-wall,drift,slow,cut,disk-fail,clog,loss,pause
# Late charges of a long cut must leave a sliding window when timely ones would.
sim --seed 144903976619726 --regions 1 --nodes 3 --workers 1 --rps 30 --lasts 300s \
    --faults overtake,disk-slow,disk-full,step-wall,disk-fail,cut-one-way,twice,cut,swizzle
# Three clocks pair fixed windows in a circle, and totals that are relayed with a refund must not go round it.
echo "limits: [{name: fixed, algorithm: fixed_window, rate: 30 per 10s, key: [customer], scope: global, cap: loose}]" \
    >"$folder/limits.yaml"
sim --seed 4 --regions 3 --nodes 2 --rps 200 --faults none --limits "$folder/limits.yaml"
# A log has a late charge in a partition, and giving back what was presumed for it must not take a newer real unit.
printf '%s\n' "23663 42021 cut-one-way us us-3" "56078 23922 cut-one-way eu ap-1" >"$folder/schedule"
sim --seed 121207316429413 --regions 3 --nodes 3 --lasts 90s --keys 1000 --flush 100ms --workers 1 --route 100 --loose \
    --schedule "$folder/schedule"
# Usage is as accurate as its class says.
echo "limits: [{name: a, key: user, quota: 1M/day}, {name: b, key: tenant, quota: 1M/day},
    {name: r, key: api_key, rate: 2/s, burst: 4}]" >"$folder/limits.yaml"
billed() {
    found --seed 1 --regions 1 --nodes 3 --workers 1 --lasts 30s --keys 100 --rps 300 --limits "$folder/limits.yaml" \
        --schedule "$folder/schedule" "$@"
}
# One of two regions that share no cap loses all its stores.
echo "10000 3000 lose-store eu" >"$folder/schedule"
billed --regions 2 --nodes 2
# A node admits without its store while it is being cut off, and then crashes.
printf '%s\n' "10000 6000 disk-fail eu-3" "12000 6000 cut eu-3 eu" "14000 3000 crash eu-3" >"$folder/schedule"
billed
# The same for the node that is a majority by itself in a region of two.
printf '%s\n' "10000 6000 disk-fail eu-1" "12000 6000 cut eu-1 eu" "12600 3000 crash eu-1" >"$folder/schedule"
billed --nodes 2
# The same for a node whose heartbeats arrive, while its marks do not.
printf '%s\n' "11000 6000 dead-flow eu-3 eu-1" "11000 6000 dead-flow eu-3 eu-2" "10000 6000 disk-fail eu-3" \
    "11500 3000 pause eu-1" "12500 3000 crash eu-3" >"$folder/schedule"
billed --clocks right
# All disks fail, so open journals are known only in memory, and then all nodes crash.
printf '%s\n' "10000 10000 disk-fail eu" "16000 4000 crash eu" >"$folder/schedule"
sim --seed 1 --regions 1 --nodes 3 --workers 1 --lasts 30s --keys 1000 --rps 100 --limits chaos/defects/amounts.yaml \
    --schedule "$folder/schedule"
# A node denies a check that the silent node has passed on to a third, which has admitted it.
echo "8000 12000 clog eu-3 eu-2" >"$folder/schedule"
billed --ids
# A congested link drops an abort, and delivers its hold seconds later.
echo "4000 16000 congest eu-3 eu-1 15000" >"$folder/schedule"
billed
# A worker decides a check whose other owner it has never asked, and admits it without a charge there.
echo "limits: [{name: r, key: api_key, rate: 2/s, burst: 4},
    {name: a, key: user, quota: 60/month, durability: reserved},
    {name: b, key: tenant, quota: 1M/day, keep_previous: true}]" >"$folder/limits.yaml"
printf '%s\n' "6711 64 pause eu-2" "8675 1882 delay eu eu-1 900" >"$folder/schedule"
quotas() (
    faults=
    sim --regions 1 --lasts 30s --rps 400 --limits "$folder/limits.yaml" --schedule "$folder/schedule" "$@"
)
quotas --seed 2091 --nodes 3 --workers 2 --keys 100 --ids
# A retry meets the first admission of its id while answers are lost, and the region then stops.
echo "limits: [{name: a, key: user, quota: 1M/month, durability: reserved}]" >"$folder/limits.yaml"
printf '%s\n' "6971 1088 loss eu-4 eu-3 300000" "7563 4035 clog eu-3 eu-1" "12680 805 stop eu" >"$folder/schedule"
quotas --seed 2166 --nodes 4 --workers 2 --keys 1000 --ids
# A holder crashes while its slow disk lacks a merge, which the sender has dropped by then.
echo "limits: [{name: a, key: user, quota: 1M/month, durability: reserved}]" >"$folder/limits.yaml"
printf '%s\n' "14000 6000 pause eu-1" "14000 6000 pause eu-2" "19900 10000 disk-slow eu-3 1500" "24257 100 crash eu-3" \
    >"$folder/schedule"
quotas --seed 5 --nodes 5 --workers 1 --lasts 45s --keys 1000 --rps 10 --layout spread --clocks right
# A node has admitted an id and stops. The others admit its retry and restart: after its eviction, and before.
echo "limits: [{name: a, key: user, quota: 1M/month}]" >"$folder/limits.yaml"
printf '%s\n' "3000 4000 cut eu-3 eu" "4000 12000 stop eu-3" "9000 1000 stop eu-1" "9000 1000 stop eu-2" \
    >"$folder/schedule"
quotas --seed 1 --nodes 3 --workers 2 --keys 1000 --ids
printf '%s\n' "3000 5000 cut eu-3 eu" "3000 5000 cut eu-1 eu-2" "4000 12000 stop eu-3" "6000 3000 stop eu-1" \
    "6000 3000 stop eu-2" >"$folder/schedule"
quotas --seed 1 --nodes 3 --workers 2 --keys 1000 --ids
# Two admissions of an id both lose their claims across a failover.
echo "limits: [{name: a, key: user, quota: 1M/day, durability: reserved},
    {name: b, key: tenant, quota: 1M/day, durability: reserved, keep_previous: true}]" >"$folder/limits.yaml"
printf '%s\n' "12509 1513 cut-one-way eu eu-3" "14156 2287 clog eu-3 eu" "14337 300 loss eu-3 eu-2 300000" \
    >"$folder/schedule"
quotas --seed 3012 --nodes 3 --workers 1 --keys 100 --ids
# The holds of a node that drains are taken for a fault, and a clean stop sets a mark.
echo "limits: [{name: a, key: user, quota: 1M/day}, {name: b, key: tenant, quota: 60/day}]" >"$folder/limits.yaml"
printf '%s\n' "7316 294 stop eu-2" "9082 269 stop eu" >"$folder/schedule"
quotas --seed 3064 --nodes 3 --workers 2 --keys 10
clean() {
    "$chaos" sim --workload mixed --faults stop,reboot --clocks right "$@"
}
# A region reboots again before a late node is merged, and that node restarts before it has sent its counters.
clean --seed 193021929614912 --regions 1 --nodes 4 --workers 1 --rps 100 --lasts 60s \
    --limits chaos/defects/fallback.yaml
# Partitions fail over twice, and their first owner returns before the second.
printf '%s\n' "4566 10897 stop eu" "13935 42477 stop eu-2" "27525 12775 reboot eu 4961" "31653 48347 stop eu-3" \
    >"$folder/schedule"
clean --seed 203341552059444 --regions 1 --nodes 5 --workers 1 --rps 100 --lasts 90s --layout spread \
    --limits chaos/defects/fallback.yaml --schedule "$folder/schedule"
echo "limits: [{name: a, key: tenant, quota: 1M/week}, {name: b, key: user, quota: 1M/day, keep_previous: true}]" \
    >"$folder/limits.yaml"
reboots() {
    clean --regions 1 --nodes 3 --workers 1 --rps 300 --keys 10 --lasts 62s --layout spread \
        --limits "$folder/limits.yaml" --schedule "$folder/schedule" "$@"
}
# A counter is reset while a node that has stopped with charges for it is still down.
printf '%s\n' "5000 2000 stop eu" "5000 15323 stop eu-3" "19323 2547 stop eu" "19323 13528 stop eu-1" \
    >"$folder/schedule"
reboots --seed 128
# A node resets a counter of its own while it has others to merge, and must not count as cut off.
printf '%s\n' "5000 2000 stop eu" "5000 12803 stop eu-3" "16803 2015 stop eu" "16803 13105 stop eu-1" \
    >"$folder/schedule"
reboots --seed 149
# Only the first two owners of some partitions are back, and a month ends before they are merged.
printf '%s\n' "5000 3000 stop eu" "7000 16000 stop eu-2" "20000 3000 stop eu" "22000 28000 stop eu-3" \
    "47000 3000 stop eu" "49000 27000 stop eu-1" >"$folder/schedule"
clean --seed 231 --regions 1 --nodes 3 --workers 1 --rps 100 --lasts 90s --layout spread --quotas \
    --schedule "$folder/schedule"
# The second of two former owners sends its counts again after its merge, while the first is still to come.
printf '%s\n' "3736 242 cut eu-2 eu-3" "4170 107 cut us-1 all" "5724 16574 cut ap-1 all" "16155 6649 cut ap-3 all" \
    >"$folder/schedule"
"$chaos" sim --workload customers --seed 171214025668572 --regions 3 --nodes 3 --workers 2 --rps 100 --lasts 40s \
    --keys 5000 --flush 100ms --route 0 --clocks wrong --loose --faults cut --schedule "$folder/schedule"
# A node starts behind a slow link, so its day begins later by the link's delay.
printf '%s\n' "4079 7344 reboot eu 2183" "8818 18227 delay eu-2 all 1735" >"$folder/schedule"
found --seed 55 --regions 1 --nodes 2 --keys 10 --flush 1000ms --workers 1 --clocks right --layout single-owner \
    --limits "$folder/limits.yaml" --schedule "$folder/schedule"
# A node starts behind lossy links, so its hour begins later by a retransmission.
printf '%s\n' "8123 99877 loss eu-3 eu-1 232719" "12596 153 overtake eu-1 eu 16057" \
    "19675 64269 loss eu-2 eu-1 496901" "20097 1779 stop eu" >"$folder/schedule"
sim --workload mixed --seed 158905381678834 --regions 1 --nodes 3 --lasts 120s --rps 100 --keys 10 --flush 10ms \
    --workers 1 --route 0 --clocks right --limits chaos/defects/tenants.yaml --schedule "$folder/schedule"
# The first owner's strict counters reach the holder through the second owner.
printf '%s\n' "5000 3000 stop eu" "7000 16000 stop eu-1" "20000 3000 stop eu" "22000 28000 stop eu-3" \
    "47000 3000 stop eu" "49000 27000 stop eu-2" >"$folder/schedule"
clean --seed 32 --regions 2 --nodes 3 --workers 1 --rps 100 --lasts 90s --layout spread --quotas \
    --schedule "$folder/schedule"
# The first owner returns before the second, and its strict counters wait for that one's.
printf '%s\n' "5000 3000 stop eu" "7000 16000 stop eu-1" "20000 3000 stop eu" "22000 18000 stop eu-3" \
    >"$folder/schedule"
clean --seed 32 --regions 2 --nodes 3 --workers 1 --rps 100 --lasts 90s --layout spread --quotas \
    --schedule "$folder/schedule"
# A retry reaches an owner that has yielded its id, and lacks the answer.
clean --seed 23891106180947 --regions 2 --nodes 3 --workers 1 --rps 2000 --lasts 40s --keys 10 \
    --limits chaos/defects/hot-loose.yaml
# A node stops while it holds a rate's units for a check that is then denied.
printf '%s\n' "7826 319 stop eu-2" "9250 40750 stop eu" >"$folder/schedule"
clean --seed 193021929614907 --regions 1 --nodes 4 --lasts 60s --rps 1000 --keys 1000 --flush 100ms --workers 2 \
    --route 0 --schedule "$folder/schedule"
# An undo for a check just after midnight is delivered while slow links shift the region's time.
printf '%s\n' "29925 4575 cut-one-way eu-3 all" "33218 14535 limits-lower eu-3" "33277 4629 cut-one-way eu all" \
    "34305 298 stop eu" "35752 40728 delay eu all 860" >"$folder/schedule"
found --seed 203671714110451 --regions 1 --nodes 3 --lasts 90s --keys 1 --flush 1000ms --workers 2 --clocks right \
    --loose --schedule "$folder/schedule"
# A partition leaves between the decision of a check and the storing of its answer, and the retry is charged again.
sim --seed 7471 --regions 1 --nodes 4 --workers 3 --rps 1000 --lasts 20s --ids --limits chaos/defects/hot.yaml \
    --faults none
# The owner of an exhausted bucket lacks a fraction of a token, and the holder must not then deny for a whole one.
sim --seed 31305305028385 --regions 1 --nodes 3 --workers 1 --rps 1000 --lasts 120s --keys 1 --flush 10ms --route 0 \
    --clocks right --limits docs/examples/plans/limits.yaml --faults none
# Most nodes start without their stores when the last fault ends, and must vote as soon as they have heard all others.
printf '%s\n' "3000 17000 wipe-majority eu" "4000 16000 pause eu" >"$folder/schedule"
sim --seed 1 --regions 1 --nodes 4 --lasts 30s --rps 30 --workers 1 --schedule "$folder/schedule"
# The only node with a store was evicted before, and inherits without waiting for a merge that nobody can do.
printf '%s\n' "33118 46882 cut-one-way eu-1 eu" "43554 35111 wipe-majority eu" >"$folder/schedule"
sim --seed 307 --regions 1 --nodes 3 --lasts 90s --rps 50 --keys 10 --flush 1000ms --workers 1 --route 50 \
    --schedule "$folder/schedule"
# A leaving node is cut off just before the map drops it, admits by the fallback, and loses its journal with its store.
printf '%s\n' "10000 12000 stop eu-2" "10005 9000 cut eu-2 eu" "20000 2000 lose-store eu-2" >"$folder/schedule"
sim --seed 1 --regions 1 --nodes 3 --lasts 30s --keys 100 --workers 1 --clocks right --quotas --layout single-owner \
    --schedule "$folder/schedule"
# The same for a node that serves already, and is cut off just before the map would have it.
printf '%s\n' "5000 5000 stop eu-2" "10175 9000 cut eu-2 eu" "18000 3000 lose-store eu-2" >"$folder/schedule"
sim --seed 1 --regions 1 --nodes 3 --lasts 40s --keys 100 --workers 1 --clocks right --quotas \
    --schedule "$folder/schedule"
# Wiped nodes found the region again while a cut-off survivor runs the old one, and then return to its cluster id.
printf '%s\n' "214620 109662 clog eu-3 eu" "261956 25170 wipe-majority eu" >"$folder/schedule"
found --seed 4958666999840 --regions 1 --nodes 3 --lasts 380s --rps 3 --keys 1000 --flush 100ms --workers 2 \
    --clocks right --schedule "$folder/schedule"
# A lowered strict cap is rolled back just as the other region is lost, so the raise waits until that is declared.
printf '%s\n' "6000 6000 reload-lower all" "12050 22000 lose-region us" >"$folder/schedule"
found --seed 1 --regions 2 --nodes 2 --lasts 60s --rps 50 --keys 30 --workers 1 --quotas --schedule "$folder/schedule"
# A request waits for a failing disk. A peek sees both its hold and what an earlier, aborted one has left in the bucket.
echo "5395 4000 disk-fail us-3" >"$folder/schedule"
sim --seed 128097786745172 --regions 3 --nodes 3 --lasts 20s --rps 30 --keys 100 --flush 10ms --workers 2 --route 50 \
    --clocks right --caps --schedule "$folder/schedule"
# A node is restarted before it has handed over, and loses a bucket that is in memory alone.
echo "limits: [{name: m, key: [tenant], rate: 20/m, burst: 20, durability: memory}]" >"$folder/limits.yaml"
echo "6000 20 stop eu-1" >"$folder/schedule"
sim --seed 1 --regions 1 --nodes 3 --lasts 30s --keys 10 --clocks right --limits "$folder/limits.yaml" \
    --schedule "$folder/schedule"
# A lease is released within the last flush interval before a reboot, and the standby returns before the owner.
echo "50870 12695 reboot eu 2550" >"$folder/schedule"
found --seed 14292684572170 --regions 1 --nodes 3 --lasts 70s --rps 10 --keys 10 --flush 1000ms --workers 1 \
    --clocks right --limits docs/examples/route-cost/limits.yaml --schedule "$folder/schedule"
# The last node of a region loses its store, and gets its own map back from one that had left.
printf '%s\n' "8416 48359 stop eu-2" "53779 7680 lose-store eu-1" >"$folder/schedule"
found --seed 14292684572235 --regions 1 --nodes 2 --lasts 90s --rps 30 --keys 30 --flush 10ms --workers 1 \
    --clocks right --quotas --operator --schedule "$folder/schedule"
# Of two nodes, the one that can go on alone loses its store. The other owns everything, and must forfeit its shares.
printf '%s\n' "10000 36053 short-memory ap 200" "63687 1638 lose-store ap-1" >"$folder/schedule"
sim --seed 144954380312026 --regions 3 --nodes 2 --lasts 90s --rps 50 --keys 30 --flush 100ms --workers 1 --route 50 \
    --clocks right --layout single-owner --quotas --operator --schedule "$folder/schedule"
# A region runs low on a strict quota by lending, borrows, and is lost with a unit of that loan.
echo "38598 40404 lose-region eu" >"$folder/schedule"
sim --seed 196868945842144 --regions 3 --nodes 3 --lasts 120s --rps 30 --keys 30 --flush 1000ms --workers 1 \
    --route 50 --clocks right --layout single-owner --quotas --operator --schedule "$folder/schedule"
# Nodes restart after a region was declared lost. They must not take it for one that they have yet to hear.
printf '%s\n' "21293 30494 lose-region eu" "54688 5612 restart-drop ap-1" "68926 7429 restart all" >"$folder/schedule"
found --seed 203671714110813 --regions 3 --nodes 2 --lasts 120s --rps 30 --keys 30 --flush 100ms --workers 2 \
    --clocks right --quotas --operator --schedule "$folder/schedule"
# A loose log relearns its units from another region, which does not know the newest one.
cat >"$folder/schedule" <<EOF
4742 353 disk-slow us-2 1665
10000 31703 lose-region ap
12402 51 loss eu-1 all 270633
19937 11652 slow us-1 112959
23912 199 disk-full eu-2
36791 4481 loss us-2 us-1 476221
37316 5277 loss eu-1 ap 287682
37458 4827 disk-slow eu-2 415
45210 1296 reload-rename us
45523 4175 loss us-1 all 87050
49853 19528 loss us us 385002
EOF
sim --seed 203671714110302 --regions 3 --nodes 2 --lasts 90s --keys 1000 --flush 1000ms --workers 2 --route 50 \
    --clocks right --limits chaos/defects/loose-small.yaml --operator --schedule "$folder/schedule"
# A node would start, serve and stop while its disk is full, and its store would still tell of the clean stop before.
printf '%s\n' "9913 2180 stop eu-1" "11734 2761 disk-full eu-1" "13362 9664 stop eu-1" >"$folder/schedule"
sim --seed 108151408110798 --regions 1 --nodes 1 --keys 10 --flush 100ms --workers 3 --route 50 \
    --limits chaos/defects/fallback.yaml --schedule "$folder/schedule"
# A reserved quota is charged beyond its limit from preallocated units, and the node crashes.
echo "5546 78 crash eu-1" >"$folder/schedule"
sim --seed 280234935108743 --regions 1 --nodes 1 --lasts 90s --rps 1000 --keys 10 --flush 1000ms --workers 1 \
    --route 0 --clocks right --limits chaos/defects/fallback.yaml --schedule "$folder/schedule"
# A reserved bucket counts denials of many bursts, and keeps that debt through a stop.
echo "limits: [{name: d, key: [tenant], algorithm: gcra, rate: 2/s, burst: 16," \
    "durability: reserved, count_denied: true}]" >"$folder/limits.yaml"
echo "10817 39183 stop eu-1" >"$folder/schedule"
sim --seed 5 --regions 1 --nodes 1 --rps 50 --keys 3 --clocks right --limits "$folder/limits.yaml" \
    --schedule "$folder/schedule"
# A region stops while a call waits for preallocated units.
echo "5176 44824 stop us" >"$folder/schedule"
found --seed 108151408110637 --regions 2 --nodes 2 --keys 1000 --flush 10ms --workers 3 --clocks right \
    --limits chaos/defects/amounts.yaml --schedule "$folder/schedule"
# Every store of both regions is lost before the first region is founded again.
printf '%s\n' "12787 5955 lose-store eu" "19089 7418 lose-store us" >"$folder/schedule"
found --seed 43 --regions 2 --nodes 2 --lasts 80s --rps 30 --keys 100 --flush 1000ms --workers 1 --quotas --operator \
    --schedule "$folder/schedule"
# A node that could not report restarts with weight 0, and keeps its stored loose counters.
printf '%s\n' "5036 654 twice us-2 all 103416" "9444 29314 delay eu-1 all 1799" "12557 4237 retire eu" \
    >"$folder/schedule"
sim --seed 137672299514796 --regions 2 --nodes 2 --keys 1 --flush 1000ms --workers 1 --route 100 --loose --operator \
    --schedule "$folder/schedule"
# One that has handed everything over marks nothing, although the other region is silent.
printf '%s\n' "6249 42907 stop us-2" "10000 39932 retire eu" "34483 45517 stop us-1" "62918 470 stop eu-2" \
    >"$folder/schedule"
found --seed 178723023019324 --regions 2 --nodes 2 --lasts 90s --rps 30 --keys 30 --flush 100ms --workers 3 --quotas \
    --clocks right --layout single-owner --operator --schedule "$folder/schedule"
# Usage that a stopped region never got stays in the store, and needs no mark.
printf '%s\n' "8000 40000 stop us" "20000 50000 retire eu" "35000 3000 stop eu" >"$folder/schedule"
found --seed 178723023019324 --regions 2 --nodes 2 --lasts 90s --rps 30 --keys 30 --flush 100ms --workers 3 --quotas \
    --clocks right --layout single-owner --operator --schedule "$folder/schedule"
# A new owner stops cleanly during a move. The preallocated units of its copy must not be merged into the hand-over.
"$chaos" sim --workload mixed --seed 108151408110424 --regions 1 --nodes 2 --workers 3 --rps 300 --lasts 60s \
    --faults crash,stop,pause,disk-slow,disk-fail,disk-full
# A source restarts before the move ends. The preallocated units of its copies must not be merged into the new owner.
printf '%s\n' "17841 1609 stop eu-3" "23137 213 stop eu-1" >"$folder/schedule"
sim --seed 203341552059266 --regions 1 --nodes 3 --lasts 30s --rps 1000 --workers 1 --ids --clocks right \
    --layout single-owner --schedule "$folder/schedule"
# The same if the new owner restarts cleanly, before the source has learnt that the move has ended.
printf '%s\n' "10000 8769 restart all" "10169 28610 swizzle eu-2" "23298 9649 reload-lower eu-2" \
    "34245 73755 disk-slow eu 954" "48163 59837 drift eu-2 229" "49972 26473 short-memory eu 200" >"$folder/schedule"
"$chaos" sim --seed 280234935108573 --regions 1 --nodes 2 --lasts 120s --rps 100 --keys 100 --flush 1000ms --workers 2 \
    --route 0 --clocks wrong --operator --schedule "$folder/schedule"
# A new owner crashes after the move has ended, but before its periodic flush. Its store must have the counters.
printf '%s\n' "10502 7055 pause eu-1" "19439 292 crash eu-1" >"$folder/schedule"
sim --seed 31305305027526 --regions 1 --nodes 4 --workers 2 --lasts 45s --rps 300 --keys 1000 --flush 1000ms \
    --clocks right --layout spread --limits chaos/defects/fallback.yaml --schedule "$folder/schedule"
# A region is killed while the new owners store a hand-over. The source's store must still have the strict counts.
echo "limits: [{name: strict, key: customer, quota: 3000/day, scope: global},
    {name: reg, key: user, quota: 3000/day, durability: reserved}]" >"$folder/limits.yaml"
printf '%s\n' "9000 3000 disk-slow eu 40" "10000 3000 stop eu-2" "10580 3000 crash eu" >"$folder/schedule"
sim --seed 1 --regions 2 --nodes 3 --workers 1 --lasts 30s --rps 60 --keys 100 --flush 100ms --route 0 \
    --clocks right --layout spread --limits "$folder/limits.yaml" --schedule "$folder/schedule"
# Both nodes are killed just after a hand-over. Its repeat must not erase the strict counts that the new owner stored.
printf '%s\n' "4887 324 crash us" "8951 197 slow us 62661" "12515 4439 stop eu-1" "14519 277 cut-one-way us eu" \
    "24573 265 stop eu" >"$folder/schedule"
sim --seed 199039685719989 --regions 2 --nodes 2 --lasts 45s --keys 1000 --flush 1000ms --workers 2 --route 50 \
    --clocks right --caps --schedule "$folder/schedule"
# A node restarts during a move to one that has crashed, and keeps its strict shares.
printf '%s\n' "15054 18789 pause us-2" "31839 11575 crash us-1" "33621 2619 stop us-2" >"$folder/schedule"
sim --seed 199039685719989 --regions 2 --nodes 2 --keys 1000 --flush 1000ms --workers 2 --route 50 --clocks right \
    --caps --schedule "$folder/schedule"
# A source is evicted while the partitions that it has sent are lost in transit. Their shares must return.
printf '%s\n' "5398 13168 step-wall ap-3 1559227" "8051 97 step-wall us-2 7052925" "9434 1773 delay ap-2 us 1822" \
    "9530 215 step-wall us-3 113835" "9989 447 delay us-2 us 1004" "10000 1400 reload us-1" \
    "10769 20577 step-wall eu-3 -768684" "12520 19199 restart all" "13521 423 swizzle us-2" "13570 340 swizzle us-3" \
    "14016 183 step-wall us-1 1665171" "18526 87 delay us-2 all 1686" "18628 11174 swizzle ap-1" \
    "18711 10039 swizzle ap-2" "19101 8821 swizzle ap-3" >"$folder/schedule"
sim --seed 31305305028183 --regions 3 --nodes 3 --keys 1000 --flush 10ms --workers 3 --route 100 --caps \
    --schedule "$folder/schedule"
# Endless ballots on slow disks must not keep a new owner from storing its strict counters.
printf '%s\n' "9350 5678 disk-slow us-1 2871" "12924 32380 limits-missing us-1" "14878 35122 disk-slow us 1647" \
    "15717 5226 crash ap-1" "43788 6212 reboot us 4138" >"$folder/schedule"
sim --seed 254248983565518 --regions 3 --nodes 2 --rps 30 --keys 100 --flush 1000ms --workers 1 --route 0 \
    --clocks right --caps --schedule "$folder/schedule"
# Nor its other counters, or it restarts with those of the last time that it had the partition.
printf '%s\n' "23457 8476 stop eu-2" "25113 2375 stop eu-1" "25201 16540 crash eu" "31895 14903 disk-slow eu-2 380" \
    "47044 32956 disk-full eu-2" "75131 603 stop eu-2" >"$folder/schedule"
sim --seed 4958666999411 --regions 1 --nodes 3 --lasts 90s --rps 300 --keys 100 --flush 100ms --workers 2 --route 50 \
    --clocks right --limits chaos/defects/fallback.yaml --schedule "$folder/schedule"
# A node gets partitions while its disk is full, crashes, and is back before a failover. Its store lacks them.
printf '%s\n' "limits:" "  - {name: periodic, key: [tenant], quota: 10M/year}" \
    "  - {name: reserved, key: [user], quota: 10M/year, durability: reserved}" >"$folder/limits.yaml"
printf '%s\n' "4000 11000 disk-full eu-1" "6000 3000 stop eu-2" "14700 300 crash eu-1" >"$folder/schedule"
sim --seed 4 --regions 1 --nodes 3 --lasts 30s --keys 1000 --clocks right --limits "$folder/limits.yaml" \
    --schedule "$folder/schedule"
# The same, but the whole region crashes. The shares of strict quotas were forfeited.
printf '%s\n' "10000 20000 disk-full eu-1" "12000 3000 stop eu-2" "29700 1000 crash eu" >"$folder/schedule"
sim --seed 3 --regions 2 --nodes 3 --keys 100 --clocks right --quotas --schedule "$folder/schedule"
# The last good node handed over to a failing disk. A crashed node's old store overwrote its standby's copy.
for name in handed unstored; do
    for layout in spread single-owner; do
        sim --seed 1 --regions 1 --nodes 3 --rps 300 --clocks right --layout "$layout" --workload fitted --unit-costs \
            --limits "chaos/defects/$name.yaml" --schedule "chaos/defects/$name.txt"
    done
done
# A region that has only lent of a quota loses none of its reserve in a crash.
printf '%s\n' "44656 55752 cut us-3 us-2" "45733 18726 crash us-1" "48500 86500 crash us-3" "78400 403 crash us-2" \
    "86370 2539 crash eu-3" >"$folder/schedule"
sim --seed 27 --regions 2 --nodes 3 --lasts 150s --rps 30 --keys 100 --flush 10ms --workers 1 --route 100 \
    --clocks right --quotas --schedule "$folder/schedule"

# A node resumes from a pause and times out before it reads its answers. An admission then lost its charge.
sim --seed 12 --regions 1 --nodes 3 --lasts 22s --rps 1000 --keys 1000 --flush 100ms --workers 1 --route 0 --ids \
    --clocks right --limits chaos/defects/reserved.yaml --schedule chaos/defects/starved.txt
# After a crash, a quota of 200 admitted 202. That is within the bound of `brief`, so only spent-stays-spent sees it.
printf '%s\n' "8s 3s crash eu-2" "14s 25s starve eu" >"$folder/schedule"
sim --seed 10 --regions 1 --nodes 3 --lasts 50s --rps 1000 --keys 1000 --route 0 --ids --clocks right \
    --limits chaos/defects/reserved.yaml --schedule "$folder/schedule"

# An owner that lacks a quota admits checks whose answers are lost. Their denial elsewhere must refund nothing.
cat >"$folder/schedule" <<END
9743 124 overtake eu-2 eu 486864
10000 8497 put eu-1
16331 707 drift eu-3 82
17794 679 cut-one-way eu-3 eu-1
18890 2863 put eu
25338 24662 drift eu-3 453
27310 7839 delete eu
36492 4708 reload-drop eu-3
40825 9175 drift eu-1 361
40953 9047 cut-one-way eu-3 eu-1
END
found --seed 111477844481289 --regions 1 --nodes 3 --workers 2 --keys 1000 --flush 10ms --clocks right \
    --layout single-owner --operator --schedule "$folder/schedule"

# Denied calls have borrowed, and their region is lost. The loans were missing for the rest of the year.
sim --seed 1 --regions 2 --nodes 3 --lasts 70s --rps 5 --keys 300 --limits chaos/defects/idle.yaml \
    --schedule chaos/defects/idle.txt

# Nodes are replaced while they still carry out requests, and one stops cleanly while it is cut off.
"$chaos" sim --seed 1 --regions 1 --nodes 3 --rps 300 --lasts 70s --keys 30 --route 0 --clocks right \
    --schedule chaos/defects/usage.txt

# Lifetime quotas, weeks from an anchor day and windows from first use.
for nodes in 1 3; do
    sim --seed 1 --regions 2 --nodes "$nodes" --rps 50 --keys 30 --limits chaos/defects/credits.yaml
    sim --seed 1 --regions 1 --nodes "$nodes" --keys 30 --limits chaos/defects/first-use.yaml
done
# A stop closes a first-use window that is not stored, and a counted denial opens one.
for seed in 4 12; do
    "$chaos" sim --seed "$seed" --regions 1 --nodes 1 --workload mixed --rps 60 --lasts 60s --keys 30 \
        --limits chaos/defects/options.yaml
done
# Late charges open windows from behind a congested link.
"$chaos" sim --seed 1021 --regions 1 --nodes 3 --workers 3 --workload mixed --rps 300 --lasts 120s --layout spread \
    --limits chaos/defects/first-use.yaml
# The node crashes before a reserved window's start is stored, so its preallocated units open one at the restart.
"$chaos" sim --seed 172888535618409 --regions 1 --nodes 1 --workers 2 --workload mixed --rps 300 --lasts 120s \
    --limits chaos/defects/first-use.yaml
# A refund waits in a journal while the only copy of its counter is lost, and then lowers the new count.
printf '%s\n' "2770 2487 cut eu-2 eu-3" "5957 14043 cut-one-way eu-2 eu" "8390 11610 stop eu-1" \
    "9736 346 cut-one-way eu-3 all" "10173 9827 stop eu" "10380 5977 limits-missing eu-3" >"$folder/schedule"
"$chaos" sim --seed 216024206609441 --regions 1 --nodes 3 --lasts 30s --rps 1000 --keys 1000 --flush 100ms \
    --workers 1 --route 100 --clocks right --limits chaos/defects/reserved.yaml --ids --schedule "$folder/schedule"
# No counter changes after a disk has failed, and the answers to ids must be stored all the same.
printf '%s\n' "10790 5546 disk-fail eu" "17912 655 stop eu-1" >"$folder/schedule"
"$chaos" sim --seed 216024206609541 --regions 1 --nodes 1 --lasts 90s --rps 300 --keys 1 --flush 10ms --workers 1 \
    --route 0 --clocks right --limits chaos/defects/credits.yaml --schedule "$folder/schedule"
# A paused node asks the standby too, which admits the check. The caller gets the owner's denial.
printf '%s\n' "6840 451 cut-one-way ap-3 sa" "6847 112 delay us all 1731" "7694 8710 delay sa-1 all 1523" \
    "8980 3757 stop eu" "9632 14754 swizzle af-3" "10256 26693 limits-lower af-2" "10837 261 pause us-2" \
    "11037 53 pause us-1" "11158 204 pause us-2" "11462 170 pause us-1" "11657 241 pause us-1" \
    "11787 10598 swizzle af-2" "11962 161 pause us-2" "11996 15543 swizzle af-1" "12131 159 pause us-2" \
    "12251 102 pause us-1" "12263 974 cut af-2 sa-1" "12389 219 pause us-3" "12703 175 pause us-3" \
    "12919 170 pause us-1" "13090 298 pause us-1" >"$folder/schedule"
"$chaos" sim --seed 216024206609277 --regions 5 --nodes 3 --lasts 60s --rps 300 --keys 1 --flush 10ms --workers 2 \
    --route 100 --clocks right --schedule "$folder/schedule"
# One check waits long for the standby, and must not preallocate for each time that it asks.
printf '%s\n' "5841 14159 cut-one-way eu all" "14209 5791 crash eu-3" >"$folder/schedule"
"$chaos" sim --seed 216024206609252 --regions 1 --nodes 4 --lasts 30s --rps 300 --keys 1000 --flush 10ms --workers 1 \
    --route 50 --clocks wrong --limits chaos/defects/reserved.yaml --ids --schedule "$folder/schedule"
# The same for a check that waits while a new region is formed.
echo "17447 12553 crash eu" >"$folder/schedule"
"$chaos" sim --seed 216024206609273 --regions 1 --nodes 3 --lasts 40s --rps 300 --keys 1000 --flush 100ms --workers 3 \
    --route 50 --clocks right --limits chaos/defects/reserved.yaml --ids --schedule "$folder/schedule"
# A node crashes before its slow disk has recorded the run, so its store looks outdated.
printf '%s\n' "24272 5910 disk-slow eu 2957" "24837 153 crash eu-2" "30666 404 crash eu-2" >"$folder/schedule"
"$chaos" sim --seed 216024206609153 --regions 1 --nodes 2 --lasts 60s --rps 1000 --keys 10 --flush 10ms --workers 3 \
    --route 0 --clocks wrong --layout single-owner --limits chaos/defects/fallback.yaml --schedule "$folder/schedule"
# The same for a node that has only just been heard again.
printf '%s\n' "9428 38202 swizzle us-3" "12539 17386 crash us-3" "17267 32733 disk-slow us 2519" "49543 457 crash us" \
    >"$folder/schedule"
"$chaos" sim --seed 216024206609214 --regions 2 --nodes 3 --lasts 60s --rps 30 --keys 1 --flush 1000ms --workers 1 \
    --route 0 --clocks wrong --layout single-owner --schedule "$folder/schedule"
# A returning owner's merge stalls: the new owner's disk is slow, it hangs, or its links are slow.
printf '%s\n' "6621 1256 clog eu-4 eu" "7436 32564 disk-slow eu-2 2982" >"$folder/schedule"
"$chaos" sim --seed 216024206609491 --regions 1 --nodes 4 --lasts 50s --rps 3000 --keys 100 --flush 10ms --workers 3 \
    --route 100 --clocks wrong --limits chaos/defects/hot.yaml --schedule "$folder/schedule"
printf '%s\n' "10348 15528 swizzle us-1" "12642 37358 disk-hang us-2" >"$folder/schedule"
"$chaos" sim --seed 59109558741001 --regions 2 --nodes 3 --lasts 60s --rps 300 --flush 10ms --workers 1 --route 0 \
    --clocks right --limits docs/examples/global/limits.yaml --workload fitted --unit-costs \
    --schedule "$folder/schedule"
printf '%s\n' "16804 2338 cut eu eu" "19445 11827 swizzle eu-3" "21700 8651 swizzle eu-1" \
    "24027 55973 delay eu-2 eu 1048" >"$folder/schedule"
"$chaos" sim --seed 59109558741099 --regions 1 --nodes 5 --lasts 90s --rps 400 --keys 10 --flush 100ms --workers 3 \
    --route 0 --clocks wrong --limits chaos/defects/fallback.yaml --schedule "$folder/schedule"
# The clocks step by hours while a node is away, so it is given up.
printf '%s\n' "225145 9942 pause eu-1" "226843 9293 step-wall eu 6406602" "231961 108 stop eu" >"$folder/schedule"
"$chaos" sim --seed 59109558741095 --regions 1 --nodes 3 --lasts 300s --rps 10 --keys 100 --flush 100ms --workers 2 \
    --route 0 --clocks right --policy --schedule "$folder/schedule"
# A first owner waits for a later one, whose merge waits for a move to the first. Usage stayed `pending` for ever.
kinds=twice,step-wall,disk-slow,disk-full,stop,disk-hang,narrow,cut-one-way,drift,reboot,starve,power-loss
"$chaos" sim --workload fitted --seed 59109558741001 --regions 2 --nodes 3 --workers 1 --rps 300 --lasts 60s \
    --limits docs/examples/global/limits.yaml --faults "$kinds,limits-lower,swizzle" --layout spread --unit-costs

# Busy owners and standbys were taken for dead, so spent limits got fresh allowances.
found --seed 1 --regions 1 --nodes 3 --lasts 28s --rps 200 --workload customers --keys 200 --flush 100ms \
    --limits chaos/defects/overload.yaml --schedule chaos/defects/overload.txt
# An overloaded owner's refusal arrives after the standby was asked, which admits the check. Usage stayed `exact`.
printf '%s\n' "3965 67 cut eu-1 eu-2" "4177 279 cut eu eu-1" "10403 4478 loss eu eu-1 220617" \
    "20507 19493 dead-flow eu-2 eu-1" "22586 84 cut eu-2 eu" "23744 454 cut eu-2 eu-1" "26975 355 cut eu-2 eu-1" \
    "27892 2103 overload eu-1 5485" >"$folder/schedule"
"$chaos" sim --workload mixed --seed 106522979085400 --regions 1 --nodes 2 --workers 3 --rps 5000 --lasts 50s \
    --keys 100 --layout single-owner --limits chaos/defects/shared.yaml --schedule "$folder/schedule"

# A denial for presumed usage lost its mark on the way from one worker to another.
echo "limits: [{name: q, key: customer, quota: 300/month, scope: global, cap: loose}]" >"$folder/limits.yaml"
echo "13s 12s cut eu us" >"$folder/schedule"
sim --seed 1 --regions 2 --nodes 2 --workers 3 --lasts 35s --keys 10 --route 0 --clocks right \
    --limits "$folder/limits.yaml" --schedule "$folder/schedule"

# A region starts with its clocks two days ahead, so it has missed a whole period and marks it as lost.
printf '%s\n' "9331 23136 stop eu" "10478 27691 step-wall eu 171203790" >"$folder/schedule"
sim --seed 275352591763414 --regions 2 --nodes 2 --lasts 50s --rps 50 --keys 100 --flush 10ms --route 100 \
    --clocks right --start 2026-05-31T23:59:38Z --limits chaos/defects/across.yaml --schedule "$folder/schedule"

# `region recover` on a survivor whose disk fails kept the lost nodes in the map, and so gained no majority.
printf '%s\n' "10s 35s wipe-majority eu" "10500 15s disk-fail eu" >"$folder/schedule"
sim --seed 2 --regions 1 --nodes 3 --rps 20 --keys 10 --lasts 55s --schedule "$folder/schedule"

# A node on a slow disk crashes with its store two partition maps behind, so the store counts as lost.
kinds=stop,disk-slow,starve,slow,disk-full,swizzle,overtake,crash,narrow,dead-flow,dead-flow-rpc,cut,clog,wipe-majority
"$chaos" sim --workload mixed --seed 7500312 --regions 1 --nodes 3 --workers 1 --rps 300 --lasts 120s \
    --limits docs/examples/llm-gateway/limits.yaml --faults "$kinds" --layout spread

# The disks recover just before a clean stop ends. The standbys' copies were merged, with their preallocated units.
printf '%s\n' "6000 2000 disk-fail eu" "7620 380 stop eu-1" >"$folder/schedule"
"$chaos" sim --seed 252898301883391 --regions 1 --nodes 3 --lasts 20s --rps 300 --keys 1000 --flush 100ms --workers 1 \
    --route 100 --clocks right --limits chaos/defects/reserved.yaml --ids --schedule "$folder/schedule"

# A region starts with its clocks days ahead. It repeated its reports until the other region reached their period.
printf '%s\n' "3588 3448 stop us" "5471 3637 step-wall us 495826130" >"$folder/schedule"
"$chaos" sim --seed 252898301883558 --regions 2 --nodes 2 --lasts 20s --rps 200 --keys 1000 --flush 1000ms --workers 1 \
    --route 0 --clocks wrong --start 2028-09-30T23:59:10Z --loose --workload customers --schedule "$folder/schedule"

# A node starts with its clock in the next day. It took a stored deletion for the end of a quota's period.
"$chaos" sim --workload mixed --seed 260318432585695 --regions 3 --nodes 3 --workers 3 --rps 30 --lasts 90s \
    --limits chaos/defects/loose-small.yaml --layout spread --no-shrink

# Regions drop a log that a refund has emptied. They subtracted that refund from later usage again.
"$chaos" sim --workload mixed --seed 3880128505706 --regions 4 --nodes 3 --workers 1 --rps 50 --lasts 60s --keys 100 \
    --limits chaos/defects/loose-small.yaml --faults slow-links --layout spread --no-shrink

# One node of two starts and stops while the other is down. It must keep its copies, since it takes over later.
cat >"$folder/schedule" <<END
10792 32210 stop eu
25866 82134 stop eu-2
26112 2367 restore eu
45051 13932 stop eu-1
END
sim --seed 54802328490423 --regions 2 --nodes 2 --lasts 120s --rps 50 --keys 30 --flush 1000ms --workers 1 \
    --route 100 --clocks right --quotas --faults stop,reboot --operator --schedule "$folder/schedule"

# A dead link, and one region's clocks a day ahead.
for name in link step; do
    sim --seed 1 --regions 3 --nodes 2 --lasts 50s --keys 100 --limits chaos/defects/across.yaml \
        --schedule "chaos/defects/$name.txt"
done

# A slow link, and customers who leave a region that is cut off.
sim --seed 1 --regions 3 --nodes 2 --lasts 50s --keys 100 --limits chaos/defects/across.yaml \
    --schedule chaos/defects/slow-link.txt
sim --seed 1 --regions 2 --nodes 2 --lasts 50s --keys 200 --workload moving --limits chaos/defects/moving.yaml \
    --schedule chaos/defects/moving.txt

# A failover during a move was not counted as one, so nothing explained the preallocated unit that it charged.
cat >"$folder/schedule" <<END
16502 7112 stop eu-2
16502 1868 crash eu on handover 2 sender
23614 1970 pause eu on handover 7 receiver
END
"$chaos" sim --seed 20137 --regions 1 --nodes 3 --lasts 50s --rps 50 --keys 1000 --flush 100ms --workers 2 --route 0 \
    --clocks right --start 2026-01-10T12:00:00Z --quotas --faults transfers --schedule "$folder/schedule"
printf '%s\n' "24362 3619 stop eu-1" "27981 2476 swizzle eu on handover 7 receiver" >"$folder/schedule"
"$chaos" sim --seed 7079 --regions 1 --nodes 3 --lasts 90s --rps 100 --keys 1000 --flush 10ms --workers 2 --route 50 \
    --clocks right --start 2026-01-10T12:00:00Z --quotas --faults transfers --schedule "$folder/schedule"

# One check was retried while it waited for a paused standby. Its aborted holds made its quota look busy at the crash.
printf '%s\n' "4751 299 pause eu-1" "5299 24701 crash eu" >"$folder/schedule"
"$chaos" sim --seed 20217 --regions 1 --nodes 4 --lasts 40s --rps 300 --keys 1000 --flush 100ms --workers 3 --route 0 \
    --clocks wrong --limits chaos/defects/reserved.yaml --faults starve,crash --ids --schedule "$folder/schedule"

# No disk takes a reset, and all nodes restart. The first-use window that it had closed is back, with its earlier end.
printf '%s\n' "21213 17907 disk-fail eu" "32790 14862 reboot eu 2729" >"$folder/schedule"
"$chaos" sim --seed 20348 --regions 1 --nodes 2 --lasts 90s --rps 300 --keys 10 --flush 100ms --workers 1 --route 0 \
    --clocks right --layout single-owner --limits chaos/defects/first-use.yaml --schedule "$folder/schedule"

# A flood used more ids in 2 s than the simulator remembered, so it took a repeated answer for another admission.
kinds=step-wall,disk-fail,starve,stop,disk-hang,cut,dead-flow-rpc,limits-missing
kinds=$kinds,overload,pause,limits-lower,lose-majority,swizzle,dead-flow,overtake
"$chaos" sim --workload mixed --seed 20420 --regions 1 --nodes 4 --workers 3 --rps 1000 --lasts 150s --ids \
    --limits chaos/defects/hot-first.yaml --faults "$kinds" --layout single-owner --no-shrink

# A region holds a step of its clocks, and is 0.2 ms behind. A call just after midnight counts in the old day.
printf '%s\n' "6838 39736 step-wall us 2693704" "35921 14079 cut eu us" >"$folder/schedule"
"$chaos" sim --seed 20222 --regions 3 --nodes 3 --lasts 60s --rps 100 --keys 200 --flush 100ms --workers 1 --route 0 \
    --clocks right --start 2026-11-30T23:59:15Z --layout single-owner --loose --workload moving \
    --faults whole-regions --schedule "$folder/schedule"

# A forfeit ends at the owner, which crashes later. Its standby must know that the share has returned.
printf '%s\n' "16000 9000 crash eu-3" "16000 5000 crash eu-1" "16000 5000 crash eu-2" "35000 3000 crash eu-1" \
    "45000 3000 crash eu-2" >"$folder/schedule"
"$chaos" sim --seed 1 --regions 2 --nodes 3 --lasts 60s --rps 50 --keys 1000 --flush 100ms --workers 1 --clocks right \
    --start 2026-01-10T12:00:00Z --quotas --layout single-owner --schedule "$folder/schedule"

# A node starts with counters that it had handed over, and crashes as it gets them back. They must not undo a reset.
printf '%s\n' "0 17164 downgrade eu-1" "16757 7691 stop eu-1" "23255 6952 stop eu-1" \
    "30207 4373 crash eu on copy 35 sender" >"$folder/schedule"
"$chaos" sim --seed 5100239 --regions 1 --nodes 3 --lasts 60s --rps 100 --keys 1000 --flush 1000ms --workers 1 \
    --route 0 --clocks wrong --quotas --faults downgrade,transfers --operator --schedule "$folder/schedule"

# The good nodes stop, and the one with a failing disk crashes. The others' disks must still have the counts.
"$chaos" sim --seed 1 --regions 1 --nodes 3 --rps 300 --lasts 60s --route 0 --unit-costs --layout single-owner \
    --limits chaos/defects/handed.yaml --schedule chaos/defects/handed.txt

# A region's clocks step backwards. A clock message that was delayed for 18 s must not confirm that step.
printf '%s\n' "81575 18862 swizzle eu-3" "96843 11157 step-wall eu -26819" "99390 7621 swizzle us-3" >"$folder/schedule"
"$chaos" sim --seed 106388983020946 --regions 2 --nodes 3 --lasts 120s --rps 30 --keys 10 --flush 100ms --workers 2 \
    --route 0 --clocks wrong --start 2029-02-28T23:58:09Z --limits chaos/defects/credits.yaml \
    --schedule "$folder/schedule"

# A standby starts without room for its copy, takes over, and restarts with room. The merge must not add the copy again.
after_small_pool() {
    printf '%s\n' "5918 29693 crash eu-3" "7321 21927 stop eu" "10000 22000 small-pools eu 54" "26472 13528 stop eu-2" \
        "36660 213 stop eu-3" "$1" >"$folder/schedule"
    "$chaos" sim --seed 110703015707034 --regions 1 --nodes 3 --lasts 50s --rps 600 --keys 100000 --flush 100ms \
        --workers 3 --route 100 --clocks wrong --layout single-owner --limits chaos/defects/custody.yaml \
        --faults small-pools,crash,stop,pause --operator --schedule "$folder/schedule"
}
after_small_pool "29601 392 stop eu-1"
after_small_pool "38777 1223 stop eu" # it restarts once more before the merge

# Three owners in turn. The first crashes again while its strict entries wait for the second, and must still keep them.
printf '%s\n' "5935 33728 crash us-1" "19106 50680 crash us-3" "21522 24228 crash us" "68307 11693 crash us-2" \
    "75721 2954 crash us-3" >"$folder/schedule"
"$chaos" sim --seed 71169663666386 --regions 3 --nodes 3 --lasts 90s --rps 100 --keys 100 --flush 100ms --workers 1 \
    --route 50 --clocks wrong --start 2027-12-31T23:59:51Z --limits chaos/defects/across.yaml \
    --schedule "$folder/schedule"

# A region is lost just after it has begun an epoch with rules that no other has. The others must still get its share.
printf '%s\n' "10000 5554 reload-rename all" "17382 8327 reload-rekey eu-2" "28115 2069 wipe-reshard eu" \
    "31431 9503 put eu" "41209 7147 lose-region us" >"$folder/schedule"
"$chaos" sim --seed 167784731091139 --regions 2 --nodes 2 --lasts 90s --rps 50 --keys 30 --flush 1000ms --workers 1 \
    --route 100 --clocks wrong --quotas --faults none --operator --schedule "$folder/schedule"

# A region pays for one that retires and returns, and is then lost. That payment must count once.
printf '%s\n' "10000 19937 retire us" "60428 6368 put all" "68913 2823 lose-region eu" >"$folder/schedule"
"$chaos" sim --seed 107502345068119 --regions 2 --nodes 2 --lasts 120s --rps 30 --keys 30 --flush 100ms --workers 2 \
    --route 100 --clocks right --layout single-owner --quotas --faults none --operator --schedule "$folder/schedule"

# No fault, and one key. If one limit has denied a check, its retries must not hold the last units of another limit.
"$chaos" sim --seed 83860117360475 --regions 1 --nodes 3 --workers 3 --rps 1000 --keys 1 --lasts 30s --workload mixed \
    --faults none --clocks right --layout spread
