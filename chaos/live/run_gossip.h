/* Run gossip: faults of gossip connections, addresses and DNS.
 *
 * With move, stale_dns or silent_dns the nodes join by name, in network and mount namespaces of the run's own. Names
 * are in a hosts file there; a name that is missing from it goes to a DNS server on loopback that never answers. Relays
 * have fixed addresses, so such a run has none, and no delay or faults between regions.
 *
 * Thread: the main one, and for open the only one. Functions return an exit status, and have printed why. */
#ifndef HR_CHAOS_LIVE_RUN_GOSSIP_H
#define HR_CHAOS_LIVE_RUN_GOSSIP_H

#include "chaos/live/scenario.h"

struct hr_run;

/* What DNS says about a node. */
struct hr_run_name {
    struct hr_address address;
    uint32_t moves;
    bool is_stale, is_silent;
};

/* After the node files are written. Namespaces need root. */
int hr_run_gossip_open(struct hr_run *run);

int hr_run_gossip_strike(struct hr_run *run, enum hr_live_fault_kind deed, uint32_t node, bool is_over);

#endif
