#include "chaos/check/model.h"

#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "chaos/check/periods.h"

enum form { BUCKET, FIXED, FIRST_USE, SLIDING, LOG, QUOTA, LEASES };

static enum form form_of(const struct hr_rule *rule)
{
    switch ((int)rule->algorithm) {
    case HR_FIXED_WINDOW:
        return hr_model_is_first_use(rule) ? FIRST_USE : FIXED;
    case HR_SLIDING_WINDOW:
        return SLIDING;
    case HR_SLIDING_LOG:
        return LOG;
    case HR_QUOTA:
        return QUOTA;
    case HR_CONCURRENCY:
        return LEASES;
    default:
        return BUCKET;
    }
}

void hr_model_deinit(struct hr_model *model, const struct hr_rule *rule)
{
    if (form_of(rule) == LOG || form_of(rule) == LEASES) {
        free(model->list.list);
    }
    *model = (struct hr_model){0};
}

/* --- lists --- */

static void remove_at(struct hr_model *model, uint32_t at)
{
    model->list.held -= model->list.list[at].cost;
    if (at == model->list.first) {
        model->list.first++;
    } else {
        uint32_t behind = model->list.first + model->list.count - at - 1;
        memmove(&model->list.list[at], &model->list.list[at + 1], behind * sizeof(*model->list.list));
    }
    model->list.count--;
}

/* Both are ordered by time. */
static void drop_before(struct hr_model *model, hr_ns instant)
{
    while (model->list.count > 0 && model->list.list[model->list.first].at <= instant) {
        remove_at(model, model->list.first);
    }
}

static enum hr_err append(struct hr_model *model, struct hr_model_entry entry)
{
    if (model->list.first + model->list.count == model->list.room && model->list.first > model->list.room / 2) {
        memmove(model->list.list, &model->list.list[model->list.first], model->list.count * sizeof(*model->list.list));
        model->list.first = 0;
    }
    if (model->list.first + model->list.count == model->list.room) {
        uint32_t room = model->list.room == 0 ? 16 : model->list.room * 2;
        struct hr_model_entry *list = reallocarray(model->list.list, room, sizeof(*list));
        if (list == NULL) {
            return HR_E_MEMORY;
        }
        model->list.list = list;
        model->list.room = room;
    }
    uint32_t at = model->list.first + model->list.count++;
    for (; at > model->list.first && model->list.list[at - 1].at > entry.at; at--) {
        model->list.list[at] = model->list.list[at - 1];
    }
    model->list.list[at] = entry;
    model->list.held += entry.cost;
    return HR_OK;
}

static bool remove_lease(struct hr_model *model, struct hr_id128 lease)
{
    for (uint32_t i = model->list.first; i < model->list.first + model->list.count; i++) {
        if (hr_id128_equal(model->list.list[i].lease, lease)) {
            remove_at(model, i);
            return true;
        }
    }
    return false;
}

/* --- time --- */

static void enter_window(struct hr_model *model, int64_t index)
{
    if (index > model->window.index) {
        model->window.previous = index == model->window.index + 1 ? model->window.current : 0;
        model->window.current = 0;
        model->window.index = index;
    }
}

/* A vague window ends no earlier than `end`, and later ones are unknown until the counter has been idle for a period.
 */
static void leave_window(struct hr_model *model, hr_ns now)
{
    if (now >= model->first_use.end) {
        model->first_use.used = 0;
    }
    model->first_use.is_vague &= now < model->settled_from;
}

static void make_vague(struct hr_model *model, const struct hr_rule *rule, hr_ns now)
{
    model->settled_from = now + (hr_ns)rule->period_ns;
    if (!model->first_use.is_vague && now >= model->first_use.end) {
        model->first_use.end = model->settled_from;
    }
    model->first_use.is_vague = true;
}

static void use_window(struct hr_model *model, const struct hr_rule *rule, uint64_t cost, hr_ns now)
{
    if (model->first_use.is_vague) {
        make_vague(model, rule, now);
    } else if (model->first_use.used == 0) {
        model->first_use.end = now + (hr_ns)rule->period_ns;
    }
    model->first_use.used += now < model->first_use.end ? cost : 0;
}

/* A step back never leaves a period in which something was spent. */
static void enter_period(struct hr_model *model, const struct hr_rule *rule, struct hr_wall wall)
{
    const struct hr_period period = hr_model_period_at(rule, wall.ns / HR_NS_PER_S);
    if (period.number > model->quota.last || model->quota.used == 0) {
        model->quota.first = model->quota.last = period.number;
        model->quota.first_end_s = period.end_s;
        model->quota.used = 0;
    }
}

void hr_model_loosen(struct hr_model *model, const struct hr_rule *rule, struct hr_wall latest)
{
    if (form_of(rule) != QUOTA) {
        return;
    }
    int64_t number = hr_model_period_at(rule, latest.ns / HR_NS_PER_S).number;
    model->quota.last = hr_max(model->quota.last, number);
}

/* Of all periods that it may stand in. */
static uint64_t capacity_of(const struct hr_model *model, const struct hr_rule *rule)
{
    uint64_t capacity = rule->capacity;
    if (form_of(rule) != QUOTA) {
        return capacity;
    }
    struct hr_period period = {.number = model->quota.first, .end_s = model->quota.first_end_s};
    while (period.number < model->quota.last) {
        period = hr_model_period_at(rule, period.end_s);
        capacity += rule->capacity;
    }
    return capacity;
}

static void drain(struct hr_model *model, const struct hr_rule *rule, hr_ns now)
{
    uint64_t elapsed = now > model->bucket.at ? (uint64_t)(now - model->bucket.at) : 0;
    struct hr_u128 drained = hr_u128_mul(elapsed, rule->rate);
    model->bucket.debt = hr_u128_sub_floor(model->bucket.debt, drained);
    model->bucket.worst = hr_u128_sub_floor(model->bucket.worst, drained);
    model->bucket.at = now;
}

void hr_model_doubt(struct hr_model *model, const struct hr_rule *rule, struct hr_now now)
{
    const struct hr_u128 full = hr_u128_mul(rule->capacity + 1, rule->period_ns); /* a part of a unit is rounded up */
    switch (form_of(rule)) {
    case BUCKET:
        if (hr_u128_le(model->bucket.worst, full)) {
            model->bucket.worst = full;
        }
        break;
    case FIXED:
        model->settled_from = model->window.index + 1;
        break;
    case FIRST_USE:
        if (model->first_use.used == 0 || model->first_use.is_vague) {
            make_vague(model, rule, now.steady);
        } else {
            model->settled_from = model->first_use.end;
        }
        break;
    case SLIDING:
        model->settled_from = model->window.index + 2;
        break;
    case LOG:
        model->settled_from = now.steady + (int64_t)rule->period_ns;
        break;
    case QUOTA:
        model->settled_from = model->quota.last + 1;
        break;
    case LEASES: /* a new lease has a new id, so its answer differs */
        break;
    }
}

void hr_model_may_owe(struct hr_model *model, const struct hr_rule *rule, uint64_t units)
{
    if (form_of(rule) == BUCKET) {
        model->bucket.worst = hr_u128_add(model->bucket.worst, hr_u128_mul(units, rule->period_ns));
    }
}

void hr_model_may_reopen(struct hr_model *model, const struct hr_rule *rule, hr_ns since, struct hr_now now)
{
    if (form_of(rule) == FIRST_USE && model->first_use.end - (hr_ns)rule->period_ns >= since) {
        make_vague(model, rule, now.steady);
    }
}

bool hr_model_is_settled(const struct hr_model *model, const struct hr_rule *rule, struct hr_now now)
{
    switch (form_of(rule)) {
    case BUCKET:
        return hr_u128_le(model->bucket.worst, model->bucket.debt);
    case FIXED:
    case SLIDING:
        return model->window.index >= model->settled_from;
    case FIRST_USE:
    case LOG:
        return now.steady >= model->settled_from;
    case QUOTA:
        return model->quota.first >= model->settled_from;
    case LEASES:
        break;
    }
    return true;
}

void hr_model_advance(struct hr_model *model, const struct hr_rule *rule, struct hr_now now)
{
    switch (form_of(rule)) {
    case BUCKET:
        drain(model, rule, now.steady);
        break;
    case FIXED:
    case SLIDING:
        enter_window(model, now.steady / (int64_t)rule->period_ns);
        break;
    case FIRST_USE:
        leave_window(model, now.steady);
        break;
    case LOG:
        drop_before(model, now.steady - (int64_t)rule->period_ns);
        break;
    case QUOTA:
        enter_period(model, rule, now.wall);
        break;
    case LEASES:
        drop_before(model, now.steady);
        break;
    }
}

/* --- how much is spent, in units of 1/P where it is no whole number --- */

static struct hr_u128 spent(const struct hr_model *model, const struct hr_rule *rule, hr_ns now)
{
    switch (form_of(rule)) {
    case BUCKET:
        return model->bucket.debt;
    case SLIDING: {
        uint64_t left = rule->period_ns - (uint64_t)now % rule->period_ns;
        return hr_u128_add(hr_u128_mul(model->window.previous, left),
                           hr_u128_mul(model->window.current, rule->period_ns));
    }
    case FIXED:
        return (struct hr_u128){0, model->window.current};
    case FIRST_USE:
        return (struct hr_u128){0, model->first_use.used};
    case QUOTA:
        return (struct hr_u128){0, model->quota.used};
    case LOG:
    case LEASES:
        return (struct hr_u128){0, model->list.held};
    }
    return (struct hr_u128){0, 0};
}

static uint64_t unit_of(const struct hr_rule *rule)
{
    enum form form = form_of(rule);
    return form == BUCKET || form == SLIDING ? rule->period_ns : 1;
}

bool hr_model_has_room(const struct hr_model *model, const struct hr_rule *rule, uint64_t cost, struct hr_now now)
{
    uint64_t unit = unit_of(rule);
    struct hr_u128 after = hr_u128_add(spent(model, rule, now.steady), hr_u128_mul(cost, unit));
    return hr_u128_le(after, hr_u128_mul(capacity_of(model, rule), unit));
}

bool hr_model_fits(const struct hr_model *model, const struct hr_rule *rule, uint64_t cost, struct hr_now now)
{
    return cost == 0 || hr_model_has_room(model, rule, cost, now);
}

uint64_t hr_model_remaining(const struct hr_model *model, const struct hr_rule *rule, struct hr_now now)
{
    uint64_t unit = unit_of(rule);
    struct hr_u128 room =
        hr_u128_sub_floor(hr_u128_mul(capacity_of(model, rule), unit), spent(model, rule, now.steady));
    return hr_u128_saturate(hr_u128_div(room, unit), rule->capacity);
}

/* --- spending --- */

enum hr_err hr_model_charge(struct hr_model *model, const struct hr_rule *rule, uint64_t cost, struct hr_now now,
                            struct hr_id128 lease)
{
    if (cost == 0) {
        return HR_OK;
    }
    switch (form_of(rule)) {
    case BUCKET:
        model->bucket.debt = hr_u128_add(model->bucket.debt, hr_u128_mul(cost, rule->period_ns));
        model->bucket.worst = hr_u128_add(model->bucket.worst, hr_u128_mul(cost, rule->period_ns));
        if (!hr_u128_le(model->bucket.worst, hr_u128_mul(rule->capacity, rule->period_ns))) {
            model->bucket.worst = hr_u128_mul(rule->capacity, rule->period_ns); /* no bucket owes more */
        }
        return HR_OK;
    case FIXED:
    case SLIDING:
        model->window.current += cost;
        return HR_OK;
    case FIRST_USE:
        use_window(model, rule, cost, now.steady);
        return HR_OK;
    case QUOTA:
        model->quota.used += cost;
        return HR_OK;
    case LOG:
        return append(model, (struct hr_model_entry){now.steady, cost, {0, 0}});
    case LEASES:
        return append(model, (struct hr_model_entry){now.steady + (int64_t)rule->ttl_ns, cost, lease});
    }
    return HR_OK;
}

void hr_model_owe_at_least(struct hr_model *model, const struct hr_rule *rule, uint64_t units)
{
    const struct hr_u128 debt = hr_u128_mul(units, rule->period_ns);
    if (form_of(rule) == BUCKET && hr_u128_le(model->bucket.debt, debt)) {
        model->bucket.debt = debt;
    }
}

static uint64_t take_away(uint64_t *amount, uint64_t cost)
{
    uint64_t taken = cost < *amount ? cost : *amount;
    *amount -= taken;
    return cost - taken;
}

void hr_model_forgive(struct hr_model *model, const struct hr_rule *rule, uint64_t cost, struct hr_id128 lease)
{
    switch (form_of(rule)) {
    case BUCKET:
        model->bucket.debt = hr_u128_sub_floor(model->bucket.debt, hr_u128_mul(cost, rule->period_ns));
        break;
    case FIXED:
        (void)take_away(&model->window.current, cost);
        break;
    case FIRST_USE:
        (void)take_away(&model->first_use.used, cost);
        break;
    case QUOTA:
        (void)take_away(&model->quota.used, cost);
        break;
    case SLIDING:
        cost = take_away(&model->window.current, cost);
        (void)take_away(&model->window.previous, cost);
        break;
    case LOG: /* the latest are those that a crash forgets */
        while (cost > 0 && model->list.count > 0) {
            uint32_t last = model->list.first + model->list.count - 1;
            uint64_t rest = take_away(&model->list.list[last].cost, cost);
            model->list.held -= cost - rest;
            model->list.count -= model->list.list[last].cost == 0;
            cost = rest;
        }
        break;
    case LEASES:
        (void)remove_lease(model, lease);
        break;
    }
}

enum hr_err hr_model_adjust(struct hr_model *model, const struct hr_rule *rule, enum hr_adjust_kind kind, uint64_t cost,
                            struct hr_now now)
{
    const struct hr_u128 units = hr_u128_mul(cost, rule->period_ns);
    hr_model_advance(model, rule, now);
    if (form_of(rule) == FIRST_USE && kind != HR_ADJUST_CHARGE) {
        (void)take_away(&model->first_use.used, kind == HR_ADJUST_RESET ? UINT64_MAX : cost);
        if (model->first_use.used == 0 && now.steady < model->first_use.end) {
            make_vague(model, rule, now.steady); /* an emptied window may go, or return after a crash */
        }
    } else if (kind == HR_ADJUST_RESET) {
        hr_model_deinit(model, rule);
    } else if (form_of(rule) == BUCKET) { /* unlike a check, a charge can make it owe more than a full one */
        struct hr_u128 *debt = &model->bucket.debt, *worst = &model->bucket.worst;
        *debt = kind == HR_ADJUST_CHARGE ? hr_u128_add(*debt, units) : hr_u128_sub_floor(*debt, units);
        if (kind == HR_ADJUST_CHARGE) {
            *worst = hr_u128_add(*worst, units);
        } else if (now.steady >= model->bucket.followed_until) { /* no turn is given back that a call waits behind */
            *worst = hr_u128_sub_floor(*worst, units);
        }
    } else if (kind == HR_ADJUST_REFUND) {
        hr_model_forgive(model, rule, cost, (struct hr_id128){0, 0});
    } else {
        return hr_model_charge(model, rule, cost, now, (struct hr_id128){0, 0});
    }
    return HR_OK;
}

void hr_model_note_wait(struct hr_model *model, hr_ns until)
{
    model->bucket.followed_until = model->bucket.waited_until;
    model->bucket.waited_until = hr_max(until, model->bucket.waited_until);
}

bool hr_model_release(struct hr_model *model, struct hr_id128 lease)
{
    return remove_lease(model, lease);
}

/* ceil(a x b / c), or INT64_MAX. */
static hr_ns scale(uint64_t a, uint64_t b, uint64_t c)
{
    return (hr_ns)hr_u128_saturate(hr_u128_div_ceil(hr_u128_mul(a, b), c), INT64_MAX);
}

hr_ns hr_model_drain_ns(const struct hr_rule *rule)
{
    switch (form_of(rule)) {
    case BUCKET:
        return scale(rule->capacity, rule->period_ns, rule->rate);
    case FIXED:
    case SLIDING:
        return 2 * (hr_ns)rule->period_ns;
    case FIRST_USE:
    case LOG:
        return (hr_ns)rule->period_ns;
    case QUOTA:
        return INT64_MAX;
    case LEASES:
        return (hr_ns)rule->ttl_ns;
    }
    return 0;
}
