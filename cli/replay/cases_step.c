#include <stdio.h>

#include "cli/replay/cases_reader.h"
#include "node/text/attribute_text.h"
#include "node/text/time_text.h"

static bool read_attribute(struct hr_cases_reader *r, hr_doc_node key, struct hr_case_step *step, uint32_t index)
{
    struct hr_attribute *attribute = &step->attributes[index];
    attribute->name = hr_doc_text(r->doc, key);
    if (!hr_attribute_name_is_valid(attribute->name)) {
        return hr_doc_fault(r->doc, key, r->problem, "an attribute's name must be 1 to %d of A-Z, a-z, 0-9, _ . -",
                            HR_ATTRIBUTE_NAME_BYTES_MAX);
    }
    hr_doc_node value = hr_doc_value(r->doc, key);
    if (!hr_doc_scalar(r->doc, value, "an attribute's value", &attribute->value, r->problem)) {
        return false;
    }
    if (attribute->value.bytes > HR_ATTRIBUTE_VALUE_BYTES_MAX) {
        if (step->long_values == NULL) {
            step->long_values = hr_cases_allocate(r, value, HR_ATTRIBUTES_MAX, sizeof(step->long_values[0]));
        }
        if (step->long_values == NULL) {
            return false;
        }
        attribute->value = hr_attribute_shorten(attribute->name, attribute->value, step->long_values[index]);
    }
    return hr_attribute_value_is_valid(attribute->value) ||
           hr_doc_fault(r->doc, value, r->problem, "an attribute's value must be UTF-8 without NUL");
}

/* For a problem whose words are there already. */
static bool fault_at(struct hr_cases_reader *r, hr_doc_node node)
{
    hr_doc_where(r->doc, node, r->problem);
    return false;
}

static bool read_attributes(struct hr_cases_reader *r, hr_doc_node map, struct hr_case_step *step,
                            struct hr_op_value *out)
{
    if (!hr_doc_expect(r->doc, map, HR_DOC_MAP, "attributes", r->problem)) {
        return false;
    }
    if (!hr_op_check_pair_count(hr_doc_count(r->doc, map), r->problem)) {
        return fault_at(r, map);
    }
    out->pairs = step->attributes = hr_cases_allocate(r, map, hr_doc_count(r->doc, map), sizeof(step->attributes[0]));
    if (step->attributes == NULL) {
        return false;
    }
    for (hr_doc_node key = hr_doc_first(r->doc, map); key != 0; key = hr_doc_next(r->doc, key)) {
        if (hr_doc_is_null(r->doc, hr_doc_value(r->doc, key))) {
            continue;
        }
        if (!read_attribute(r, key, step, out->count)) {
            return false;
        }
        for (uint32_t i = 0; i < out->count; i++) {
            if (hr_span_equal(out->pairs[i].name, out->pairs[out->count].name)) {
                return hr_doc_fault(r->doc, key, r->problem, "the attribute is given twice");
            }
        }
        out->count++;
    }
    return true;
}

/* A list of 1 to max texts, or one by itself. */
static bool read_texts(struct hr_cases_reader *r, enum hr_op_field field, hr_doc_node node, struct hr_case_step *step,
                       struct hr_op_value *out)
{
    const struct hr_op_field_spec *spec = &hr_op_fields[field];
    const struct hr_limit *limit = NULL;
    bool is_list = hr_doc_kind(r->doc, node) == HR_DOC_LIST;
    out->count = is_list ? hr_doc_count(r->doc, node) : 1;
    if (out->count < 1 || out->count > spec->max) {
        return hr_doc_fault(r->doc, node, r->problem, "%s must hold 1 to %u entries", spec->name, (unsigned)spec->max);
    }
    out->texts = step->texts = hr_cases_allocate(r, node, out->count, sizeof(step->texts[0]));
    hr_doc_node item = is_list ? hr_doc_first(r->doc, node) : node;
    for (uint32_t i = 0; i < out->count; i++, item = hr_doc_next(r->doc, item)) {
        if (step->texts == NULL || !hr_doc_scalar(r->doc, item, spec->name, &step->texts[i], r->problem) ||
            (field == HR_FIELD_LIMITS && !hr_cases_read_limit_name(r, item, &limit))) {
            return false;
        }
    }
    return true;
}

/* Anything but a map of the right size is passed on as an empty one. */
static bool read_amounts(struct hr_cases_reader *r, uint32_t max, hr_doc_node map, struct hr_case_step *step,
                         struct hr_op_value *out)
{
    bool is_map = hr_doc_kind(r->doc, map) == HR_DOC_MAP && hr_doc_count(r->doc, map) <= max;
    out->amounts = step->amounts = hr_cases_allocate(r, map, max, sizeof(step->amounts[0]));
    bool good = step->amounts != NULL;
    for (hr_doc_node key = is_map ? hr_doc_first(r->doc, map) : 0; good && key != 0; key = hr_doc_next(r->doc, key)) {
        struct hr_key_cost *amount = &step->amounts[out->count++];
        amount->attribute = hr_doc_text(r->doc, key);
        good = hr_doc_number(r->doc, hr_doc_value(r->doc, key), "an actual amount", HR_COST_MAX, &amount->cost,
                             r->problem);
    }
    return good;
}

static bool read_value(struct hr_cases_reader *r, enum hr_op_field field, hr_doc_node node, struct hr_case_step *step,
                       struct hr_op_value *out)
{
    const struct hr_op_field_spec *spec = &hr_op_fields[field];
    switch ((unsigned)spec->type) {
    case HR_OP_PAIRS:
        return read_attributes(r, node, step, out);
    case HR_OP_NUMBER:
        return hr_doc_number(r->doc, node, spec->name, spec->max, &out->number, r->problem);
    case HR_OP_FLAG:
        return hr_doc_bool(r->doc, node, spec->name, &out->flag, r->problem);
    case HR_OP_AMOUNTS:
        return read_amounts(r, HR_ATTRIBUTES_MAX, node, step, out);
    case HR_OP_TEXTS:
        return read_texts(r, field, node, step, out);
    default:
        return hr_doc_scalar(r->doc, node, spec->name, &out->text, r->problem);
    }
}

static bool read_field(struct hr_cases_reader *r, enum hr_op_field field, hr_doc_node node, struct hr_case_step *step)
{
    struct hr_op_value value = {0};
    return read_value(r, field, node, step, &value) &&
           (hr_op_set(&step->op, field, &value, r->problem) || fault_at(r, node));
}

/* The keys of a step are the fields of an op, and these. `release` and `renew` stand for an op and its line. */
enum { AT = HR_FIELD_LINE, LABEL, OP, TIMES, RELEASE, RENEW, EXPECT, STEP_KEYS };
static const char *const own_names[] = {"at", "label", "op", "times", "release", "renew", "expect"};
static_assert(HR_FIELD_LINE + 1 == HR_FIELD_COUNT, "every field but the last is a key of a step");

static bool read_keys(struct hr_cases_reader *r, hr_doc_node map, hr_doc_node ret_values[STEP_KEYS])
{
    const char *names[STEP_KEYS];
    for (unsigned i = 0; i < STEP_KEYS; i++) {
        names[i] = i < AT ? hr_op_fields[i].name : own_names[i - AT];
    }
    return hr_doc_fields(r->doc, map, &(struct hr_doc_keys){"a step", STEP_KEYS, names}, ret_values, r->problem);
}

/* Where the step stands: after the one above, which is also what it defaults to. */
static bool read_at(struct hr_cases_reader *r, hr_doc_node at, const struct hr_case_test *test,
                    struct hr_case_step *step)
{
    int64_t above_us = test->step_count > 0 ? test->steps[test->step_count - 1].op.at_us : test->start_us;
    struct hr_span text;
    int64_t offset_us = 0;
    step->op.at_us = above_us;
    if (at == 0) {
        return true;
    }
    if (!hr_doc_scalar(r->doc, at, "at", &text, r->problem)) {
        return false;
    }
    if (hr_duration_parse(text, &offset_us) && offset_us <= HR_OP_AT_US_MAX - test->start_us) {
        step->op.at_us = test->start_us + offset_us;
    } else if (!hr_instant_parse(text, &step->op.at_us)) {
        return hr_doc_fault(r->doc, at, r->problem,
                            "at must be the time since the test's start, such as 1.5s, 250ms or 2h, "
                            "or an instant such as 2024-02-15T00:00:00Z");
    }
    return step->op.at_us >= above_us ||
           hr_doc_fault(r->doc, at, r->problem, "at must not be before the step above, or the test's start");
}

/* A label may not look like a number, which is how a step without one is named. */
static bool read_label(struct hr_cases_reader *r, hr_doc_node label, const struct hr_case_test *test,
                       struct hr_case_step *step)
{
    if (label == 0) {
        return true;
    }
    if (!hr_doc_scalar(r->doc, label, "label", &step->label, r->problem)) {
        return false;
    }
    if (step->label.bytes == 0 || (step->label.at[0] >= '0' && step->label.at[0] <= '9')) {
        return hr_doc_fault(r->doc, label, r->problem, "label must be a word that does not begin with a digit");
    }
    for (uint32_t i = 0; i < test->step_count; i++) {
        if (hr_span_equal(test->steps[i].label, step->label)) {
            return hr_doc_fault(r->doc, label, r->problem, "another step has this label");
        }
    }
    return true;
}

/* The step above that has this label, or this number, from 1. */
static uint32_t find_step(const struct hr_case_test *test, struct hr_span name)
{
    for (uint32_t i = 0; name.bytes > 0 && i < test->step_count; i++) {
        char number[16];
        (void)snprintf(number, sizeof(number), "%u", i + 1);
        if (hr_span_equal(test->steps[i].label, name) || hr_span_equal(hr_span_of(number), name)) {
            return i;
        }
    }
    return HR_CASE_NO_STEP;
}

static bool read_lease_step(struct hr_cases_reader *r, const hr_doc_node *values, const struct hr_case_test *test,
                            struct hr_case_step *step)
{
    unsigned own = values[RELEASE] != 0 ? RELEASE : RENEW;
    const char *key = own_names[own - AT];
    for (unsigned i = 0; i < STEP_KEYS; i++) {
        if (values[i] != 0 && i != own && i != AT && i != LABEL && i != EXPECT) {
            return hr_doc_fault(r->doc, values[i], r->problem, "a step with %s has no %s", key,
                                i < AT ? hr_op_fields[i].name : own_names[i - AT]);
        }
    }
    struct hr_span name;
    if (!hr_doc_scalar(r->doc, values[own], key, &name, r->problem)) {
        return false;
    }
    step->op.kind = own == RELEASE ? HR_OP_RELEASE : HR_OP_RENEW;
    step->lease_step = find_step(test, name);
    return (step->lease_step != HR_CASE_NO_STEP && test->steps[step->lease_step].op.kind == HR_OP_CHECK) ||
           hr_doc_fault(r->doc, values[own], r->problem, "%s must be the label, or the number, of a request step above",
                        key);
}

static bool read_kind(struct hr_cases_reader *r, hr_doc_node node, struct hr_op *op)
{
    if (!hr_op_kind_parse(hr_doc_text(r->doc, node), &op->kind, r->problem)) {
        return fault_at(r, node);
    }
    return (op->kind != HR_OP_RELEASE && op->kind != HR_OP_RENEW) ||
           hr_doc_fault(r->doc, node, r->problem, "write this step as {%s: LABEL}", hr_op_form(op->kind)->name);
}

static bool read_times(struct hr_cases_reader *r, hr_doc_node node, struct hr_case_step *step)
{
    uint64_t times = 0;
    if (!hr_doc_number(r->doc, node, "times", HR_CASE_TIMES_MAX, &times, r->problem)) {
        return false;
    }
    step->times = (uint32_t)times;
    return times > 0 || hr_doc_fault(r->doc, node, r->problem, "times must be 1 or more");
}

static bool read_op(struct hr_cases_reader *r, hr_doc_node map, const hr_doc_node *values, struct hr_case_step *step)
{
    enum hr_op_field wrong;
    unsigned fields = 0;
    for (unsigned i = 0; i < AT; i++) {
        fields |= values[i] != 0 ? 1U << i : 0;
    }
    if (values[OP] != 0 && !read_kind(r, values[OP], &step->op)) {
        return false;
    }
    if (!hr_op_has_form(step->op.kind, fields, &wrong, r->problem)) {
        return fault_at(r, values[wrong] != 0 ? values[wrong] : map);
    }
    for (unsigned i = 0; i < AT; i++) {
        if (values[i] != 0 && !read_field(r, (enum hr_op_field)i, values[i], step)) {
            return false;
        }
    }
    return values[TIMES] == 0 || read_times(r, values[TIMES], step);
}

bool hr_cases_read_step(struct hr_cases_reader *r, hr_doc_node map, struct hr_case_test *test)
{
    struct hr_case_step *step = &test->steps[test->step_count];
    hr_doc_node values[STEP_KEYS];
    *step = (struct hr_case_step){.line = hr_doc_line(r->doc, map), .times = 1, .op.request.cost = 1};
    if (!read_keys(r, map, values) || !read_at(r, values[AT], test, step) ||
        !read_label(r, values[LABEL], test, step)) {
        return false;
    }
    bool has_lease = values[RELEASE] != 0 || values[RENEW] != 0;
    bool good = has_lease ? read_lease_step(r, values, test, step) : read_op(r, map, values, step);
    return good && (values[EXPECT] == 0 || hr_cases_read_expect(r, values[EXPECT], step));
}
