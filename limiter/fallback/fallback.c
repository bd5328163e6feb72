#include "limiter/fallback/fallback.h"

#include "base/defect.h"
#include "base/minmax.h"
#include "limiter/algorithm/window.h"
#include "limiter/decide/check.h"
#include "limiter/decide/counter.h"
#include "limiter/decide/loan.h"
#include "limiter/decide/resolve.h"
#include "limiter/decide/row.h"

#define HOUR_NS ((uint64_t)(3600 * HR_NS_PER_S))

/* Divisors for the allowance: of what a copy has left, and of a long limit without a copy. */
#define COPY_PARTS 2
#define LONG_LIMIT_PARTS 100

static uint64_t minus(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

static uint64_t divided(uint64_t number, uint64_t parts)
{
    return number / parts > 0 ? number / parts : 1;
}

static uint64_t period_ns_of(const struct hr_rule *rule)
{
    static const uint32_t hours[] = {[HR_HOUR] = 1,           [HR_DAY] = 24,
                                     [HR_WEEK] = 7 * 24,      [HR_MONTH] = 31 * 24,
                                     [HR_YEAR] = 366 * 24,    [HR_ANCHORED_MONTH] = 31 * 24,
                                     [HR_LIFETIME] = 31 * 24, [HR_ANCHORED_WEEK] = 7 * 24};
    return hr_algorithm_has_calendar(rule->algorithm) ? hours[rule->unit] * HOUR_NS : rule->period_ns;
}

bool hr_rule_is_long(const struct hr_rule *rule)
{
    return period_ns_of(rule) > HOUR_NS;
}

struct hr_version *hr_limiter_fallback_version(const struct hr_limiter *limiter, uint64_t name)
{
    uint16_t number = hr_versions_named(&limiter->versions, name);
    struct hr_version *version = &limiter->versions.versions[number];
    return number == 0 || hr_version_is_strict(version) ? NULL : version;
}

hr_ns hr_limiter_lease_ttl_ns(const struct hr_limiter *limiter, uint64_t name)
{
    uint16_t number = hr_versions_named(&limiter->versions, name);
    return number == 0 ? 0 : (hr_ns)limiter->versions.versions[number].rule.ttl_ns;
}

struct hr_id128 hr_limiter_sibling_id(const struct hr_limiter *limiter, struct hr_id128 counter, struct hr_id128 salt)
{
    const struct hr_hash_key key = hr_hash_subkey(&limiter->inline_key, "fallback", 8);
    const struct hr_id128 text[] = {counter, salt};
    return hr_lease_id_of(hr_keyed_hash(&key, text, sizeof(text)), counter);
}

bool hr_limiter_takes_late_changes(const struct hr_limiter *limiter, uint64_t name)
{
    return hr_limiter_fallback_version(limiter, name) != NULL;
}

bool hr_limiter_is_billed(const struct hr_limiter *limiter, uint64_t name)
{
    const struct hr_version *version = hr_limiter_fallback_version(limiter, name);
    return version != NULL && hr_algorithm_has_calendar(version->rule.algorithm);
}

const struct hr_limit *hr_limiter_limit_by_name(const struct hr_limiter *limiter, uint64_t name)
{
    const uint16_t number = hr_versions_named(&limiter->versions, name);
    return number == 0 ? NULL : &limiter->set->limits[limiter->versions.versions[number].limit];
}

bool hr_limiter_is_replicated(const struct hr_limiter *limiter, uint64_t name)
{
    const struct hr_version *version = hr_limiter_fallback_version(limiter, name);
    return version != NULL && hr_limiter_durability(limiter, version) != HR_MEMORY;
}

/* --- local state of the real counter --- */

struct known {
    struct hr_row row;   /* as the owner would answer a peek */
    struct hr_rule rule; /* after overrides and penalties */
    uint64_t cost;
    int64_t delay_ms; /* of a request that waits for tokens */
};

/* Units that the owner has reserved count as spent, because it spends them without updating its standby. */
static enum hr_err look_up(struct hr_limiter *limiter, struct hr_counter counter, uint64_t request_cost,
                           struct hr_now now, struct known *ret_known)
{
    const struct hr_request peek = {.peek = true, .cost = request_cost};
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    counter.id.lo ^= hr_defect(FALLBACK_BLIND);
    struct hr_resolved resolved;
    enum hr_err err = hr_resolve_part(limiter, &resolved, (struct hr_counters){&counter, 1});
    if (err == HR_OK) {
        err = hr_counter_open_all(limiter, &resolved, &peek, &context);
    }
    if (err != HR_OK) {
        return err;
    }
    struct hr_touched *touched = &resolved.at[0];
    struct hr_row *row = &ret_known->row;
    int64_t delay_ms = hr_row_judge(limiter, touched, &peek, &context, row);
    ret_known->delay_ms = (counter.terms.options & HR_TERM_WAITS) != 0 ? delay_ms : 0;
    hr_row_report(limiter, touched, &context, row);
    if (touched->cell != NULL && touched->cell->reserve != 0) {
        const struct hr_reserve *reserve = &limiter->reserves.reserves[touched->cell->reserve];
        const bool is_past =
            reserve->period != HR_RESERVE_NO_PERIOD && hr_quota_is_over(&touched->version->clock, reserve->period);
        row->remaining = minus(row->remaining, reserve->is_copy && !is_past ? reserve->left : 0);
        if (row->allowed && touched->cost > row->remaining) {
            touched->fits = row->allowed = false;
            row->warning = 0;
            row->retry_after_ms = HR_FALLBACK_RETRY_MS;
        }
    }
    (void)hr_loan_ask(touched, row);
    ret_known->rule = touched->version->rule;
    ret_known->cost = touched->cost;
    return HR_OK;
}

bool hr_limiter_is_known_spent(struct hr_limiter *limiter, struct hr_counter counter, uint64_t cost, struct hr_now now)
{
    struct known known;
    return hr_limiter_fallback_version(limiter, counter.name) != NULL &&
           look_up(limiter, counter, cost, now, &known) == HR_OK && !known.row.allowed;
}

/* --- the fallback counter --- */

/* The rule keeps the limit's whole capacity, so that it can hold one request of any valid cost. */
struct allowance {
    struct hr_rule rule;
    uint64_t units;
    bool is_long_without_copy;
};

/* Stretching the period divides a rate exactly. The rule outlives the limit set and its zones, so quotas use UTC.
 * A lifetime's allowance lasts for a month, or else each outage would leave less for all later ones. */
static struct hr_rule slowed(struct hr_rule rule, uint32_t parts)
{
    if (rule.unit == HR_LIFETIME) {
        rule.unit = HR_MONTH;
    }
    rule.zone = NULL;
    rule.zone_name = HR_SPAN("");
    if (rule.rate > 0 && rule.period_ns <= (uint64_t)HR_PERIOD_NS_MAX / parts) {
        rule.period_ns *= parts;
    } else if (rule.rate > 0) {
        rule.rate = divided(rule.rate, parts);
    }
    return rule;
}

static struct hr_rule average_rate(const struct hr_rule *rule)
{
    const struct hr_rule bucket = {.algorithm = HR_TOKEN_BUCKET,
                                   .capacity = rule->capacity,
                                   .rate = rule->capacity,
                                   .period_ns = period_ns_of(rule)};
    return hr_algorithm_is_bucket(rule->algorithm) ? *rule : bucket;
}

static struct allowance allowance_of(const struct hr_rule *rule, struct hr_fallback_view view, uint64_t left)
{
    bool is_long = hr_rule_is_long(rule);
    if (view.has_copy) {
        /* The last live node would get all of a short rate without a copy, so it gets no less with one. */
        uint32_t parts = !is_long && view.live_nodes == 1 ? 1 : COPY_PARTS;
        return (struct allowance){slowed(*rule, parts), (left + parts - 1) / parts, false};
    }
    if (!is_long || hr_defect(FALLBACK_WHOLE)) {
        uint32_t parts = view.live_nodes * view.workers;
        return (struct allowance){slowed(*rule, parts), hr_min(left, divided(rule->capacity, parts)), false};
    }
    uint32_t parts = view.nodes * view.workers;
    uint64_t units = divided(rule->capacity / LONG_LIMIT_PARTS, parts);
    return (struct allowance){slowed(average_rate(rule), parts), hr_min(left, units), true};
}

static enum hr_err touch(struct hr_limiter *limiter, struct hr_resolved *resolved, const struct hr_version *version,
                         struct hr_counter counter, const struct allowance *allowance)
{
    /* Log blocks and leases go to this account. The blocks are bookkeeping, but the leases are a customer's slots. */
    uint16_t account = hr_algorithm_has_leases(version->rule.algorithm) ? version->account : HR_ACCOUNT_FALLBACK;
    uint16_t number =
        hr_versions_share(&limiter->versions, &allowance->rule, account, limiter->inline_key, limiter->sweep.pass);
    if (number == 0) {
        return HR_E_TOO_MANY;
    }
    struct hr_touched *touched = &resolved->at[0];
    touched->limit = &limiter->set->limits[version->limit];
    touched->version = &limiter->versions.versions[number];
    touched->id = hr_limiter_sibling_id(limiter, counter.id, (struct hr_id128){0, allowance->is_long_without_copy});
    touched->terms = counter.terms;
    touched->terms.has_cost = false; /* request->cost already includes it */
    resolved->rule = NULL;
    resolved->count = 1;
    return HR_OK;
}

/* Eviction sees only the whole capacity, of which an exhausted allowance may be a small part. */
static void note_spending(struct hr_limiter *limiter, struct hr_id128 id, bool is_half_spent)
{
    struct hr_cell *cell = hr_table_find(&limiter->table, id);
    if (cell != NULL) {
        cell->flags = (uint16_t)((cell->flags & ~HR_CELL_HALF_SPENT) | (is_half_spent ? HR_CELL_HALF_SPENT : 0));
    }
}

/* Peeks with the cost plus all capacity beyond the allowance, then takes the cost alone. */
static enum hr_err decide(struct hr_limiter *limiter, struct hr_resolved *resolved, const struct hr_request *request,
                          const struct allowance *allowance, struct hr_fallback_result *ret_result)
{
    struct hr_decision decision;
    uint32_t taken_count = 0;
    uint64_t capacity = allowance->rule.capacity, withheld = capacity - allowance->units;
    const struct hr_request peek = {.peek = true,
                                    .cost = request->cost == 0 ? 0 : hr_min(capacity, request->cost + withheld)};
    enum hr_err err = hr_check_general(limiter, resolved, &peek, &decision);
    ret_result->delay_ms = err == HR_OK ? decision.delay_ms : 0; /* the withheld units lengthen a wait for tokens */
    if (err == HR_OK && resolved->at[0].fits && !request->peek && !hr_defect(SHARE_FREE)) {
        err = hr_part_take(limiter, resolved, request, &decision, &ret_result->taken, &taken_count);
    }
    if (err != HR_OK) {
        return err;
    }
    struct hr_row *row = &ret_result->row;
    *row = decision.rows[0];
    row->remaining = minus(row->remaining, withheld);
    row->retry_after_ms = hr_min(row->retry_after_ms, HR_FALLBACK_RETRY_MS);
    ret_result->is_taken = taken_count > 0;
    note_spending(limiter, resolved->at[0].id, row->remaining <= allowance->units / 2);
    return HR_OK;
}

/* Makes the row describe the real counter, as far as that is known. A fallback counter's first-use window has
 * opened with the outage, and so ends later than the real one; that of a lifetime has a month. */
static void show_known(const struct hr_row *known, const struct hr_rule *rule, struct hr_row *row)
{
    const bool is_end_known = rule->unit == HR_LIFETIME || (hr_rule_is_first_use(rule) && known->reset_after_ms > 0);
    row->has_capacity = known->has_capacity;
    row->capacity = known->capacity;
    row->warning = row->allowed ? known->warning : 0;
    row->reached = 0; /* the row does not tell the real counter's period */
    row->is_inexact = row->warning > 0;
    row->reset_after_ms = is_end_known ? known->reset_after_ms : hr_max(row->reset_after_ms, known->reset_after_ms);
}

enum hr_err hr_limiter_take_fallback(struct hr_limiter *limiter, const struct hr_request *request,
                                     struct hr_counter counter, struct hr_fallback_view view, struct hr_now now,
                                     struct hr_fallback_result *ret_result)
{
    const struct hr_version *version = hr_limiter_fallback_version(limiter, counter.name);
    if (version == NULL) {
        return HR_E_NOT_FOUND;
    }
    struct known known;
    enum hr_err err = look_up(limiter, counter, request->cost, now, &known);
    if (err != HR_OK) {
        return err;
    }
    if (!known.row.allowed || hr_row_asks_loan(&known.row)) {
        *ret_result = (struct hr_fallback_result){.row = known.row};
        return HR_OK;
    }
    struct hr_request with_cost = *request;
    with_cost.cost = known.cost;
    const struct allowance allowance =
        allowance_of(&known.rule, view, hr_min(known.row.remaining, known.rule.capacity));
    struct hr_resolved resolved;
    err = touch(limiter, &resolved, version, counter, &allowance);
    if (err == HR_OK) {
        err = decide(limiter, &resolved, &with_cost, &allowance, ret_result);
    }
    if (err == HR_OK) {
        show_known(&known.row, &known.rule, &ret_result->row);
        ret_result->delay_ms = hr_max(ret_result->delay_ms, known.delay_ms);
    }
    if (err == HR_OK && ret_result->is_taken) {
        hr_limiter_postpone(limiter, &ret_result->taken, known.delay_ms, now);
    }
    return err;
}
