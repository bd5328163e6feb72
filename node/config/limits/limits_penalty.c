/* A limit's `penalty` and its steps. */
#include "node/config/limits/limits_reader.h"

#define WITHIN_DEFAULT_NS (600 * (uint64_t)HR_NS_PER_S)

static bool read_reduction(struct hr_limits_reader *r, hr_doc_node node, const struct hr_limit *limit,
                           struct hr_penalty_step *step)
{
    if (step->action != HR_PENALTY_REDUCE) {
        return node == 0 || hr_limits_fault(r, node, "to needs \"do: reduce\"");
    }
    if (hr_algorithm_has_twin(limit->rule.algorithm)) {
        return hr_limits_fault(r, node, "a retry_budget cannot be reduced; use challenge or block");
    }
    return hr_limits_read_percent(r, node, "to", HR_PPM, &step->to_ppm) &&
           ((step->to_ppm > 0 && step->to_ppm < HR_PPM) ||
            hr_limits_fault(r, node, "to must be above 0%% and below 100%%; to deny everything use \"do: block\""));
}

/* strikes_before: `after` of the step before, or 0. */
static bool read_step(struct hr_limits_reader *r, hr_doc_node node, const struct hr_limit *limit,
                      uint32_t strikes_before, struct hr_penalty_step *step)
{
    enum { AFTER, DO, TO, FOR, KEYS };
    static const char *const names[KEYS] = {"after", "do", "to", "for"};
    static const char *const actions[] = {
        [HR_PENALTY_REDUCE] = "reduce", [HR_PENALTY_CHALLENGE] = "challenge", [HR_PENALTY_BLOCK] = "block"};
    static const struct hr_doc_keys keys = {"a step", KEYS, names}, words = {"do", HR_COUNT_OF(actions), actions};
    hr_doc_node values[KEYS];
    uint64_t after = 0;
    uint32_t action = 0;
    if (!hr_doc_fields(r->doc, node, &keys, values, r->problem) ||
        !hr_limits_expect_given(r, node, keys.what, values[AFTER], "after") ||
        !hr_limits_expect_given(r, node, keys.what, values[DO], "do") ||
        !hr_limits_expect_given(r, node, keys.what, values[FOR], "for") ||
        !hr_limits_read_amount(r, values[AFTER], "after", (struct hr_limits_range){1, HR_STRIKES_MAX}, &after) ||
        !hr_limits_read_word(r, values[DO], &words, &action) ||
        !hr_limits_read_duration(r, values[FOR], "for", &step->for_ns)) {
        return false;
    }
    step->after = (uint32_t)after;
    step->action = (enum hr_penalty_action)action;
    if (step->after <= strikes_before) {
        return hr_limits_fault(r, values[AFTER], "steps must be in rising order: after must be above %u",
                               strikes_before);
    }
    return (step->action != HR_PENALTY_REDUCE || hr_limits_expect_given(r, node, "reduce", values[TO], "to")) &&
           read_reduction(r, values[TO], limit, step);
}

bool hr_limits_read_penalty(struct hr_limits_reader *r, hr_doc_node node, struct hr_limit *limit)
{
    enum { WITHIN, ON_STATUS, STEPS, KEYS };
    static const char *const names[KEYS] = {"within", "on_status", "steps"};
    static const struct hr_doc_keys keys = {"penalty", KEYS, names};
    hr_doc_node values[KEYS];
    struct hr_penalty *penalty = node == 0 ? NULL : hr_limits_take(r, node, 1, sizeof(*penalty));
    if (penalty == NULL) {
        return node == 0;
    }
    limit->penalty = penalty;
    penalty->within_ns = WITHIN_DEFAULT_NS;
    if (!hr_doc_fields(r->doc, node, &keys, values, r->problem) ||
        !hr_limits_read_duration(r, values[WITHIN], "within", &penalty->within_ns) ||
        !hr_limits_read_statuses(r, values[ON_STATUS], "on_status", &penalty->on_status) ||
        !hr_limits_expect_given(r, node, keys.what, values[STEPS], "steps") ||
        !hr_limits_expect_entries(r, values[STEPS], HR_DOC_LIST, "steps", HR_PENALTY_STEPS_MAX)) {
        return false;
    }
    uint32_t strikes = 0;
    for (hr_doc_node item = hr_doc_first(r->doc, values[STEPS]); item != 0; item = hr_doc_next(r->doc, item)) {
        struct hr_penalty_step *step = &penalty->steps[penalty->step_count++];
        if (!read_step(r, item, limit, strikes, step)) {
            return false;
        }
        strikes = step->after;
    }
    return true;
}
