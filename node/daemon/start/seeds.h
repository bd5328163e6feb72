/* Seeds: keeps the addresses of cluster.join in step with DNS. A name stands for all of its addresses, or for itself
 * until it has any.
 *
 * Thread: the first worker's. Never waits. */
#ifndef HR_NODE_DAEMON_START_SEEDS_H
#define HR_NODE_DAEMON_START_SEEDS_H

#include "gossip/swim/swim.h"
#include "node/config/node/config_yaml.h"

/* A node that has found nobody waits this long for a name to get an address: longer than two resolver timeouts. */
#define HR_SEEDS_LOOKUP_NS_MAX (12 * HR_NS_PER_S)

struct hr_seeds {
    uint32_t count;
    bool has_unresolved; /* a name has had no address yet */
    char urls[HR_SWIM_SEEDS_MAX][HR_MEMBER_ADDRESS_BYTES_MAX + 1];
    hr_ns next_poll; /* as uptime */
};

/* Fills in the seeds as far as they are known, and points ret_spans at them. False: an entry is too long. */
HR_MUST bool hr_seeds_init(struct hr_seeds *seeds, const struct hr_node_config *config,
                           struct hr_span ret_spans[HR_SWIM_SEEDS_MAX]);

/* Passes changes on to swim. To be called in each turn of the loop. */
void hr_seeds_turn(struct hr_seeds *seeds, const struct hr_node_config *config, struct hr_swim *swim, hr_ns uptime);

#endif
