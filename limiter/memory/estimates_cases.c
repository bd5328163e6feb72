/* Opens and closes the cases of estimates.h, and records boots and cluster ids. */
#include "base/assert.h"
#include "base/minmax.h"
#include "limiter/memory/estimates_table.h"

static struct hr_case case_of(uint64_t value)
{
    return (struct hr_case){(int64_t)(value >> 32), (uint32_t)value >> 1, value != 0 && (value & 1) == 0};
}

static void open_case_after(struct hr_estimates *estimates, struct hr_id128 key, uint32_t version, int64_t after_s)
{
    const int64_t at_s = hr_min(hr_max(hr_mark_now_s(estimates), after_s + 1), (int64_t)UINT32_MAX);
    hr_marks_raise(estimates->marks, key, (uint64_t)at_s << 32 | (uint32_t)(version << 1));
}

static void open_case(struct hr_estimates *estimates, struct hr_id128 key, uint32_t version)
{
    open_case_after(estimates, key, version, case_of(hr_marks_get(estimates->marks, key)).at_s);
}

static void close_case(struct hr_marks *marks, struct hr_id128 key)
{
    hr_assert(case_of(hr_marks_get(marks, key)).is_open);
    hr_marks_raise(marks, key, hr_marks_get(marks, key) | 1);
}

/* A partition's failovers are a stack: a new one takes the level above the highest that is open. Once its count is
 * merged, a second entry repeats the value of its case. */
static struct hr_id128 failover_key(const struct hr_estimates *estimates, uint32_t partition, uint32_t level,
                                    bool is_second)
{
    return hr_mark_key(estimates->region, HR_MARK_FAILOVER,
                       (2 * level + is_second) * HR_ESTIMATE_PARTITIONS + partition);
}

struct hr_failovers hr_failovers_of(const struct hr_estimates *estimates, uint32_t partition)
{
    struct hr_failovers all = {0};
    hr_assert(partition < HR_ESTIMATE_PARTITIONS);
    for (uint32_t i = 0; estimates->marks != NULL && i < HR_FAILOVERS_MAX && (i == 0 || all.levels[i - 1].at_s != 0);
         i++) {
        all.levels[i] = case_of(hr_marks_get(estimates->marks, failover_key(estimates, partition, i, false)));
        all.first = all.height == 0 ? i : all.first;
        all.height = all.levels[i].is_open ? i + 1 : all.height;
        all.last = all.levels[i].at_s >= all.last.at_s ? all.levels[i] : all.last;
    }
    return all;
}

static bool is_counted(const struct hr_estimates *estimates, uint32_t partition, uint32_t level)
{
    return hr_marks_get(estimates->marks, failover_key(estimates, partition, level, true)) ==
           hr_marks_get(estimates->marks, failover_key(estimates, partition, level, false));
}

static void close_levels(struct hr_estimates *estimates, uint32_t partition, uint32_t first, uint32_t end,
                         enum hr_loss loss)
{
    const struct hr_failovers all = hr_failovers_of(estimates, partition);
    for (uint32_t i = first; i < end; i++) {
        if (all.levels[i].is_open) {
            hr_mark_loss(estimates->marks, estimates->region, partition, loss, all.levels[i].at_s);
            close_case(estimates->marks, failover_key(estimates, partition, i, false));
        }
    }
}

struct hr_case hr_estimates_failover(const struct hr_estimates *estimates, uint32_t partition)
{
    const struct hr_failovers all = hr_failovers_of(estimates, partition);
    return all.height > 0 ? all.levels[all.height - 1] : all.last;
}

struct hr_merge_turn hr_estimates_turn(const struct hr_estimates *estimates, uint32_t partition, uint32_t epoch)
{
    const struct hr_failovers all = hr_failovers_of(estimates, partition);
    struct hr_merge_turn turn = {.last_epoch = all.last.version};
    for (uint32_t i = all.first; i < all.height; i++) {
        const bool has_count = i > all.first && is_counted(estimates, partition, i);
        if (all.levels[i].is_open && turn.step != HR_MERGE_NONE) {
            turn.ahead += has_count ? 1 : 2;
            turn.is_midway |= has_count;
        } else if (all.levels[i].is_open && all.levels[i].version == epoch) {
            turn.step = i == all.first ? HR_MERGE_ONLY : has_count ? HR_MERGE_CHANGE : HR_MERGE_COUNT;
        }
    }
    return turn;
}

void hr_estimates_open_failover(struct hr_estimates *estimates, uint32_t partition, uint32_t epoch)
{
    struct hr_failovers all = hr_failovers_of(estimates, partition);
    if (all.height == HR_FAILOVERS_MAX || (all.height > 0 && all.levels[all.height - 1].version >= epoch)) {
        hr_estimates_close_failover(estimates, partition, HR_LOSS_ANY);
        all.height = 0;
    }
    if (estimates->marks != NULL) {
        open_case_after(estimates, failover_key(estimates, partition, all.height, false), epoch, all.last.at_s);
    }
}

void hr_estimates_close_failover(struct hr_estimates *estimates, uint32_t partition, enum hr_loss loss)
{
    const uint32_t height = hr_failovers_of(estimates, partition).height;
    hr_assert(height > 0);
    close_levels(estimates, partition, loss == HR_LOSS_ANY ? 0 : height - 1, height, loss);
}

void hr_estimates_note_counted(struct hr_estimates *estimates, uint32_t partition)
{
    const uint32_t height = hr_failovers_of(estimates, partition).height;
    hr_assert(height > 1);
    hr_marks_raise(estimates->marks, failover_key(estimates, partition, height - 1, true),
                   hr_marks_get(estimates->marks, failover_key(estimates, partition, height - 1, false)));
}

void hr_estimates_close_first(struct hr_estimates *estimates, uint32_t partition)
{
    const struct hr_failovers all = hr_failovers_of(estimates, partition);
    hr_assert(all.first + 1 < all.height);
    close_levels(estimates, partition, all.first, all.first + 1, HR_LOSS_MEMORY);
}

void hr_estimates_give_up_earlier(struct hr_estimates *estimates, uint32_t partition)
{
    const uint32_t height = hr_failovers_of(estimates, partition).height;
    hr_assert(height > 0);
    close_levels(estimates, partition, 0, height - !is_counted(estimates, partition, height - 1), HR_LOSS_ANY);
}

static void mark_region(struct hr_estimates *estimates, uint64_t region)
{
    hr_mark_loss(estimates->marks, region, HR_ALL_PARTITIONS, HR_LOSS_ANY, hr_mark_now_s(estimates));
}

/* Every node opens the absence, at slightly different times. */
void hr_estimates_open_absence(struct hr_estimates *estimates, uint64_t member, uint32_t version)
{
    const struct hr_id128 key = hr_mark_key(estimates->region, HR_MARK_ABSENCE, member);
    if (estimates->marks != NULL && case_of(hr_marks_get(estimates->marks, key)).version != version) {
        open_case(estimates, key, version);
    }
}

/* The next open entry of a listed kind, or NULL. */
static const struct hr_mark *next_open(const struct hr_estimates *estimates, enum hr_mark_kind kind, uint32_t *cursor)
{
    uint32_t count = 0;
    const struct hr_mark *all = estimates->marks == NULL ? NULL : hr_marks_listed(estimates->marks, &count);
    while (*cursor < count) {
        const struct hr_mark *mark = &all[(*cursor)++];
        if ((mark->key.hi & HR_MARK_KIND_MASK) == kind && case_of(mark->value).is_open) {
            return mark;
        }
    }
    return NULL;
}

bool hr_estimates_next_absence(const struct hr_estimates *estimates, uint32_t *cursor, struct hr_absence *ret_absence)
{
    const struct hr_mark *mark = next_open(estimates, HR_MARK_ABSENCE, cursor);
    if (mark != NULL) {
        bool is_of_region = mark->key.hi == hr_mark_key(estimates->region, HR_MARK_ABSENCE, 0).hi;
        *ret_absence = (struct hr_absence){mark->key.lo, is_of_region, case_of(mark->value)};
    }
    return mark != NULL;
}

void hr_estimates_close_absence(struct hr_estimates *estimates, uint32_t cursor, bool is_lost)
{
    uint32_t count;
    const struct hr_id128 key = hr_marks_listed(estimates->marks, &count)[cursor - 1].key;
    hr_assert(cursor >= 1 && cursor <= count);
    if (is_lost) {
        mark_region(estimates, key.hi);
    }
    /* Marks that were made during the absence may have reached nobody. Their values are seconds; cases are above. */
    const int64_t since_s = case_of(hr_marks_get(estimates->marks, key)).at_s - HR_MARK_SKEW_S;
    hr_marks_resend(estimates->marks, (uint64_t)hr_max(since_s, (int64_t)0), UINT32_MAX);
    close_case(estimates->marks, key);
}

void hr_estimates_open_forgotten(struct hr_estimates *estimates, uint64_t region, uint64_t member)
{
    if (region == estimates->region && !estimates->has_majority) { /* its time may be wrong until it has one */
        hr_estimates_mark_partition(estimates, HR_ALL_PARTITIONS, HR_LOSS_ANY);
    } else {
        mark_region(estimates, region);
    }
    open_case(estimates, hr_mark_key(HR_ANY_REGION, HR_MARK_FORGOTTEN, member), 0);
}

bool hr_estimates_is_forgotten(const struct hr_estimates *estimates, uint64_t member)
{
    return estimates->marks != NULL &&
           case_of(hr_marks_get(estimates->marks, hr_mark_key(HR_ANY_REGION, HR_MARK_FORGOTTEN, member))).is_open;
}

void hr_estimates_close_forgotten(struct hr_estimates *estimates, uint64_t member)
{
    close_case(estimates->marks, hr_mark_key(HR_ANY_REGION, HR_MARK_FORGOTTEN, member));
}

bool hr_estimates_has_open_journal(const struct hr_estimates *estimates, uint64_t member)
{
    return case_of(hr_marks_get(estimates->marks, hr_mark_key(estimates->region, HR_MARK_JOURNAL, member))).is_open;
}

void hr_estimates_open_journal(struct hr_estimates *estimates, uint64_t member)
{
    open_case(estimates, hr_mark_key(estimates->region, HR_MARK_JOURNAL, member), 0);
}

void hr_estimates_close_journal(struct hr_estimates *estimates, uint64_t member, bool is_lost)
{
    if (is_lost) {
        mark_region(estimates, estimates->region);
    }
    close_case(estimates->marks, hr_mark_key(estimates->region, HR_MARK_JOURNAL, member));
}

void hr_estimates_open_lost_witness(struct hr_estimates *estimates, uint64_t member)
{
    open_case(estimates, hr_mark_key(estimates->region, HR_MARK_LOST_WITNESS, member), 0);
}

void hr_estimates_close_lost_witness(struct hr_estimates *estimates, uint64_t member, struct hr_wall back_at)
{
    const struct hr_id128 key = hr_mark_key(estimates->region, HR_MARK_LOST_WITNESS, member);
    const struct hr_case lost = case_of(hr_marks_get(estimates->marks, key));
    if (!lost.is_open) {
        return;
    }
    if (back_at.ns != 0 && lost.at_s <= back_at.ns / HR_NS_PER_S + HR_MARK_SKEW_S) {
        mark_region(estimates, estimates->region);
    }
    close_case(estimates->marks, key);
}

uint32_t hr_estimates_last_boot(const struct hr_estimates *estimates, uint64_t member)
{
    const uint64_t value = hr_marks_get(estimates->marks, hr_mark_key(estimates->region, HR_MARK_BOOT, member));
    return value == 0 ? 0 : ~(uint32_t)value;
}

/* The value is the previous boot generation, then the complement of the new one. So of two runs that follow the same
 * one, the earlier keeps the entry. */
void hr_estimates_note_boot(struct hr_estimates *estimates, uint64_t member, uint32_t boot)
{
    const uint32_t last = hr_estimates_last_boot(estimates, member);
    if (boot > last) {
        hr_marks_raise(estimates->marks, hr_mark_key(estimates->region, HR_MARK_BOOT, member),
                       (uint64_t)last << 32 | ~boot);
    }
}

bool hr_estimates_has_left(const struct hr_estimates *estimates, uint64_t member)
{
    const uint64_t boot = estimates->marks == NULL
                              ? 0
                              : hr_marks_get(estimates->marks, hr_mark_key(estimates->region, HR_MARK_LEFT, member));
    return boot != 0 && boot >= hr_estimates_last_boot(estimates, member);
}

void hr_estimates_note_left(struct hr_estimates *estimates, uint64_t member, uint32_t boot)
{
    hr_marks_raise(estimates->marks, hr_mark_key(estimates->region, HR_MARK_LEFT, member), boot);
}

void hr_estimates_note_cluster(struct hr_estimates *estimates, uint64_t cluster_id, bool may_lose)
{
    const struct hr_id128 own = hr_mark_key(estimates->region, HR_MARK_CLUSTER, cluster_id);
    const struct hr_mark *mark;
    for (uint32_t cursor = 0; (mark = next_open(estimates, HR_MARK_CLUSTER, &cursor)) != NULL;) {
        if (mark->key.hi == own.hi && mark->key.lo != own.lo) {
            mark_region(estimates, estimates->region);
            close_case(estimates->marks, mark->key);
        }
    }
    if (may_lose && !case_of(hr_marks_get(estimates->marks, own)).is_open) {
        open_case(estimates, own, 0);
    }
}
