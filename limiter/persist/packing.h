/* Packing: what each algorithm keeps in a snapshot (snapshot.h), and where. Only the functions here give a meaning to
 * the snapshot's words; codecs copy them as they are. The layouts are stored and sent, so they must never change. A
 * sliding log needs no packing: it has only entries.
 *
 * Unpacking accepts any snapshot of its algorithm, and checks nothing: hr_algorithm_ops.is_valid does that.
 *
 * Thread: any. Pure. */
#ifndef HR_LIMITER_PERSIST_PACKING_H
#define HR_LIMITER_PERSIST_PACKING_H

#include <assert.h>

#include "base/u128.h"
#include "limiter/algorithm/strikes.h"
#include "limiter/persist/snapshot.h"

/* Empties what the algorithms fill. The array of entries is not cleared, for speed: most counters have none. */
static inline void hr_snapshot_clear_state(struct hr_counter_snapshot *snapshot)
{
    snapshot->words[0] = snapshot->words[1] = snapshot->words[2] = 0;
    snapshot->entry_count = 0;
}

/* --- token bucket, GCRA and leaky bucket --- */

struct hr_saved_bucket {
    struct hr_u128 debt; /* in 1/rate ns, at saved_at */
};

static inline void hr_saved_bucket_pack(struct hr_saved_bucket saved, struct hr_counter_snapshot *snapshot)
{
    snapshot->words[0] = saved.debt.hi;
    snapshot->words[1] = saved.debt.lo;
    snapshot->words[2] = 0;
}

static inline struct hr_saved_bucket hr_saved_bucket_unpack(const struct hr_counter_snapshot *snapshot)
{
    return (struct hr_saved_bucket){.debt = {.hi = snapshot->words[0], .lo = snapshot->words[1]}};
}

/* --- fixed window --- */

/* Releases without first-use windows ignore left_ns, and count the units in the clock window of the save. */
struct hr_saved_fixed_window {
    int64_t index; /* of the clock window; from first use, of the one that saved_at lies in */
    uint64_t used;
    uint64_t left_ns; /* from first use: until the window ends, at saved_at; else 0 */
};

static inline void hr_saved_fixed_window_pack(struct hr_saved_fixed_window saved, struct hr_counter_snapshot *snapshot)
{
    snapshot->words[0] = (uint64_t)saved.index;
    snapshot->words[1] = saved.used;
    snapshot->words[2] = saved.left_ns;
}

static inline struct hr_saved_fixed_window hr_saved_fixed_window_unpack(const struct hr_counter_snapshot *snapshot)
{
    return (struct hr_saved_fixed_window){
        .index = (int64_t)snapshot->words[0], .used = snapshot->words[1], .left_ns = snapshot->words[2]};
}

/* --- sliding window --- */

struct hr_saved_sliding_window {
    int64_t index;
    uint64_t previous, current; /* the units of the windows index - 1 and index */
};

static inline void hr_saved_sliding_window_pack(struct hr_saved_sliding_window saved,
                                                struct hr_counter_snapshot *snapshot)
{
    snapshot->words[0] = (uint64_t)saved.index;
    snapshot->words[1] = saved.previous;
    snapshot->words[2] = saved.current;
}

static inline struct hr_saved_sliding_window hr_saved_sliding_window_unpack(const struct hr_counter_snapshot *snapshot)
{
    return (struct hr_saved_sliding_window){
        .index = (int64_t)snapshot->words[0], .previous = snapshot->words[1], .current = snapshot->words[2]};
}

/* --- retry budget --- */

struct hr_saved_retry_budget {
    uint64_t age_ns;    /* of hr_retry_budget.since, at saved_at */
    uint32_t counts[4]; /* as in struct hr_retry_budget */
};

static inline void hr_saved_retry_budget_pack(struct hr_saved_retry_budget saved, struct hr_counter_snapshot *snapshot)
{
    snapshot->words[0] = saved.age_ns;
    snapshot->words[1] = (uint64_t)saved.counts[1] << 32 | saved.counts[0];
    snapshot->words[2] = (uint64_t)saved.counts[3] << 32 | saved.counts[2];
}

static inline struct hr_saved_retry_budget hr_saved_retry_budget_unpack(const struct hr_counter_snapshot *snapshot)
{
    const uint64_t *words = snapshot->words;
    return (struct hr_saved_retry_budget){
        .age_ns = words[0],
        .counts = {(uint32_t)words[1], (uint32_t)(words[1] >> 32), (uint32_t)words[2], (uint32_t)(words[2] >> 32)}};
}

/* --- a penalty's sanctions; its strikes are the entries of a sliding log --- */

struct hr_saved_strikes {
    struct hr_saved_sanction {
        uint64_t left_ms; /* at saved_at, rounded up; 0: not active */
        uint8_t step;
        bool is_block;
    } sanctions[HR_SANCTION_KINDS];
};

/* Each sanction has a word. */
#define HR_SAVED_SANCTION_STEP_MASK 7U
#define HR_SAVED_SANCTION_BLOCK 8U
#define HR_SAVED_SANCTION_LEFT_SHIFT 4

static_assert(HR_SANCTION_KINDS == 2 && HR_PENALTY_STEPS_MAX <= HR_SAVED_SANCTION_STEP_MASK + 1, "the stored layout");

static inline void hr_saved_strikes_pack(struct hr_saved_strikes saved, struct hr_counter_snapshot *snapshot)
{
    for (int kind = 0; kind < HR_SANCTION_KINDS; kind++) {
        const struct hr_saved_sanction *sanction = &saved.sanctions[kind];
        snapshot->words[kind] = sanction->left_ms << HR_SAVED_SANCTION_LEFT_SHIFT |
                                (sanction->is_block ? HR_SAVED_SANCTION_BLOCK : 0) | sanction->step;
    }
    snapshot->words[2] = 0;
}

static inline struct hr_saved_strikes hr_saved_strikes_unpack(const struct hr_counter_snapshot *snapshot)
{
    struct hr_saved_strikes saved;
    for (int kind = 0; kind < HR_SANCTION_KINDS; kind++) {
        const uint64_t word = snapshot->words[kind];
        saved.sanctions[kind] = (struct hr_saved_sanction){.left_ms = word >> HR_SAVED_SANCTION_LEFT_SHIFT,
                                                           .step = (uint8_t)(word & HR_SAVED_SANCTION_STEP_MASK),
                                                           .is_block = (word & HR_SAVED_SANCTION_BLOCK) != 0};
    }
    return saved;
}

/* --- quota --- */

struct hr_saved_quota {
    /* The calendar, which gives period numbers their meaning. */
    uint64_t unit;        /* enum hr_calendar_unit, unless the snapshot is damaged */
    uint64_t zone_digest; /* of the zone's file; 0: UTC */
    uint64_t zone_id;     /* 0: UTC, or saved at protocol level 0. In a hand-over from level 1 or 2 it is no id */

    int64_t period;
    uint64_t used;

    bool is_assumed;     /* HR_CELL_ASSUMED */
    bool keeps_previous; /* a node that lacks the limit keeps the counter for another period */
    bool was_reset;      /* HR_CELL_RESET; a counter with totals has an epoch instead */

    /* hr_quota.recent, or hr_usage.inherited if the counter has totals (merge.h). It is 0 if it was not saved. */
    bool has_since_failover;
    int64_t since_failover;

    /* The last period in which the snapshot's reserved_units may have been spent. Releases below protocol level 4
     * neither write nor read it. */
    bool has_reserved_period;
    int64_t reserved_period;
};

/* Releases have added to this layout in places that earlier ones ignore:
 *
 *                       in UTC            with a zone
 *   rate                unit              unit
 *   period_ns           0                 zone_digest
 *   words               period, used,     period, used,
 *                       since_failover    zone_id
 *   entries[0].age_ns   0                 since_failover
 *   entries[0].cost     the bits below    the bits below
 *   entries[1].age_ns   reserved_period   reserved_period
 *
 * Entries are left out from the end while they have nothing to say. */
#define HR_SAVED_QUOTA_ASSUMED 1U
#define HR_SAVED_QUOTA_KEEPS_PREVIOUS 2U
#define HR_SAVED_QUOTA_RESET 4U

static inline void hr_saved_quota_pack(struct hr_saved_quota saved, struct hr_counter_snapshot *snapshot)
{
    const bool has_zone = saved.zone_digest != 0;
    snapshot->rate = saved.unit;
    snapshot->period_ns = saved.zone_digest;
    snapshot->words[0] = (uint64_t)saved.period;
    snapshot->words[1] = saved.used;
    snapshot->words[2] = has_zone ? saved.zone_id : (uint64_t)saved.since_failover;

    const uint32_t bits = (saved.is_assumed ? HR_SAVED_QUOTA_ASSUMED : 0) |
                          (saved.keeps_previous ? HR_SAVED_QUOTA_KEEPS_PREVIOUS : 0) |
                          (saved.was_reset ? HR_SAVED_QUOTA_RESET : 0);
    snapshot->entry_count = 0;
    if (bits != 0 || (has_zone && saved.has_since_failover) || saved.has_reserved_period) {
        snapshot->entries[snapshot->entry_count++] =
            (struct hr_entry_snapshot){.age_ns = has_zone ? (uint64_t)saved.since_failover : 0, .cost = bits};
    }
    if (saved.has_reserved_period) {
        snapshot->entries[snapshot->entry_count++] =
            (struct hr_entry_snapshot){.age_ns = (uint64_t)saved.reserved_period};
    }
}

static inline struct hr_saved_quota hr_saved_quota_unpack(const struct hr_counter_snapshot *snapshot)
{
    const bool has_zone = snapshot->period_ns != 0;
    const struct hr_entry_snapshot none = {0};
    const struct hr_entry_snapshot first = snapshot->entry_count > 0 ? snapshot->entries[0] : none;
    const struct hr_entry_snapshot second = snapshot->entry_count > 1 ? snapshot->entries[1] : none;
    return (struct hr_saved_quota){
        .unit = snapshot->rate,
        .zone_digest = snapshot->period_ns,
        .zone_id = has_zone ? snapshot->words[2] : 0,
        .period = (int64_t)snapshot->words[0],
        .used = snapshot->words[1],
        .is_assumed = (first.cost & HR_SAVED_QUOTA_ASSUMED) != 0,
        .keeps_previous = (first.cost & HR_SAVED_QUOTA_KEEPS_PREVIOUS) != 0,
        .was_reset = (first.cost & HR_SAVED_QUOTA_RESET) != 0,
        .has_since_failover = !has_zone || snapshot->entry_count > 0,
        .since_failover = (int64_t)(has_zone ? first.age_ns : snapshot->words[2]),
        .has_reserved_period = snapshot->entry_count > 1,
        .reserved_period = (int64_t)second.age_ns,
    };
}

#endif
