#include "limiter/loose/relearn.h"

#include "base/assert.h"
#include "base/defect.h"
#include "base/minmax.h"
#include "limiter/loose/merge.h"

uint64_t hr_relearn_level(const struct hr_usage_counter *counter, const struct hr_usage_report *report, uint32_t region)
{
    const struct hr_usage *record = counter->record;
    const struct hr_usage_totals own = hr_usage_totals(record, counter->pool->regions.self);
    struct hr_usage_totals known = report->yours;
    if (known.generation != own.generation) { /* the sender has either had none of it, or replaced it since */
        known = (record->confirmed >> region & 1) != 0 ? own : (struct hr_usage_totals){0};
    }
    uint64_t spent = hr_usage_excess(own.spent, known.spent), refunded = hr_usage_excess(own.refunded, known.refunded);
    uint64_t undrained = hr_min(hr_usage_excess(spent, refunded), record->own);
    return hr_usage_excess(report->level + undrained, hr_usage_excess(refunded, spent));
}

/* The usage of third regions that the sender has booked, and that they have yet to report here. The totals of a
 * generation that is unknown here may have drained long ago. So they count only if this counter may hold the sender's
 * orphans already, as its own or as replaced totals: one that has lost everything must relearn them. */
static uint64_t unheard_units(const struct hr_usage_counter *counter, const struct hr_usage *theirs)
{
    bool may_hold_orphans = hr_usage_totals(counter->record, hr_usage_orphans(counter->pool)).spent > 0;
    uint64_t of_known = 0, of_unknown = 0;
    for (uint32_t region = 0; region < counter->pool->regions.count; region++) {
        const struct hr_usage_totals there = hr_usage_totals(theirs, region);
        const struct hr_usage_totals here = hr_usage_totals(counter->record, region);
        if (region == counter->pool->regions.self) {
            continue;
        }
        if (there.generation == here.generation) {
            of_known += hr_usage_excess(hr_usage_totals_net(there), hr_usage_totals_net(here));
        } else {
            of_unknown += hr_usage_totals_net(there);
            may_hold_orphans |= here.spent > 0;
        }
    }
    return of_known + (may_hold_orphans ? of_unknown : 0);
}

void hr_relearn_units(struct hr_usage_counter *counter, const struct hr_usage_report *report,
                      const struct hr_usage *theirs, bool was_forgotten)
{
    struct hr_usage *record = counter->record;
    const uint32_t self = counter->pool->regions.self;
    const struct hr_usage_totals own = hr_usage_totals(record, self), yours = report->yours;
    uint64_t lost = 0, orphans = hr_usage_totals_net(hr_usage_totals(theirs, hr_usage_orphans(counter->pool)));
    if (hr_defect(ORPHANS_UNSHARED)) {
        orphans = 0;
    }
    if (was_forgotten) { /* it may have refunded another region's units, which that region then leaves out too */
        orphans += report->totals.refunded;
    }
    if (yours.generation != own.generation) {
        orphans += hr_usage_totals_net(yours);
    } else if (yours.generation != 0) { /* lost in a crash; a third region may lack it too */
        const struct hr_usage_totals growth = hr_usage_merge_totals(counter, self, yours);
        lost = hr_usage_totals_net(growth);
        if (!hr_usage_totals_are_empty(growth)) {
            record->unreported = 0;
            hr_usage_want_resync(counter, hr_usage_other_regions(counter->pool));
        }
    }
    const uint64_t gap = hr_usage_excess(report->level, hr_usage_known(counter));
    const uint64_t unexplained = hr_usage_excess(gap, lost + unheard_units(counter, theirs));
    (void)hr_usage_book(counter, hr_min(lost, gap) + hr_min(orphans, unexplained));
    hr_usage_bound_orphans(counter, orphans);
}

/* Their log is cut or filled up to our size. Of our units, the oldest `known` have their true times, so
 *
 *     time of the kth newest unit = max(that of theirs, that of our known ones) */
static void take_log(const struct hr_usage_counter *counter, struct hr_sliding_log *theirs, uint64_t known)
{
    struct hr_sliding_log *log = &counter->cell->state.sliding_log;
    struct hr_log_pool *pool = counter->context->logs;
    const hr_ns now = counter->context->now.steady;
    const uint32_t size = log->used;
    struct hr_entry_snapshot ours[HR_SNAPSHOT_ENTRIES_MAX + 1], others[HR_SNAPSHOT_ENTRIES_MAX + 1];
    ours[0] = (struct hr_entry_snapshot){.age_ns = UINT64_MAX, .cost = (uint32_t)hr_usage_excess(size, known)};
    hr_sliding_log_give_back(log, pool, ours[0].cost);
    (void)hr_sliding_log_save(log, pool, now, ours + 1, HR_SNAPSHOT_ENTRIES_MAX);
    others[hr_sliding_log_save(theirs, pool, now, others, HR_SNAPSHOT_ENTRIES_MAX)] =
        (struct hr_entry_snapshot){.age_ns = 0, .cost = size};
    hr_sliding_log_clear(log, pool);
    hr_sliding_log_clear(theirs, pool);
    for (struct hr_entry_snapshot *a = ours, *b = others; log->used < size; a += a->cost == 0, b += b->cost == 0) {
        const uint32_t cost = hr_min(a->cost, b->cost);
        if (cost > 0) {
            hr_sliding_log_take(log, pool, cost, now - (hr_ns)hr_min(a->age_ns, b->age_ns));
        }
        a->cost -= cost;
        b->cost -= cost;
    }
    hr_assert(log->used == size);
}

void hr_relearn_state(struct hr_usage_counter *counter, const struct hr_counter_snapshot *snapshot, bool takes_ages,
                      uint64_t known)
{
    const struct hr_rule *rule = &counter->version->rule;
    const struct hr_context *context = counter->context;
    union hr_state *state = &counter->cell->state, theirs = {.quota = {0}};
    struct hr_counter_snapshot copy = *snapshot;
    const struct hr_restoring saved = {&copy, *rule, context->now.steady, snapshot->saved_at};
    bool has_log = hr_algorithm_has_log(rule->algorithm);
    takes_ages &= (!has_log || hr_log_pool_available(context->logs) >= 2) && !hr_defect(AGES_LOST);
    copy.id = counter->cell->id;
    copy.period_ns = rule->period_ns;
    if (!takes_ages) {
        copy.entry_count = 0;
    }
    if (hr_algorithm_is_bucket(rule->algorithm) || !hr_algorithm(rule->algorithm)->is_valid(&copy)) {
        return;
    }
    hr_algorithm(rule->algorithm)->restore(&theirs, rule, &saved, context);
    if (takes_ages && has_log) {
        take_log(counter, &theirs.sliding_log, known);
    } else if (takes_ages && hr_algorithm_weighs_previous(rule->algorithm)) {
        state->sliding_window.previous = hr_max(state->sliding_window.previous, theirs.sliding_window.previous);
        hr_state_give_back(state, rule, hr_usage_excess(hr_state_spent(state, rule, context), counter->level), context);
    }
    if (rule->algorithm == HR_STRIKES) {
        hr_strikes_merge_sanctions(&state->strikes, &theirs.strikes);
    }
}
