#include "chaos/check/balance.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/minmax.h"
#include "chaos/check/periods.h"
#include "chaos/world/place.h"
#include "region/routing/router.h"

/* Other regions of a loose cap hear within this time that a hold was given back. */
#define GIVEN_BACK_NS (6 * HR_NS_PER_S)

/* A strict cap that expects a loan names a shorter wait. */
#define LOAN_MS_MAX 10000

/* A loan arrives within this time of a denial. Until then the region's estimate of the others may be outdated. */
#define LOAN_NS (2 * HR_NS_PER_S)

/* A region has repaid its idle loans within this time of the last request. */
#define REPAID_NS (7 * HR_NS_PER_S)

struct sums {
    uint64_t certain, possible, pending;
    uint64_t held; /* by requests that another limit denied, none more than GIVEN_BACK_NS after the one before */
};

struct account {
    const struct hr_limit *limit; /* NULL: not checked */
    struct sums of[HR_SIM_REGIONS_MAX];
    hr_ns held_at, debited_at;               /* the latter: by a `charge` */
    hr_ns refused_since[HR_SIM_REGIONS_MAX]; /* strict: it has expected no loan and admitted nothing; 0: it has */
    struct lost {
        uint64_t share;
        int64_t lent_by[HR_SIM_REGIONS_MAX];
        bool was_idle;
    } lost[HR_SIM_REGIONS_MAX]; /* strict: the base share of a lost region, and the net loans to it */
    hr_ns active_at;            /* of the last request; INT64_MAX after a refund, which repays no loan */
    bool is_forfeited, is_audited, is_short;
    uint32_t answered; /* in this audit; a bit for each region */
    uint64_t left[HR_SIM_REGIONS_MAX];
    uint64_t most_left; /* of a strict quota, in any audit */
};

struct hr_balance {
    struct hr_balance_config config;
    struct account accounts[];
};

static uint64_t minus(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

static bool is_checked(const struct hr_balance_config *config, const struct hr_limit *limit)
{
    const struct hr_rule *rule = &limit->rule;
    return rule->algorithm == HR_QUOTA && limit->durability != HR_MEMORY && !hr_limit_denies_early(limit) &&
           hr_limit_is_modelled(limit) && hr_model_period_at(rule, config->first_s).end_s > config->last_s;
}

struct hr_balance *hr_balance_new(const struct hr_balance_config *config)
{
    const struct hr_key_space *space = config->space;
    struct hr_balance *balance = calloc(1, sizeof(*balance) + space->counter_count * sizeof(struct account));
    if (balance == NULL) {
        return NULL;
    }
    balance->config = *config;
    for (uint32_t i = 0; i < space->counter_count; i++) {
        const struct hr_limit *limit = &space->limits->limits[space->counter_limits[i]];
        balance->accounts[i].limit = is_checked(config, limit) ? limit : NULL;
    }
    return balance;
}

void hr_balance_free(struct hr_balance *balance)
{
    free(balance);
}

/* The charges that a region's requests count against. */
static struct sums sums_for(const struct account *account, uint32_t region)
{
    struct sums sums = {0};
    for (uint32_t i = 0; i < HR_SIM_REGIONS_MAX; i++) {
        if (i == region || account->limit->scope == HR_SCOPE_GLOBAL) {
            sums.certain += account->of[i].certain;
            sums.possible += account->of[i].possible;
            sums.pending += account->of[i].pending;
            sums.held += account->of[i].held;
        }
    }
    return sums;
}

static uint64_t slack_of(const struct hr_balance *balance, const struct hr_limit *limit)
{
    return hr_checker_widen(balance->config.checker, HR_EXCUSE_STRICT_SLACK,
                            limit->rule.capacity * limit->slack_ppm / HR_PPM);
}

/* What lost regions had borrowed, and were using but had not spent. A region spends its base share first. Of an idle
 * counter it must have repaid all but what it has lent on, and what fills its unspent units up to a base share. */
static uint64_t loans_in_use(const struct account *account)
{
    uint64_t units = 0;
    for (uint32_t i = 0; i < HR_SIM_REGIONS_MAX; i++) {
        const struct lost *lost = &account->lost[i];
        const uint64_t spent = account->of[i].possible;
        uint64_t lent = 0, kept = hr_min(lost->share, spent);
        for (uint32_t k = 0; k < HR_SIM_REGIONS_MAX; k++) {
            lent += (uint64_t)hr_max(0, lost->lent_by[k]);
            kept += (uint64_t)hr_max(0, -lost->lent_by[k]);
        }
        units += hr_min(minus(lent, minus(spent, lost->share)), lost->was_idle ? kept : UINT64_MAX);
    }
    return units;
}

/* --- requests --- */

/* A loose cap may overshoot while reports are under way, which loose.h bounds. */
static void check_admitted(struct hr_balance *balance, const struct hr_bounds_query *query,
                           const struct hr_sim_touch *touch)
{
    const struct account *account = &balance->accounts[touch->counter];
    const struct hr_limit *limit = account->limit;
    uint64_t spent =
        hr_limit_is_loose(limit) ? account->of[query->region].certain : sums_for(account, query->region).certain;
    hr_checker_note(balance->config.checker, HR_CHECK_COUNTS_KEPT,
                    touch->cost == 0 || spent + touch->cost <= limit->rule.capacity + slack_of(balance, limit),
                    query->at,
                    "%.*s, counter %u: region %s admitted a cost of %" PRIu64 " after %" PRIu64 " of %" PRIu64,
                    (int)limit->name.bytes, limit->name.at, touch->counter, hr_sim_region_name(query->region),
                    touch->cost, spent, limit->rule.capacity);
}

/* The most units that the request may have found taken. */
static uint64_t taken_at_most(const struct hr_balance *balance, const struct hr_bounds_query *query, uint32_t counter)
{
    const struct sums sums = sums_for(&balance->accounts[counter], query->region);
    return sums.possible + sums.pending + hr_checker_widen(balance->config.checker, HR_EXCUSE_HOLDS, sums.held) +
           hr_checker_widen(balance->config.checker, HR_EXCUSE_HOT_LOOSE, hr_query_in_blocks(query, counter));
}

/* True if another limit of the request may have denied it too. That limit's sums include the request's cost. */
static bool may_another_deny(const struct hr_balance *balance, const struct hr_bounds_query *query,
                             const struct hr_sim_touch *touch)
{
    bool may = query->shape->is_partial;
    for (uint32_t i = 0; i < query->shape->touch_count && !may; i++) {
        const struct hr_sim_touch *other = &query->shape->touches[i];
        const struct hr_limit *limit = balance->accounts[other->counter].limit;
        may = other != touch &&
              (limit == NULL || hr_limit_is_strict(limit) ||
               taken_at_most(balance, query, other->counter) + (other->cost == 0) > limit->rule.capacity);
    }
    return may;
}

/* A strict cap may deny until a loan arrives, and other regions keep their reserves, which are rounded up. An
 * answer names the longest wait of all limits that deny, so without a row that wait may not be the cap's. */
static void check_denied(struct hr_balance *balance, const struct hr_bounds_query *query,
                         const struct hr_sim_touch *touch, const struct hr_response_decision *decision)
{
    struct account *account = &balance->accounts[touch->counter];
    const struct hr_limit *limit = account->limit;
    uint64_t left = minus(limit->rule.capacity, taken_at_most(balance, query, touch->counter));
    if (hr_limit_is_strict(limit) && balance->config.regions > 1) {
        const struct hr_response_row *row = hr_decision_row(decision, limit->name);
        int64_t retry_after_ms = row != NULL ? row->retry_after_ms : decision->retry_after_ms;
        bool expects_loan = retry_after_ms >= 0 && retry_after_ms <= LOAN_MS_MAX;
        if (!expects_loan && row == NULL && may_another_deny(balance, query, touch)) {
            hr_checker_skip(balance->config.checker, HR_CHECK_QUOTA_SERVES, HR_EXCUSE_OTHER_DENIER);
            return;
        }
        hr_ns *since = &account->refused_since[query->region];
        if (expects_loan) {
            *since = 0;
        } else if (*since == 0) {
            *since = query->at;
        }
        if (hr_checker_waive(balance->config.checker,
                             hr_excuse_if(expects_loan || query->sent - *since < LOAN_NS, HR_EXCUSE_STRICT_LOAN)) ||
            hr_checker_waive(balance->config.checker, hr_excuse_if(account->is_forfeited, HR_EXCUSE_FORFEIT))) {
            return;
        }
        left =
            minus(left, hr_checker_widen(balance->config.checker, HR_EXCUSE_STRICT_LOAN,
                                         limit->rule.capacity * limit->reserve_ppm / HR_PPM + balance->config.regions));
        left = minus(left, hr_checker_widen(balance->config.checker, HR_EXCUSE_LOST_LOANS, loans_in_use(account)));
    }
    hr_checker_note(balance->config.checker, HR_CHECK_QUOTA_SERVES, left < hr_max(touch->cost, UINT64_C(1)), query->at,
                    "%.*s, counter %u: region %s denied a cost of %" PRIu64 " with at least %" PRIu64 " of %" PRIu64
                    " left",
                    (int)limit->name.bytes, limit->name.at, touch->counter, hr_sim_region_name(query->region),
                    touch->cost, left, limit->rule.capacity);
}

static void note_held(struct account *account, const struct hr_bounds_query *query, uint64_t cost)
{
    for (uint32_t i = 0; i < HR_SIM_REGIONS_MAX && query->at - account->held_at > GIVEN_BACK_NS; i++) {
        account->of[i].held = 0;
    }
    account->of[query->region].held += cost;
    if (cost > 0) {
        account->held_at = query->at;
    }
}

static void note_decision(struct hr_balance *balance, const struct hr_bounds_query *query,
                          const struct hr_sim_touch *touch, const struct hr_response_decision *decision,
                          struct hr_balance_doubts doubts)
{
    struct account *account = &balance->accounts[touch->counter];
    struct sums *own = &account->of[query->region];
    bool has_others = query->shape->touch_count > 1 || query->shape->is_partial;
    bool was_slow = query->at - query->sent >= HR_CALL_DEADLINE_NS - HR_NS_PER_MS;
    const enum hr_excuse doubt =
        decision->degraded ? HR_EXCUSE_FALLBACK : hr_excuse_if(doubts.lacked_limit, HR_EXCUSE_OTHER_LIMITS);
    if (decision->degraded || (has_others && was_slow)) { /* an owner that was given up on may have charged it too */
        own->possible +=
            hr_checker_widen(balance->config.checker, hr_query_silence_excuse(query, decision), touch->cost);
    }
    if (decision->allowed) {
        account->refused_since[query->region] = 0;
        if (query->adjusts == HR_ADJUST_CHARGE) {
            account->debited_at = query->at;
        }
        if (!hr_checker_waive(balance->config.checker, doubt) &&
            !hr_checker_waive(balance->config.checker,
                              hr_excuse_if(account->debited_at >= query->sent, HR_EXCUSE_OVERLAP))) {
            check_admitted(balance, query, touch);
        }
        own->possible += touch->cost;
        own->certain += doubt == HR_EXCUSE_NONE ? touch->cost : 0;
        return;
    }
    bool is_own = hr_span_equal(decision->decided_by, account->limit->name);
    note_held(account, query, is_own ? 0 : touch->cost);
    const enum hr_excuse excuse =
        doubt != HR_EXCUSE_NONE ? doubt
        : doubts.had_other_number
            ? HR_EXCUSE_OTHER_LIMITS
            : hr_excuse_if(doubts.were_apart && account->limit->scope == HR_SCOPE_GLOBAL, HR_EXCUSE_UNSETTLED);
    if (is_own && !hr_checker_waive(balance->config.checker, excuse)) {
        check_denied(balance, query, touch, decision);
    }
}

/* The account of a counter that is reset ends. */
static void note_credit(struct account *account, enum hr_loose_event event, const struct hr_bounds_query *query,
                        uint64_t cost, bool is_sure)
{
    struct sums *own = &account->of[query->region];
    if (query->adjusts == HR_ADJUST_RESET) {
        account->limit = NULL;
    } else if (event == HR_LOOSE_SENT) {
        own->certain = minus(own->certain, cost);
    } else if (is_sure) {
        own->possible = minus(own->possible, cost);
        note_held(account, query, cost);
    }
}

static void note_peek(struct account *account, uint32_t region, const struct hr_response_decision *decision)
{
    const struct hr_response_row *row = hr_decision_row(decision, account->limit->name);
    if (row != NULL && !decision->degraded) {
        account->left[region] = row->is_shared ? row->region_remaining : row->remaining;
        account->answered |= 1U << region;
    }
}

void hr_balance_note(struct hr_balance *balance, enum hr_loose_event event, const struct hr_bounds_query *query,
                     const struct hr_response_decision *decision, struct hr_balance_doubts doubts)
{
    for (uint32_t i = 0; i < query->shape->touch_count; i++) {
        const struct hr_sim_touch *touch = &query->shape->touches[i];
        struct account *account = &balance->accounts[touch->counter];
        struct sums *own = &account->of[query->region];
        if (account->limit == NULL) {
            continue;
        }
        account->active_at = hr_query_is_credit(query) ? INT64_MAX : hr_max(account->active_at, query->at);
        if (hr_query_is_credit(query)) {
            hr_checker_waive(balance->config.checker,
                             hr_excuse_if(query->adjusts == HR_ADJUST_RESET, HR_EXCUSE_CREDIT));
            note_credit(account, event, query, touch->cost, event == HR_LOOSE_DECIDED && !decision->degraded);
            continue;
        }
        switch (event) {
        case HR_LOOSE_SENT:
            own->pending += touch->cost;
            break;
        case HR_LOOSE_DECIDED:
            own->pending -= touch->cost;
            note_decision(balance, query, touch, decision, doubts);
            break;
        case HR_LOOSE_REPEATED:
            own->pending -= touch->cost;
            own->possible += hr_checker_widen(balance->config.checker, HR_EXCUSE_OTHER_LIMITS,
                                              doubts.lacked_limit ? touch->cost : 0);
            break;
        case HR_LOOSE_SHED:
            own->pending -= touch->cost;
            break;
        case HR_LOOSE_LOST:
            own->pending -= touch->cost;
            own->possible += hr_checker_widen(balance->config.checker, HR_EXCUSE_UNANSWERED, touch->cost);
            break;
        case HR_LOOSE_PEEKED:
            /* Units of a strict quota that move between two peeks would count twice, or not at all. */
            if (account->is_audited && (query->is_joint || !hr_limit_is_strict(account->limit))) {
                note_peek(account, query->region, decision);
            }
            break;
        }
    }
}

void hr_balance_restart(struct hr_balance *balance)
{
    for (uint32_t i = 0; i < balance->config.space->counter_count; i++) {
        for (uint32_t region = 0; region < balance->config.regions; region++) {
            hr_checker_widen(balance->config.checker, HR_EXCUSE_DELETED, balance->accounts[i].of[region].certain);
            balance->accounts[i].of[region].certain = 0;
        }
    }
}

void hr_balance_forfeit(struct hr_balance *balance)
{
    for (uint32_t i = 0; i < balance->config.space->counter_count; i++) {
        balance->accounts[i].is_forfeited = true;
    }
}

/* Of a strict quota, nobody knows what the region spent of its base share. Of a loose quota, any usage may have been
 * unreported. */
void hr_balance_lose_region(struct hr_balance *balance, uint32_t region, uint32_t share_ppm, hr_ns calm_until)
{
    for (uint32_t i = 0; i < balance->config.space->counter_count; i++) {
        struct account *account = &balance->accounts[i];
        struct sums *own = &account->of[region];
        hr_checker_widen(balance->config.checker, HR_EXCUSE_LOST_REGION, own->certain);
        if (account->limit != NULL && hr_limit_is_strict(account->limit)) {
            account->lost[region].share = account->limit->rule.capacity * share_ppm / HR_PPM + 1;
            account->lost[region].was_idle = account->active_at < calm_until - REPAID_NS;
            own->certain = minus(own->certain, account->lost[region].share);
        } else {
            own->certain = 0;
        }
    }
}

void hr_balance_note_loan(struct hr_balance *balance, uint32_t counter, uint32_t lender, uint32_t lost, int64_t units)
{
    balance->accounts[counter].lost[lost].lent_by[lender] = units;
}

/* --- audits --- */

bool hr_balance_expect_peek(struct hr_balance *balance, const struct hr_shape *shape)
{
    bool is_new = false;
    for (uint32_t i = 0; i < shape->touch_count; i++) {
        struct account *account = &balance->accounts[shape->touches[i].counter];
        if (account->limit != NULL && !account->is_audited) {
            account->is_audited = is_new = true;
        }
    }
    return is_new;
}

const struct hr_limit *hr_balance_find_short(const struct hr_balance *balance, const struct hr_shape *shape)
{
    for (uint32_t i = 0; i < shape->touch_count; i++) {
        const struct account *account = &balance->accounts[shape->touches[i].counter];
        if (account->is_short) {
            return account->limit;
        }
    }
    return NULL;
}

struct finding {
    const char *where;
    struct sums sums;
    uint64_t left;
    hr_ns at;
};

static void check_left(struct hr_balance *balance, const struct account *account, enum hr_check check,
                       const struct finding *found)
{
    const struct hr_limit *limit = account->limit;
    uint64_t quota = limit->rule.capacity;
    bool holds = check == HR_CHECK_COUNTS_KEPT
                     ? found->left <= minus(quota + slack_of(balance, limit), found->sums.certain)
                     : found->left >= minus(quota, found->sums.possible);
    hr_checker_note(balance->config.checker, check, holds, found->at,
                    "%.*s, counter %td: %" PRIu64 " of %" PRIu64 " are left in %s, after %" PRIu64 " to %" PRIu64
                    " were spent",
                    (int)limit->name.bytes, limit->name.at, account - balance->accounts, found->left, quota,
                    found->where, found->sums.certain, found->sums.possible);
}

static void audit(struct hr_balance *balance, struct account *account, uint32_t running, bool is_last, hr_ns at)
{
    struct finding all = {"all regions", sums_for(account, 0), 0, at};
    for (uint32_t i = 0; i < balance->config.regions; i++) {
        const struct finding one = {hr_sim_region_name(i), sums_for(account, i), account->left[i], at};
        all.left += (running >> i & 1) != 0 ? one.left : 0;
        if ((running >> i & 1) != 0 && !hr_limit_is_strict(account->limit)) {
            check_left(balance, account, HR_CHECK_COUNTS_KEPT, &one);
            check_left(balance, account, HR_CHECK_QUOTA_SERVES, &one);
        }
    }
    if (hr_limit_is_strict(account->limit)) {
        check_left(balance, account, HR_CHECK_COUNTS_KEPT, &all);
        all.left = account->most_left = hr_max(account->most_left, all.left);
        all.sums.possible += hr_checker_widen(balance->config.checker, HR_EXCUSE_LOST_LOANS, loans_in_use(account));
        account->is_short = all.left + all.sums.possible < account->limit->rule.capacity;
        if (is_last &&
            !hr_checker_waive(balance->config.checker, hr_excuse_if(account->is_forfeited, HR_EXCUSE_FORFEIT))) {
            check_left(balance, account, HR_CHECK_QUOTA_SERVES, &all);
        }
    }
}

uint32_t hr_balance_end_audit(struct hr_balance *balance, uint32_t running, bool is_last, hr_ns at)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < balance->config.space->counter_count; i++) {
        struct account *account = &balance->accounts[i];
        if (!account->is_audited) {
            continue;
        }
        bool is_answered = (account->answered & running) == running;
        hr_checker_note(balance->config.checker, HR_CHECK_HEALS, is_answered, at,
                        "%.*s, counter %u: a region cannot say how much is left", (int)account->limit->name.bytes,
                        account->limit->name.at, i);
        if (is_answered) {
            audit(balance, account, running, is_last, at);
        }
        account->is_audited = false;
        account->answered = 0;
        count++;
    }
    return count;
}
