/* The audit after a run. Once the cluster is at rest, every counter that was asked is read in every region: by a peek,
 * and a quota also by `usage`. The ledger judges both, and the incidents that each node lists. Regions that share a
 * loose cap must also have the same overrides. */
#include "chaos/sim/state/sim_state.h"
#include "limiter/memory/estimates.h"
#include "rpc/msgpack/pairs.h"

#define QUIET_NS (12 * HR_NS_PER_S)     /* since the last fault or step of the operator */
#define FAR_QUIET_NS (30 * HR_NS_PER_S) /* with loose caps, whose regions must have found each other again */
#define REPORTED_NS (4 * HR_NS_PER_S)   /* after the run; loose caps have then reported the last requests */
#define PATIENCE_NS (120 * HR_NS_PER_S) /* for an operator who is still at work */
#define SHAPES_AT_ONCE 32               /* more would exceed what a node coordinates at a time */
#define APART_NS (20 * HR_NS_PER_MS)
#define ANSWERED_NS (2 * HR_NS_PER_S)

#define INCIDENTS_MAX (HR_SIM_REGIONS_MAX * HR_CAUSES * (HR_INCIDENTS_KEPT + 1))

static const struct hr_limit *limit_of(const struct hr_sim *sim, const struct hr_sim_touch *touch)
{
    return &sim->universe->limits->limits[touch->limit];
}

static bool is_at_rest(const struct hr_sim *sim)
{
    const bool is_far = sim->loose.checker != NULL;
    /* A region takes no report of a period that its own clocks have not reached. */
    const hr_ns reported_ns = REPORTED_NS + 2 * sim->ledger.clocks.wall_error;
    return sim->at - sim->struck_at >= (is_far ? FAR_QUIET_NS : QUIET_NS) &&
           sim->at - sim->options->lasts_ns >= (is_far ? reported_ns : 0) && hr_ledger_is_settled(sim->ledger.book) &&
           (sim->ops == NULL || hr_sim_operator_is_done(sim));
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

static void audit_incidents(struct hr_sim *sim)
{
    struct hr_incident all[INCIDENTS_MAX];
    for (const struct hr_sim_member *member = sim->members; member < sim->members + sim->node_count; member++) {
        if (hr_sim_node_is_up(&member->node)) {
            hr_ledger_judge_incidents(sim->ledger.book, member->region,
                                      list_incidents(member, member->region, member->region + 1, all), sim->at);
        }
    }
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
            hr_checker_skip(sim->checker, HR_CHECK_STORED);
            sim->ends_at = sim->at;
        }
        return;
    }
    sim->stored.is_at_rest = true;
    for (uint32_t count = 0; count < SHAPES_AT_ONCE && shape < sim->universe->shape_count; shape++) {
        count += audit_shape(sim, shape);
    }
    if (shape < sim->universe->shape_count) {
        hr_sim_put(sim, sim->at + APART_NS, HR_SIM_LEDGER, 0, shape);
    } else {
        audit_incidents(sim);
        if (sim->loose.checker != NULL) {
            hr_sim_check_overrides(sim);
        }
        sim->ends_at = sim->at + ANSWERED_NS;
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
