#include "chaos/live/scenario.h"

/* A cluster of two regions of three nodes: one of them may be gone, and the others are still a majority. */
#define THREE "cluster: {regions: [eu, us], nodes: 3, delay: 80ms}\n"

static const char partition[] = "name: partition\n"
                                "about: one region of three is cut off from the others, and healed\n"
                                "cluster: {regions: [eu, us, ap], nodes: 2, delay: 80ms}\n"
                                "cap: {rate: 900/s, burst: 900, reserve: 20%}\n"
                                "load: 600/s\n"
                                "lasts: 60s\n"
                                "faults:\n"
                                "  - {at: 15s, for: 30s, cut: us}\n"
                                "expect: {reserve: 90%, answers: 99%, heals: 30s}\n";

static const char one_way[] = "name: one-way\n"
                              "about: one region receives from the others but cannot send to them\n"
                              "lasts: 60s\n"
                              "faults:\n"
                              "  - {at: 15s, for: 30s, mute: us}\n"
                              "expect: {reserve: 90%, answers: 99%, heals: 30s}\n";

static const char dead_link[] =
    "name: dead-link\n"
    "about: the link between two regions of three is down, first both ways and then one way\n"
    "customers: {count: 10000, rate: 100/m, cap: loose}\n"
    "load: 300/s\n"
    "lasts: 60s\n"
    "faults:\n"
    "  - {at: 10s, for: 20s, cut: eu us}\n"
    "  - {at: 35s, for: 20s, cut-one-way: us eu}\n"
    "expect: {masked: true, answers: 99%, heals: 30s}\n";

static const char clock_skew[] =
    "name: clock-skew\n"
    "about: the wall clock of one node is stepped both ways by 5 s and an hour, then its whole region by 32 days\n"
    "lasts: 60s\n"
    "faults:\n"
    "  - {at: 6s, for: 4s, clock: {node: us-owner, wall: 5s}}\n"
    "  - {at: 11s, for: 4s, clock: {node: us-owner, wall: -5s}}\n"
    "  - {at: 16s, for: 4s, clock: {node: us-owner, wall: 1h}}\n"
    "  - {at: 21s, for: 4s, clock: {node: us-owner, wall: -1h}}\n"
    "  - {at: 27s, for: 13s, step-wall: us 32d}\n"
    "  - {at: 43s, for: 13s, step-wall: us -32d}\n"
    "expect: {masked: true, reserve: 90%, answers: 99%, heals: 30s}\n";

static const char clock_jump[] = "name: clock-jump\n"
                                 "about: the monotonic clock jumps 5 s ahead on one node, and back\n"
                                 "lasts: 60s\n"
                                 "faults:\n"
                                 "  - {at: 15s, for: 20s, clock: {node: us-owner, steady: 5s}}\n"
                                 "expect: {answers: 95%, heals: 30s}\n";

static const char clock_drift[] = "name: clock-drift\n"
                                  "about: both clocks of one node run 200 ppm too fast, and of another too slow\n"
                                  "lasts: 60s\n"
                                  "faults:\n"
                                  "  - {at: 5s, for: 50s, clock: {node: us-owner, drift: 200ppm}}\n"
                                  "  - {at: 5s, for: 50s, clock: {node: eu-owner, drift: -200ppm}}\n"
                                  "expect: {reserve: 90%, answers: 99%, heals: 30s}\n";

static const char disk_full[] = "name: disk-full\n"
                                "about: the disks of one region are full for 20 s (as root)\n"
                                "ledger: periodic\n"
                                "lasts: 60s\n"
                                "faults:\n"
                                "  - {at: 15s, for: 20s, fill: us}\n"
                                "expect: {reserve: 90%, answers: 95%, heals: 30s}\n";

static const char slow_disk[] = "name: slow-disk\n"
                                "about: each sync in one region takes 200 ms longer, and its nodes are killed in turn\n"
                                "" THREE "ledger: reserved\n"
                                "lasts: 60s\n"
                                "faults:\n"
                                "  - {at: 5s, for: 50s, slow: {node: us, sync: 200ms}}\n"
                                "  - {at: 12s, for: 4s, kill: us-1}\n"
                                "  - {at: 28s, for: 4s, kill: us-2}\n"
                                "  - {at: 44s, for: 4s, kill: us-3}\n"
                                "expect: {reserve: 90%, answers: 90%, heals: 30s}\n";

static const char region_loss[] = "name: region-loss\n"
                                  "about: all nodes of one region are killed at once, and started again 20 s later\n"
                                  "" THREE "ledger: reserved\n"
                                  "lasts: 60s\n"
                                  "faults:\n"
                                  "  - {at: 15s, for: 20s, kill: us}\n"
                                  "expect: {answers: 75%, heals: 30s}\n";

static const char kill_owner[] = "name: kill-owner\n"
                                 "about: the cap's owner in one region is killed every 2 s for a minute\n"
                                 "" THREE "lasts: 90s\n"
                                 "faults:\n"
                                 "  - {at: 10s, every: 2s, until: 70s, for: 1s, kill: us-owner}\n"
                                 "expect: {answers: 60%, heals: 30s}\n";

static const char standstill[] = "name: standstill\n"
                                 "about: the cap's owner in one region is paused for 10 s (SIGSTOP)\n"
                                 "" THREE "lasts: 50s\n"
                                 "faults:\n"
                                 "  - {at: 15s, for: 10s, pause: us-owner}\n"
                                 "expect: {answers: 85%, heals: 30s}\n";

static const char starvation[] = "name: starvation\n"
                                 "about: the nodes of one region pause in turn for 20 to 300 ms, as on too few cores\n"
                                 "" THREE "ledger: reserved\n"
                                 "lasts: 40s\n"
                                 "faults:\n"
                                 "  - {at: 10s, for: 20s, starve: us}\n"
                                 "expect: {answers: 95%, heals: 30s}\n";

static const char flood[] =
    "name: flood\n"
    "about: a region gets more checks than it can decide, for one spent key and then for many keys\n"
    "cluster: {regions: [eu], nodes: 3}\n"
    "customers: {count: 10000, rate: 100/m}\n"
    "load: 300/s\n"
    "lasts: 30s\n"
    "faults:\n"
    "  - {at: 4s, for: 10s, flood: eu}\n"
    "  - {at: 17s, for: 10s, flood: eu many-keys}\n"
    "expect: {served: 90%, answers: 50%, heals: 30s}\n";

static const char rolling[] = "name: rolling-restart\n"
                              "about: the nodes of one region are stopped and started again, one after another\n"
                              "" THREE "ledger: periodic\n"
                              "lasts: 75s\n"
                              "faults:\n"
                              "  - {at: 10s, for: 2s, stop: us-1}\n"
                              "  - {at: 30s, for: 2s, stop: us-2}\n"
                              "  - {at: 50s, for: 2s, stop: us-3}\n"
                              "expect: {answers: 85%, heals: 30s}\n";

static const char lossy[] = "name: lossy\n"
                            "about: 20 % of the traffic between regions is lost, at a delay of 80 ms each way\n"
                            "lasts: 60s\n"
                            "faults:\n"
                            "  - {at: 10s, for: 40s, loss: 20%}\n"
                            "expect: {reserve: 90%, answers: 99%, heals: 30s}\n";

#define CUSTOMERS(nodes, cap)                                           \
    "cluster: {regions: [eu, us, ap], nodes: " nodes ", delay: 40ms}\n" \
    "customers: {count: 10000, rate: 100/m, cap: " cap "}\n"            \
    "load: 300/s\n"                                                     \
    "lasts: 60s\n"

#define OBSERVED "loose, on_partition: observed"

static const char customers[] =
    "name: customers\n"
    "about: 10,000 customers with a loose limit each; one region is cut off, and healed\n"
    "" CUSTOMERS("2", OBSERVED) "faults:\n"
                                "  - {at: 25s, for: 20s, cut: us}\n"
                                "expect: {wrongly_admitted: 5%, wrongly_denied: 10%, answers: 99%, heals: 30s}\n";

static const char customers_strict[] =
    "name: customers-strict\n"
    "about: 10,000 customers with a strict limit each; one region is cut off, and healed\n"
    "" CUSTOMERS("2", "strict") "faults:\n"
                                "  - {at: 25s, for: 20s, cut: us}\n"
                                "expect: {wrongly_admitted: 5%, answers: 99%, heals: 30s}\n";

static const char customers_crash[] =
    "name: customers-crash\n"
    "about: customers with a loose limit each; a node is killed, one restarted, and one has a wrong clock\n"
    "" CUSTOMERS("3", "loose") "faults:\n"
                               "  - {at: 15s, for: 10s, kill: us-1}\n"
                               "  - {at: 20s, for: 20s, clock: {node: ap-1, wall: 1h}}\n"
                               "  - {at: 35s, for: 3s, stop: eu-2}\n"
                               "expect: {wrongly_admitted: 5%, wrongly_denied: 5%, answers: 90%, heals: 30s}\n";

static const char aborted_connections[] =
    "name: aborted-connections\n"
    "about: one region is paused while connections to its gossip ports are reset\n"
    "cluster: {regions: [eu, us], nodes: 3, delay: 80ms}\n"
    "lasts: 30s\n"
    "faults:\n"
    "  - {at: 5s, for: 1s, abort: us}\n"
    "  - {at: 10s, for: 1s, kill: eu-1}\n"
    "expect: {answers: 85%, heals: 30s}\n";

static const char changed_addresses[] = "name: changed-addresses\n"
                                        "about: all nodes restart at new addresses while DNS is stale (as root)\n"
                                        "cluster: {regions: [eu, us], nodes: 3, delay: 0s}\n"
                                        "lasts: 30s\n"
                                        "faults:\n"
                                        "  - {at: 4s, for: 5s, stale_dns: eu}\n"
                                        "  - {at: 4s, for: 5s, stale_dns: us}\n"
                                        "  - {at: 5s, for: 1s, move: eu}\n"
                                        "  - {at: 5s, for: 1s, move: us}\n"
                                        "expect: {answers: 75%, heals: 30s}\n";

static const char failing_dns[] = "name: failing-dns\n"
                                  "about: DNS is silent for 25 s, and a node restarts (as root)\n"
                                  "cluster: {regions: [eu, us], nodes: 3, delay: 0s}\n"
                                  "lasts: 30s\n"
                                  "faults:\n"
                                  "  - {at: 4s, for: 25s, silent_dns: eu}\n"
                                  "  - {at: 4s, for: 25s, silent_dns: us}\n"
                                  "  - {at: 5s, for: 1s, kill: us-2}\n"
                                  "expect: {answers: 90%, heals: 15s}\n";

static const char staggered_reboot[] = "name: staggered-reboot\n"
                                       "about: all nodes of one region stop at once, and return 2 s apart\n"
                                       "" THREE "ledger: periodic\n"
                                       "lasts: 60s\n"
                                       "faults:\n"
                                       "  - {at: 15s, for: 4s, stop: us-1}\n"
                                       "  - {at: 15s, for: 6s, stop: us-2}\n"
                                       "  - {at: 15s, for: 8s, stop: us-3}\n"
                                       "expect: {answers: 75%, heals: 30s}\n";

static const char hanging_disk[] = "name: hanging-disk\n"
                                   "about: no sync of one node completes for 40 s\n"
                                   "" THREE "ledger: periodic\n"
                                   "lasts: 60s\n"
                                   "faults:\n"
                                   "  - {at: 10s, for: 40s, slow: {node: us-1, sync: 1h}}\n"
                                   "expect: {answers: 90%, heals: 30s}\n";

static const char bad_links[] =
    "name: bad-links\n"
    "about: 150 ms and 1 % packet loss; a connection dies silently, then 2 Mbit/s (as root)\n"
    "cluster: {regions: [eu, us], nodes: 3, delay: 150ms, loss: 1%}\n"
    "lasts: 60s\n"
    "faults:\n"
    "  - {at: 10s, for: 20s, dead_flow: us}\n"
    "  - {at: 30s, for: 20s, bandwidth: 2Mbit/s}\n"
    "expect: {reserve: 90%, answers: 99%, heals: 30s}\n";

#define TEXT(name, text) {(name), {(text), sizeof(text) - 1}}

const struct hr_scenario_text hr_scenarios[] = {
    TEXT("partition", partition),
    TEXT("one-way", one_way),
    TEXT("dead-link", dead_link),
    TEXT("clock-skew", clock_skew),
    TEXT("clock-jump", clock_jump),
    TEXT("kill-owner", kill_owner),
    TEXT("standstill", standstill),
    TEXT("starvation", starvation),
    TEXT("rolling-restart", rolling),
    TEXT("lossy", lossy),
    TEXT("clock-drift", clock_drift),
    TEXT("disk-full", disk_full),
    TEXT("slow-disk", slow_disk),
    TEXT("region-loss", region_loss),
    TEXT("customers", customers),
    TEXT("customers-strict", customers_strict),
    TEXT("customers-crash", customers_crash),
    TEXT("aborted-connections", aborted_connections),
    TEXT("changed-addresses", changed_addresses),
    TEXT("failing-dns", failing_dns),
    TEXT("staggered-reboot", staggered_reboot),
    TEXT("hanging-disk", hanging_disk),
    TEXT("bad-links", bad_links),
    TEXT("flood", flood),
};
const uint32_t hr_scenario_count = sizeof(hr_scenarios) / sizeof(hr_scenarios[0]);
