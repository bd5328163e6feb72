/* How far the operator has come. faults/sim_operator.c acts on it, and sim_procedures.c answers questions about it.
 * Nobody else includes this. */
#ifndef HR_CHAOS_SIM_STATE_SIM_OPERATOR_STATE_H
#define HR_CHAOS_SIM_STATE_SIM_OPERATOR_STATE_H

#include "chaos/sim/state/sim_procedures.h"

enum wait { NOTHING, STOP, RESTART, OUTAGE, READY, ADOPTION, BACKUP, RESTORE };

/* The next step of a region's restore. */
enum restore_step { NO_RESTORE, DRAIN, BACK_UP, WIPE, START, MERGE };

struct region {
    enum restore_step restore;
    bool runs, has_traffic;
    bool is_lost, is_declared_lost;
    hr_ns drained_at;
    hr_ns lacks_room_until;           /* under `small-pools` */
    hr_ns had_edit_at[HR_EDIT_COUNT]; /* when a node last replaced that file; INT64_MIN: never */
};

struct hr_sim_operator {
    struct region regions[HR_SIM_REGIONS_MAX];
    uint32_t weights[HR_SIM_REGIONS_MAX]; /* of the node files that are being rolled out */
    uint32_t key_step, last_key_step;     /* likewise; and where the rotations end */
    uint32_t counters_max;                /* unless memory is short */
    uint32_t counters_used;               /* when the latest `small-pools` began */
    struct hr_sim_backup backup;
    bool needs_adoption;
    bool has_open_change; /* of weights or limits: not all regions have adopted it */
    enum wait waits_for;
    struct hr_sim_place waits_at;
    hr_ns waits_since;
    bool is_done;
};

static inline const struct hr_striking *active_at(const struct hr_sim *sim, uint32_t index)
{
    return &sim->schedule->all[sim->active[index]];
}

/* The latest action of this kind that lasts, or NULL. */
static inline const struct hr_striking *find_action(const struct hr_sim *sim, enum hr_sim_fault_kind strike,
                                                    uint32_t node)
{
    for (uint32_t i = sim->active_count; i-- > 0;) {
        const struct hr_striking *action = active_at(sim, i);
        if (action->strike == strike && hr_sim_place_holds(action->places[0], sim->options->shape, node)) {
            return action;
        }
    }
    return NULL;
}

/* A bit for each edit that the node's limits have. */
static inline uint32_t edits_of(const struct hr_sim_member *member)
{
    return 1U << member->file.edit | member->overruled;
}

static inline bool has_wrong_files(const struct hr_sim *sim)
{
    bool has = false;
    for (uint32_t i = 0; i < sim->node_count; i++) {
        has |= edits_of(&sim->members[i]) >> HR_EDIT_LOWER != 0 && hr_sim_region_runs(sim, sim->members[i].region);
    }
    return has;
}

#endif
