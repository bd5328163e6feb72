#include "limiter/policy/terms.h"

#include "base/defect.h"
#include "base/minmax.h"
#include "base/u128.h"

static uint64_t burst_of(const struct hr_terms *terms, const struct hr_limit *limit)
{
    const struct hr_override *override = terms->override == 0 ? NULL : &limit->overrides[terms->override - 1];
    /* A fraction stretches the period, and the rate is then not the number that the burst was written for. */
    bool has_own = override != NULL && !override->is_scaled && !override->is_stretched;
    const struct hr_rule *like = has_own ? &override->rule : &limit->rule;
    return hr_u128_saturate(hr_u128_div_ceil(hr_u128_mul(terms->amount, like->capacity), like->rate), HR_COST_MAX);
}

struct hr_rule hr_terms_numbers(const struct hr_terms *terms, const struct hr_limit *limit)
{
    if (!terms->has_amount || terms->amount == 0) {
        return *hr_terms_rule(terms, limit);
    }
    struct hr_rule rule = limit->rule;
    if (hr_algorithm_is_bucket(rule.algorithm)) {
        rule.rate = terms->amount;
        rule.capacity = burst_of(terms, limit);
    } else {
        rule.capacity = hr_min(terms->amount, hr_rule_capacity_max(&rule));
    }
    return rule;
}

/* Wire format: do not renumber. */
enum {
    HAS_COST = 1,
    HAS_OVERRIDE = 2,
    HAS_ANCHOR_DAY = 4,
    IS_RETRY = 8,
    IS_SHADOW = 16,
    HAS_MAX_WAIT = 32,
    HAS_AMOUNT = 64,
    HAS_OPTIONS = 128
};

static uint8_t flags_of(const struct hr_terms *terms)
{
    return (uint8_t)((terms->has_cost ? HAS_COST : 0) | (terms->override != 0 ? HAS_OVERRIDE : 0) |
                     (terms->anchor_day != 0 ? HAS_ANCHOR_DAY : 0) | (terms->is_retry ? IS_RETRY : 0) |
                     (terms->is_shadow ? IS_SHADOW : 0) | (terms->has_max_wait ? HAS_MAX_WAIT : 0) |
                     (terms->has_amount ? HAS_AMOUNT : 0) | (terms->options != 0 ? HAS_OPTIONS : 0));
}

void hr_terms_write(struct hr_le_writer *out, const struct hr_terms *terms)
{
    hr_le_write_u8(out, flags_of(terms));
    if (terms->has_cost) {
        hr_le_write_u64(out, terms->cost);
    }
    if (terms->override != 0) {
        hr_le_write_u8(out, terms->override);
    }
    if (terms->anchor_day != 0) {
        hr_le_write_u8(out, terms->anchor_day);
    }
    if (terms->has_max_wait) {
        hr_le_write_u32(out, terms->max_wait_ms);
    }
    if (terms->has_amount) {
        hr_le_write_u64(out, terms->amount);
    }
    if (terms->options != 0) {
        hr_le_write_u8(out, terms->options);
    }
}

struct hr_terms hr_terms_read(struct hr_le_reader *in)
{
    uint8_t flags = hr_le_read_u8(in);
    struct hr_terms terms = {.has_cost = (flags & HAS_COST) != 0,
                             .is_retry = (flags & IS_RETRY) != 0,
                             .is_shadow = (flags & IS_SHADOW) != 0,
                             .has_max_wait = (flags & HAS_MAX_WAIT) != 0,
                             .has_amount = (flags & HAS_AMOUNT) != 0};
    terms.cost = terms.has_cost ? hr_le_read_u64(in) : 0;
    terms.override = (flags & HAS_OVERRIDE) != 0 ? hr_le_read_u8(in) : 0;
    terms.anchor_day = (flags & HAS_ANCHOR_DAY) != 0 ? hr_le_read_u8(in) : 0;
    terms.max_wait_ms = terms.has_max_wait ? hr_le_read_u32(in) : 0;
    terms.amount = terms.has_amount ? hr_le_read_u64(in) : 0;
    terms.options = (flags & HAS_OPTIONS) != 0 ? hr_le_read_u8(in) : 0;
    in->failed |= flags != flags_of(&terms) || terms.options > HR_TERM_OPTIONS || terms.cost > HR_COST_MAX ||
                  terms.anchor_day > 31 || terms.amount > HR_COST_MAX;
    if (terms.has_amount && hr_defect(AMOUNT_LOST)) {
        terms.amount = HR_COST_MAX;
    }
    return terms;
}
