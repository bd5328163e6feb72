/* Terms: everything that a request and the signals determine for one counter. Terms are sent with the
 * counter's id (decide/part.h), so the owner can decide without the attributes. Zero-filled terms mean the limit as
 * written, at the request's cost.
 *
 * Thread: any. Pure. */
#ifndef HR_LIMITER_POLICY_TERMS_H
#define HR_LIMITER_POLICY_TERMS_H

#include <stdint.h>

#include "base/assert.h"
#include "base/le.h"
#include "limiter/policy/limit.h"

/* How a bucket takes part in waiting (decide/wait.h) and loans (decide/loan.h). On the wire: never renumbered. */
enum hr_term_option {
    HR_TERM_WAITS = 1,       /* the request may wait for tokens */
    HR_TERM_QUEUED = 2,      /* and it is known to be delayed, by this bucket or another */
    HR_TERM_BORROWS = 4,     /* its lender is among the request's counters */
    HR_TERM_LENDS = 8,       /* to another of them */
    HR_TERM_LOAN_ASKED = 16, /* and that one, at another owner, is known to need a loan */
    HR_TERM_CORRECTS = 32, /* it corrects an estimate: a charge in shadow (decide/shadow_log.h), or a bucket's refund */
    HR_TERM_OPTIONS = 63,
};

struct hr_terms {
    uint64_t cost;      /* if has_cost: 0 to HR_COST_MAX; else 0 */
    uint8_t override;   /* 1-based index of the matching override; 0: none */
    uint8_t anchor_day; /* 1 to 31; 0: not given by the request */
    bool has_cost : 1;
    bool is_retry : 1;     /* for a retry budget */
    bool is_shadow : 1;    /* the key is outside the limit's canary */
    bool has_max_wait : 1; /* only for a bucket */
    bool has_amount : 1;   /* not for a strict cap or a retry budget */
    uint8_t options;       /* enum hr_term_option */
    uint32_t max_wait_ms;  /* as in hr_request */
    uint64_t amount;       /* if has_amount: the key's own number (hr_terms_numbers), to HR_COST_MAX; 0 denies all */
};

static inline bool hr_terms_are_plain(const struct hr_terms *terms)
{
    return terms->override == 0 && terms->anchor_day == 0 && terms->options == 0 && !terms->has_cost &&
           !terms->is_retry && !terms->is_shadow && !terms->has_max_wait && !terms->has_amount;
}

static inline uint64_t hr_terms_cost(const struct hr_terms *terms, uint64_t request_cost)
{
    return terms->has_cost ? terms->cost : request_cost;
}

static inline enum hr_mode hr_terms_mode(const struct hr_terms *terms, const struct hr_limit *limit)
{
    return terms->is_shadow ? HR_SHADOW : limit->mode;
}

/* The rule as the limits file has it: the override's, or else the limit's. */
static inline const struct hr_rule *hr_terms_rule(const struct hr_terms *terms, const struct hr_limit *limit)
{
    hr_assert(terms->override <= limit->override_count);
    return terms->override == 0 ? &limit->rule : &limit->overrides[terms->override - 1].rule;
}

/* The rule that applies before any penalty. An amount replaces the number of the rate, quota or slots, and counts per
 * the limit's own period. A bucket's burst keeps its proportion to that number, rounded up. */
struct hr_rule hr_terms_numbers(const struct hr_terms *terms, const struct hr_limit *limit);

static inline bool hr_terms_deny_all(const struct hr_terms *terms, const struct hr_limit *limit)
{
    if (terms->has_amount) {
        return terms->amount == 0;
    }
    return terms->override == 0 ? limit->denies_all : limit->overrides[terms->override - 1].denies_all;
}

/* Wire format: flags u8, then, each only if its flag is set: cost u64, override u8, anchor day u8, max wait u32,
 * amount u64, options u8. Plain terms are one zero byte. The reader fails (base/le.h) on any encoding that the writer
 * cannot produce. */
#define HR_TERMS_BYTES_MAX 24U

void hr_terms_write(struct hr_le_writer *out, const struct hr_terms *terms);
struct hr_terms hr_terms_read(struct hr_le_reader *in);

#endif
