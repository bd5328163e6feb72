/* Bills: the rule is that a quota's `used` and `previous` equal what clients were told, or are marked `estimate`.
 * Clean stops mark nothing but what they lose: counters that are only in memory. */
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
    enum hr_bill_period period;
    uint64_t units;
};

#define FIGURE_FORMAT \
    "%.*s, counter %u: region %s says that %s is %" PRIu64 ", but clients were told %" PRIu64 " to %" PRIu64

static void judge_figure(struct hr_ledger *ledger, const struct hr_bill *bill, const struct figure *figure)
{
    const struct hr_ledger_limit *limit = &ledger->limits[figure->touch->limit];
    const struct hr_span name = limit->limit->name;
    const char *region = hr_sim_region_name(figure->query->region);
    const char *field = figure->period == HR_BILL_CURRENT ? "used" : "previous";
    uint64_t least = bill->least[figure->period], most = bill->most[figure->period];
    hr_checker_note(ledger->config.checker, HR_CHECK_USAGE, figure->units >= least && figure->units <= most,
                    figure->query->at, FIGURE_FORMAT, (int)name.bytes, name.at, figure->touch->counter, region, field,
                    figure->units, least, most);
}

void hr_ledger_judge_usage(struct hr_ledger *ledger, const struct hr_bounds_query *query,
                           const struct hr_sim_touch *touch, const struct hr_ledger_usage *usage)
{
    static const struct hr_bill empty;
    const struct hr_ledger_limit *limit = &ledger->limits[touch->limit];
    const struct hr_account *account =
        &ledger->domains[limit->is_loose ? ledger->config.regions : query->region].accounts[touch->counter];
    const struct hr_bill *bill = account->bill != NULL ? account->bill : &empty;
    const struct periods now = periods_of(ledger, &(struct hr_account){.limit = touch->limit}, query->sent, query->at);
    bool is_in_period = now.oldest == HR_BILL_CURRENT &&
                        ledger->config.epoch + query->at + hr_ledger_wall_error(ledger) < limit->period_until;
    if (usage->is_estimate && !ledger->had_fault && !bill->is_void && limit->limit->durability != HR_MEMORY) {
        hr_checker_note(ledger->config.checker, HR_CHECK_USAGE, false, query->at,
                        "%.*s, counter %u: region %s marks %" PRIu64 " as an estimate, after nothing but clean stops",
                        (int)limit->limit->name.bytes, limit->limit->name.at, touch->counter,
                        hr_sim_region_name(query->region), usage->used);
        return;
    }
    if (usage->is_estimate || bill->is_void || limit->was_stepped_by_all || !is_in_period) {
        hr_checker_skip(ledger->config.checker, HR_CHECK_USAGE);
        return;
    }
    judge_figure(ledger, bill, &(struct figure){query, touch, HR_BILL_CURRENT, usage->used});
    if (limit->limit->keep_previous) { /* `previous` may be absent only if nothing was spent */
        judge_figure(ledger, bill,
                     &(struct figure){query, touch, HR_BILL_PREVIOUS, usage->has_previous ? usage->previous : 0});
    }
}
