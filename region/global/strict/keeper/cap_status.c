/* The numbers of the strict caps for status and metrics. */
#include "region/global/strict/keeper/cap_keeper_state.h"

void hr_cap_keeper_status(const struct hr_cap_keeper *keeper, hr_ns now, struct hr_cap_status *ret_status)
{
    const struct hr_cap_regions *regions = &keeper->config.regions;
    hr_cap_lock(keeper);
    *ret_status = (struct hr_cap_status){
        .origin = keeper->past.origin,
        .epoch = keeper->epochs.current.number >> HR_CAP_EPOCH_HASH_BITS,
        .is_adopted = keeper->epochs.current.number != 0 && hr_caps_is_adopted(keeper->caps) &&
                      keeper->agreement.has_same_weights,
        .is_agreed = keeper->epochs.current.hash == keeper->local.hash,
        .hot = hr_caps_hot_count(keeper->caps),
        .hot_max = keeper->config.hot_max,
        .counters = keeper->ledger.counter_count,
        .counters_max = keeper->config.counters_max,
        .dormant = hr_cap_ledger_count_dormant(&keeper->ledger, &keeper->local.rules),
        .dormant_dropped = keeper->dormant.dropped,
        .region_count = regions->count,
        .self = regions->self,
        .counts = hr_caps_counts(keeper->caps),
    };
    for (uint32_t k = 0; k < regions->count; k++) {
        ret_status->regions[k].name = regions->names[k];
        ret_status->regions[k].is_stopped = (keeper->peers.stopped >> k & 1) != 0;
        ret_status->regions[k].contact_age_ns = -1;
        for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
            const struct hr_cap_link *link = hr_caps_link(keeper->caps, k, p);
            if (link != NULL && link->peer != 0) {
                hr_ns age = now - link->stamp_at, *shown = &ret_status->regions[k].contact_age_ns;
                if (*shown < 0 || age < *shown) {
                    *shown = age;
                }
                ret_status->regions[k].is_up |= age < HR_CAP_LEASE_NS && now - link->heard_at < HR_CAP_LEASE_NS;
            }
        }
    }
    hr_cap_unlock(keeper);
}

/* Converts units to tokens. */
static uint64_t tokens(const struct hr_cap *cap, int64_t units)
{
    return (uint64_t)hr_max(0, units) >> cap->scale.shift;
}

static void add_counter(const struct hr_cap *cap, const struct hr_caps_counter_state *state,
                        struct hr_cap_limit_status *status)
{
    status->hot++;
    if (state->is_cover) {
        status->share += (uint64_t)state->cover.permission;
        status->lent += (uint64_t)state->cover.given;
        status->borrowed += (uint64_t)state->cover.received;
        return;
    }
    status->share += tokens(cap, state->lend.base_rate - state->lend.lent_rate + state->lend.borrowed_rate);
    status->lent += tokens(cap, state->lend.lent_rate);
    status->borrowed += tokens(cap, state->lend.borrowed_rate);
}

static void add_counters(const struct hr_cap_keeper *keeper, const struct hr_limiter *limiter, const struct hr_cap *cap,
                         hr_ns now, struct hr_cap_limit_status *status)
{
    struct hr_id128 id;
    struct hr_caps_counter_state state;
    uint32_t cursor = 0;
    while (hr_limiter_next_allocation(limiter, cap->number, &cursor, &id)) {
        if (hr_caps_counter_state(keeper->caps, id, now, &state)) {
            add_counter(cap, &state, status);
        }
    }
}

/* Fills in everything but the sums over counters. */
static void describe_cap(const struct hr_cap_keeper *keeper, const struct hr_cap *cap,
                         struct hr_cap_limit_status *ret_status)
{
    *ret_status = (struct hr_cap_limit_status){.is_global = cap->number != 0};
    const struct hr_cap_rule *rule = hr_cap_rules_find(&keeper->epochs.current.rules, cap->number);
    if (rule == NULL || cap->number == 0) {
        return;
    }
    const struct hr_cap_regions *regions = &keeper->config.regions;
    const uint32_t *weights = keeper->epochs.current.rules.weights;
    uint64_t whole = rule->kind == HR_CAP_LEND ? rule->rate : rule->total, sum = 0;
    for (uint32_t k = 0; k < regions->count; k++) {
        sum += weights[k];
    }
    ret_status->is_known = true;
    ret_status->is_cover = rule->kind != HR_CAP_LEND;
    if (sum == 0) {
        sum = 1;
    }
    ret_status->base_share = (uint64_t)hr_mul_div((int64_t)whole, weights[regions->self], (int64_t)sum);
    ret_status->reserve = (uint64_t)hr_mul_div((int64_t)ret_status->base_share, rule->reserve_permille, 1000);
}

void hr_cap_keeper_limit_status(struct hr_cap_keeper *keeper, uint32_t limit, struct hr_now now,
                                struct hr_cap_limit_status *ret_status)
{
    const struct hr_cap *cap = hr_limiter_cap(keeper->config.limiters[0], limit);
    describe_cap(keeper, cap, ret_status);
    for (uint32_t worker = 0; ret_status->is_known && worker < keeper->config.worker_count; worker++) {
        add_counters(keeper, keeper->config.limiters[worker], cap, now.steady, ret_status);
    }
}

void hr_cap_keeper_worker_status(struct hr_cap_keeper *keeper, struct hr_limiter *limiter, uint32_t limit,
                                 struct hr_now now, struct hr_cap_limit_status *ret_status)
{
    const struct hr_cap *cap = hr_limiter_cap(limiter, limit);
    hr_cap_lock(keeper);
    describe_cap(keeper, cap, ret_status);
    if (ret_status->is_known) {
        add_counters(keeper, limiter, cap, now.steady, ret_status);
    }
    hr_cap_unlock(keeper);
}
