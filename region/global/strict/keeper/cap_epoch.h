/* The epochs of a cap keeper (cap_keeper.h): the rules in force, and those that this node would like to have.
 *
 *    UNLOADED --load--> STARTING --+--> STORING    with no stored epoch, it begins the first
 *                                  +--> ADOPTED    the stored epoch was adopted
 *                                  +--> LOWERING   the stored epoch was not adopted yet
 *
 *              begin                    stored
 *    ADOPTED ---------> STORING -------------------> LOWERING
 *     ^   ^              |   ^                        |    |
 *     |   +--------------+   +------------------------+    |
 *     |   first, or refused   begin; `current` is          |
 *     |   by the caps         abandoned once it is stored  |
 *     +----------------------------------------------------+
 *                 all regions have lowered their shares
 *
 * A node without a store, or with its first epoch, passes through STORING without waiting.
 *
 * Private to the keeper's files. Only cap_epoch.c begins and adopts epochs. */
#ifndef HR_REGION_GLOBAL_STRICT_KEEPER_CAP_EPOCH_H
#define HR_REGION_GLOBAL_STRICT_KEEPER_CAP_EPOCH_H

#include "region/global/strict/keeper/cap_rules.h"

/* An epoch with its rules. The number has a count in the upper bits and part of the hash in the lower ones, so that
 * concurrent proposals of different rules get different numbers. */
#define HR_CAP_EPOCH_HASH_BITS 12
struct hr_cap_epoch {
    uint32_t number; /* 0: none */
    uint64_t hash;
    struct hr_cap_rules rules;
};

/* The last change of weights. What a region gains of a burst arrives empty, because another may have spent it. */
struct hr_cap_reweighed {
    uint32_t epoch;            /* 0: there was none */
    hr_ns at;                  /* when it was adopted */
    struct hr_cap_rules rules; /* the limits at that time, and the weights before */
    uint32_t self;             /* this region's number among those weights */
};

/* The limits loaded here, with the weights that this node should use: the rules of the next epoch that it begins. */
struct hr_cap_local {
    struct hr_cap_rules rules;
    uint64_t hash;                    /* one of the next two */
    uint64_t plain_hash, spread_hash; /* without and with spreading; equal if no limit is small enough */
    bool has_changed;                 /* since this node last began an epoch, so it may propose them */
};

enum hr_cap_phase {
    HR_CAP_PHASE_UNLOADED, /* no limits have been loaded */
    HR_CAP_PHASE_STARTING, /* no epoch is in force; `adopted` and `current` are as the store had them */
    HR_CAP_PHASE_ADOPTED,  /* `current` is `adopted`, and the region uses its full shares */
    HR_CAP_PHASE_STORING,  /* `next` is being stored; `current` stays in force, adopted or not */
    HR_CAP_PHASE_LOWERING, /* the region uses the smaller of its shares under `adopted` and `current` */
    HR_CAP_PHASES,
};

struct hr_cap_epochs {
    enum hr_cap_phase phase;
    struct hr_cap_epoch adopted; /* the last one to which all regions have lowered their shares */
    struct hr_cap_epoch current; /* in force here */
    struct hr_cap_epoch next;    /* only while STORING */
    bool has_returning_count;    /* `current` has a count that was dormant under other weights */
    hr_ns spread_at;             /* when an upgrade spread the pooled bursts; HR_CAP_LONG_AGO: never */
    struct hr_cap_reweighed reweighed;
    struct hr_cap_limit limits[HR_CAP_RULES_MAX]; /* scratch */
};

static inline bool hr_cap_epochs_have_begun(const struct hr_cap_epochs *epochs)
{
    return epochs->phase != HR_CAP_PHASE_UNLOADED && epochs->phase != HR_CAP_PHASE_STARTING;
}

#endif
