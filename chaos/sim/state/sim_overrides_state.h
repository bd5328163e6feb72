/* The run-time overrides that the simulator sets, and each node's copy of them. probes/sim_override_changes.c changes
 * them, judges/sim_overrides.c checks them, and cluster/sim_tables.c restores them. Nobody else includes this. */
#ifndef HR_CHAOS_SIM_STATE_SIM_OVERRIDES_STATE_H
#define HR_CHAOS_SIM_STATE_SIM_OVERRIDES_STATE_H

#include "chaos/sim/state/sim_state.h"
#include "limiter/override/overrides.h"

#define LIMIT "chaos-override"
#define KEYS 16
#define CHANGES_MAX 64 /* of one key */

struct key {
    char value[8];
    struct hr_params params; /* of a peek */
    struct hr_shape shape;
    hr_ns changed_at;
    uint32_t change_count;
    struct hr_override_entry changes[CHANGES_MAX + 1]; /* numbered from 1 */
};

struct stored {
    uint64_t wipes;
    uint32_t changes[KEYS]; /* the number of the change that it has of each key; 0: none */
    uint8_t bytes[KEYS * sizeof(struct hr_override_entry)];
    size_t byte_count;
};

struct hr_sim_overrides {
    struct key keys[KEYS];
    const struct hr_limit *limit;
    struct hr_rng rng;
    struct stored stores[]; /* of each node */
};

static inline struct stored *store_of(const struct hr_sim *sim, uint32_t node)
{
    struct stored *store = &sim->overrides->stores[node];
    if (store->wipes != sim->members[node].wipes) {
        *store = (struct stored){.wipes = sim->members[node].wipes};
    }
    return store;
}

/* The table's entry for a counter, tombstones included. */
static inline const struct hr_override_entry *entry_of(const struct hr_override_table *table, struct hr_id128 id)
{
    uint32_t segment = hr_override_segment_of(id);
    const struct hr_override_entry *all = &table->all[(size_t)segment * HR_OVERRIDE_SEGMENT_MAX];
    for (uint32_t i = 0; i < table->table.segments[segment].count; i++) {
        if (hr_id128_equal(all[i].id, id)) {
            return &all[i];
        }
    }
    return NULL;
}

static inline struct hr_wall wall_of(const struct hr_sim *sim, const struct hr_sim_member *member, uint32_t worker)
{
    return hr_limiter_wall(hr_shard_limiter(hr_core_shard(member->node.cores[worker])), hr_sim_now(sim, member));
}

#endif
