#include "region/fallback/executed.h"

#include <string.h>

#include "base/assert.h"

#define SET_ENTRIES 8U
#define EXECUTION_MASK UINT64_C(7)
#define ASKER_MASK (UINT64_C(0xffff) << 3)
#define HASH_MASK (~(ASKER_MASK | EXECUTION_MASK))

void hr_executed_init(struct hr_executed *executed, uint32_t count, struct hr_bump *bump)
{
    count = (count + SET_ENTRIES - 1) / SET_ENTRIES * SET_ENTRIES;
    *executed = (struct hr_executed){hr_bump_take(bump, count, sizeof(struct hr_executed_entry), 64), count, INT64_MIN,
                                     INT64_MIN};
}

static uint64_t hash_of(struct hr_id128 ticket)
{
    uint64_t hash = (ticket.hi ^ ticket.lo * UINT64_C(0xff51afd7ed558ccd)) * UINT64_C(0x9e3779b97f4a7c15);
    return (hash & HASH_MASK) | (ASKER_MASK + 8); /* never 0 */
}

static struct hr_executed_entry *set_of(const struct hr_executed *executed, uint64_t tag)
{
    return &executed->entries[((tag >> 32) * executed->count >> 32) / SET_ENTRIES * SET_ENTRIES];
}

void hr_executed_restore(struct hr_executed *executed, struct hr_executed_entry entry)
{
    struct hr_executed_entry *set = set_of(executed, entry.tag);
    memmove(set + 1, set, (SET_ENTRIES - 1) * sizeof(*set));
    set[0] = entry;
    if ((entry.tag & EXECUTION_MASK) == HR_YIELDED && entry.at > executed->yielded_at) {
        executed->yielded_at = entry.at;
    }
}

void hr_executed_note(struct hr_executed *executed, struct hr_id128 ticket, enum hr_execution execution, hr_ns now)
{
    hr_executed_restore(executed, (struct hr_executed_entry){hash_of(ticket) | execution, now});
}

void hr_executed_note_once(struct hr_executed *executed, struct hr_id128 ticket, enum hr_execution execution, hr_ns now)
{
    hr_assert(execution != HR_YIELDED);
    const uint64_t hash = hash_of(ticket);
    struct hr_executed_entry *set = set_of(executed, hash);
    uint32_t replaced = 0;
    while (replaced < SET_ENTRIES - 1 && (set[replaced].tag & HASH_MASK) != hash) {
        replaced++;
    }
    memmove(set + 1, set, replaced * sizeof(*set));
    set[0] = (struct hr_executed_entry){hash | execution, now};
}

static enum hr_execution tell(struct hr_executed_entry *entry, uint64_t asker)
{
    const uint64_t execution = entry->tag & EXECUTION_MASK, told = entry->tag & ASKER_MASK;
    const uint64_t bits = (asker % 0xffff + 1) << 3;
    if (execution != HR_EXECUTED || asker == 0) {
        return execution <= HR_YIELDED ? (enum hr_execution)execution : HR_MAYBE_EXECUTED;
    }
    entry->tag |= told == 0 ? bits : 0;
    return told == 0 || told == bits ? HR_EXECUTED : HR_NOT_EXECUTED;
}

enum hr_execution hr_executed_ask(struct hr_executed *executed, const struct hr_executed_query *query)
{
    hr_assert(query->since <= query->until);
    const uint64_t hash = hash_of(query->ticket);
    struct hr_executed_entry *set = set_of(executed, hash), *oldest = &set[SET_ENTRIES - 1];
    for (struct hr_executed_entry *entry = set; entry <= oldest; entry++) {
        if ((entry->tag & HASH_MASK) == hash && entry->at >= query->since &&
            (entry->at <= query->until || (entry->tag & EXECUTION_MASK) >= HR_CONTESTED)) {
            return tell(entry, query->asker);
        }
    }
    bool has_forgotten = executed->unknown_before > query->since || (oldest->tag != 0 && oldest->at >= query->since);
    return has_forgotten ? HR_MAYBE_EXECUTED : HR_NOT_EXECUTED;
}
