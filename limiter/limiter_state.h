/* Limiter state: what the limiter's own files share. Nobody else includes this, but tests.
 *
 * limiter.c lays it out, loads limits, sweeps and ends leases. A request goes through resolve.h (which counters, on
 * what terms), then fast_path.h or check.c, then the reducer in decision.h. */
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

/* What a key's penalty (penalty.h) means at this instant. */
struct hr_penalty_effect {
    enum hr_reason reason; /* a challenge or block holds */
    uint32_t to_ppm;       /* a `reduce` step holds; else 0 */
    hr_ns ends_at;         /* of the first of those */
};

/* One limit that the request at hand touches. Resolving sets the first four members, opening (counter.h) the others. */
struct hr_touched {
    const struct hr_limit *limit;
    struct hr_version *version; /* once open, the variant that applies */
    struct hr_id128 id;
    struct hr_terms terms;
    struct hr_cell *cell;             /* NULL: the counter is not in the table */
    union hr_state fresh;             /* its state then; or the copy that is looked at until it is charged */
    union hr_state *state;            /* in the cell, or fresh */
    uint64_t cost;                    /* what the request costs this counter */
    struct hr_allocation *allocation; /* of a global cap; else NULL */
    uint64_t twin_spent;              /* of a retry budget's other counter (retry_row.h) */
    struct hr_penalty_effect standing;
    enum hr_mode mode;
    uint16_t slowed_from; /* once charged: as in hr_taken */
    bool is_closed;       /* its amount is 0 */
    bool fits;
    bool is_charged;
};

/* Is it denied whatever the counter has left? */
static inline bool hr_touched_is_barred(const struct hr_touched *touched)
{
    return touched->is_closed || touched->standing.reason != HR_REASON_NONE;
}

/* Cells that a check sweeps when room is short: enough to find what is untouched soon, and a bound on the check. */
#define HR_SWEEP_CELLS_WHEN_SHORT 256

/* Stored counters that were forgotten, oldest first: a ring. */
#define HR_FORGOTTEN_MAX 65536

struct hr_forgotten {
    struct hr_id128 *ids;
    uint32_t first, count;
};

/* A refresh (save.h): while the sweep is in its pass, counters that do not bear the mark are saved anew. */
struct hr_refresh {
    uint16_t mark; /* HR_CELL_MARK or 0 */
    uint32_t pass;
    bool is_going;
};

struct hr_limiter {
    struct hr_limiter_sizes sizes;
    struct hr_hash_key counter_secret, lease_secret, inline_key;
    const struct hr_limit_set *set; /* NULL: none yet */
    hr_ns steady;                   /* the latest yet: time for rates never runs backwards */
    struct hr_wall wall;            /* the last that was told, or what was believed instead */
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
    bool is_loading;     /* the record at hand comes from this node's store */
    uint32_t sweep_due;  /* cells (room.h) */
    uint64_t sweep_at;   /* the next cell */
    uint32_t sweep_pass; /* full passes so far */
    struct hr_match match;
    uint64_t match_names; /* the number of the names (limit.h) that it holds for; 0: it is one request's alone */
    bool is_match_plain;  /* no rule applies, and none of its limits has terms */
    bool draws_room;      /* the request at hand wants a new cell, a log block or a lease, were it charged */
    uint32_t touched_count;
    struct hr_touched touched[HR_TOUCHED_MAX];
    uint64_t key_words[HR_KEY_TEXT_WORDS];
    bool wants_flush;                  /* a penalty has begun or was lifted: that should not wait for the next flush */
    const struct hr_access_rule *rule; /* that applies to the request at hand, or NULL */
    struct hr_request_fault fault;
    struct hr_staged staged;
    struct hr_live live;
    struct hr_outstanding_pool *outstanding; /* NULL: it advances nothing */
    const struct hr_hot_plan *plan;          /* of the request at hand, or NULL */
    struct hr_stats stats;
};

static inline bool hr_limiter_has_outstanding(const struct hr_limiter *limiter)
{
    return limiter->outstanding != NULL && limiter->outstanding->count > 0;
}

/* The instant as the limiter takes it: within bounds, for rates never before the latest, and for calendar periods by a
 * clock that is believed. */
struct hr_now hr_limiter_settle_now(struct hr_limiter *limiter, struct hr_now now);

static inline struct hr_context hr_limiter_context(struct hr_limiter *limiter, struct hr_now now)
{
    return (struct hr_context){
        .now = now, .logs = &limiter->logs, .leases = &limiter->leases, .usage = &limiter->usage};
}

/* Turns the context to one version's counters. */
static inline void hr_limiter_face(struct hr_context *context, struct hr_version *version)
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

/* The version of a variant's limit, which has the tally; any other version itself. */
static inline struct hr_version *hr_limiter_base(const struct hr_limiter *limiter, struct hr_version *version)
{
    return version->base != 0 ? &limiter->versions.versions[version->base] : version;
}

/* Is `found`, which may be NULL, that version or another variant of the same counters? Both are in force. */
static inline bool hr_limiter_is_of_limit(const struct hr_limiter *limiter, const struct hr_version *found,
                                          const struct hr_version *version)
{
    if (found == NULL || (found->rule.algorithm == HR_STRIKES) != (version->rule.algorithm == HR_STRIKES)) {
        return false;
    }
    return (found->base != 0 ? found->base : hr_limiter_version_number(limiter, found)) ==
           (version->base != 0 ? version->base : hr_limiter_version_number(limiter, version));
}

/* Is a counter moved on by being charged alone? A quota is, so that no look at it while the wall clock is ahead can
 * leave its period. All others move on with the steady clock, which takes nothing back. */
static inline bool hr_limiter_moves_when_charged(const struct hr_version *version)
{
    return version->rule.algorithm == HR_QUOTA;
}

/* Restates a cell of a retired version under the one in force. NULL, with the cell as it was: its limit is gone. */
struct hr_version *hr_limiter_restate(struct hr_limiter *limiter, struct hr_cell *cell,
                                      const struct hr_context *context);

/* Brings a cell to the version in force and to now. NULL, with the cell as it was: its limit is gone. */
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
    hr_limiter_face(context, version);
    if (!hr_limiter_moves_when_charged(version)) {
        hr_state_advance(&cell->state, &version->rule, context);
    }
    if ((cell->flags & HR_CELL_OUTSTANDING) != 0) {
        hr_outstanding_hold_refill(limiter, cell, context->now.steady);
    }
    return version;
}

/* How a counter of this version is kept. */
static inline enum hr_durability hr_limiter_durability(const struct hr_limiter *limiter,
                                                       const struct hr_version *version)
{
    return limiter->sizes.saves ? version->durability : HR_MEMORY;
}

/* Does this limit spend only what the store knows? Not in shadow, which must never make an answer wait; nor slots,
 * whose leases are records of their own. */
static inline bool hr_limiter_is_reserved(const struct hr_limiter *limiter, const struct hr_touched *touched)
{
    return touched->mode == HR_ENFORCE && !hr_algorithm(touched->version->rule.algorithm)->has_leases &&
           hr_limiter_durability(limiter, touched->version) == HR_RESERVED;
}

/* Notes that the cell's state has changed, for those who save it. The record of a counter with a reserve stays an upper
 * bound without that. A bucket is saved from its note, and so bears at once what it will bear when it has been. */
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

/* The same for usage of other regions, which no reserve covers. */
static inline void hr_limiter_note_imported(struct hr_limiter *limiter, struct hr_cell *cell,
                                            const struct hr_version *version)
{
    if (hr_limiter_durability(limiter, version) != HR_MEMORY) {
        hr_table_mark_dirty(&limiter->table, cell);
    }
}

/* Marks in the table what was noted, as if there had been no journal. */
void hr_limiter_spill_notes(struct hr_limiter *limiter);

/* What was noted of a cell is not to be saved: it goes, or is another counter's state from now on. True: it was. */
static inline bool hr_limiter_drop_note(struct hr_limiter *limiter, const struct hr_cell *cell)
{
    struct hr_noted *noted = hr_journal_find(&limiter->journal, cell);
    if (noted != NULL) {
        noted->version = 0;
    }
    return noted != NULL;
}

/* The cell's state has been restated, or begun afresh. Its record was made under the old numbers; put back under the
 * new ones it would have run on those all the while, and say too little. So a new one is made, before which nothing
 * reserved is spent. */
void hr_limiter_note_restated(struct hr_limiter *limiter, struct hr_cell *cell, const struct hr_version *version);

/* After that: sets HR_CELL_LOWERED if the new numbers alone may have put the counter above its capacity. */
void hr_limiter_note_lowered(struct hr_cell *cell, const struct hr_version *old, struct hr_version *version,
                             struct hr_context context);

/* Has a cell saved anew whose record is older than the refresh that is going on. */
static inline void hr_limiter_refresh_cell(struct hr_limiter *limiter, struct hr_cell *cell)
{
    const struct hr_refresh *refresh = &limiter->refresh;
    bool is_old = (cell->flags & HR_CELL_STORED) != 0 && (cell->flags & HR_CELL_MARK) != refresh->mark;
    if (refresh->is_going && limiter->sweep_pass == refresh->pass && is_old) {
        hr_table_mark_dirty(&limiter->table, cell);
    }
}

/* The cell's snapshot, with no units ahead. False: the counter's limit is gone, or it is one that keeps nothing of its
 * own. */
bool hr_limiter_snapshot_of(struct hr_limiter *limiter, struct hr_cell *cell, struct hr_context *context,
                            struct hr_counter_snapshot *snapshot);

/* Puts a counter back as its snapshot says, without its units ahead: hr_limiter_restore in two steps. */
HR_MUST enum hr_err hr_limiter_restore_state(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot,
                                             int64_t elapsed_ns, struct hr_context *context, struct hr_cell **ret_cell);

/* Two steps of that. check finds the limit in force and validates the snapshot. decode fills an untouched state, and
 * requires free blocks for a log. */
HR_MUST enum hr_err hr_limiter_check_snapshot(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot,
                                              struct hr_version **ret_version);
void hr_limiter_decode_snapshot(const struct hr_counter_snapshot *snapshot, struct hr_version *version,
                                int64_t elapsed_ns, struct hr_context *context, union hr_state *state);

/* Charges units that may have been spent, at most all that there is, to a cell of the version in force. A log for which
 * there is no block stays as it is. */
void hr_limiter_charge_ahead(struct hr_cell *cell, struct hr_version *version, uint64_t units,
                             struct hr_context *context);

/* Frees idle ones among the next allocations. */
void hr_limiter_sweep_allocations(struct hr_limiter *limiter, uint32_t allocations, struct hr_now now);

/* Moves a cell to a version that may belong to another account. */
static inline void hr_limiter_set_version(struct hr_limiter *limiter, struct hr_cell *cell,
                                          const struct hr_version *version)
{
    hr_held_remove(limiter->budget.held[HR_POOL_COUNTERS], limiter->versions.versions[cell->version].account);
    hr_held_add(limiter->budget.held[HR_POOL_COUNTERS], version->account);
    cell->version = hr_limiter_version_number(limiter, version);
}

/* Takes a cell out of the table, wherever the sweep is: what moves to before it then, it has not seen yet. */
static inline void hr_limiter_erase_cell(struct hr_limiter *limiter, struct hr_cell *cell)
{
    hr_held_remove(limiter->budget.held[HR_POOL_COUNTERS], limiter->versions.versions[cell->version].account);
    const struct hr_cell *next = &limiter->table.cells[limiter->sweep_at];
    hr_usage_forget(&limiter->usage, cell);
    limiter->sweep_at -= hr_table_erase(&limiter->table, cell) > next && next > cell;
}

/* Sweeps the next cells at a settled now. Pointers to cells end. */
void hr_limiter_sweep_cells(struct hr_limiter *limiter, uint64_t cells, struct hr_now now);

/* A touched counter with its allocation. */
static inline struct hr_staked hr_limiter_staked(const struct hr_touched *touched, const struct hr_context *context)
{
    return (struct hr_staked){touched->allocation, &touched->version->cap, &touched->version->rule, touched->state,
                              context};
}

/* Is its allocation all that there is of a counter of this version? Else it has a cell in the table. */
static inline bool hr_limiter_has_no_cell(const struct hr_version *version)
{
    return version->cap.kind == HR_ALLOCATION_SHARE || version->cap.kind == HR_ALLOCATION_ESCROW;
}

/* The name of the lease that a limit gives the request of this serial (lease.h). */
struct hr_id128 hr_limiter_lease_name(const struct hr_limiter *limiter, uint64_t serial,
                                      const struct hr_version *version);

/* The steps of a check, for whoever leaves some of the counters out in between (part.h): touch fills
 * touched_count and `touched` as the request has it at the latest time that was settled; the others go by what stands
 * there then. Errors as for the whole.
 */
HR_MUST enum hr_err hr_limiter_touch(struct hr_limiter *limiter, const struct hr_request *request);
HR_MUST enum hr_err hr_limiter_decide_touched(struct hr_limiter *limiter, const struct hr_request *request,
                                              struct hr_now now, struct hr_decision *ret_decision);

#endif
