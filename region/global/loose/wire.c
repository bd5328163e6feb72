#include "region/global/loose/wire.h"

#include "base/varint.h"
#include "limiter/loose/codec.h"
#include "limiter/loose/usage.h"
#include "region/partition.h"

enum { HEAD_MAP = 1, HEAD_CAUGHT_UP = 2, HEAD_LAST = 4, HEAD_LATE = 8, HEAD_COMPACT = 16, HEAD_FLAGS = 31 };
enum { SPENT_PERIOD = 1, SPENT_REFUNDED = 2, SPENT_SHIFT = 2 };
enum { REPORT_SLOT = 0x0f, REPORT_RULE = 0x10, REPORT_RESYNC = 0x20, REPORT_REPEAT = 0x40, REPORT_EPOCH = 0x80 };
enum { RULE_ANSWER = 0x10, RULE_RELEASE = 0x20, RULE_SNAPSHOT = 0x40, RULE_EXTRAS = 0x70 };

void hr_loose_write_head(struct hr_le_writer *out, const struct hr_loose_head *head)
{
    hr_le_write_u8(out, (uint8_t)((head->map != NULL ? HEAD_MAP : 0) | (head->is_caught_up ? HEAD_CAUGHT_UP : 0) |
                                  (head->is_last ? HEAD_LAST : 0) | (head->late_ns > 0 ? HEAD_LATE : 0) |
                                  (head->is_compact ? HEAD_COMPACT : 0)));
    hr_varint_write(out, head->number);
    hr_varint_write(out, (uint64_t)head->sent_at);
    hr_varint_write(out, (uint64_t)head->echo);
    hr_varint_write(out, (uint64_t)head->held_ns);
    hr_varint_write(out, (uint64_t)head->span_ns);
    hr_varint_write(out, head->side);
    hr_varint_write(out, head->map_version);
    hr_varint_write(out, head->known_map);
    hr_varint_write(out, head->acked);
    hr_varint_write(out, head->ticket);
    if (head->late_ns > 0) {
        hr_varint_write(out, (uint64_t)(head->late_ns / HR_NS_PER_MS));
    }
    if (head->map != NULL) {
        hr_le_write_bytes(out, head->map, HR_PARTITIONS);
    }
}

bool hr_loose_read_head(struct hr_le_reader *in, struct hr_loose_head *head)
{
    uint8_t flags = hr_le_read_u8(in);
    head->is_caught_up = (flags & HEAD_CAUGHT_UP) != 0;
    head->is_last = (flags & HEAD_LAST) != 0;
    head->is_compact = (flags & HEAD_COMPACT) != 0;
    head->number = hr_varint_read(in);
    head->sent_at = (hr_ns)hr_varint_read_up_to(in, HR_TIME_NS_MAX);
    head->echo = (hr_ns)hr_varint_read_up_to(in, HR_TIME_NS_MAX);
    head->held_ns = (hr_ns)hr_varint_read_up_to(in, HR_TIME_NS_MAX);
    head->span_ns = (hr_ns)hr_varint_read_up_to(in, HR_USAGE_ACK_NS_MAX);
    head->side = (uint32_t)hr_varint_read_up_to(in, UINT32_MAX);
    head->map_version = (uint32_t)hr_varint_read_up_to(in, UINT32_MAX);
    head->known_map = (uint32_t)hr_varint_read_up_to(in, UINT32_MAX);
    head->acked = hr_varint_read(in);
    head->ticket = hr_varint_read(in);
    head->late_ns =
        (flags & HEAD_LATE) != 0 ? (hr_ns)hr_varint_read_up_to(in, HR_TIME_NS_MAX / HR_NS_PER_MS) * HR_NS_PER_MS : 0;
    head->map = (flags & HEAD_MAP) != 0 ? (const uint8_t *)hr_le_read_bytes(in, HR_PARTITIONS).at : NULL;
    return !in->failed && (flags & ~HEAD_FLAGS) == 0;
}

static bool is_same_rule(const struct hr_usage_rule *a, const struct hr_usage_rule *b)
{
    return a->name == b->name && a->period == b->period && a->capacity == b->capacity && a->rate == b->rate &&
           a->algorithm == b->algorithm && a->on_partition == b->on_partition;
}

/* Writes the report's flags with its rule's slot, and the rule if it is new. A new rule replaces the oldest.
 * Returns the slot. */
static uint32_t write_flags_and_rule(struct hr_le_writer *out, struct hr_loose_rules *rules,
                                     const struct hr_usage_report *report)
{
    const struct hr_usage_rule *rule = &report->rule;
    uint32_t flags = (report->is_resync ? REPORT_RESYNC : 0U) | (report->is_repeat ? REPORT_REPEAT : 0U) |
                     (report->epoch.since != 0 ? REPORT_EPOCH : 0U);
    uint8_t extras = (uint8_t)((report->wants_answer ? RULE_ANSWER : 0) | (report->is_release ? RULE_RELEASE : 0) |
                               (report->snapshot != NULL ? RULE_SNAPSHOT : 0));
    for (uint32_t slot = 0; slot < rules->count && slot < HR_LOOSE_RULE_SLOTS; slot++) {
        if (is_same_rule(&rules->slots[slot], rule) && rules->extras[slot] == extras) {
            hr_le_write_u8(out, (uint8_t)(flags | slot));
            return slot;
        }
    }
    uint32_t slot = rules->count++ % HR_LOOSE_RULE_SLOTS;
    rules->slots[slot] = *rule;
    rules->extras[slot] = extras;
    hr_le_write_u8(out, (uint8_t)(flags | slot | REPORT_RULE));
    hr_le_write_u64(out, rule->name);
    hr_le_write_u8(out, (uint8_t)rule->algorithm);
    hr_le_write_u8(out, (uint8_t)rule->on_partition | extras);
    hr_varint_write(out, rule->period);
    hr_varint_write(out, rule->capacity);
    hr_varint_write(out, rule->rate);
    return slot;
}

/* Returns the extras of its reports. */
static uint8_t read_rule(struct hr_le_reader *in, struct hr_usage_rule *rule)
{
    rule->name = hr_le_read_u64(in);
    rule->algorithm = (enum hr_algorithm)hr_le_read_u8(in);
    uint8_t bits = hr_le_read_u8(in);
    rule->on_partition = (enum hr_on_partition)(bits & ~RULE_EXTRAS);
    rule->period = hr_varint_read_up_to(in, HR_PERIOD_NS_MAX);
    rule->capacity = hr_varint_read_up_to(in, HR_COST_MAX);
    rule->rate = hr_varint_read_up_to(in, HR_COST_MAX);
    in->failed |= !hr_algorithm_is_known(rule->algorithm) || rule->on_partition > HR_PARTITION_OBSERVED;
    return bits & RULE_EXTRAS;
}

/* --- the compact form --- */

static void write_difference(struct hr_le_writer *out, uint64_t *last, uint64_t value)
{
    hr_varint_write(out, value >= *last ? (value - *last) * 2 : (*last - value) * 2 - 1);
    *last = value;
}

/* Fails, and returns 0, for a value above max. */
static uint64_t read_difference(struct hr_le_reader *in, uint64_t *last, uint64_t max)
{
    const uint64_t zigzag = hr_varint_read(in), value = zigzag % 2 == 0 ? *last + zigzag / 2 : *last - zigzag / 2 - 1;
    in->failed |= value > max;
    *last = value > max ? 0 : value;
    return *last;
}

static void write_compact(struct hr_le_writer *out, struct hr_loose_last *last, const struct hr_usage_report *report)
{
    const struct hr_usage_totals totals = report->totals;
    const bool has_period = (uint64_t)report->period != last->period;
    if (report->epoch.since != 0) {
        write_difference(out, &last->epoch, (uint64_t)report->epoch.since * 2 + report->epoch.is_reset);
    }
    hr_varint_write(out, totals.spent << SPENT_SHIFT | (totals.refunded != 0 ? SPENT_REFUNDED : 0U) |
                             (has_period ? SPENT_PERIOD : 0U));
    if (totals.refunded != 0) {
        hr_varint_write(out, totals.refunded);
    }
    if (has_period) {
        last->period = (uint64_t)report->period;
        hr_varint_write(out, last->period);
    }
    if (hr_usage_kind_of(report->rule.algorithm) == HR_USAGE_PERIODIC) {
        write_difference(out, &last->second, totals.generation >> HR_USAGE_RANDOM_BITS);
        hr_le_write_u16(out, (uint16_t)totals.generation);
    } else {
        hr_varint_write(out, totals.generation);
    }
}

static void read_compact(struct hr_le_reader *in, struct hr_loose_last *last, bool has_epoch,
                         struct hr_usage_report *report)
{
    const enum hr_usage_kind kind = hr_usage_kind_of(report->rule.algorithm);
    const uint64_t epoch = has_epoch ? read_difference(in, &last->epoch, (uint64_t)UINT32_MAX * 2 + 1) : 0;
    const uint64_t spent = hr_varint_read_up_to(in, HR_COST_MAX << SPENT_SHIFT | SPENT_REFUNDED | SPENT_PERIOD);
    report->epoch = (struct hr_usage_epoch){(uint32_t)(epoch / 2), epoch % 2 != 0};
    report->totals.spent = spent >> SPENT_SHIFT;
    report->totals.refunded = (spent & SPENT_REFUNDED) != 0 ? hr_varint_read_up_to(in, HR_COST_MAX) : 0;
    if ((spent & SPENT_PERIOD) != 0) {
        last->period = hr_varint_read(in);
    }
    report->period = (int64_t)last->period;
    if (kind == HR_USAGE_PERIODIC) {
        report->totals.generation = read_difference(in, &last->second, UINT32_MAX) << HR_USAGE_RANDOM_BITS;
        report->totals.generation |= hr_le_read_u16(in);
    } else {
        report->totals.generation = hr_varint_read_up_to(in, kind == HR_USAGE_SLOTS ? 0 : HR_USAGE_GENERATION_MAX);
    }
}

/* --- reports --- */

void hr_loose_write_report(struct hr_le_writer *out, struct hr_loose_rules *rules, const struct hr_usage_report *report)
{
    enum hr_usage_kind kind = hr_usage_kind_of(report->rule.algorithm);
    uint32_t slot = write_flags_and_rule(out, rules, report);
    hr_le_write_id(out, report->id);
    if (rules->is_compact) {
        write_compact(out, &rules->last[slot], report);
    } else {
        if (report->epoch.since != 0) {
            hr_usage_write_epoch(out, report->epoch);
        }
        hr_usage_write_totals(out, report->totals);
    }
    if (report->is_resync) {
        hr_usage_write_totals(out, report->yours);
    }
    if (kind == HR_USAGE_SLOTS) {
        hr_varint_write(out, report->ttl_ns);
    } else if (!hr_algorithm_is_bucket(report->rule.algorithm) && !rules->is_compact) {
        hr_varint_write(out, (uint64_t)report->period);
    }
    if (kind == HR_USAGE_DECAYING) {
        hr_varint_write(out, report->fresh);
        hr_varint_write(out, report->level);
        hr_varint_write(out, report->own);
    }
    if (report->snapshot != NULL) {
        hr_usage_write_snapshot(out, report->snapshot);
    }
}

/* The numbers after the sender's totals. */
static void read_numbers(struct hr_le_reader *in, bool is_compact, struct hr_usage_report *report)
{
    enum hr_usage_kind kind = hr_usage_kind_of(report->rule.algorithm);
    if (report->is_resync) {
        report->yours = hr_usage_read_totals(in, report->rule.algorithm);
    }
    if (kind == HR_USAGE_SLOTS) {
        report->ttl_ns = hr_varint_read_up_to(in, HR_PERIOD_NS_MAX);
    } else if (!hr_algorithm_is_bucket(report->rule.algorithm) && !is_compact) {
        report->period = (int64_t)hr_varint_read(in);
    }
    if (kind == HR_USAGE_DECAYING) {
        report->fresh = hr_varint_read_up_to(in, HR_COST_MAX);
        report->level = hr_varint_read_up_to(in, HR_COST_MAX);
        report->own = hr_varint_read_up_to(in, HR_COST_MAX);
    }
}

bool hr_loose_read_report(struct hr_le_reader *in, struct hr_loose_rules *rules, struct hr_usage_report *report)
{
    uint8_t flags = hr_le_read_u8(in);
    uint32_t slot = flags & REPORT_SLOT;
    if ((flags & REPORT_RULE) != 0) {
        in->failed |= slot != rules->count++ % HR_LOOSE_RULE_SLOTS;
        rules->extras[slot] = read_rule(in, &rules->slots[slot]);
    }
    if (in->failed || slot >= rules->count) {
        return false;
    }
    *report = (struct hr_usage_report){
        .id = hr_le_read_id(in),
        .rule = rules->slots[slot],
        .is_resync = (flags & REPORT_RESYNC) != 0,
        .is_repeat = (flags & REPORT_REPEAT) != 0,
        .wants_answer = (rules->extras[slot] & RULE_ANSWER) != 0,
        .is_release = (rules->extras[slot] & RULE_RELEASE) != 0,
    };
    if (rules->is_compact) {
        read_compact(in, &rules->last[slot], (flags & REPORT_EPOCH) != 0, report);
    } else {
        if ((flags & REPORT_EPOCH) != 0) {
            report->epoch = hr_usage_read_epoch(in);
        }
        report->totals = hr_usage_read_totals(in, report->rule.algorithm);
    }
    read_numbers(in, rules->is_compact, report);
    if ((rules->extras[slot] & RULE_SNAPSHOT) != 0) {
        hr_usage_read_snapshot(in, report->rule.algorithm, &rules->snapshot);
        report->snapshot = &rules->snapshot;
    }
    return !in->failed;
}
