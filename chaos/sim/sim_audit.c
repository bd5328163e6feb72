/* The audit after a run. Once the cluster is at rest, every counter that was asked is read in every region: by a peek,
 * and a quota also by `usage`. The ledger judges both. */
#include "chaos/sim/sim_state.h"
#include "rpc/msgpack/pairs.h"

#define QUIET_NS (12 * HR_NS_PER_S)     /* since the last fault or step of the operator */
#define FAR_QUIET_NS (30 * HR_NS_PER_S) /* with loose caps, whose regions must have found each other again */
#define REPORTED_NS (4 * HR_NS_PER_S)   /* after the run; loose caps have then reported the last requests */
#define PATIENCE_NS (120 * HR_NS_PER_S) /* for an operator who is still at work */
#define SHAPES_AT_ONCE 32               /* more would exceed what a node coordinates at a time */
#define APART_NS (20 * HR_NS_PER_MS)
#define ANSWERED_NS (2 * HR_NS_PER_S)

static const struct hr_limit *limit_of(const struct hr_sim *sim, const struct hr_sim_touch *touch)
{
    return &sim->universe->limits->limits[touch->limit];
}

static bool is_at_rest(const struct hr_sim *sim)
{
    bool is_far = sim->loose.checker != NULL;
    return sim->at - sim->struck_at >= (is_far ? FAR_QUIET_NS : QUIET_NS) &&
           sim->at - sim->options->lasts_ns >= (is_far ? REPORTED_NS : 0) && hr_ledger_is_settled(sim->ledger.book) &&
           (sim->ops == NULL || hr_sim_operator_is_done(sim));
}

/* False: earlier shapes have covered all of its counters. */
static bool audit_shape(struct hr_sim *sim, uint32_t index)
{
    const struct hr_shape *shape = &sim->universe->shapes[index];
    bool is_new = false, has_bill = false;
    for (uint32_t i = 0; i < shape->touch_count && sim->ledger.was_asked[index]; i++) {
        bool *is_audited = &sim->ledger.is_audited[shape->touches[i].counter];
        has_bill |= !*is_audited && hr_ledger_has_bill(sim->ledger.book, limit_of(sim, &shape->touches[i]));
        is_new |= !*is_audited;
        *is_audited = true;
    }
    for (uint32_t region = 0; region < sim->options->shape.regions && is_new; region++) {
        struct hr_sim_query ask = {.shape = index, .is_look = true, .check = HR_CHECK_HEALS};
        if (hr_sim_region_runs(sim, region)) {
            hr_sim_send(sim, &ask, region, 0);
            ask.is_usage = true;
        }
        if (ask.is_usage && has_bill) {
            hr_sim_send(sim, &ask, region, APART_NS / 2);
        }
    }
    return is_new;
}

void hr_sim_audit_ledger(struct hr_sim *sim, uint32_t shape)
{
    if (shape == 0 && !is_at_rest(sim)) {
        if (sim->at - sim->options->lasts_ns < PATIENCE_NS) {
            hr_sim_put(sim, sim->at + HR_NS_PER_S, HR_SIM_LEDGER, 0, 0);
        } else {
            hr_checker_skip(sim->checker, HR_CHECK_USAGE);
            sim->ends_at = sim->at;
        }
        return;
    }
    for (uint32_t count = 0; count < SHAPES_AT_ONCE && shape < sim->universe->shape_count; shape++) {
        count += audit_shape(sim, shape);
    }
    if (shape < sim->universe->shape_count) {
        hr_sim_put(sim, sim->at + APART_NS, HR_SIM_LEDGER, 0, shape);
    } else {
        sim->ends_at = sim->at + ANSWERED_NS;
    }
}

/* False: the answer has no figure for that limit. */
static bool read_usage(struct hr_span result, struct hr_span name, struct hr_ledger_usage *ret_usage)
{
    struct hr_unpacker rows = {hr_pairs_find(result, HR_SPAN("limits"))};
    struct hr_span row, own;
    uint32_t count = 0;
    int64_t used = 0, previous = 0;
    bool is_read = hr_unpack_array(&rows, &count) == HR_OK, is_estimate = false;
    while (is_read && count-- > 0) {
        is_read = hr_unpack_skip(&rows, &row) == HR_OK && hr_unpack_word(row, HR_SPAN("name"), &own) == HR_OK;
        if (is_read && hr_span_equal(own, name) && hr_unpack_number(row, HR_SPAN("used"), &used) == HR_OK) {
            ret_usage->has_previous = hr_unpack_number(row, HR_SPAN("previous"), &previous) == HR_OK;
            ret_usage->is_estimate = hr_unpack_flag(row, HR_SPAN("estimate"), &is_estimate) == HR_OK && is_estimate;
            ret_usage->used = (uint64_t)used;
            ret_usage->previous = (uint64_t)previous;
            return true;
        }
    }
    return false;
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
            hr_ledger_judge_usage(sim->ledger.book, &query, &query.shape->touches[i], &usage);
            hr_sim_reserved_usage(sim, &query, &query.shape->touches[i], usage.used);
        } else {
            hr_checker_note(sim->checker, HR_CHECK_HEALS, false, sim->at, "%s cannot tell the usage of %.*s",
                            sim->members[ask->node].name, (int)limit->name.bytes, limit->name.at);
        }
    }
}
