#include "region/fallback/journal_wire.h"

#include "rpc/api/params.h"

#define HAS_STAMP 0x80U

static bool has_units(enum hr_journal_verb verb)
{
    return verb == HR_JOURNAL_CHARGE || verb == HR_JOURNAL_REFUND || verb == HR_JOURNAL_ADOPT || verb == HR_JOURNAL_ASK;
}

/* A node of 0.2.0 also stamps an EXECUTED. */
static bool may_have_stamp(enum hr_journal_verb verb)
{
    return has_units(verb) || verb == HR_JOURNAL_EXECUTED;
}

static bool has_id(enum hr_journal_verb verb)
{
    return verb == HR_JOURNAL_CLAIM || verb == HR_JOURNAL_ASK;
}

void hr_wire_put_journal_item(struct hr_le_writer *out, const struct hr_journal_item *item)
{
    const bool has_stamp = item->has_stamp && may_have_stamp(item->verb);
    hr_le_write_u8(out, (uint8_t)(item->verb | (has_stamp ? HAS_STAMP : 0)));
    hr_le_write_id(out, item->counter.id);
    hr_le_write_id(out, item->ticket);
    if (has_units(item->verb)) {
        hr_le_write_u64(out, item->counter.name);
        hr_le_write_u64(out, item->units);
        hr_le_write_i64(out, item->age_ns);
        hr_le_write_i64(out, item->period);
        hr_terms_write(out, &item->counter.terms);
    }
    if (has_stamp) {
        hr_le_write_u64(out, 0);
        hr_le_write_i64(out, item->stamp_ns);
    }
    if (has_id(item->verb)) {
        hr_le_write_id(out, item->id);
    }
    if (item->verb == HR_JOURNAL_CLAIM) {
        hr_le_write_u16(out, item->ttl_ms);
        hr_le_write_u16(out, (uint16_t)item->answer.bytes);
        hr_le_write_bytes(out, item->answer.at, item->answer.bytes);
    }
}

enum hr_err hr_wire_get_journal_item(struct hr_le_reader *in, struct hr_journal_item *ret_item)
{
    const unsigned first = hr_le_read_u8(in), verb = first & ~HAS_STAMP;
    struct hr_journal_item item = {.verb = (enum hr_journal_verb)verb, .has_stamp = first != verb};
    item.counter.id = hr_le_read_id(in);
    item.ticket = hr_le_read_id(in);
    if (has_units(item.verb)) {
        item.counter.name = hr_le_read_u64(in);
        item.units = hr_le_read_u64(in);
        item.age_ns = hr_le_read_i64(in);
        item.period = hr_le_read_i64(in);
        item.counter.terms = hr_terms_read(in);
    }
    if (item.has_stamp) {
        (void)hr_le_read_u64(in);
        item.stamp_ns = hr_le_read_i64(in);
    }
    if (has_id(item.verb)) {
        item.id = hr_le_read_id(in);
    }
    if (verb == HR_JOURNAL_CLAIM) {
        item.ttl_ms = hr_le_read_u16(in);
        item.answer = hr_le_read_bytes(in, hr_le_read_u16(in));
    }
    if (in->failed) {
        return HR_E_TRUNCATED;
    }
    if (verb > HR_JOURNAL_PASSED_ON || item.ticket.hi == 0 || item.units > HR_COST_MAX || item.age_ns < 0 ||
        item.age_ns > HR_TIME_NS_MAX || item.ttl_ms > HR_ID_TTL_MS_MAX || item.answer.bytes > HR_DECISION_BYTES_MAX ||
        (verb == HR_JOURNAL_CLAIM && item.ttl_ms == 0) || (item.has_stamp && !may_have_stamp(item.verb)) ||
        item.stamp_ns < 0 || item.stamp_ns > HR_TIME_NS_MAX) {
        return HR_E_CORRUPT;
    }
    *ret_item = item;
    return HR_OK;
}
