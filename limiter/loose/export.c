/* Makes reports of the marked counters, and marks them again when a report does not arrive. */
#include "base/assert.h"
#include "base/defect.h"
#include "base/minmax.h"
#include "limiter/loose/codec.h"
#include "limiter/loose/merge.h"
#include "limiter/loose/releases.h"
#include "limiter/loose/slots.h"
#include "limiter/loose/urgency.h"
#include "limiter/memory/cell.h"

/* After this many failures a report is repeated every few seconds instead of every tick. */
#define QUICK_RETRIES 12

struct hr_usage_pool *hr_usage_pool_of(struct hr_limiter *limiter)
{
    return &limiter->usage;
}

static bool is_throttle(const struct hr_limiter *limiter, const struct hr_cell *cell)
{
    return hr_cell_version(limiter, cell)->account == HR_ACCOUNT_THROTTLE;
}

/* Brings a cell up to date. NULL: it is not a loose counter. Loose and regional calls of `throttle` share versions. */
static const struct hr_version *loose_version(struct hr_limiter *limiter, struct hr_cell *cell,
                                              struct hr_context *context)
{
    const struct hr_version *version = hr_cell_update(limiter, cell, context);
    if (version == NULL) {
        return NULL;
    }
    bool is_loose = is_throttle(limiter, cell) ? (cell->flags & HR_CELL_USAGE) != 0 : version->is_loose;
    return is_loose ? version : NULL;
}

/* A bucket always names its numbers: the receiver's limit may have others, as in a rollout, and would run into debt. */
static struct hr_usage_rule rule_of(const struct hr_limiter *limiter, const struct hr_usage_counter *counter)
{
    const struct hr_rule *rule = &counter->version->rule;
    struct hr_usage_rule named = {.algorithm = rule->algorithm, .period = hr_usage_rule_period(rule)};
    if (is_throttle(limiter, counter->cell) || counter->version->base != 0 || hr_algorithm_is_bucket(rule->algorithm)) {
        named.capacity = rule->capacity;
        named.rate = rule->rate;
    }
    if (is_throttle(limiter, counter->cell)) {
        named.on_partition = counter->record->on_partition;
    } else {
        named.name = counter->version->limit_id.lo;
    }
    return named;
}

static void export_totals(const struct hr_usage_counter *counter, struct hr_usage_report *report)
{
    struct hr_usage *record = counter->record;
    uint32_t self = counter->pool->regions.self;
    report->epoch = record->epoch;
    report->totals = hr_usage_totals(record, self);
    if (counter->kind == HR_USAGE_DECAYING && counter->level == 0 && !hr_usage_is_significant(counter)) {
        report->totals.spent -= record->unreported; /* a few units that have drained need no report */
        record->unreported = 0;
        hr_usage_set_totals(record, self, report->totals);
    }
    if (hr_defect(USAGE_ECHOED)) {
        report->totals.spent = hr_min(hr_usage_net(counter), HR_COST_MAX);
    }
    report->period =
        counter->kind == HR_USAGE_PERIODIC || hr_algorithm_weighs_previous(report->rule.algorithm) ? record->period : 0;
    report->fresh = record->unreported;
    report->level = hr_min(hr_usage_excess(counter->level, hr_usage_presumed(counter)), HR_COST_MAX);
    if (report->rule.algorithm == HR_STRIKES) { /* a step that outlasts its strikes is none itself */
        report->level = counter->cell->state.strikes.log.used;
        record->own = (uint32_t)hr_min(record->own, report->level);
    }
    if (counter->kind == HR_USAGE_DECAYING) {
        hr_usage_bound_orphans(counter, 0);
    }
    report->own = record->own == UINT32_MAX ? report->level : record->own;
    record->unsent |= record->unreported > 0 ? hr_usage_other_regions(counter->pool) : 0;
    record->withheld = (uint32_t)hr_min((uint64_t)record->withheld + record->unreported, HR_USAGE_UNITS_URGENT);
    record->unreported = 0;
}

/* True if all that the counter has to report has drained, so that the sweep could drop it. */
static bool has_refilled(const struct hr_usage_counter *counter)
{
    return counter->kind == HR_USAGE_DECAYING && counter->record->unreported == 0 && counter->record->resync == 0 &&
           hr_state_is_untouched(&counter->cell->state, &counter->version->rule, counter->context) &&
           !hr_usage_is_needed(counter->cell, counter->version, counter->context);
}

/* The record is unmarked. False: no region needs a report of it. */
static bool export_record(struct hr_limiter *limiter, uint32_t index, bool has_waited, struct hr_context *context,
                          struct hr_usage_export *ret_export)
{
    struct hr_cell *cell = hr_table_find(&limiter->table, hr_usage_at(&limiter->usage, index)->id);
    /* The search may have made the counter dormant or live, under another id. */
    const struct hr_version *version = cell == NULL ? NULL : loose_version(limiter, cell, context);
    if (version == NULL) {
        return false;
    }
    struct hr_usage_counter counter = hr_usage_open(cell, version, context);
    struct hr_usage *record = counter.record;
    struct hr_usage_report report = {
        .id = cell->id, .rule = rule_of(limiter, &counter), .is_resync = record->resync != 0};
    if (counter.kind == HR_USAGE_SLOTS) {
        hr_slots_export(limiter, &counter, &report);
    } else if (has_waited && has_refilled(&counter)) {
        record->withheld = record->unsent = 0;
    } else {
        export_totals(&counter, &report);
    }
    if (record->unsent == 0) {
        return false;
    }
    *ret_export = (struct hr_usage_export){.report = report,
                                           .limiter = limiter,
                                           .cell = cell,
                                           .index = counter.index,
                                           .units = record->withheld,
                                           .priority = hr_usage_class_of(&counter),
                                           .regions = record->unsent,
                                           .resync = record->resync};
    record->withheld = record->unsent = record->resync = 0;
    return true;
}

bool hr_usage_export(struct hr_limiter *limiter, struct hr_now now, struct hr_usage_export *ret_export)
{
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    uint32_t index;
    if (hr_releases_next(&limiter->usage, ret_export)) {
        return true;
    }
    while ((index = hr_usage_next_due(&limiter->usage)) != 0) {
        if (export_record(limiter, index, false, &context, ret_export)) {
            return true;
        }
    }
    return false;
}

bool hr_usage_export_queued(struct hr_limiter *limiter, uint32_t index, struct hr_now now,
                            struct hr_usage_export *ret_export)
{
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    hr_assert(hr_usage_at(&limiter->usage, index)->in_use);
    hr_usage_unmark(&limiter->usage, index);
    return export_record(limiter, index, true, &context, ret_export);
}

/* A refund goes with all totals, so that no region knows it without the usage that it undoes. */
static bool needs_snapshot(const struct hr_usage_pool *pool, const struct hr_usage *record,
                           const struct hr_usage_report *report)
{
    enum hr_usage_kind kind = hr_usage_kind_of(report->rule.algorithm);
    bool has_orphans = !hr_usage_totals_are_empty(hr_usage_totals(record, hr_usage_orphans(pool)));
    bool may_relearn = has_orphans || (kind == HR_USAGE_DECAYING && report->yours.generation != 0);
    return kind != HR_USAGE_SLOTS && (report->rule.algorithm == HR_STRIKES || (report->is_resync && may_relearn) ||
                                      hr_usage_has_refunds(pool, record));
}

static const struct hr_counter_snapshot *snapshot_of(struct hr_limiter *limiter, const struct hr_cell *cell,
                                                     bool has_entries)
{
    struct hr_counter_snapshot *snapshot = &limiter->usage.outgoing;
    struct hr_context context = hr_limiter_context(limiter, limiter->now);
    struct hr_version *version = hr_cell_version(limiter, cell);
    *snapshot =
        (struct hr_counter_snapshot){.algorithm = (uint8_t)version->rule.algorithm, .saved_at = limiter->now.steady};
    hr_context_select(&context, version);
    hr_algorithm(version->rule.algorithm)->save(&cell->state, &version->rule, &context, snapshot);
    if (!has_entries) {
        snapshot->entry_count = 0;
    }
    hr_usage_save(&limiter->usage, cell, snapshot);
    return snapshot;
}

const struct hr_usage_report *hr_usage_address(struct hr_usage_export *export, uint32_t region)
{
    struct hr_usage_report *report = &export->report;
    if (report->is_release) {
        return report;
    }
    const struct hr_usage_pool *pool = &export->limiter->usage;
    const struct hr_usage *record = hr_usage_at(pool, export->index);
    report->is_resync = (export->resync >> region & 1) != 0;
    report->yours = hr_usage_totals(record, region);
    report->is_repeat = (record->confirmed >> region & 1) != 0;
    report->wants_answer = (record->awaited >> region & 1) != 0;
    report->snapshot =
        needs_snapshot(pool, record, report) ? snapshot_of(export->limiter, export->cell, report->is_resync) : NULL;
    return report;
}

void hr_usage_note_outcome(struct hr_usage_pool *pool, struct hr_usage_receipt receipt, enum hr_usage_outcome outcome)
{
    if (receipt.is_release) {
        hr_releases_note_outcome(pool, receipt.index, outcome);
        return;
    }
    struct hr_usage *record = hr_usage_at(pool, receipt.index);
    uint8_t region = (uint8_t)(1U << receipt.region);
    if (!record->in_use || outcome == HR_USAGE_DROPPED) {
        return;
    }
    if (outcome == HR_USAGE_ACCEPTED) {
        record->confirmed |= receipt.has_generation ? region : 0;
        return;
    }
    record->unsent |= region;
    record->resync |= receipt.is_resync ? region : 0;
    record->withheld = hr_max(record->withheld, receipt.units);
    if (outcome == HR_USAGE_FAILED) {
        record->failures = (uint8_t)hr_min(record->failures + 1U, QUICK_RETRIES);
        hr_usage_mark(pool, receipt.index, record->failures < QUICK_RETRIES);
    }
}

void hr_usage_enqueue(struct hr_usage_pool *pool, struct hr_usage_receipt receipt, enum hr_usage_class priority)
{
    hr_assert(receipt.region != pool->regions.self);
    hr_usage_note_outcome(pool, receipt, HR_USAGE_UNREACHABLE);
    if (!receipt.is_release) {
        hr_assert(hr_usage_at(pool, receipt.index)->in_use);
        hr_usage_queue_add(&pool->queues[receipt.region][priority], receipt.index);
    }
}

/* The regions in `wanted` for which a resync of this counter carries information. */
static uint8_t regions_to_resync(const struct hr_usage_counter *counter, uint8_t wanted)
{
    uint32_t active = 0;
    for (uint32_t region = 0; region <= hr_usage_orphans(counter->pool); region++) {
        active |= hr_usage_totals_are_empty(hr_usage_totals(counter->record, region)) ? 0 : 1U << region;
    }
    bool concerns_all = counter->kind == HR_USAGE_SLOTS || counter->record->epoch.is_reset ||
                        counter->record->pending > 0 ||
                        (active & (1U << counter->pool->regions.self | 1U << hr_usage_orphans(counter->pool))) != 0;
    return (uint8_t)(concerns_all ? wanted : wanted & active);
}

static void scan_counter(struct hr_limiter *limiter, struct hr_usage_counter *counter, struct hr_usage_scan scan)
{
    struct hr_usage *record = counter->record;
    if (scan.is_healed && hr_usage_end_presumption(counter)) {
        hr_cell_note_imported(limiter, counter->cell, counter->version);
    }
    counter->pool->has_presumed |= record->presumed > 0 || record->has_estimate;
    if (counter->kind == HR_USAGE_PERIODIC && hr_usage_net(counter) > 0) { /* a late charge's receipt has no totals */
        hr_usage_find_orphans(counter);
    }
    uint8_t resync = regions_to_resync(counter, scan.resync);
    record->unsent |= resync;
    record->resync |= resync;
    if (record->unsent != 0 || counter->kind == HR_USAGE_SLOTS) {
        record->failures = 0;
        hr_usage_mark(counter->pool, counter->index, true);
    }
}

uint32_t hr_usage_scan(struct hr_limiter *limiter, struct hr_usage_cursor *cursor, struct hr_usage_scan scan,
                       struct hr_now now)
{
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    const struct hr_table *table = &limiter->table;
    const struct hr_table_range ids = {cursor->range.first, cursor->range.last};
    struct hr_table_walk walk;
    uint32_t count = 0;
    struct hr_cell *cell = NULL;
    if (table->count > 0) {
        cell =
            cursor->is_paused ? hr_table_walk_from(table, ids, cursor->next, &walk) : hr_table_walk(table, ids, &walk);
    }
    for (; cell != NULL && count < HR_USAGE_SCAN_CELLS; cell = hr_table_walk_on(table, &walk, cell + 1), count++) {
        const struct hr_version *version = loose_version(limiter, cell, &context);
        if (version == NULL) {
            continue;
        }
        /* A new record must be saved with its counter. Another may have been saved before an old node was known. */
        if (!hr_usage_has_record(cell) || (limiter->usage.may_absorb && limiter->usage.regions.may_be_absorbed)) {
            hr_cell_note_imported(limiter, cell, version);
        }
        struct hr_usage_counter counter = hr_usage_open(cell, version, &context);
        scan_counter(limiter, &counter, scan);
    }
    cursor->is_paused = cell != NULL;
    cursor->next = cell != NULL ? cell->id.hi : 0;
    return count;
}

static uint64_t hash_of(const struct hr_version *version, const struct hr_limit *limit)
{
    const struct hr_rule *rule = &version->rule;
    const uint64_t words[] = {
        version->limit_id.lo,
        version->key_shape.lo,
        rule->algorithm,
        hr_algorithm_is_bucket(rule->algorithm) ? 0 : rule->period_ns,
        rule->starts,
        rule->ttl_ns,
        hr_version_calendar(version),
        version->on_partition,
        limit->keep_previous,
        limit->penalty != NULL,
    };
    return hr_plain_hash(words, sizeof(words), 0);
}

uint64_t hr_usage_limits_hash(const struct hr_limiter *limiter)
{
    uint64_t sum = 0; /* the order of the limits does not matter */
    for (uint32_t limit = 0; limit < limiter->versions.limit_count; limit++) {
        const struct hr_version *version = hr_limiter_version(limiter, limit);
        sum += version->is_loose ? hash_of(version, &limiter->versions.limits[limit]) : 0;
    }
    return sum;
}
