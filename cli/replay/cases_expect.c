#include "cli/replay/cases_reader.h"
#include "limiter/decision.h"

const char *hr_want_field_name(const struct hr_case_step *step, enum hr_want_field field)
{
    static const char *const names[] = {
#define X(value, name, kind) name,
        HR_WANT_LIST(X)
#undef X
    };
    return field == HR_WANT_DONE ? hr_op_form(step->op.kind)->result : names[field];
}

enum hr_want_kind hr_want_field_kind(enum hr_want_field field)
{
    static const enum hr_want_kind kinds[] = {
#define X(value, name, kind) kind,
        HR_WANT_LIST(X)
#undef X
    };
    return kinds[field];
}

int64_t hr_want_place(const struct hr_limits_file *limits, struct hr_span name)
{
    for (uint32_t i = 0; i < limits->limit_count; i++) {
        if (hr_span_equal(limits->limits[i].name, name)) {
            return i;
        }
    }
    const struct hr_access_rule *rule = hr_policy_rule(limits->policy, name);
    return rule != NULL ? limits->limit_count + (rule - limits->policy->rules) : HR_WANT_NO_LIMIT;
}

struct hr_span hr_want_name_at(const struct hr_limits_file *limits, int64_t place)
{
    return place < limits->limit_count ? limits->limits[place].name
                                       : limits->policy->rules[place - limits->limit_count].name;
}

static bool read_place(struct hr_cases_reader *r, hr_doc_node node, bool may_be_rule, int64_t *ret_place)
{
    struct hr_span name;
    if (!hr_doc_scalar(r->doc, node, "a limit's name", &name, r->problem)) {
        return false;
    }
    *ret_place = hr_want_place(r->cases->limits, name);
    return (*ret_place != HR_WANT_NO_LIMIT && (may_be_rule || *ret_place < r->cases->limits->limit_count)) ||
           hr_doc_fault(r->doc, node, r->problem, "the limits file has no %s named \"%.*s\"",
                        may_be_rule ? "limit or rule" : "limit", hr_doc_shown(name), name.at);
}

bool hr_cases_read_limit_name(struct hr_cases_reader *r, hr_doc_node node, const struct hr_limit **ret_limit)
{
    int64_t place = 0;
    if (!read_place(r, node, false, &place)) {
        return false;
    }
    *ret_limit = &r->cases->limits->limits[place];
    return true;
}

static bool want_bool(struct hr_cases_reader *r, hr_doc_node node, const char *name, struct hr_want *want)
{
    bool value = false;
    if (!hr_doc_bool(r->doc, node, name, &value, r->problem)) {
        return false;
    }
    want->value = value;
    return true;
}

static bool want_count(struct hr_cases_reader *r, hr_doc_node node, const char *name, struct hr_want *want)
{
    uint64_t value = 0;
    if (!hr_doc_number(r->doc, node, name, HR_ANSWER_MAX, &value, r->problem)) {
        return false;
    }
    want->value = (int64_t)value;
    return true;
}

/* A wait may be one that never ends. */
static bool want_wait(struct hr_cases_reader *r, hr_doc_node node, const char *name, struct hr_want *want)
{
    struct hr_span text = hr_doc_text(r->doc, node);
    if (hr_span_equal(text, HR_SPAN("never")) || hr_span_equal(text, HR_SPAN("-1"))) {
        want->value = HR_NEVER_MS;
        return true;
    }
    return want_count(r, node, name, want);
}

/* The words are in the order of their enum, from the value `first` on. */
static bool want_word(struct hr_cases_reader *r, hr_doc_node node, const struct hr_doc_keys *words, uint32_t first,
                      struct hr_want *want)
{
    uint32_t index = 0;
    if (!hr_doc_choice(r->doc, node, words, &index, r->problem)) {
        return false;
    }
    want->value = first + index;
    return true;
}

static bool read_want(struct hr_cases_reader *r, hr_doc_node node, const char *name, struct hr_want *want)
{
    static const char *const actions[] = {"allow", "delay", "deny"};
    static const char *const reasons[] = {"rule", "challenge", "block"};
    static const char *const modes[] = {"enforce", "shadow"};
    switch (hr_want_field_kind(want->field)) {
    case HR_WANT_BOOL:
        return want_bool(r, node, name, want);
    case HR_WANT_COUNT:
        return want_count(r, node, name, want);
    case HR_WANT_WAIT:
        return want_wait(r, node, name, want);
    case HR_WANT_ACTION:
        return want_word(r, node, &(struct hr_doc_keys){name, COUNT_OF(actions), actions}, HR_ALLOW, want);
    case HR_WANT_MODE:
        return want_word(r, node, &(struct hr_doc_keys){name, COUNT_OF(modes), modes}, HR_ENFORCE, want);
    case HR_WANT_REASON:
        want->value = HR_REASON_NONE;
        return hr_doc_is_null(r->doc, node) ||
               want_word(r, node, &(struct hr_doc_keys){name, COUNT_OF(reasons), reasons}, HR_REASON_RULE, want);
    case HR_WANT_NAME:
        break;
    }
    want->value = HR_WANT_NO_LIMIT;
    return hr_doc_is_null(r->doc, node) || read_place(r, node, true, &want->value);
}

/* The keys that a map of expected values may have. */
struct want_keys {
    const char *what;
    uint32_t count;
    enum hr_want_field fields[8];
};

static const struct want_keys decision_keys = {
    "what is expected of a request",
    8,
    {HR_WANT_ALLOWED, HR_WANT_DOES, HR_WANT_DECIDED_BY, HR_WANT_WHY, HR_WANT_WARNING, HR_WANT_PERCENT, HR_WANT_RETRY,
     HR_WANT_DELAY},
};
static const struct want_keys counts_keys = {
    "what is expected of many requests",
    2,
    {HR_WANT_ALLOWED_COUNT, HR_WANT_DENIED_COUNT},
};
static const struct want_keys op_keys = {"what is expected of this op", 1, {HR_WANT_DONE}};
static const struct want_keys row_keys = {
    "what is expected of a limit",
    7,
    {HR_WANT_ROW_TOUCHED, HR_WANT_ROW_ALLOWED, HR_WANT_ROW_MODE, HR_WANT_ROW_LIMIT, HR_WANT_ROW_REMAINING,
     HR_WANT_ROW_RETRY, HR_WANT_ROW_RESET},
};

static const struct want_keys usage_keys = {"what is expected of a usage", 0, {0}};
static const struct want_keys usage_row_keys = {
    "what is expected of a limit's usage",
    4,
    {HR_WANT_ROW_USED, HR_WANT_ROW_PREVIOUS, HR_WANT_ROW_LIMIT, HR_WANT_ROW_RESET},
};

/* An empty map looks like a check, and checks nothing. */
static bool is_something(struct hr_cases_reader *r, hr_doc_node map, const char *what)
{
    return hr_doc_count(r->doc, map) > 0 || hr_doc_fault(r->doc, map, r->problem, "%s is empty", what);
}

/* Reads a map of expected values behind those the step already has; there is room. Of a decision, *ret_limits becomes
 * the node under `limits`, or 0. */
static bool read_want_map(struct hr_cases_reader *r, hr_doc_node map, const struct want_keys *keys,
                          const struct hr_limit *limit, struct hr_case_step *step, hr_doc_node *ret_limits)
{
    const char *names[COUNT_OF(keys->fields) + 1];
    hr_doc_node values[COUNT_OF(keys->fields) + 1] = {0};
    for (uint32_t i = 0; i < keys->count; i++) {
        names[i] = hr_want_field_name(step, keys->fields[i]);
    }
    names[keys->count] = "limits";
    const struct hr_doc_keys allowed = {keys->what, keys->count + (ret_limits != NULL), names};
    if (!hr_doc_fields(r->doc, map, &allowed, values, r->problem) || !is_something(r, map, keys->what)) {
        return false;
    }
    for (uint32_t i = 0; i < keys->count; i++) {
        struct hr_want want = {.field = keys->fields[i], .limit = limit};
        if (values[i] == 0) {
            continue;
        }
        want.line = hr_doc_line(r->doc, values[i]);
        if (!read_want(r, values[i], names[i], &want)) {
            return false;
        }
        step->wants[step->want_count++] = want;
    }
    if (ret_limits != NULL) {
        *ret_limits = values[keys->count];
    }
    return true;
}

/* At most as many keys come before as there are limits. */
static bool is_first_row(struct hr_cases_reader *r, hr_doc_node rows, hr_doc_node key)
{
    for (hr_doc_node at = hr_doc_first(r->doc, rows); at != key; at = hr_doc_next(r->doc, at)) {
        if (hr_span_equal(hr_doc_text(r->doc, at), hr_doc_text(r->doc, key))) {
            return hr_doc_fault(r->doc, key, r->problem, "this limit is given twice; first on line %u",
                                hr_doc_line(r->doc, at));
        }
    }
    return true;
}

/* `limits:` of an expectation: a limit's name, and what is expected of it, or `untouched`. */
static bool read_rows(struct hr_cases_reader *r, hr_doc_node rows, struct hr_case_step *step)
{
    if (!hr_doc_expect(r->doc, rows, HR_DOC_MAP, "limits", r->problem) || !is_something(r, rows, "limits")) {
        return false;
    }
    for (hr_doc_node key = hr_doc_first(r->doc, rows); key != 0; key = hr_doc_next(r->doc, key)) {
        const struct hr_limit *limit = NULL;
        hr_doc_node value = hr_doc_value(r->doc, key);
        if (!hr_cases_read_limit_name(r, key, &limit) || !is_first_row(r, rows, key)) {
            return false;
        }
        if (hr_span_equal(hr_doc_text(r->doc, value), HR_SPAN("untouched"))) {
            step->wants[step->want_count++] =
                (struct hr_want){HR_WANT_ROW_TOUCHED, limit, false, hr_doc_line(r->doc, value)};
        } else if (!read_want_map(r, value, step->op.kind == HR_OP_USAGE ? &usage_row_keys : &row_keys, limit, step,
                                  NULL)) {
            return false;
        }
    }
    return true;
}

/* An upper bound: each expected value is one node somewhere below. */
static uint32_t want_count_max(const struct hr_doc *doc, hr_doc_node map)
{
    uint32_t count = hr_doc_count(doc, map);
    for (hr_doc_node key = hr_doc_first(doc, map); key != 0; key = hr_doc_next(doc, key)) {
        hr_doc_node value = hr_doc_value(doc, key);
        if (hr_doc_kind(doc, value) == HR_DOC_MAP) {
            count += want_count_max(doc, value);
        }
    }
    return count;
}

bool hr_cases_read_expect(struct hr_cases_reader *r, hr_doc_node expect, struct hr_case_step *step)
{
    if (!hr_doc_expect(r->doc, expect, HR_DOC_MAP, "expect", r->problem)) {
        return false;
    }
    step->wants = hr_cases_allocate(r, expect, want_count_max(r->doc, expect), sizeof(step->wants[0]));
    if (step->wants == NULL) {
        return false;
    }
    bool is_usage = step->op.kind == HR_OP_USAGE;
    if (step->op.kind != HR_OP_CHECK && !is_usage) {
        return read_want_map(r, expect, &op_keys, NULL, step, NULL);
    }
    if (step->times > 1 && !is_usage) {
        return read_want_map(r, expect, &counts_keys, NULL, step, NULL);
    }
    hr_doc_node rows = 0;
    if (!read_want_map(r, expect, is_usage ? &usage_keys : &decision_keys, NULL, step, &rows)) {
        return false;
    }
    return rows == 0 || read_rows(r, rows, step);
}
