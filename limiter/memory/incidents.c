#include "limiter/memory/incidents.h"

#include "base/assert.h"
#include "limiter/memory/estimates_table.h"

/* The entries of one region and cause. A value has the number of its incident in the upper half, so a later incident
 * takes over a slot. In the lower half a start is negated, so the earliest wins. Stored: never renumbered. */
enum field { LAST_NUMBER, START, END, NODE, SUM_START, SUM_END, SUM_LENGTH };

struct list {
    const struct hr_marks *marks;
    uint64_t region;
    enum hr_cause cause;
};

const char *hr_cause_name(enum hr_cause cause)
{
    static const char *const names[HR_CAUSES] = {
        [HR_CAUSE_CRASH] = "crash",
        [HR_CAUSE_FAILOVER] = "failover",
        [HR_CAUSE_LOST_REQUEST] = "lost_request",
        [HR_CAUSE_LATE_CHANGE] = "late_change",
        [HR_CAUSE_LOST_STORE] = "lost_store",
        [HR_CAUSE_DAMAGED_STORE] = "damaged_store",
        [HR_CAUSE_RESTORE] = "restore",
        [HR_CAUSE_UNMERGED] = "unmerged_counters",
        [HR_CAUSE_FULL_MEMORY] = "full_memory",
        [HR_CAUSE_MEMORY_LIMIT] = "memory_limit",
        [HR_CAUSE_CHANGED_LIMIT] = "changed_limit",
        [HR_CAUSE_CHANGED_REGIONS] = "changed_regions",
        [HR_CAUSE_EARLIER_RELEASE] = "earlier_release",
        [HR_CAUSE_CLOCK_STEP] = "clock_step",
    };
    hr_assert(cause < HR_CAUSES);
    return names[cause];
}

/* `number` is 0 for the fields that a list has only once. */
static struct hr_id128 key_of(struct list list, enum field field, uint32_t number)
{
    return hr_mark_key(list.region, HR_MARK_INCIDENT,
                       (uint64_t)list.cause << 16 | (uint64_t)field << 8 | number % HR_INCIDENTS_KEPT);
}

static uint64_t get(struct list list, enum field field, uint32_t number)
{
    return hr_marks_get(list.marks, key_of(list, field, number));
}

/* False: its slot has been taken over, or a part of it has not arrived yet. */
static bool read_one(struct list list, uint32_t number, struct hr_incident *ret_incident)
{
    const uint64_t start = get(list, START, number), end = get(list, END, number), node = get(list, NODE, number);
    *ret_incident = (struct hr_incident){.cause = list.cause,
                                         .node = node >> 32 == number ? (uint32_t)node : 0,
                                         .start_s = ~(uint32_t)start,
                                         .end_s = (uint32_t)end,
                                         .count = 1};
    ret_incident->length_s = hr_max(ret_incident->end_s - ret_incident->start_s, (int64_t)0);
    return number > 0 && start >> 32 == number && end >> 32 == number;
}

static bool read_sum(struct list list, struct hr_incident *ret_sum)
{
    const uint64_t start = get(list, SUM_START, 0), length = get(list, SUM_LENGTH, 0);
    *ret_sum = (struct hr_incident){.cause = list.cause,
                                    .start_s = ~(uint32_t)start,
                                    .end_s = (uint32_t)get(list, SUM_END, 0),
                                    .is_sum = true,
                                    .count = (uint32_t)(length >> 32),
                                    .length_s = (uint32_t)length};
    return start != 0;
}

static void add_to_sum(struct hr_marks *marks, struct list list, uint32_t number)
{
    struct hr_incident old, sum;
    (void)read_sum(list, &sum);
    if (read_one(list, number, &old)) {
        const uint64_t length_s = (uint64_t)hr_min(sum.length_s + old.length_s, (int64_t)UINT32_MAX);
        hr_marks_raise(marks, key_of(list, SUM_START, 0), ~(uint32_t)old.start_s);
        hr_marks_raise(marks, key_of(list, SUM_END, 0), (uint64_t)old.end_s);
        hr_marks_raise(marks, key_of(list, SUM_LENGTH, 0), sum.count < number ? (uint64_t)number << 32 | length_s : 0);
    }
}

/* The number of the incident that this one continues, or else a new one. An incident that is still arriving from
 * another node is most likely the same. The older half is not continued, because another node may be adding it to the
 * sum. */
static uint32_t number_for(struct list list, const struct hr_incident *incident, uint32_t last)
{
    for (uint32_t number = last; number > 0 && last - number < HR_INCIDENTS_KEPT / 2; number--) {
        struct hr_incident old;
        const bool is_whole = read_one(list, number, &old);
        const bool is_same_node = old.node == incident->node || old.node == 0 || incident->node == 0;
        const bool touches = old.start_s <= incident->end_s + 1 && incident->start_s <= old.end_s + 1;
        if (is_whole ? is_same_node && touches : number == last) {
            return number;
        }
    }
    return last + (last < UINT32_MAX);
}

void hr_incidents_add(struct hr_marks *marks, uint64_t region, struct hr_incident incident)
{
    hr_assert(incident.cause < HR_CAUSES);
    hr_assert(incident.start_s >= 0 && incident.start_s <= incident.end_s && incident.end_s <= UINT32_MAX);
    const struct list list = {marks, region, incident.cause};
    const uint32_t last = (uint32_t)get(list, LAST_NUMBER, 0), number = number_for(list, &incident, last);
    const uint64_t upper = (uint64_t)number << 32;
    if (number > last && number > HR_INCIDENTS_KEPT) {
        add_to_sum(marks, list, number - HR_INCIDENTS_KEPT);
    }
    hr_marks_raise(marks, key_of(list, START, number), upper | ~(uint32_t)incident.start_s);
    hr_marks_raise(marks, key_of(list, END, number), upper | (uint32_t)incident.end_s);
    hr_marks_raise(marks, key_of(list, NODE, number), upper | incident.node);
    hr_marks_raise(marks, key_of(list, LAST_NUMBER, 0), number);
}

bool hr_incidents_next(const struct hr_marks *marks, uint64_t region, enum hr_cause cause, uint32_t *cursor,
                       struct hr_incident *ret_incident)
{
    const struct list list = {marks, region, cause};
    const uint32_t last = (uint32_t)get(list, LAST_NUMBER, 0), kept = hr_min(last, HR_INCIDENTS_KEPT);
    while (*cursor < kept) {
        if (read_one(list, last - (*cursor)++, ret_incident)) {
            return true;
        }
    }
    return last > kept && (*cursor)++ == kept && read_sum(list, ret_incident);
}
