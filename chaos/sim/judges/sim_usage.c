#include "chaos/sim/judges/sim_usage.h"

#include "chaos/sim/judges/sim_reserved.h"
#include "chaos/sim/state/sim_query.h"
#include "limiter/memory/estimates.h"
#include "rpc/msgpack/pairs.h"

#define INCIDENTS_MAX (HR_SIM_REGIONS_MAX * HR_CAUSES * (HR_INCIDENTS_KEPT + 1))

static const struct hr_limit *limit_of(const struct hr_sim *sim, const struct hr_sim_touch *touch)
{
    return &sim->universe->limits->limits[touch->limit];
}

/* The brief incidents that a running node lists for the regions from `first` to before `end`. */
static struct hr_ledger_incidents list_incidents(const struct hr_sim_member *member, uint32_t first, uint32_t end,
                                                 struct hr_incident all[INCIDENTS_MAX])
{
    const struct hr_marks *marks = hr_limiter_estimates(hr_shard_limiter(hr_core_shard(member->node.core)))->marks;
    struct hr_incident incident;
    uint32_t count = 0;
    for (uint32_t i = first; i < end; i++) {
        const uint64_t region = hr_estimates_region_of(hr_span_of(hr_sim_region_name(i)));
        for (enum hr_cause cause = 0; cause < HR_CAUSES; cause++) {
            if (hr_cause_class(cause) != HR_ACCURACY_BRIEF) {
                continue;
            }
            for (uint32_t cursor = 0; hr_incidents_next(marks, region, cause, &cursor, &incident);) {
                all[count++] = incident;
            }
        }
    }
    return (struct hr_ledger_incidents){all, count};
}

void hr_sim_judge_incidents(struct hr_sim *sim)
{
    struct hr_incident all[INCIDENTS_MAX];
    for (const struct hr_sim_member *member = sim->members; member < sim->members + sim->node_count; member++) {
        if (hr_sim_node_is_up(&member->node)) {
            hr_ledger_judge_incidents(sim->ledger.book, member->region,
                                      list_incidents(member, member->region, member->region + 1, all), sim->at);
        }
    }
}

/* A mark without a known class promises nothing. */
static enum hr_accuracy read_accuracy(struct hr_span row, struct hr_span key)
{
    struct hr_span name;
    bool is_estimate = false;
    if (hr_unpack_flag(row, HR_SPAN("estimate"), &is_estimate) != HR_OK || !is_estimate) {
        return HR_ACCURACY_EXACT;
    }
    const bool has_name = hr_unpack_word(row, key, &name) == HR_OK;
    for (enum hr_accuracy accuracy = 0; has_name && accuracy < HR_ACCURACY_LOSS; accuracy++) {
        if (hr_span_equal(name, hr_span_of(hr_accuracy_name(accuracy)))) {
            return accuracy;
        }
    }
    return HR_ACCURACY_LOSS;
}

/* False: the answer has no figure for that limit. */
static bool read_usage(struct hr_span result, struct hr_span name, struct hr_ledger_usage *ret_usage)
{
    struct hr_unpacker rows = {hr_pairs_find(result, HR_SPAN("limits"))};
    struct hr_span row, own;
    uint32_t count = 0;
    int64_t used = 0, previous = 0;
    bool is_read = hr_unpack_array(&rows, &count) == HR_OK;
    while (is_read && count-- > 0) {
        is_read = hr_unpack_skip(&rows, &row) == HR_OK && hr_unpack_word(row, HR_SPAN("name"), &own) == HR_OK;
        if (is_read && hr_span_equal(own, name) && hr_unpack_number(row, HR_SPAN("used"), &used) == HR_OK) {
            ret_usage->has_previous = hr_unpack_number(row, HR_SPAN("previous"), &previous) == HR_OK;
            ret_usage->accuracy = read_accuracy(row, HR_SPAN("accuracy"));
            ret_usage->previous_accuracy = read_accuracy(row, HR_SPAN("previous_accuracy"));
            ret_usage->used = (uint64_t)used;
            ret_usage->previous = (uint64_t)previous;
            return true;
        }
    }
    return false;
}

/* A loose cap depends on all regions. */
static void judge_row(struct hr_sim *sim, const struct hr_bounds_query *query, const struct hr_sim_touch *touch,
                      const struct hr_ledger_usage *usage)
{
    const struct hr_sim_shape shape = sim->options->shape;
    const bool is_loose = sim->bounds != NULL && hr_limit_is_loose(limit_of(sim, touch));
    const uint32_t first = is_loose ? 0 : query->region, end = is_loose ? shape.regions : query->region + 1;
    struct hr_incident all[INCIDENTS_MAX];
    struct hr_ledger_audit audit = {.incidents = list_incidents(&sim->members[query->node], first, end, all)};
    for (uint32_t i = first * shape.nodes; i < end * shape.nodes; i++) {
        audit.has_absent_node |= !hr_sim_node_is_up(&sim->members[i].node);
    }
    hr_ledger_judge_usage(sim->ledger.book, query, touch, usage, &audit);
}

void hr_sim_judge_usage(struct hr_sim *sim, const struct hr_sim_query *ask, const struct hr_span *result)
{
    const struct hr_bounds_query query = hr_sim_query_of(sim, ask);
    for (uint32_t i = 0; i < query.shape->touch_count; i++) {
        const struct hr_limit *limit = limit_of(sim, &query.shape->touches[i]);
        struct hr_ledger_usage usage;
        uint8_t *billed_in = &sim->ledger.billed_in[query.shape->touches[i].counter];
        if (!hr_ledger_has_bill(sim->ledger.book, limit) || (*billed_in >> query.region & 1) != 0) {
            continue;
        }
        *billed_in |= (uint8_t)(1U << query.region);
        if (result != NULL && read_usage(*result, limit->name, &usage)) {
            judge_row(sim, &query, &query.shape->touches[i], &usage);
            hr_stored_judge_usage(sim->stored.checker, &query, &query.shape->touches[i], usage.used);
            hr_sim_reserved_usage(sim, &query, &query.shape->touches[i], usage.used);
        } else {
            hr_checker_note(sim->checker, HR_CHECK_HEALS, false, sim->at, "%s cannot tell the usage of %.*s",
                            sim->members[ask->node].name, (int)limit->name.bytes, limit->name.at);
        }
    }
}
