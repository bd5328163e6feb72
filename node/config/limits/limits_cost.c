/* A limit's `cost`: a number, {from: ...}, {sum: ...}, or a list of those with conditions. */
#include "node/config/limits/limits_reader.h"

static bool read_sum(struct hr_limits_reader *r, hr_doc_node node, struct hr_cost *cost)
{
    if (!hr_limits_expect_entries(r, node, HR_DOC_MAP, "sum", HR_COST_FACTORS_MAX)) {
        return false;
    }
    cost->from_count = hr_doc_count(r->doc, node);
    struct hr_span *names = hr_limits_take(r, node, cost->from_count, sizeof(*names));
    uint64_t *weights = hr_limits_take(r, node, cost->from_count, sizeof(*weights));
    cost->from = names;
    cost->weights = weights;
    bool is_read = names != NULL && weights != NULL;
    for (hr_doc_node key = hr_doc_first(r->doc, node); is_read && key != 0; key = hr_doc_next(r->doc, key)) {
        is_read = hr_limits_read_attribute(r, key, names++) && hr_limits_expect_first(r, node, key) &&
                  hr_limits_read_amount(r, hr_doc_value(r->doc, key), "a price",
                                        (struct hr_limits_range){0, HR_COST_MAX}, weights++);
    }
    return is_read;
}

static bool read_from(struct hr_limits_reader *r, hr_doc_node node, struct hr_cost *cost)
{
    enum { FROM, SUM, DEFAULT, MAX, KEYS };
    static const char *const names[KEYS] = {"from", "sum", "default", "max"};
    static const struct hr_doc_keys keys = {"a cost", KEYS, names};
    hr_doc_node values[KEYS];
    if (!hr_doc_fields(r->doc, node, &keys, values, r->problem)) {
        return false;
    }
    cost->has_default = values[DEFAULT] != 0;
    if ((values[FROM] == 0) == (values[SUM] == 0)) {
        return hr_limits_fault(r, node, "a cost needs \"from\" or \"sum\"%s", values[SUM] == 0 ? "" : ", but not both");
    }
    return (values[SUM] == 0 || read_sum(r, values[SUM], cost)) &&
           hr_limits_read_attributes(r, values[FROM], "from", HR_COST_FACTORS_MAX, &cost->from, &cost->from_count) &&
           hr_limits_read_amount(r, values[DEFAULT], "default", (struct hr_limits_range){0, HR_COST_MAX},
                                 &cost->default_value) &&
           hr_limits_read_amount(r, values[MAX], "max", (struct hr_limits_range){1, HR_COST_MAX}, &cost->max);
}

static bool read_value(struct hr_limits_reader *r, hr_doc_node node, struct hr_cost *cost)
{
    return hr_doc_kind(r->doc, node) == HR_DOC_MAP
               ? read_from(r, node, cost)
               : hr_limits_read_amount(r, node, "cost", (struct hr_limits_range){0, HR_COST_MAX}, &cost->amount);
}

static bool read_entry(struct hr_limits_reader *r, hr_doc_node node, struct hr_cost *cost)
{
    enum { WHEN, COST, KEYS };
    static const char *const names[KEYS] = {"when", "cost"};
    static const struct hr_doc_keys keys = {"an entry of cost", KEYS, names};
    hr_doc_node values[KEYS];
    return hr_doc_fields(r->doc, node, &keys, values, r->problem) &&
           hr_limits_expect_given(r, node, keys.what, values[COST], "cost") &&
           hr_limits_read_when(r, values[WHEN], "when", &cost->when) && read_value(r, values[COST], cost);
}

bool hr_limits_read_cost(struct hr_limits_reader *r, hr_doc_node node, struct hr_limit *limit)
{
    if (node == 0) {
        return true;
    }
    bool is_list = hr_doc_kind(r->doc, node) == HR_DOC_LIST;
    if (is_list && !hr_limits_expect_entries(r, node, HR_DOC_LIST, "cost", HR_COSTS_MAX)) {
        return false;
    }
    limit->cost_count = (uint16_t)(is_list ? hr_doc_count(r->doc, node) : 1);
    struct hr_cost *costs = hr_limits_take(r, node, limit->cost_count, sizeof(*costs));
    limit->costs = costs;
    if (costs == NULL || !is_list) {
        return costs != NULL && read_value(r, node, costs);
    }
    for (hr_doc_node item = hr_doc_first(r->doc, node); item != 0; item = hr_doc_next(r->doc, item)) {
        if (!read_entry(r, item, costs++)) {
            return false;
        }
    }
    return true;
}
