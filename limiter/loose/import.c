/* Books the reports of other regions. */
#include <string.h>

#include "base/assert.h"
#include "base/defect.h"
#include "base/minmax.h"
#include "limiter/decide/penalty.h"
#include "limiter/hot/outstanding.h"
#include "limiter/loose/codec.h"
#include "limiter/loose/discards.h"
#include "limiter/loose/merge.h"
#include "limiter/loose/refunds.h"
#include "limiter/loose/relearn.h"
#include "limiter/loose/slots.h"
#include "limiter/loose/urgency.h"
#include "limiter/memory/cell_check.h"
#include "limiter/memory/previous.h"
#include "limiter/memory/room.h"
#include "limiter/override/lookup.h"
#include "limiter/persist/packing.h"

/* --- finding the counter --- */

static uint16_t throttle_version(struct hr_limiter *limiter, const struct hr_usage_rule *named)
{
    const struct hr_rule rule = {
        .algorithm = named->algorithm, .capacity = named->capacity, .rate = named->rate, .period_ns = named->period};
    bool is_valid = hr_algorithm_has_rate(rule.algorithm) && hr_rule_fault(&rule) == NULL;
    return is_valid ? hr_versions_inline(&limiter->versions, &rule, limiter->inline_key, limiter->sweep.pass) : 0;
}

/* True if the bucket refills faster than these numbers for every request here, as when only this region has raised it.
 */
static bool is_faster_here(const struct hr_limiter *limiter, const struct hr_version *base, struct hr_id128 counter,
                           const struct hr_rule *numbers)
{
    const struct hr_limit *limit = &limiter->versions.limits[base->limit];
    const bool has_one_rate = limit->override_count == 0 && limit->amount_from.bytes == 0 && limit->penalty == NULL;
    return hr_algorithm_is_bucket(base->rule.algorithm) && has_one_rate && hr_rule_is_slower(numbers, &base->rule) &&
           hr_override_lookup(limiter, base, counter, limiter->now.wall) == NULL;
}

/* The variant that the sender's counter is under: a bucket must drain here at least as fast as there. */
static uint16_t limit_version(struct hr_limiter *limiter, const struct hr_usage_report *report)
{
    const struct hr_usage_rule *named = &report->rule;
    struct hr_versions *versions = &limiter->versions;
    struct hr_version *version = &versions->versions[hr_versions_named(versions, named->name)];
    const struct hr_rule numbers = {.capacity = named->capacity, .rate = named->rate, .period_ns = named->period};
    hr_assert(version->is_loose);
    if (named->algorithm == HR_STRIKES) {
        version = hr_versions_strikes(versions, version, limiter->sweep.pass);
    } else if (named->capacity != 0 && !is_faster_here(limiter, version, report->id, &numbers)) {
        version = hr_versions_variant_or_base(versions, version, &numbers, limiter->sweep.pass);
    }
    return version == NULL ? 0 : hr_limiter_version_number(limiter, version);
}

/* The counter's cell, created if need be, and up to date. NULL: it cannot take the report. */
static struct hr_cell *cell_for(struct hr_limiter *limiter, const struct hr_usage_report *report,
                                struct hr_context *context)
{
    hr_sweep_due(limiter, context->now);
    uint16_t number =
        report->rule.name == 0 ? throttle_version(limiter, &report->rule) : limit_version(limiter, report);
    if (number == 0) {
        return NULL;
    }
    if (limiter->versions.versions[number].keeps_previous) {
        hr_previous_close(limiter, report->id);
    }
    struct hr_cell *cell = hr_room_cell(limiter, report->id, &limiter->versions.versions[number]);
    const struct hr_version *version = cell == NULL ? NULL : hr_cell_update(limiter, cell, context);
    if (version == NULL || !hr_usage_rule_is_compatible(&version->rule, &report->rule)) {
        return NULL;
    }
    struct hr_version *reported = &limiter->versions.versions[number];
    if (!report->is_resync && !report->was_resync && version != reported &&
        hr_limiter_is_of_limit(limiter, version, reported)) {
        hr_cell_switch(limiter, cell, reported, context); /* as a request here would */
    }
    return hr_room_for_booking(limiter, cell, context);
}

/* The report's period in this node's numbering: period + round(skew / length). Calendars are the same everywhere. */
static int64_t local_period(const struct hr_usage_report *report, const struct hr_usage_origin *origin)
{
    if (hr_algorithm_has_calendar(report->rule.algorithm)) {
        return report->period;
    }
    hr_assert(hr_period_is_valid(report->rule.period)); /* it equals that of the local rule */
    hr_ns length = (hr_ns)report->rule.period, half = origin->skew_ns < 0 ? -length / 2 : length / 2;
    return (int64_t)((uint64_t)report->period + (uint64_t)((origin->skew_ns + half) / length));
}

/* --- totals --- */

/* The sender's record, as far as the report has it. */
static void read_record(const struct hr_usage_pool *pool, const struct hr_usage_report *report, uint32_t region,
                        struct hr_usage *theirs)
{
    if (report->snapshot != NULL) {
        (void)hr_usage_read(report->snapshot, &pool->regions, theirs); /* its reader has checked it */
    } else if (report->is_resync) {
        hr_usage_set_totals(theirs, pool->regions.self, report->yours);
    }
    hr_usage_set_totals(theirs, region, report->totals);
}

static bool is_same_side(const struct hr_usage_counter *counter, const struct hr_usage_origin *origin)
{
    const struct hr_usage_side *side = &counter->pool->side;
    return side->silent_weight > 0 && (side->regions >> origin->region & 1) != 0;
}

/* Usage from the other side of a network partition replaces presumed usage. Returns what is left to book. */
static uint64_t replace_presumed(const struct hr_usage_counter *counter, uint64_t units,
                                 const struct hr_usage_origin *origin)
{
    uint64_t replaced = is_same_side(counter, origin) ? 0 : hr_usage_replace_presumed(counter, origin->region, units);
    hr_assert(replaced <= units);
    return hr_defect(USAGE_TWICE) ? 2 * units : units - replaced;
}

static void book_refund(struct hr_usage_counter *counter, uint64_t units, const struct hr_usage_origin *origin)
{
    const struct hr_usage_refund refund = {units, counter->level};
    hr_usage_unbook(counter, hr_defect(REFUND_LOCAL) ? 0 : units);
    if (is_same_side(counter, origin)) {
        hr_usage_unpresume(counter, refund);
    }
}

static void import_periodic(struct hr_usage_counter *counter, const struct hr_usage_report *report,
                            const struct hr_usage *theirs, const struct hr_usage_origin *origin)
{
    bool is_whole = report->is_resync || report->snapshot != NULL;
    if (report->is_resync) {
        hr_usage_find_orphans(counter);
    }
    uint64_t before = hr_usage_net(counter);
    if (hr_usage_merge_period(counter, theirs, is_whole) && is_whole) {
        hr_usage_want_resync(counter, (uint8_t)(1U << origin->region));
    }
    uint64_t after = hr_usage_net(counter);
    if (after < before) {
        book_refund(counter, before - after, origin);
        return;
    }
    uint64_t units = after - before;
    (void)hr_usage_book(counter, replace_presumed(counter, units, origin));
    if (is_same_side(counter, origin)) {
        hr_usage_presume(counter, units);
    }
}

/* --- usage that decays --- */

/* Offsets recent units against the refill that this bucket has lost since, while it was full. Without this, a steady
 * stream below the rate would arrive as bursts and empty a small bucket. In the unit of arrival times (gcra.h):
 *
 *     paid    = min(units x period, lost refill, age x rate)
 *     arrival = arrival + units x period - paid */
static void book_in_bucket(struct hr_usage_counter *counter, uint64_t units, hr_ns age_ns)
{
    const struct hr_rule *rule = &counter->version->rule;
    union hr_state *state = &counter->cell->state;
    uint64_t overflow = hr_u128_saturate(hr_u128_mul((uint64_t)age_ns, rule->rate), counter->record->overflow);
    uint64_t paid = hr_u128_saturate(hr_u128_mul(hr_usage_book(counter, units), rule->period_ns), overflow);
    state->gcra.arrival = hr_u128_sub_floor(state->gcra.arrival, (struct hr_u128){0, paid});
    counter->record->overflow = overflow - paid;
}

static void book_in_window(struct hr_usage_counter *counter, uint64_t units, int64_t period)
{
    hr_assert(hr_algorithm_weighs_previous(counter->version->rule.algorithm));
    struct hr_sliding_window *window = &counter->cell->state.sliding_window;
    if (period >= window->index) {
        (void)hr_usage_book(counter, units);
    } else if (period == window->index - 1) {
        window->previous = hr_min(window->previous + units, HR_COST_MAX);
    }
}

static void book_decaying(struct hr_usage_counter *counter, uint64_t units, const struct hr_usage_report *report,
                          const struct hr_usage_origin *origin)
{
    const struct hr_rule *rule = &counter->version->rule;
    if (units == 0) {
        return;
    }
    if (hr_algorithm_is_bucket(rule->algorithm)) {
        book_in_bucket(counter, units, origin->age_ns);
    } else if (hr_algorithm_weighs_previous(rule->algorithm)) {
        book_in_window(counter, units, local_period(report, origin));
    } else {
        (void)hr_usage_book(counter, hr_min(units, report->own));
    }
    counter->level = hr_state_spent(&counter->cell->state, rule, counter->context);
}

/* Units that may be in the counter already are booked only as far as the sender's counter holds more. */
static uint64_t missing(const struct hr_usage_counter *counter, uint64_t units, const struct hr_usage_report *report)
{
    return hr_min(units, hr_usage_excess(report->level, hr_usage_known(counter)));
}

static bool is_new_generation(const struct hr_usage_counter *counter, const struct hr_usage_report *report,
                              const struct hr_usage_origin *origin)
{
    return hr_usage_totals(counter->record, origin->region).generation != report->totals.generation;
}

/* Lowers a sliding window's level by exactly so many units, all from its previous window. */
static void shrink_previous(struct hr_usage_counter *counter, uint64_t units)
{
    union hr_state *state = &counter->cell->state;
    struct hr_sliding_window *window = &state->sliding_window;
    const uint64_t fading = hr_usage_excess(counter->level, window->current);
    hr_assert(units > 0 && units <= fading);
    window->previous = hr_u128_div_ceil(hr_u128_mul(window->previous, fading - units), fading).lo;
    counter->level -= units;
    if (hr_state_spent(state, &counter->version->rule, counter->context) > counter->level) { /* by rounding up */
        hr_subtract(&window->previous, 1);
    }
}

/* How many of these late units fit without new debt. In a sliding window, those of the current window displace units of
 * the previous one, which would fade sooner. Units from this side of a partition do not, as more is presumed for them.
 */
static uint64_t make_room(struct hr_usage_counter *counter, uint64_t units, const struct hr_usage_report *report,
                          const struct hr_usage_origin *origin)
{
    const struct hr_rule *rule = &counter->version->rule;
    const struct hr_sliding_window *window = &counter->cell->state.sliding_window;
    const uint64_t room = hr_usage_excess(rule->capacity, counter->level);
    if (!hr_algorithm_weighs_previous(rule->algorithm) || local_period(report, origin) < window->index ||
        is_same_side(counter, origin)) {
        return hr_min(units, room);
    }
    const uint64_t fitting = hr_min(units, hr_usage_excess(rule->capacity, window->current));
    if (fitting > room) {
        shrink_previous(counter, fitting - room);
    }
    return fitting;
}

/* How many of the units of reports that never arrived are booked now. They replace presumed units first.
 *
 *     undrained = the sender's own units - fresh; 0 for a log after a partition that outlasted its period
 *     counted   = missed in a bucket, where even drained units have used up refill; else min(missed, undrained)
 *     room      = that of make_room after a partition, which must cause no debt; else unbounded, also for strikes
 *     late      = min(counted - replaced presumed units, undrained, room) */
static uint64_t late_units(struct hr_usage_counter *counter, uint64_t missed, uint64_t fresh,
                           const struct hr_usage_report *report, const struct hr_usage_origin *origin)
{
    const struct hr_rule *rule = &counter->version->rule;
    bool may_have_expired = hr_usage_is_log(rule->algorithm) && origin->silence_ns > (hr_ns)report->rule.period;
    bool is_bounded = origin->silence_ns > 0 && (rule->algorithm != HR_STRIKES || hr_defect(STRIKES_STAY));
    const uint64_t undrained = may_have_expired ? 0 : hr_usage_excess(report->own, fresh);
    const uint64_t counted = hr_algorithm_is_bucket(rule->algorithm) ? missed : hr_min(missed, undrained);
    const uint64_t unreplaced = replace_presumed(counter, counted, origin);
    const uint64_t late = hr_min(unreplaced, undrained);
    return is_bounded ? make_room(counter, late, report, origin) : late;
}

/* Books by how much the sender's totals have grown.
 *
 *     net    = growth of spent - growth of refunded; a refund if that is negative
 *     fresh  = min(net, what the sender has spent since its previous report)
 *     missed = net - fresh
 *     booked = fresh - replaced presumed units + late_units(missed)
 *
 * If this counter may have booked and forgotten a part of the totals, `net` is too high by their usage and too low by
 * their refunds. Then missed = growth of spent - fresh, and at most the sender's level - its own. */
static void import_growth(struct hr_usage_counter *counter, const struct hr_usage_report *report,
                          const struct hr_usage_origin *origin)
{
    bool has_orphans = hr_usage_totals(counter->record, hr_usage_orphans(counter->pool)).spent > 0;
    bool was_forgotten =
        (report->is_repeat || (report->is_resync && has_orphans)) && is_new_generation(counter, report, origin);
    struct hr_usage_totals growth = hr_usage_merge_totals(counter, origin->region, report->totals);
    if (growth.refunded > growth.spent) {
        /* A refund that may have been booked already counts only as far as a resync shows that the sender has less. */
        uint64_t surplus = report->is_resync ? hr_usage_excess(hr_usage_known(counter), report->level) : 0;
        book_refund(counter, hr_min(growth.refunded - growth.spent, was_forgotten ? surplus : UINT64_MAX), origin);
    }
    const uint64_t net = hr_usage_excess(growth.spent, growth.refunded), fresh = hr_min(net, report->fresh);
    const uint64_t units = was_forgotten ? growth.spent : net;
    book_decaying(counter, replace_presumed(counter, fresh, origin), report, origin);

    const uint64_t missed = was_forgotten ? missing(counter, units - fresh, report) : units - fresh;
    const uint64_t late = late_units(counter, missed, fresh, report, origin);
    hr_assert(fresh + late <= units); /* no unit is booked twice */
    book_decaying(counter, late, report, origin);
    if (is_same_side(counter, origin)) {
        hr_usage_presume(counter, fresh + late);
    }
}

/* The refunds that need the sender's snapshot: those of a sliding window's previous window, and early ones. */
static void import_refunds(struct hr_usage_counter *counter, const struct hr_usage_report *report,
                           const struct hr_usage *theirs, const struct hr_usage_origin *origin)
{
    bool may_adopt = !report->is_repeat && !report->is_resync;
    if (hr_algorithm_weighs_previous(report->rule.algorithm)) {
        const struct hr_saved_sliding_window saved = hr_saved_sliding_window_unpack(report->snapshot);
        const struct hr_usage_report window = {.rule = report->rule, .period = saved.index};
        if (local_period(&window, origin) == counter->cell->state.sliding_window.index) {
            hr_usage_refund_previous(counter, theirs, may_adopt, saved.previous);
        }
    }
    if (!hr_defect(REFUND_EARLY)) {
        hr_usage_cancel_refunds(counter, theirs, may_adopt, origin->region, report->own);
    }
}

static void import_decaying(struct hr_usage_counter *counter, const struct hr_usage_report *report,
                            const struct hr_usage *theirs, const struct hr_usage_origin *origin)
{
    hr_assert(counter->kind != HR_USAGE_PERIODIC && counter->kind != HR_USAGE_SLOTS);
    struct hr_usage_report expected = *report;
    uint64_t before = counter->level;
    bool was_forgotten = report->is_repeat && is_new_generation(counter, report, origin);
    expected.level = report->is_resync ? hr_relearn_level(counter, report, origin->region) : report->level;
    if (report->snapshot != NULL) {
        import_refunds(counter, report, theirs, origin);
    }
    if (report->totals.generation != 0) {
        import_growth(counter, &expected, origin);
    }
    if (report->is_resync) {
        hr_relearn_units(counter, &expected, theirs, was_forgotten);
    }
    if (report->snapshot != NULL) {
        bool has_relearned = report->is_resync && counter->level > before &&
                             hr_usage_totals(counter->record, hr_usage_orphans(counter->pool)).spent > 0;
        hr_relearn_state(counter, report->snapshot, has_relearned && counter->record->presumed + theirs->presumed == 0,
                         before);
    }
}

/* A report with a snapshot has the sanctions for the strikes that its sender knows, with their remaining times. So only
 * strikes beyond those escalate the penalty here. */
static void import_strikes(struct hr_limiter *limiter, struct hr_usage_counter *counter,
                           const struct hr_usage_report *report, const struct hr_usage *theirs,
                           const struct hr_usage_origin *origin)
{
    const struct hr_strikes *strikes = &counter->cell->state.strikes, before = *strikes;
    import_decaying(counter, report, theirs, origin);
    if (strikes->log.used > hr_max(before.log.used, report->snapshot != NULL ? report->level : 0)) {
        hr_penalty_escalate(limiter, counter->cell, counter->context);
    }
    if (strikes->log.used < before.log.used ||
        memcmp(strikes->sanctions, before.sanctions, sizeof(before.sanctions)) != 0) {
        hr_cell_note_imported(limiter, counter->cell, counter->version);
        limiter->changes.wants_flush = true;
    }
}

/* --- a region that returns --- */

static bool epoch_predates(struct hr_usage_epoch epoch, int64_t at_s)
{
    return epoch.since != 0 && (int64_t)epoch.since + (epoch.is_reset ? 0 : HR_USAGE_SKEW_S) < at_s;
}

static bool totals_predate(struct hr_usage_totals totals, int64_t at_s)
{
    return totals.generation != 0 && (int64_t)(totals.generation >> HR_USAGE_RANDOM_BITS) < at_s;
}

/* True if the report is of a record from before this region was last alone, and the record here is not. A lone region
 * begins no record, so the reported units may be in the counter already, or may have been reset. Totals without a
 * generation have no time, but a region returns with weight 0. */
static bool is_unaccounted(const struct hr_usage_counter *counter, const struct hr_usage_report *report,
                           const struct hr_usage_origin *origin, int64_t lone_s)
{
    const struct hr_usage *record = counter->record;
    const struct hr_wall wall = counter->context->now.wall;
    if (lone_s == 0 || record->epoch.is_reset) {
        return false;
    }
    bool is = epoch_predates(report->epoch, lone_s) && !epoch_predates(record->epoch, lone_s);
    if (counter->kind == HR_USAGE_DECAYING) {
        is &= report->is_resync && report->level > 0;
    } else {
        const struct hr_usage_totals own = hr_usage_totals(record, counter->pool->regions.self);
        is |= hr_usage_totals_are_empty(hr_usage_totals(record, origin->region)) &&
              !hr_usage_totals_are_empty(report->totals) &&
              (report->totals.generation == 0 ? origin->is_weightless : totals_predate(report->totals, lone_s));
        is |= report->is_resync && totals_predate(report->yours, lone_s);
        is &= !totals_predate(own, lone_s) &&
              hr_usage_totals_are_empty(hr_usage_totals(record, hr_usage_orphans(counter->pool)));
    }
    return is &&
           wall.ns / HR_NS_PER_S - lone_s <= 2 * (int64_t)(hr_rule_window_ms(&counter->version->rule, wall) / 1000);
}

/* The likelier reading of such a report in a period. Its reset is older than what was spent here alone. If the two
 * regions had exchanged this counter, a count without a generation includes the reported units. Totals only grow, so
 * they leave this region's as a refund. */
static void assume_absorbed(struct hr_usage_counter *counter, const struct hr_usage_report *report, uint32_t region,
                            int64_t lone_s)
{
    const bool was_exchanged = report->is_repeat || (report->is_resync && report->yours.generation != 0);
    struct hr_usage_totals own = hr_usage_totals(counter->record, counter->pool->regions.self);
    if (epoch_predates(report->epoch, lone_s)) {
        counter->record->epoch = report->epoch;
    }
    if (own.generation == 0 && was_exchanged && hr_usage_totals_are_empty(hr_usage_totals(counter->record, region))) {
        const uint64_t units = hr_min(hr_usage_totals_net(own), hr_usage_totals_net(report->totals));
        own.refunded += units;
        hr_usage_set_totals(counter->record, counter->pool->regions.self, own);
        hr_usage_unbook(counter, units);
        hr_usage_want_resync(counter, hr_usage_other_regions(counter->pool));
    }
}

static void note_return(struct hr_limiter *limiter, struct hr_usage_counter *counter,
                        const struct hr_usage_report *report, const struct hr_usage_origin *origin)
{
    const int64_t lone_s = hr_estimates_retired_at(&limiter->estimates, counter->pool->regions.tags[origin->region]);
    if (!is_unaccounted(counter, report, origin, lone_s)) {
        return;
    }
    hr_estimates_mark_counter(&limiter->estimates, counter->cell->id, HR_CAUSE_CHANGED_REGIONS);
    if (counter->kind == HR_USAGE_PERIODIC) {
        assume_absorbed(counter, report, origin->region, lone_s);
        hr_cell_note_imported(limiter, counter->cell, counter->version);
    }
}

/* --- one report --- */

/* The counter's state in the period that is current for it. An anchored month follows the sender's anchor day. */
static union hr_state current_state(struct hr_limiter *limiter, struct hr_cell *cell,
                                    const struct hr_usage_report *report, const struct hr_context *context)
{
    const struct hr_rule *rule = &hr_cell_version(limiter, cell)->rule;
    bool follows = hr_unit_is_anchored(rule->unit) && report->period >= context->clock->current.number &&
                   (!report->is_resync || hr_state_is_untouched(&cell->state, rule, context));
    if (follows) {
        hr_cell_move_anchor(limiter, cell, hr_quota_anchor_of(report->period), context);
    }
    union hr_state state = cell->state;
    if (follows) {
        hr_quota_set_anchor(&state.quota, context->clock, hr_quota_anchor_of(report->period));
    }
    hr_state_advance(&state, rule, context);
    return state;
}

/* Changes whenever an import has an effect. Most reports of a resync have none, and then nothing is saved. */
static uint64_t fingerprint(const struct hr_usage_counter *counter)
{
    return hr_plain_hash(counter->record->totals, hr_usage_totals_bytes(counter->pool),
                         counter->level ^ counter->record->pending << 32);
}

static void import_totals(struct hr_limiter *limiter, struct hr_usage_counter *counter,
                          const struct hr_usage_report *report, const struct hr_usage_origin *origin)
{
    hr_assert(hr_id128_equal(counter->record->id, report->id));
    hr_assert(hr_algorithm_is_same(counter->version->rule.algorithm, report->rule.algorithm));
    uint64_t before = fingerprint(counter), known = hr_usage_known(counter);
    union hr_usage_buffer theirs = {.room = {0}};
    read_record(counter->pool, report, origin->region, &theirs.record);
    if (counter->kind == HR_USAGE_PERIODIC) {
        import_periodic(counter, report, &theirs.record, origin);
    } else if (counter->version->rule.algorithm == HR_STRIKES) {
        import_strikes(limiter, counter, report, &theirs.record, origin);
    } else {
        import_decaying(counter, report, &theirs.record, origin);
    }
    hr_refunds_settle(counter, hr_usage_excess(hr_usage_known(counter), known), report, origin);
    if (fingerprint(counter) != before) {
        hr_cell_note_imported(limiter, counter->cell, counter->version);
    }
    /* Less remains now, so what a region in contact still lacks may have a higher class. */
    const uint32_t in_contact = counter->pool->side.regions | 1U << origin->region;
    if (hr_usage_is_significant(counter) || (counter->record->unsent & in_contact) != 0) {
        hr_usage_mark(counter->pool, counter->index, true);
    }
}

/* For monitoring: by how much the counter is above its limit, without what silent regions are presumed to spend. */
static uint64_t overshoot(const struct hr_usage_counter *counter)
{
    const struct hr_rule *rule = &counter->version->rule;
    bool has_presumed_slots = counter->kind == HR_USAGE_SLOTS && counter->pool->side.silent_weight > 0;
    if (rule->algorithm == HR_STRIKES || has_presumed_slots || hr_id_is_previous(counter->cell->id)) {
        return 0;
    }
    uint64_t spent = hr_state_spent(&counter->cell->state, rule, counter->context);
    return hr_usage_excess(spent, rule->capacity + counter->record->presumed);
}

static void note_overshoot(struct hr_limiter *limiter, const struct hr_usage_counter *counter, uint64_t before)
{
    limiter->stats.by_account[counter->version->account].overshoot += hr_usage_excess(overshoot(counter), before);
}

/* False: the report must be repeated. */
static bool book_report(struct hr_limiter *limiter, const struct hr_usage_report *report,
                        const struct hr_usage_origin *origin, struct hr_now now)
{
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    struct hr_cell *cell = cell_for(limiter, report, &context);
    if (cell == NULL) {
        return false;
    }
    const struct hr_version *version = hr_cell_version(limiter, cell);
    if (hr_usage_kind_of(version->rule.algorithm) == HR_USAGE_PERIODIC) {
        const union hr_state state = current_state(limiter, cell, report, &context);
        int64_t current = hr_usage_period_of(&state, &version->rule), reported = local_period(report, origin);
        if (reported < current) {
            return true; /* a period that is over needs nothing */
        }
        if (reported > current) {
            return hr_defect(NEXT_PERIOD_LOST) || hr_usage_discard_early(limiter, version, report, current);
        }
        cell->state = state;
    }
    struct hr_usage_counter counter = hr_usage_open(cell, version, &context);
    if (report->rule.name == 0) {
        counter.record->on_partition = report->rule.on_partition & 3U;
    }
    uint64_t before = overshoot(&counter);
    if (counter.kind == HR_USAGE_SLOTS) {
        bool is_booked = !origin->is_reordered && hr_slots_import(limiter, &counter, report, origin->region);
        note_overshoot(limiter, &counter, before);
        return is_booked;
    }
    note_return(limiter, &counter, report, origin);
    if (hr_usage_epoch_replaces(counter.record->epoch, report->epoch)) { /* the sender has missed a reset */
        hr_usage_report_change(&counter, (uint8_t)(1U << origin->region), HR_USAGE_UNITS_URGENT);
        return true;
    }
    if (hr_usage_epoch_replaces(report->epoch, counter.record->epoch)) {
        hr_usage_enter_epoch(&counter, report->epoch);
        if (!hr_defect(RESET_LOCAL)) {
            hr_cell_clear(limiter, cell, version, &context);
        }
        if (!hr_algorithm_is_bucket(version->rule.algorithm)) {
            hr_outstanding_void(limiter, cell);
        }
        limiter->changes.wants_flush |= version->rule.algorithm == HR_STRIKES;
    }
    if (hr_defect(RESET_REPEATS) && report->epoch.is_reset) {
        hr_cell_clear(limiter, cell, version, &context);
    }
    import_totals(limiter, &counter, report, origin);
    note_overshoot(limiter, &counter, before);
    hr_cell_check(limiter, cell);
    return true;
}

enum hr_usage_outcome hr_usage_import(struct hr_limiter *limiter, const struct hr_usage_report *report,
                                      const struct hr_usage_origin *origin, struct hr_now now)
{
    hr_assert(!report->is_release);
    hr_assert(origin->region < limiter->usage.regions.count);
    if (hr_usage_discard(limiter, &report->rule)) {
        return hr_usage_discard_outcome(limiter, report);
    }
    return book_report(limiter, report, origin, now) ? HR_USAGE_ACCEPTED : HR_USAGE_FAILED;
}
