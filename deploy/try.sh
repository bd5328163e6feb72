#!/bin/sh
# try.sh [--keep] [--seconds N]: installs missing packages, builds Headroom in build/demo, and starts three regions
# of two nodes on loopback, 40 ms apart, with a loose limit per customer and a strict cap. Loads them in three phases of
# N seconds (default 10): steady, with one region cut off, and healed. Then headroom-chaos compares a cluster with a
# central limiter for 10,000 customers, and writes an HTML report.
# --keep leaves the first cluster running and prints its addresses, and those of its dashboards.
# HEADROOM_BIN names a folder with built programs, to skip the build.
# Under sudo, only the installation of packages runs as root.
# Exit status: 0 the limits held, 1 not, 2 wrong usage, 3 the machine was too busy to tell.
set -eu
cd "$(CDPATH='' cd -- "$(dirname -- "$0")/.." && pwd)"

regions='eu us ap'
rate=900   # of the cap over all regions, a second
burst=900
offered=600 # against the cap, a second, in each region
per_minute=100 # for each customer, over all regions
starved_ms=100 # a node that is silent for so long is treated as unavailable (cluster.call_deadline)
log=build/try.log
keep=
seconds=10
folder=
cluster=
ticker=
loads=

fail() {
    [ -z "$ticker" ] || end failed
    echo "try.sh: $1" >&2
    exit "${2:-1}"
}

read_options() {
    while [ $# -gt 0 ]; do
        case $1 in
        --keep) keep=yes ;;
        --seconds)
            [ $# -gt 1 ] || fail '--seconds needs a number' 2
            seconds=$2
            shift
            ;;
        --help)
            sed -n '2,9s/^# //p' deploy/try.sh
            exit 0
            ;;
        *) fail "unknown option $1" 2 ;;
        esac
        shift
    done
    case $seconds in
    '' | *[!0-9]* | 0*) fail '--seconds must be a whole number from 1' 2 ;;
    esac
}

# Copies its input to the log, and prints every tenth of a build, and dots while packages are installed.
progress() {
    shown=0
    while IFS= read -r line; do
        printf '%s\n' "$line" >>$log
        case $line in
        *'] Re-'*) ;;
        'packages: '[0-9]*) printf . ;;
        '['[0-9]*/[0-9]*'] '*)
            line=${line%%]*}
            line=${line#?}
            tenths=$((10 * ${line%/*} / ${line#*/}))
            [ "$tenths" -le "$shown" ] || printf ' %s0%%' "$tenths"
            shown=$tenths
            ;;
        esac
    done
}

# step WHAT COMMAND...: the command's output is shown only if it fails.
step() {
    what=$1
    shift
    printf '%s ...' "$what"
    { "$@" 2>&1 || : >"$folder/failed"; } | progress
    if [ -e "$folder/failed" ]; then
        echo ' failed'
        tail -n 30 $log >&2
        fail "$what failed; the whole log is $PWD/$log"
    fi
    echo ' done'
}

# begin WHAT: prints a dot a second until `end`.
begin() {
    printf '%s ' "$1"
    while sleep 1 >/dev/null 2>&1 && kill -0 $$ 2>/dev/null; do printf .; done &
    ticker=$!
}

# end RESULT
end() {
    kill "$ticker" 2>/dev/null || true
    wait "$ticker" 2>/dev/null || true
    ticker=
    echo " $1"
}

build() {
    if [ -n "${HEADROOM_BIN:-}" ]; then
        headroom=$HEADROOM_BIN/headroom
        chaos=$HEADROOM_BIN/headroom-chaos
        return
    fi
    mkdir -p build
    : >$log
    step '[1/7] installing missing packages' sh deploy/install-packages.sh build
    step '[2/7] building' env NINJA_STATUS='[%f/%t] ' sh -c \
        "cmake --preset demo && cmake --build --preset demo --parallel $(nproc)"
    headroom=build/demo/headroom
    chaos=build/demo/headroom-chaos
}

# --- the cluster ---

write_limits() {
    cat >"$folder/limits.yaml" <<END
limits:
  - name: world # one cap over all regions
    when: {tenant: "*"}
    algorithm: token_bucket
    rate: $rate/s
    burst: $burst
    scope: global
    reserve: 20%
  - name: per-customer # the whole limit in whichever region the customer uses
    key: [customer]
    algorithm: token_bucket
    rate: $per_minute/m
    scope: global
    cap: loose
    on_partition: observed
END
}

# The cluster has a session of its own: with --keep it outlives this script and its terminal's Ctrl-C.
start() {
    setsid "$headroom" local --regions "$(echo "$regions" | tr ' ' ,)" --nodes 2 --wan-delay 40ms \
        --limits "$folder/limits.yaml" --data "$folder/cluster" --json >"$folder/cluster.json" 2>"$folder/cluster.err" &
    cluster=$!
    while ! [ -s "$folder/cluster.json" ]; do
        kill -0 "$cluster" 2>/dev/null || fail "the cluster did not start: $(cat "$folder/cluster.err")"
        sleep 0.1
    done
    tries=0
    while ! is_formed; do
        tries=$((tries + 1))
        [ $tries -lt 150 ] || fail "the nodes do not find one another within 30 s (the $(machine_load))"
        sleep 0.2
    done
}

# Stops what was started, whatever has happened.
stop() {
    trap - EXIT INT TERM
    [ -z "$ticker" ] || end stopped
    for one in $loads; do
        kill "$one" 2>/dev/null || true
    done
    if [ -n "$cluster" ]; then
        kill "$cluster" 2>/dev/null || true
        wait "$cluster" || true
    fi
    [ -z "$folder" ] || rm -rf "$folder"
}

# nodes_of KIND [REGION]: addresses of one kind, one a line, of one region's nodes or of all.
nodes_of() {
    tr '{' '\n' <"$folder/cluster.json" |
        sed -n "s/.*\"region\":\"${2:-[^\"]*}\".*\"$1\":\"\([^\"]*\)\".*/\1/p"
}

# Does every node know of all six, and are all its region's counters answered for?
is_formed() {
    for node in $(nodes_of rpc); do
        [ "$("$headroom" members --json --node "$node" | tr '{' '\n' | grep -c '"state":"alive"')" -eq 6 ] || return 1
        ! "$headroom" peek tenant=k0000000000 --json --node "$node" | grep -q '"degraded":true' || return 1
    done
}

# --- load ---

# load PHASE REGION: against the cap at one node of the region, and as an abuser at the other. Adds to $loads who loads.
load() {
    "$headroom" bench --json --node "$(nodes_of rpc "$2" | sed -n 1p)" --seconds "$seconds" --rate "$offered" \
        --connections 8 --attribute tenant --keys 1 >"$folder/$1.$2.world" &
    loads="$loads $!"
    "$headroom" bench --json --node "$(nodes_of rpc "$2" | sed -n 2p)" --seconds "$seconds" --rate 20 \
        --connections 2 --attribute customer --keys 1 >"$folder/$1.$2.abuser" &
    loads="$loads $!"
}

# ask REGION: one request for each customer named on standard input. Prints how many were admitted.
ask() {
    node=$(nodes_of rpc "$1" | sed -n 1p)
    while read -r customer; do
        "$headroom" check "customer=$customer" --json --node "$node" || true
    done | grep -c '^{"allowed":true' || true
}

# number KEY FILE: a number out of a line of JSON.
number() {
    sed -n "s/.*\"$1\":\([0-9]*\).*/\1/p" "$2"
}

# percent PART WHOLE
percent() {
    awk -v part="$1" -v whole="$2" 'BEGIN { printf "%.1f %%", 100 * part / whole }'
}

# row PHASE OFFERED EU US AP ADMITTED CAP USED NO-ANSWER: one row of the table.
row() {
    printf '  %-7s %8s %6s %6s %6s %7s %11s %11s %10s\n' "$@" >>"$folder/table"
}

# sum KEY PHASE [LOAD]: over the regions; by default of the load against the cap.
sum() {
    total=0
    for region in $regions; do
        total=$((total + $(number "$1" "$folder/$2.$region.${3:-world}")))
    done
    echo $total
}

# What all regions together have admitted in a phase of so many seconds, beside what the cap allows in that time at
# most: its burst, and what is refilled meanwhile.
report_cap() {
    admitted=$(sum allowed "$1")
    cap=$(awk -v seconds="$2" -v rate=$rate -v burst=$burst 'BEGIN { printf "%d", burst + rate * seconds }')
    [ "$admitted" -le "$cap" ] || overshot=yes
    cap_admitted=$((cap_admitted + admitted))
    cap_allowed=$((cap_allowed + cap))
    row "$1" "$(($(sum requests "$1") + $(sum unsent "$1")))" "$(number allowed "$folder/$1.eu.world")" \
        "$(number allowed "$folder/$1.us.world")" "$(number allowed "$folder/$1.ap.world")" "$admitted" "$cap" \
        "$(percent "$admitted" "$cap")" "$(($(sum errors "$1") + $(sum unsent "$1")))"
}

# customer_row PHASE WHO OFFERED ADMITTED ALLOWED
customer_row() {
    printf '  %-7s %-34s %8s %8s %13s\n' "$@" >>"$folder/customers"
}

# report_customers PHASE: the abuser's load has ended; the honest customers ask now.
report_customers() {
    sent=$(sum requests "$1" abuser)
    allowed=$(awk -v seconds="$(elapsed "$abuse_began")" -v limit=$per_minute -v used="$abuse_allowed" -v sent="$sent" \
        'BEGIN { left = int(limit + limit * seconds / 60) - used; print (left < sent ? left : sent) }')
    abuse_allowed=$((abuse_allowed + allowed))
    served=0
    for region in $regions; do
        served=$((served + $(seq 30 | sed "s/^/$1-$region-/" | ask "$region")))
    done
    in_burst=$(seq 80 | sed "s/.*/$1/" | ask eu)
    honest_admitted=$((honest_admitted + served + in_burst))
    honest_sent=$((honest_sent + 90 + 80))
    abuse_admitted=$((abuse_admitted + $(sum allowed "$1" abuser)))
    abuse_sent=$((abuse_sent + sent))
    customer_row "$1" 'first requests, in all regions' 90 $served 90
    customer_row "$1" 'one customer, a burst in eu' 80 "$in_burst" 80
    customer_row "$1" 'one abuser, 20/s in every region' "$sent" "$(sum allowed "$1" abuser)" "$allowed"
}

elapsed() {
    awk -v from="$1" -v to="$(date +%s.%N)" 'BEGIN { printf "%.3f", to - from }'
}

# phase NAME WHAT: loads all regions at once, and reports.
phase() {
    begin "$2"
    began=$(date +%s.%N)
    for region in $regions; do
        load "$1" "$region"
    done
    for one in $loads; do
        wait "$one" || fail "a load ended with an error in phase $1 (the $(machine_load))"
    done
    loads=
    took=$(elapsed "$began")
    report_cap "$1" "$took"
    report_customers "$1"
    end 'done'
}

# The same cut in a cluster of its own, with many customers. Status 1 means that a check was violated.
write_report() {
    mkdir -p build
    begin "[7/7] the same cut with 10,000 customers, for $((3 * seconds)) s"
    status=0
    "$chaos" run customers --seconds $((3 * seconds)) --report build/try.html --json >"$folder/chaos" \
        2>"$folder/chaos.err" || status=$?
    if [ $status -gt 1 ] || [ ! -s "$folder/chaos" ]; then
        fail "headroom-chaos could not run: $(cat "$folder/chaos.err") (the $(machine_load))"
    fi
    [ $status -eq 0 ] || violated=yes
    end 'done'
}

# objects_of NAME: of headroom-chaos's JSON, the objects that begin with this key, one a line, up to their first child.
objects_of() {
    tr '{' '\n' <"$folder/chaos" | grep "^\"$1\":" || true
}

# headroom-chaos's comparison, with the counts of its report. Those of each limit follow, and are left out.
print_comparison() {
    sed 's/"limits":.*//' "$folder/chaos" | tr '{' '\n' | awk -F '[":,]+' '
        function row(phase,    i, of) {
            for (i = 2; i < NF; i++) of[$i] = $(i + 1)
            return of["decided"] == 0 ? "" : sprintf("  %-7s %8d %15d %17d %15d %18d\n", phase, of["decided"],
                of["central_admitted"], of["wrongly_admitted"], of["wrongly_denied"], of["denied_under_85"])
        }
        BEGIN {
            name["calm"] = "steady"; name["faults"] = "cut"; name["after"] = "healed"
            print "  phase   requests  central admits  wrongly admitted  wrongly denied  denied under 85 %"
        }
        $2 == "decided" { total = row("total") }
        $4 == "decided" { printf "%s", row(name[$3]) }
        END { printf "%s", total }'
}

# The rates are those that the report's checks have measured.
print_wrong_answers() {
    objects_of check | awk -F '"' '$4 ~ /^wrongly_/ {
        print "  With 10,000 customers, " $12 " were wrongly " substr($4, 9) ", of what a central limiter admits."
    }'
    echo "  $1 of their requests were denied to a customer who had used under 85 % of the limit."
}

print_violations() {
    objects_of check | awk -F '"' '$15 ~ /^:false/ {
        print "  The check " $4 " did not hold: it measured " $12 ", and its bound is " $8 "."
    }'
}

# No request waits for another region, so the cut slows no answer. The slowest 1 % of the worst phase, in ms.
slow_answers_ms() {
    objects_of count | sed 's/.*"p99":\([0-9]*\).*/\1/' | awk '$1 > most { most = $1 } END { printf "%d", most / 1000 }'
}

machine_load() {
    echo "load average is $(cut -d ' ' -f 1 /proc/loadavg) on $(nproc) processors"
}

print_tables() {
    echo
    echo "A loose limit of $per_minute requests a minute for each customer, over all regions:"
    cat "$folder/customers"
    echo
    echo "A strict cap of $rate requests a second with a burst of $burst, over all regions:"
    cat "$folder/table"
    echo
    echo '10,000 customers with that loose limit, against one central limiter that is never cut off:'
    print_comparison | tee "$folder/comparison"
    echo "While regions are cut off, each has to estimate what a customer spends in the others."
}

# Starved nodes answer late and estimate badly. That excuses neither a strict cap that is exceeded nor a node that ends.
print_verdict() {
    echo
    slow=$(slow_answers_ms)
    honest_denied=$(awk '$1 == "total" { print $6 }' "$folder/comparison")
    if [ -n "$overshot" ]; then
        result=1
        echo 'Verdict: FAILED. The regions admitted more than the strict cap allows.'
        print_violations
    elif print_violations | grep -q 'check processes'; then
        result=1
        echo 'Verdict: FAILED. A node ended unexpectedly in the run with 10,000 customers.'
        print_violations
    elif [ -n "$violated" ] && [ "$slow" -ge $starved_ms ]; then
        result=3
        echo 'Verdict: INCONCLUSIVE. The nodes were starved in the run with 10,000 customers.'
        print_violations
        echo "  1 % of the answers of a phase took $slow ms or more; on an idle machine they take a few."
        echo "  The $(machine_load). Run this again when the machine is less busy."
    elif [ -n "$violated" ]; then
        result=1
        echo 'Verdict: FAILED. The run with 10,000 customers gave a wrong result.'
        print_violations
        echo "  The nodes were not starved: 99 % of the answers of each phase came within $((slow + 1)) ms."
    elif [ $honest_admitted -lt $honest_sent ]; then
        echo 'Verdict: the limits held, but some requests within them were denied.'
        echo "  $((honest_sent - honest_admitted)) are in the first table. Starved nodes do that. The $(machine_load)."
    elif [ "$honest_denied" -gt 0 ]; then
        echo 'Verdict: the limits held through the cut, but some requests within them were denied.'
    else
        echo 'Verdict: the limits held through the cut, and every region kept serving.'
    fi
    echo "  The abuser had $(percent $abuse_admitted $abuse_sent) admitted;" \
        "the limit allows $(percent $abuse_allowed $abuse_sent)."
    echo "  The regions together used $(percent $cap_admitted $cap_allowed) of the strict cap."
    print_wrong_answers "$honest_denied"
    echo
    echo "The report with charts: $PWD/build/try.html"
}

read_options "$@"
if [ -n "${SUDO_USER:-}" ]; then
    . deploy/leave-root.sh
    leave_root "$([ -n "${HEADROOM_BIN:-}" ] || echo build)" build/demo deploy/try.sh "$@"
fi
folder=$(mktemp -d)
trap stop EXIT
trap 'exit 130' INT TERM
build
write_limits
begin '[3/7] starting the regions eu, us and ap, of two nodes each, 40 ms apart'
start
end 'done'
overshot='' violated='' result=0
cap_admitted=0 cap_allowed=0 honest_admitted=0 honest_sent=0 abuse_admitted=0 abuse_sent=0 abuse_allowed=0
row phase offered eu us ap 'in all' 'cap allows' 'of the cap' 'no answer'
customer_row phase who offered admitted 'limit allows'
abuse_began=$(date +%s.%N)
phase steady "[4/7] steady: $seconds s of load with all regions connected"
"$headroom" local cut us --data "$folder/cluster"
phase cut "[5/7] cut: $seconds s with the region us cut off from the others"
"$headroom" local heal us --data "$folder/cluster"
phase healed "[6/7] healed: $seconds s with us connected again"
write_report
print_tables
print_verdict

if [ -n "$keep" ]; then
    trap - EXIT INT TERM
    echo "The cluster is running; rpc at: $(nodes_of rpc | tr '\n' ' ')"
    for region in $regions; do
        echo "The dashboard of $region: http://$(nodes_of http "$region" | sed -n 1p)/"
    done
    echo "Files and logs are in $folder/cluster; stop it with: kill $cluster"
fi
echo "Next, write a limit of your own: docs/quickstart.md. The programs are in ${headroom%/*}."
exit $result
