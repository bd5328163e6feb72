/* Model: one counter as the page of limits defines it, and no more: what an independent checker keeps, to hold the
 * answers of a node against. It shares no code with the limiter and none of its tricks: a bucket is a debt that drains
 * (Lindley's recursion, whose value is the most that any interval up to now has had too much), a log is a list.
 *
 * Time is the deciding node's own, both clocks. Thread: one at a time. Memory: heap, for lists alone. */
#ifndef HR_CHAOS_CHECK_MODEL_H
#define HR_CHAOS_CHECK_MODEL_H

#include <stdint.h>

#include "base/err.h"
#include "base/hash.h"
#include "base/u128.h"
#include "base/units.h"
#include "limiter/adjust/adjust.h"
#include "limiter/policy/limit.h"

/* One entry of a sliding log, or one lease. */
struct hr_model_entry {
    hr_ns at; /* when it came; a lease: when it ends */
    uint64_t cost;
    struct hr_id128 lease;
};

/* What a counter has spent, by the form of its rule. */
struct hr_model {
    union {
        struct {
            struct hr_u128 debt;  /* cost times period, less what has drained */
            struct hr_u128 worst; /* what it may be at most, since a crash: no more again once both are 0, or full */
            hr_ns at;             /* as of then */
            hr_ns waited_until, followed_until; /* when the last delayed call is made; the last with one behind it */
        } bucket;
        struct {
            int64_t index; /* which window */
            uint64_t previous, current;
        } window;
        struct {
            hr_ns end;
            uint64_t used;
            bool is_vague; /* the node may have opened its window at another time */
        } first_use;
        struct {
            int64_t first, last; /* numbers of the periods that it may stand in; but after a step of the clock, one */
            uint64_t used;       /* in all of them */
            int64_t first_end_s;
        } quota;
        struct {
            struct hr_model_entry *list;
            uint64_t held;               /* the sum of their costs */
            uint32_t first, count, room; /* list[first, first + count) */
        } list;
    };
    int64_t settled_from; /* the first window, period or instant in which no doubted charge counts */
};

/* Zero-filled it is untouched. */
void hr_model_deinit(struct hr_model *model, const struct hr_rule *rule);

/* To now: first of all, before each of the others. */
void hr_model_advance(struct hr_model *model, const struct hr_rule *rule, struct hr_now now);

/* A quota's wall clock has shown `latest` once, and was stepped back since: a counter may stand in any period up to
 * that one, and in each it may be spent once. No-op for other rules. */
void hr_model_loosen(struct hr_model *model, const struct hr_rule *rule, struct hr_wall latest);

/* The node may have charged more than the model by now. A bucket's debt may then be anything up to a full one. A
 * window, log or quota is in doubt for as long as a charge of this instant counts. No-op for leases. */
void hr_model_doubt(struct hr_model *model, const struct hr_rule *rule, struct hr_now now);

/* A bucket may have been charged so many units more, also beyond its capacity. No-op for other rules. */
void hr_model_may_owe(struct hr_model *model, const struct hr_rule *rule, uint64_t units);

/* A first-use window that was opened at `since` or later may be opened again with its units, and so end later. No-op
 * for other rules. */
void hr_model_may_reopen(struct hr_model *model, const struct hr_rule *rule, hr_ns since, struct hr_now now);

/* True if no doubt is left. */
bool hr_model_is_settled(const struct hr_model *model, const struct hr_rule *rule, struct hr_now now);

/* A cost of 0 has room unless the counter is in debt. It always fits. */
bool hr_model_has_room(const struct hr_model *model, const struct hr_rule *rule, uint64_t cost, struct hr_now now);
bool hr_model_fits(const struct hr_model *model, const struct hr_rule *rule, uint64_t cost, struct hr_now now);

/* Whether it fits or not. The lease is that of a concurrency limit. HR_E_MEMORY. */
HR_MUST enum hr_err hr_model_charge(struct hr_model *model, const struct hr_rule *rule, uint64_t cost,
                                    struct hr_now now, struct hr_id128 lease);

/* What a charge, a refund without an age, or a reset does to a rate or a quota. HR_E_MEMORY, for a charge. */
enum hr_err hr_model_adjust(struct hr_model *model, const struct hr_rule *rule, enum hr_adjust_kind kind, uint64_t cost,
                            struct hr_now now);

/* After the charge of a bucket's call that is made at `until`. */
void hr_model_note_wait(struct hr_model *model, hr_ns until);

/* Raises a bucket's debt to so many units. No-op for other rules. */
void hr_model_owe_at_least(struct hr_model *model, const struct hr_rule *rule, uint64_t units);

/* As if a request had never been charged, or as little more than that as can be told. */
void hr_model_forgive(struct hr_model *model, const struct hr_rule *rule, uint64_t cost, struct hr_id128 lease);

/* False: there is no such lease. */
bool hr_model_release(struct hr_model *model, struct hr_id128 lease);

uint64_t hr_model_remaining(const struct hr_model *model, const struct hr_rule *rule, struct hr_now now);

/* How long what was spent counts at most, where nothing more is spent; INT64_MAX: there is no such time. */
hr_ns hr_model_drain_ns(const struct hr_rule *rule);

#endif
