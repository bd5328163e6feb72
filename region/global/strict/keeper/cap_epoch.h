/* The epochs of a cap keeper (cap_keeper.h): the rules in force, and those that this node would like to have.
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

struct hr_cap_epochs {
    bool is_loaded, is_begun;
    struct hr_cap_epoch adopted; /* the last one to which all regions have lowered their shares */
    struct hr_cap_epoch current; /* in force here */
    struct hr_cap_epoch next;    /* being written */
    bool has_returning_count;    /* `current` has a count that was dormant under other weights */
    hr_ns spread_at;             /* when an upgrade spread the pooled bursts; HR_CAP_LONG_AGO: never */
    struct hr_cap_reweighed reweighed;
    struct hr_cap_limit limits[HR_CAP_RULES_MAX]; /* scratch */
};

#endif
