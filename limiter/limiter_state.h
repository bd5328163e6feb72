/* Limiter state, private to limiter/ and its tests.
 *
 * limiter.c lays it out, loads limits, sweeps and ends leases. A request goes through resolve.h (counters and terms),
 * then fast_path.h or check.c, then the reducer in decision.h. */
#ifndef HR_LIMITER_LIMITER_STATE_H
#define HR_LIMITER_LIMITER_STATE_H

#include "base/rng.h"
#include "limiter/algorithm/algorithm.h"
#include "limiter/hot/outstanding.h"
#include "limiter/limiter.h"
#include "limiter/loose/usage.h"
#include "limiter/memory/budget.h"
#include "limiter/memory/key_text.h"
#include "limiter/memory/table.h"
#include "limiter/persist/journal.h"
#include "limiter/persist/reserve.h"
#include "limiter/policy/terms_of.h"
#include "limiter/policy/version.h"
#include "limiter/signal/live.h"
#include "limiter/stats.h"
#include "limiter/strict/allocation.h"

/* The current effect of a key's penalty (penalty.h). */
struct hr_penalty_effect {
    enum hr_reason reason; /* set during a challenge or block */
    uint32_t to_ppm;       /* set during a `reduce` step; otherwise 0 */
    hr_ns ends_at;         /* of the challenge or block, if any; otherwise of the reduction */
};

/* One counter of the current request. Resolving sets the first four members, opening (counter.h) the others. */
struct hr_touched {
    const struct hr_limit *limit;
    struct hr_version *version; /* once open, the variant that applies */
    struct hr_id128 id;
    struct hr_terms terms;
    struct hr_cell *cell;             /* NULL: the counter is not in the table */
    union hr_state fresh;             /* the state of a new counter, or a working copy until the charge */
    union hr_state *state;            /* points to the cell's state, or to `fresh` */
    uint64_t cost;                    /* what the request costs this counter */
    struct hr_allocation *allocation; /* of a strict cap; otherwise NULL */
    uint64_t twin_spent;              /* of a retry budget's other counter (retry_row.h) */
    struct hr_penalty_effect penalty;
    enum hr_mode mode;
    uint16_t slowed_from; /* once charged: as in hr_taken */
    bool is_closed;       /* its amount is 0 */
    bool fits;
    bool is_charged;
};

/* True if the request is denied regardless of the counter's level. */
static inline bool hr_touched_is_barred(const struct hr_touched *touched)
{
    return touched->is_closed || touched->penalty.reason != HR_REASON_NONE;
}

/* Cells that one check sweeps when memory is short: enough to find untouched counters, and a bound on its latency. */
#define HR_SWEEP_CELLS_WHEN_SHORT 256

/* Ring of dropped counters whose stored records are still to be deleted, oldest first. */
#define HR_FORGOTTEN_MAX 65536

struct hr_forgotten {
    struct hr_id128 *ids;
    uint32_t first, count;
};

/* A refresh (save.h): during sweep pass `pass`, stored counters without the mark are saved again. */
struct hr_refresh {
    uint16_t mark; /* HR_CELL_MARK or 0 */
    uint32_t pass;
    bool is_going;
};

struct hr_limiter {
    struct hr_limiter_sizes sizes;
    struct hr_hash_key counter_secret, lease_secret, inline_key;
    const struct hr_limit_set *set; /* NULL: none yet */
    hr_ns steady;                   /* the latest time seen: rates never run backwards */
    struct hr_wall wall;            /* the last wall time, as corrected by hr_limiter_wall */
    struct hr_common_wall common_wall;
    struct hr_table table;
    struct hr_log_pool logs;
    struct hr_lease_pool leases;
    struct hr_reserve_pool reserves;
    struct hr_allocation_pool allocations;
    struct hr_usage_pool usage;
    struct hr_forgotten forgotten;
    struct hr_journal journal;
    struct hr_refresh refresh;
    struct hr_versions versions;
    struct hr_budget budget;
    struct hr_rng rng;   /* where eviction samples */
    bool is_loading;     /* the record being applied comes from this node's store */
    uint32_t sweep_due;  /* cells to sweep for recent insertions (room.h) */
    uint64_t sweep_at;   /* the next cell */
    uint32_t sweep_pass; /* full passes so far */
    struct hr_match match;
    uint64_t match_names; /* hr_request.names for which `match` can be reused; 0: none */
    bool is_match_plain;  /* no rule applies, and no matched limit has terms */
    bool draws_room;      /* charging the current request may need a cell, log block or lease */
    uint32_t touched_count;
    struct hr_touched touched[HR_TOUCHED_MAX];
    uint64_t key_words[HR_KEY_TEXT_WORDS];
    bool wants_flush;                  /* a penalty began or was lifted: save it before the next regular flush */
    const struct hr_access_rule *rule; /* that applies to the current request, or NULL */
    struct hr_request_fault fault;
    struct hr_staged staged;
    struct hr_live live;
    struct hr_outstanding_pool *outstanding; /* NULL: this limiter grants no hot blocks */
    const struct hr_hot_plan *plan;          /* of the current request, or NULL */
    struct hr_stats stats;
};

static inline bool hr_limiter_has_outstanding(const struct hr_limiter *limiter)
{
    return limiter->outstanding != NULL && limiter->outstanding->count > 0;
}

/* Sets the limiter's clocks and returns them: clamped, the steady one monotonic, the wall one as by hr_limiter_wall. */
struct hr_now hr_limiter_set_time(struct hr_limiter *limiter, struct hr_now now);

static inline struct hr_context hr_limiter_context(struct hr_limiter *limiter, struct hr_now now)
{
    return (struct hr_context){
        .now = now, .logs = &limiter->logs, .leases = &limiter->leases, .usage = &limiter->usage};
}

/* Selects a version in the context: its calendar clock and its account. */
static inline void hr_context_select(struct hr_context *context, struct hr_version *version)
{
    if (version->rule.algorithm == HR_QUOTA) {
        hr_quota_clock_set(&version->clock, &version->rule, context->now.wall);
    }
    context->clock = &version->clock;
    context->account = version->account;
}

static inline uint16_t hr_limiter_version_number(const struct hr_limiter *limiter, const struct hr_version *version)
{
    return (uint16_t)(version - limiter->versions.versions);
}

/* The base version of a variant, which holds the tally. Any other version is its own base. */
static inline struct hr_version *hr_limiter_base(const struct hr_limiter *limiter, struct hr_version *version)
{
    return version->base != 0 ? &limiter->versions.versions[version->base] : version;
}

/* True if `found`, which may be NULL, is `version` or another variant of the same counters. Both are in force. */
static inline bool hr_limiter_is_of_limit(const struct hr_limiter *limiter, const struct hr_version *found,
                                          const struct hr_version *version)
{
    if (found == NULL || (found->rule.algorithm == HR_STRIKES) != (version->rule.algorithm == HR_STRIKES)) {
        return false;
    }
    return (found->base != 0 ? found->base : hr_limiter_version_number(limiter, found)) ==
           (version->base != 0 ? version->base : hr_limiter_version_number(limiter, version));
}

/* True if a counter's state advances only when it is charged. A quota does, so that reading it while the wall clock is
 * ahead cannot end its period. Other algorithms use the steady clock, which never steps back. */
static inline bool hr_limiter_moves_when_charged(const struct hr_version *version)
{
    return version->rule.algorithm == HR_QUOTA;
}

/* Converts a cell of a retired version to the version in force. NULL, with the cell unchanged: its limit is gone. */
struct hr_version *hr_limiter_restate(struct hr_limiter *limiter, struct hr_cell *cell,
                                      const struct hr_context *context);

/* Converts a cell to the version in force and advances it to now. NULL, with the cell unchanged: its limit is gone. */
static inline struct hr_version *hr_limiter_bring_up_to_date(struct hr_limiter *limiter, struct hr_cell *cell,
                                                             struct hr_context *context)
{
    struct hr_version *version = &limiter->versions.versions[cell->version];
    if (version->is_retired) {
        version = hr_limiter_restate(limiter, cell, context);
        if (version == NULL) {
            return NULL;
        }
    }
    hr_context_select(context, version);
    if (!hr_limiter_moves_when_charged(version)) {
        hr_state_advance(&cell->state, &version->rule, context);
    }
    if ((cell->flags & HR_CELL_OUTSTANDING) != 0) {
        hr_outstanding_hold_refill(limiter, cell, context->now.steady);
    }
    return version;
}

/* The effective durability of a version's counters. */
static inline enum hr_durability hr_limiter_durability(const struct hr_limiter *limiter,
                                                       const struct hr_version *version)
{
    return limiter->sizes.saves ? version->durability : HR_MEMORY;
}

/* True if the counter may spend only reserved units. Shadow limits are exempt, since they must never delay an answer.
 * So are concurrency limits, whose leases are stored as separate records. */
static inline bool hr_limiter_is_reserved(const struct hr_limiter *limiter, const struct hr_touched *touched)
{
    return touched->mode == HR_ENFORCE && !hr_algorithm(touched->version->rule.algorithm)->has_leases &&
           hr_limiter_durability(limiter, touched->version) == HR_RESERVED;
}

/* Schedules a changed cell for saving. A counter with a reserve needs no save, because its record stays an upper bound.
 * Buckets are saved from the journal, so set STORED and the refresh mark now. */
static inline void hr_limiter_note_change(struct hr_limiter *limiter, struct hr_cell *cell,
                                          const struct hr_version *version)
{
    if (cell->reserve != 0 || hr_limiter_durability(limiter, version) == HR_MEMORY ||
        (cell->flags & HR_CELL_DIRTY) != 0) {
        return;
    }
    if (hr_algorithm_is_bucket(version->rule.algorithm) && (cell->flags & HR_CELL_USAGE) == 0 &&
        hr_journal_note(&limiter->journal, cell)) {
        cell->flags = (uint16_t)((cell->flags & ~HR_CELL_MARK) | HR_CELL_STORED | limiter->refresh.mark);
    } else {
        hr_table_mark_dirty(&limiter->table, cell);
    }
}

/* The same for a change that no reserve covers, such as usage of other regions. */
static inline void hr_limiter_note_imported(struct hr_limiter *limiter, struct hr_cell *cell,
                                            const struct hr_version *version)
{
    if (hr_limiter_durability(limiter, version) != HR_MEMORY) {
        hr_table_mark_dirty(&limiter->table, cell);
    }
}

/* Empties the journal, and marks its cells dirty in the table instead. */
void hr_limiter_spill_notes(struct hr_limiter *limiter);

/* Cancels the journal entry of a cell that is being erased or replaced. True if it had one. */
static inline bool hr_limiter_drop_note(struct hr_limiter *limiter, const struct hr_cell *cell)
{
    struct hr_journal_entry *noted = hr_journal_find(&limiter->journal, cell);
    if (noted != NULL) {
        noted->version = 0;
    }
    return noted != NULL;
}

/* Call after a cell's state was converted or cleared. Its stored record uses the old numbers; restored under the new
 * ones, it would understate the usage. So a new record is saved, and no reserved units are spent until then. */
void hr_limiter_note_restated(struct hr_limiter *limiter, struct hr_cell *cell, const struct hr_version *version);

/* Call after a conversion: sets HR_CELL_LOWERED if only the new numbers can have put the counter above its capacity. */
void hr_limiter_note_lowered(struct hr_cell *cell, const struct hr_version *old, struct hr_version *version,
                             struct hr_context context);

/* Marks a cell dirty if its record is older than the running refresh. */
static inline void hr_limiter_refresh_cell(struct hr_limiter *limiter, struct hr_cell *cell)
{
    const struct hr_refresh *refresh = &limiter->refresh;
    bool is_old = (cell->flags & HR_CELL_STORED) != 0 && (cell->flags & HR_CELL_MARK) != refresh->mark;
    if (refresh->is_going && limiter->sweep_pass == refresh->pass && is_old) {
        hr_table_mark_dirty(&limiter->table, cell);
    }
}

/* The cell's snapshot, without reserved units. False: its limit is gone, or it has no state of its own to save. */
bool hr_limiter_snapshot_of(struct hr_limiter *limiter, struct hr_cell *cell, struct hr_context *context,
                            struct hr_counter_snapshot *snapshot);

/* The first step of hr_limiter_restore: restores a counter from its snapshot, without the reserved units. */
HR_MUST enum hr_err hr_limiter_restore_state(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot,
                                             int64_t elapsed_ns, struct hr_context *context, struct hr_cell **ret_cell);

/* Parts of that step. `check` finds the limit in force and validates the snapshot. `decode` fills an untouched state; a
 * log needs free blocks. */
HR_MUST enum hr_err hr_limiter_check_snapshot(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot,
                                              struct hr_version **ret_version);
void hr_limiter_decode_snapshot(const struct hr_counter_snapshot *snapshot, struct hr_version *version,
                                int64_t elapsed_ns, struct hr_context *context, union hr_state *state);

/* Charges reserved units that may have been spent, up to what remains, to a cell of the version in force. A log that
 * cannot get a block stays unchanged. */
void hr_limiter_charge_reserved(struct hr_cell *cell, struct hr_version *version, uint64_t units,
                                struct hr_context *context);

/* Visits the next allocations, and frees the idle ones. */
void hr_limiter_sweep_allocations(struct hr_limiter *limiter, uint32_t allocations, struct hr_now now);

/* Moves a cell to a version that may belong to another account. */
static inline void hr_limiter_set_version(struct hr_limiter *limiter, struct hr_cell *cell,
                                          const struct hr_version *version)
{
    hr_held_remove(limiter->budget.held[HR_POOL_COUNTERS], limiter->versions.versions[cell->version].account);
    hr_held_add(limiter->budget.held[HR_POOL_COUNTERS], version->account);
    cell->version = hr_limiter_version_number(limiter, version);
}

/* Erases a cell. If that moves an unswept cell before the sweep's cursor, the cursor steps back. */
static inline void hr_limiter_erase_cell(struct hr_limiter *limiter, struct hr_cell *cell)
{
    hr_held_remove(limiter->budget.held[HR_POOL_COUNTERS], limiter->versions.versions[cell->version].account);
    const struct hr_cell *next = &limiter->table.cells[limiter->sweep_at];
    hr_usage_forget(&limiter->usage, cell);
    limiter->sweep_at -= hr_table_erase(&limiter->table, cell) > next && next > cell;
}

/* Sweeps the next cells. `now` comes from hr_limiter_set_time. Invalidates pointers to cells. */
void hr_limiter_sweep_cells(struct hr_limiter *limiter, uint64_t cells, struct hr_now now);

/* A touched counter with its allocation. */
static inline struct hr_capped hr_touched_strict(const struct hr_touched *touched, const struct hr_context *context)
{
    return (struct hr_capped){touched->allocation, &touched->version->cap, &touched->version->rule, touched->state,
                              context};
}

/* True if counters of this version consist of an allocation alone, without a cell in the table. */
static inline bool hr_limiter_has_no_cell(const struct hr_version *version)
{
    return version->cap.kind == HR_ALLOCATION_SHARE || version->cap.kind == HR_ALLOCATION_ESCROW;
}

/* The name of the slot lease that a limit gives the request with this serial (lease.h). */
struct hr_id128 hr_limiter_lease_name(const struct hr_limiter *limiter, uint64_t serial,
                                      const struct hr_version *version);

/* The two steps of a check, for callers that drop some counters in between (part.h). The first fills `touched` as of
 * the limiter's latest time; the second decides over `touched`. Errors as for hr_limiter_check. */
HR_MUST enum hr_err hr_limiter_touch(struct hr_limiter *limiter, const struct hr_request *request);
HR_MUST enum hr_err hr_limiter_decide_touched(struct hr_limiter *limiter, const struct hr_request *request,
                                              struct hr_now now, struct hr_decision *ret_decision);

#endif
