/* Decision: the answer to a request, and the one reducer that derives its verdict from its rows. Pure. */
#ifndef HR_LIMITER_DECISION_H
#define HR_LIMITER_DECISION_H

#include "base/hash.h"
#include "limiter/policy/limit.h"

enum hr_action { HR_ALLOW, HR_DELAY, HR_DENY };

/* The cause of a decision, other than a counter's level. On the wire: never renumbered. */
enum hr_reason { HR_REASON_NONE, HR_REASON_RULE, HR_REASON_CHALLENGE, HR_REASON_BLOCK };

/* How far a figure of `usage` may be from what callers were told. Of two, the greater applies. On the wire: never
 * renumbered. */
enum hr_accuracy { HR_ACCURACY_EXACT, HR_ACCURACY_BRIEF, HR_ACCURACY_PENDING, HR_ACCURACY_LOSS };

static inline const char *hr_accuracy_name(enum hr_accuracy accuracy)
{
    static const char *const names[] = {"exact", "brief", "pending", "loss"};
    return names[accuracy];
}

#define HR_ROW_LEVEL_MASK 7U
static_assert(HR_WARN_LEVELS_MAX <= HR_ROW_LEVEL_MASK, "a row has three bits for a warning level");

/* One limit that the request touched, in a decision or in a reading (adjust/reading.h). */
struct hr_row {
    const struct hr_limit *limit;
    bool allowed;     /* this limit alone would admit */
    bool has_lease;   /* a concurrency limit that granted slots */
    bool wants_share; /* a global cap denies only because this region has less than the whole cap */
    union {
        bool is_shared;  /* a strict cap over several regions: `elsewhere` is set */
        bool is_unknown; /* the same of a reading, which then has only the capacity */
    };
    bool is_shadow;    /* in shadow for this key, whatever the limit's mode: see hr_row_mode */
    bool has_capacity; /* `capacity` replaces the limit's own: see hr_row_capacity */
    union {
        struct {                    /* each level is the number of the limit's warn_levels that are reached */
            uint8_t warning : 3;    /* with the request's cost; 0 unless it admits, or counts that cost in shadow */
            uint8_t reached : 3;    /* without that cost, and without presumed usage */
            uint8_t is_inexact : 1; /* `warning` rests on presumed usage, a penalty or a fallback's view */
        };
        bool lacks_previous; /* of a reading: the count of the last period is not known */
    };
    uint8_t reason;          /* enum hr_reason: a penalty denies */
    struct hr_id128 counter; /* the counter's id */
    uint64_t capacity;
    uint64_t window_ms; /* the period of the capacity, if hr_request.wants_windows; 0 for slots */
    union {
        uint64_t remaining;
        uint64_t used; /* of a reading; may exceed the capacity */
    };
    union {
        uint64_t elsewhere;   /* if is_shared: the part of `remaining` that other regions are believed to hold */
        int64_t loan_wait_ms; /* of a lender (decide/loan.h): until it can lend the cost; may be HR_NEVER_MS */
        uint64_t previous;    /* of a reading: `used` of the last period, if the limit has keep_previous */
    };
    int64_t retry_after_ms; /* 0 if allowed, HR_NEVER_MS if no wait helps */
    int64_t reset_after_ms;
    int64_t more_after_ms; /* of a sliding limit that admits: until `remaining` grows; 0: not known */
    union {
        struct hr_id128 lease;
        int64_t
            denied_reset_ms; /* of a bucket that a hold has slowed: reset_after_ms if it stays charged but is denied */
        struct {
            uint8_t used, previous;
        } accuracy; /* of a reading: enum hr_accuracy. An unknown `previous` counts as exact */
    };
};

/* True if a figure of the reading may differ from what was spent. */
static inline bool hr_row_is_estimate(const struct hr_row *row)
{
    return row->accuracy.used != HR_ACCURACY_EXACT || row->accuracy.previous != HR_ACCURACY_EXACT;
}

struct hr_decision {
    bool allowed;
    bool warning;            /* it is admitted, and an enforced limit warns */
    uint8_t warning_percent; /* the highest level that one warns of, rounded down; else 0 */
    enum hr_action action;
    enum hr_reason reason;
    const struct hr_limit *decided_by; /* the enforced limit that denies, or NULL: see hr_decision_decider */
    struct hr_span rule;               /* for HR_REASON_RULE: the rule's name */
    int64_t retry_after_ms;
    int64_t delay_ms;
    uint32_t row_count;
    struct hr_row rows[HR_TOUCHED_MAX];
};

/* Initializes a row. Every member is named, because gcc would otherwise clear the struct with an instruction that is
 * slow to start. */
static inline void hr_row_init(struct hr_row *row, const struct hr_limit *limit, struct hr_id128 counter, bool allowed)
{
    *row = (struct hr_row){
        .limit = limit,
        .allowed = allowed,
        .has_lease = false,
        .wants_share = false,
        .is_shared = false,
        .is_shadow = false,
        .has_capacity = false,
        .lacks_previous = false, /* and so the levels */
        .reason = HR_REASON_NONE,
        .counter = counter,
        .capacity = 0,
        .window_ms = 0,
        .remaining = 0,
        .elsewhere = 0,
        .retry_after_ms = 0,
        .reset_after_ms = 0,
        .more_after_ms = 0,
        .lease = {0, 0},
    };
}

/* The mode and the `limit` that answers show: after canary, overrides and penalties. */
static inline enum hr_mode hr_row_mode(const struct hr_row *row)
{
    return row->is_shadow ? HR_SHADOW : row->limit->mode;
}

static inline uint64_t hr_row_capacity(const struct hr_row *row)
{
    return row->has_capacity ? row->capacity : row->limit->rule.capacity;
}

/* The level that the key has truly reached, in whole percent of its capacity. 0 if the limit has no such level, as when
 * the owner has other limits. */
static inline uint8_t hr_row_warning_percent(const struct hr_row *row)
{
    const uint32_t level = row->is_inexact ? row->reached : row->warning;
    if (level == 0 || level > row->limit->warn_count) {
        return 0;
    }
    const uint64_t value = row->limit->warn_levels[level - 1];
    if (!row->limit->has_warn_left) {
        return (uint8_t)(value / (HR_PPM / 100));
    }
    const uint64_t capacity = hr_row_capacity(row);
    return (uint8_t)(value < capacity ? (capacity - value) * 100 / capacity : 0);
}

/* True if the row has a window, over which its units return one by one. */
static inline bool hr_row_refills(const struct hr_row *row)
{
    return row->window_ms != 0 && hr_algorithm_is_bucket(row->limit->rule.algorithm);
}

/* True if a loose cap denies only because of usage that is presumed for silent regions. */
static inline bool hr_row_is_presumed(const struct hr_row *row)
{
    return row->wants_share && hr_limit_is_loose(row->limit);
}

/* True if that holds for every limit that denies the request. Its answer is then marked as degraded. */
static inline bool hr_decision_is_presumed(const struct hr_decision *decision)
{
    bool is = decision->decided_by != NULL;
    for (uint32_t i = 0; is && i < decision->row_count; i++) {
        const struct hr_row *row = &decision->rows[i];
        is = row->allowed || hr_row_is_presumed(row) || hr_row_mode(row) == HR_SHADOW;
    }
    return is;
}

/* The decided_by field of an answer: the name of the rule or limit, or empty. */
static inline struct hr_span hr_decision_decider(const struct hr_decision *decision)
{
    if (decision->reason == HR_REASON_RULE) {
        return decision->rule;
    }
    return decision->decided_by != NULL ? decision->decided_by->name : HR_SPAN("");
}

/* NULL for HR_REASON_NONE. */
static inline const char *hr_reason_name(enum hr_reason reason)
{
    static const char *const names[] = {
        [HR_REASON_RULE] = "rule", [HR_REASON_CHALLENGE] = "challenge", [HR_REASON_BLOCK] = "block"};
    return names[reason];
}

/* Sets the verdict from the rows, which are in the file's order. The first enforced limit that denies decides, but a
 * block takes precedence over a challenge, a challenge over a plain denial, and that over a presumed one. The wait is
 * the longest of all denials. delay_ms is the longest delay of an enforced limit; it applies only if none denies. */
static inline void hr_decision_reduce(struct hr_decision *decision, int64_t delay_ms)
{
    const struct hr_row *denier = NULL;
    int64_t wait_ms = 0;
    bool warning = false;
    uint8_t percent = 0;
    for (uint32_t i = 0; i < decision->row_count; i++) {
        const struct hr_row *row = &decision->rows[i];
        if ((row->allowed && !row->warning) || hr_row_mode(row) == HR_SHADOW) {
            continue;
        }
        if (row->allowed) {
            warning = true;
            if (hr_row_warning_percent(row) > percent) {
                percent = hr_row_warning_percent(row);
            }
            continue;
        }
        bool precedes =
            denier == NULL || row->reason > denier->reason || (hr_row_is_presumed(denier) && !hr_row_is_presumed(row));
        if (precedes) {
            denier = row;
        }
        if (wait_ms != HR_NEVER_MS && (row->retry_after_ms == HR_NEVER_MS || row->retry_after_ms > wait_ms)) {
            wait_ms = row->retry_after_ms;
        }
    }
    decision->allowed = denier == NULL;
    decision->warning = denier == NULL && warning;
    decision->warning_percent = denier == NULL ? percent : 0;
    decision->reason = denier == NULL ? HR_REASON_NONE : (enum hr_reason)denier->reason;
    decision->decided_by = denier == NULL ? NULL : denier->limit;
    decision->retry_after_ms = wait_ms;
    decision->delay_ms = denier == NULL ? delay_ms : 0;
    decision->action = denier != NULL ? HR_DENY : delay_ms > 0 ? HR_DELAY : HR_ALLOW;
}

/* The verdict of an entry of `rules`. It has no rows. wait_ms is 0 if it allows. */
static inline void hr_decision_by_rule(struct hr_decision *decision, struct hr_span name, bool allowed, int64_t wait_ms)
{
    decision->row_count = 0;
    hr_decision_reduce(decision, 0);
    decision->allowed = allowed;
    decision->action = allowed ? HR_ALLOW : HR_DENY;
    decision->reason = HR_REASON_RULE;
    decision->rule = name;
    decision->retry_after_ms = wait_ms;
}

#endif
