/* Bills: a quota's `used` and `previous` are each judged by their own class of accuracy.
 *
 *   exact     equals what clients were told
 *   brief     is within its bound (ledger_incidents.c), and needs a fault or a stop of a whole region
 *   pending   needs a node that is away
 *   loss      needs a cause of loss, or `durability: memory`
 *
 * The regions of a loose cap must also agree with each other, within those bounds. That judges what the clients cannot
 * tell: the order of a reset, and the period of a call while the regions' clocks differ. */
#include <inttypes.h>

#include "base/minmax.h"
#include "chaos/check/ledger_state.h"

/* The periods in which something between two true times can have been decided. HR_BILL_PERIODS stands for all older
 * ones. */
struct periods {
    enum hr_bill_period newest, oldest;
};

static enum hr_bill_period period_of(const struct hr_ledger_limit *limit, hr_ns unix_ns)
{
    enum hr_bill_period period = HR_BILL_CURRENT;
    while (period < HR_BILL_PERIODS && unix_ns < limit->period_from[period]) {
        period++;
    }
    return period;
}

static struct periods periods_of(const struct hr_ledger *ledger, const struct hr_account *account, hr_ns from, hr_ns to)
{
    const struct hr_ledger_limit *limit = &ledger->limits[account->limit];
    from -= ledger->clocks.lag_ns;
    return (struct periods){period_of(limit, ledger->config.epoch + to + hr_ledger_wall_error(ledger)),
                            period_of(limit, ledger->config.epoch + from - hr_ledger_wall_error(ledger))};
}

/* A call without an answer may still be on its way. */
static struct periods periods_of_call(const struct hr_ledger *ledger, const struct hr_account *account,
                                      const struct hr_bounds_query *query, bool is_certain)
{
    return periods_of(ledger, account, query->sent - query->age_ns,
                      query->at - query->age_ns + (is_certain ? 0 : HR_LEDGER_SETTLES_NS));
}

void hr_bill_charge(const struct hr_ledger *ledger, struct hr_account *account, const struct hr_bounds_query *query,
                    uint64_t units, bool is_certain)
{
    struct hr_bill *bill = account->bill;
    if (bill == NULL) {
        return;
    }
    const struct periods periods = periods_of_call(ledger, account, query, is_certain);
    is_certain &= periods.newest == periods.oldest && query->sent >= account->emptied_until;
    for (enum hr_bill_period period = periods.newest; period <= periods.oldest && period < HR_BILL_PERIODS; period++) {
        bill->most[period] += units;
        uint64_t paid = is_certain ? hr_min(units, bill->uncovered) : 0;
        bill->least[period] += is_certain ? units - paid : 0;
        bill->uncovered -= paid;
    }
}

void hr_bill_repeat(const struct hr_ledger *ledger, struct hr_account *account, const struct hr_bounds_query *query,
                    uint64_t units)
{
    struct hr_bill *bill = account->bill;
    const struct periods periods = periods_of_call(ledger, account, query, true);
    if (bill == NULL || periods.newest == periods.oldest) {
        return;
    }
    bill->most[periods.newest] += units;
    if (periods.oldest < HR_BILL_PERIODS) {
        bill->least[periods.oldest] = hr_minus(bill->least[periods.oldest], units);
    }
}

/* Charges that overlap the credit may have come after it, and then it has not touched them. A reset of a loose cap is
 * ordered by the regions' clocks, which the clients do not see. */
void hr_bill_credit(const struct hr_ledger *ledger, struct hr_account *account, const struct hr_bounds_query *query,
                    uint64_t units, bool is_certain)
{
    struct hr_bill *bill = account->bill;
    if (bill == NULL) {
        return;
    }
    const struct periods periods = periods_of_call(ledger, account, query, is_certain);
    bill->is_void |= query->adjusts == HR_ADJUST_RESET && ledger->limits[account->limit].is_loose;
    is_certain &= periods.newest == periods.oldest;
    for (enum hr_bill_period period = periods.newest; period <= periods.oldest && period < HR_BILL_PERIODS; period++) {
        if (bill->least[period] < units) {
            account->emptied_until = hr_max(account->emptied_until, account->credited_until);
            bill->uncovered +=
                ledger->limits[account->limit].is_loose && !bill->is_void ? units - bill->least[period] : 0;
        }
        bill->least[period] = hr_minus(bill->least[period], units);
        bill->most[period] -= is_certain ? hr_min(units, hr_minus(bill->most[period], account->overlap)) : 0;
    }
}

bool hr_ledger_has_bill(const struct hr_ledger *ledger, const struct hr_limit *limit)
{
    return limit->rule.algorithm == HR_QUOTA &&
           (!hr_limit_is_strict(limit) || ledger->config.regions == 1 || ledger->config.is_standalone);
}

struct figure {
    const struct hr_bounds_query *query;
    const struct hr_sim_touch *touch;
    const struct hr_ledger_domain *domain;
    const struct hr_account *account;
    const struct hr_bill *bill;
    const struct hr_ledger_audit *audit;
    enum hr_bill_period period;
    uint64_t units;
    enum hr_accuracy accuracy;
};

/* Why the figure must not have its class, or NULL. */
static const char *objection_to(const struct hr_ledger *ledger, const struct figure *figure)
{
    const bool is_in_memory = ledger->limits[figure->touch->limit].limit->durability == HR_MEMORY;
    switch (figure->accuracy) {
    case HR_ACCURACY_BRIEF:
        return !hr_ledger_may_be_brief(ledger)       ? "after nothing but rolling restarts"
               : figure->audit->incidents.count == 0 ? "but lists no incident"
                                                     : NULL;
    case HR_ACCURACY_PENDING:
        return figure->audit->has_absent_node ? NULL : "although all nodes are up and at rest";
    case HR_ACCURACY_LOSS:
        return ledger->had_loss_cause || figure->bill->lost_by != HR_EXCUSE_NONE ||
                       (is_in_memory && ledger->had_trouble)
                   ? NULL
                   : "without a cause of loss";
    case HR_ACCURACY_EXACT:
        break;
    }
    return NULL;
}

/* False if the clients cannot tell which period the answer is for. */
static bool has_known_period(const struct hr_ledger *ledger, const struct figure *figure)
{
    const struct hr_bounds_query *query = figure->query;
    const struct hr_ledger_limit *limit = &ledger->limits[figure->touch->limit];
    const struct periods now =
        periods_of(ledger, &(struct hr_account){.limit = figure->touch->limit}, query->sent, query->at);
    return !limit->was_stepped_by_all && now.oldest == HR_BILL_CURRENT &&
           ledger->config.epoch + query->at + hr_ledger_wall_error(ledger) < limit->period_until;
}

/* Why the figure has no bound, or NONE. */
static enum hr_excuse excuse_for_figure(const struct hr_ledger *ledger, const struct figure *figure, bool has_period)
{
    if (!has_period) {
        return ledger->limits[figure->touch->limit].was_stepped_by_all ? HR_EXCUSE_CLOCK_STEP : HR_EXCUSE_PERIOD_EDGE;
    }
    if (figure->accuracy > HR_ACCURACY_BRIEF) {
        return figure->accuracy == HR_ACCURACY_PENDING ? HR_EXCUSE_PENDING : HR_EXCUSE_LOSS;
    }
    return figure->bill->lost_by;
}

#define FIGURE_FORMAT "%.*s, counter %u: region %s says that %s is %" PRIu64 " and %s, "

/* Returns the figure of another region that this one contradicts, or NULL. */
static const struct hr_bill_figure *compare_regions(const struct hr_ledger *ledger, const struct figure *figure,
                                                    struct hr_bill_bound bound)
{
    if (!ledger->limits[figure->touch->limit].is_loose || figure->account->bill == NULL) {
        return NULL;
    }
    const struct hr_bill_figure own = {hr_minus(figure->units, bound.above), figure->units + bound.below,
                                       figure->query->region, true};
    struct hr_bill_figure *first = &figure->account->bill->first[figure->period];
    if (!first->is_given || first->region == own.region) {
        *first = own;
    }
    return own.most < first->least || own.least > first->most ? first : NULL;
}

static void judge_figure(struct hr_ledger *ledger, const struct figure *figure)
{
    struct hr_checker *checker = ledger->config.checker;
    struct hr_bill_tally_class *tally = &ledger->tally.classes[figure->accuracy];
    const struct hr_span name = ledger->limits[figure->touch->limit].limit->name;
    const char *region = hr_sim_region_name(figure->query->region), *accuracy = hr_accuracy_name(figure->accuracy);
    const char *field = figure->period == HR_BILL_CURRENT ? "used" : "previous";
    const char *objection = objection_to(ledger, figure);
    const uint64_t least = figure->bill->least[figure->period], most = figure->bill->most[figure->period];
    const uint64_t below = hr_minus(least, figure->units), above = hr_minus(figure->units, most);
    const bool has_period = has_known_period(ledger, figure), can_compare = has_period && !figure->bill->is_void;
    tally->figures++;
    tally->units += can_compare ? figure->units + below - above : 0;
    tally->units_wrong += can_compare ? below + above : 0;
    if (objection != NULL) {
        hr_checker_note(checker, HR_CHECK_USAGE, false, figure->query->at, FIGURE_FORMAT "%s", (int)name.bytes, name.at,
                        figure->touch->counter, region, field, figure->units, accuracy, objection);
        return;
    }
    if (hr_checker_skip(checker, HR_CHECK_USAGE, excuse_for_figure(ledger, figure, has_period))) {
        return;
    }
    const struct hr_bill_bound bound =
        figure->accuracy == HR_ACCURACY_BRIEF
            ? hr_bill_bound(ledger, figure->domain, figure->account, figure->audit->incidents)
            : (struct hr_bill_bound){0};
    hr_checker_widen(checker, HR_EXCUSE_BRIEF, bound.below + bound.above);
    hr_checker_widen(checker, HR_EXCUSE_UNCERTAIN_COUNT, can_compare && most > least);
    const struct hr_bill_figure *other = compare_regions(ledger, figure, bound);
    if (other != NULL) {
        hr_checker_note(checker, HR_CHECK_USAGE, false, figure->query->at,
                        FIGURE_FORMAT "but by region %s it is %" PRIu64 " to %" PRIu64, (int)name.bytes, name.at,
                        figure->touch->counter, region, field, figure->units, accuracy,
                        hr_sim_region_name(other->region), other->least, other->most);
    } else if (!can_compare) {
        hr_checker_skip(checker, HR_CHECK_USAGE, HR_EXCUSE_LOOSE_RESET);
    } else {
        hr_checker_note(checker, HR_CHECK_USAGE, below <= bound.below && above <= bound.above, figure->query->at,
                        FIGURE_FORMAT "but clients were told %" PRIu64 " to %" PRIu64 ", and it may be %" PRIu64
                                      " less or %" PRIu64 " more",
                        (int)name.bytes, name.at, figure->touch->counter, region, field, figure->units, accuracy, least,
                        most, bound.below, bound.above);
    }
}

void hr_ledger_judge_usage(struct hr_ledger *ledger, const struct hr_bounds_query *query,
                           const struct hr_sim_touch *touch, const struct hr_ledger_usage *usage,
                           const struct hr_ledger_audit *audit)
{
    static const struct hr_bill empty;
    const struct hr_ledger_limit *limit = &ledger->limits[touch->limit];
    const struct hr_ledger_domain *domain = &ledger->domains[limit->is_loose ? ledger->config.regions : query->region];
    const struct hr_account *account = &domain->accounts[touch->counter];
    const struct hr_bill *bill = account->bill != NULL ? account->bill : &empty;
    struct figure figure = {query, touch, domain, account, bill, audit, HR_BILL_CURRENT, usage->used, usage->accuracy};
    judge_figure(ledger, &figure);
    if (limit->limit->keep_previous) { /* `previous` may be absent only if nothing was spent, or `used` is marked */
        figure.period = HR_BILL_PREVIOUS;
        figure.units = usage->has_previous ? usage->previous : 0;
        figure.accuracy = usage->has_previous ? usage->previous_accuracy : usage->accuracy;
        judge_figure(ledger, &figure);
    }
}

const struct hr_bill_tally *hr_ledger_tally(const struct hr_ledger *ledger)
{
    return &ledger->tally;
}
