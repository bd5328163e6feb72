/* Notes marks, resets and versions, commits them to the table, and tells what applies to a counter. */
#include "limiter/memory/estimates.h"

#include <string.h>

#include "base/assert.h"
#include "base/minmax.h"
#include "limiter/memory/estimates_table.h"

/* A version is a Unix millisecond, then a fingerprint of its counter and period, then the bit IS_TIMED. That is set if
 * the millisecond is the reset's own, and was not raised to exceed an earlier version. Stored: never changed. */
#define VERSION_MS_SHIFT 22
#define VERSION_MS_MAX (UINT64_MAX >> VERSION_MS_SHIFT)
#define IS_TIMED UINT64_C(1)
#define FINGERPRINT_MASK ((UINT64_C(1) << VERSION_MS_SHIFT) - 2)

/* Of the jumps of a region's time: the later end of the last one, and a bound on their sum. Both in seconds. */
enum jump { JUMP_LAST, JUMP_SUM };

/* Smaller changes of the region's time are covered by HR_MARK_SKEW_S, until they add up to this. */
#define JUMP_MS 500

/* By then a node has noticed that another is silent or has a backlog, or that it has lost its majority. */
#define NOTICE_NS (1500 * HR_NS_PER_MS)

/* A reset is among the recent ones for two generations, and its time is rounded. */
#define RECENT_S (2 * NOTICE_NS / HR_NS_PER_S + 1)

static uint32_t partition_of(struct hr_id128 counter)
{
    return (uint32_t)(counter.hi / (UINT64_MAX / HR_ESTIMATE_PARTITIONS + 1));
}

/* A counter keeps id.hi when it is closed or dormant. */
static uint32_t bucket_of(uint64_t region, struct hr_id128 counter)
{
    return (uint32_t)((counter.hi ^ region) * UINT64_C(0x9e3779b97f4a7c15) >> 48) % HR_ESTIMATE_BUCKETS;
}

/* --- marks --- */

static void set_bit(uint8_t *bits, uint32_t bucket)
{
    bits[bucket / 8] |= (uint8_t)(1U << bucket % 8);
}

static bool has_bit(const uint8_t *bits, uint32_t bucket)
{
    return (bits[bucket / 8] >> bucket % 8 & 1) != 0;
}

static int64_t get_seconds(const struct hr_estimates *estimates, struct hr_id128 key)
{
    return (int64_t)hr_min(hr_marks_get(estimates->marks, key), (uint64_t)UINT32_MAX);
}

static struct hr_id128 jump_key(const struct hr_estimates *estimates, enum jump jump)
{
    return hr_mark_key(estimates->region, HR_MARK_JUMP, jump);
}

/* True if an entry of the table may be younger than the span. If the region's time has jumped meanwhile, the entry may
 * look older than it is. */
static bool is_within(const struct hr_estimates *estimates, int64_t at_s, hr_ns span_ns)
{
    const int64_t since_s = (estimates->wall.ns - span_ns) / HR_NS_PER_S - HR_MARK_SKEW_S;
    if (at_s <= 0 || at_s >= since_s) {
        return at_s > 0;
    }
    return get_seconds(estimates, jump_key(estimates, JUMP_LAST)) >= since_s &&
           at_s >= since_s - get_seconds(estimates, jump_key(estimates, JUMP_SUM));
}

void hr_estimates_watch_time(struct hr_estimates *estimates, hr_ns now)
{
    const int64_t ahead_ns = estimates->wall.ns - hr_clamp_time(now);
    const int64_t expected_ns = estimates->has_watched ? estimates->ahead_ns : ahead_ns;
    const int64_t jump_ms = ahead_ns / HR_NS_PER_MS - expected_ns / HR_NS_PER_MS;
    const int64_t size_ms = hr_max(jump_ms, -jump_ms);
    const bool has_jumped = size_ms > JUMP_MS;
    estimates->ahead_ns = has_jumped ? ahead_ns : expected_ns;
    estimates->has_watched = true;
    if (has_jumped && estimates->marks != NULL) {
        const int64_t size_s = (size_ms + 999) / 1000;
        const struct hr_id128 sum = jump_key(estimates, JUMP_SUM);
        hr_marks_raise(estimates->marks, sum, (uint64_t)(get_seconds(estimates, sum) + size_s));
        hr_marks_raise(estimates->marks, jump_key(estimates, JUMP_LAST),
                       (uint64_t)(hr_mark_now_s(estimates) + (jump_ms < 0 ? size_s : 0)));
    }
}

uint64_t hr_estimates_region_of(struct hr_span name)
{
    return hr_plain_hash(name.at, name.bytes, 0);
}

void hr_estimates_mark_counter(struct hr_estimates *estimates, struct hr_id128 counter)
{
    hr_estimates_mark_counter_in(estimates, estimates->region, counter);
}

void hr_estimates_mark_counter_in(struct hr_estimates *estimates, uint64_t region, struct hr_id128 counter)
{
    set_bit(estimates->new_buckets, bucket_of(region, counter));
    set_bit(estimates->new_buckets, bucket_of(HR_ANY_REGION, counter));
    estimates->has_new = estimates->has_new_marks = true;
}

static void add_recent_resets(struct hr_estimates *estimates, uint8_t *bits)
{
    for (size_t i = 0; i < HR_ESTIMATE_BUCKETS / 8; i++) {
        bits[i] |= estimates->recent_resets[0].buckets[i] | estimates->recent_resets[1].buckets[i];
    }
    estimates->has_new = true;
}

void hr_estimates_mark_recent_resets(struct hr_estimates *estimates)
{
    if (estimates->recent_resets[0].has_any || estimates->recent_resets[1].has_any) {
        add_recent_resets(estimates, estimates->new_buckets);
        estimates->has_new_marks = true;
        memset(estimates->recent_resets, 0, sizeof(estimates->recent_resets));
    }
}

void hr_estimates_set_unsettled(struct hr_estimates *estimates, bool is_unsettled, hr_ns now)
{
    struct hr_reset_buckets *recent = estimates->recent_resets;
    const bool was_settled = !estimates->is_unsettled;
    estimates->is_unsettled = is_unsettled;
    if (!recent[0].has_any && !recent[1].has_any) {
        return;
    }
    if (is_unsettled && was_settled) {
        add_recent_resets(estimates, estimates->new_resets);
    } else if (now >= estimates->rotate_at) {
        estimates->rotate_at = now + NOTICE_NS;
        recent[1] = recent[0];
        memset(&recent[0], 0, sizeof(recent[0]));
    }
}

static void note_reset_of_bucket(struct hr_estimates *estimates, uint32_t bucket, struct hr_wall at)
{
    set_bit(estimates->recent_resets[0].buckets, bucket);
    estimates->reset_seconds[bucket % HR_ESTIMATE_RESET_TIMES] = (uint8_t)(at.ns / HR_NS_PER_S);
    if (estimates->is_unsettled) {
        set_bit(estimates->new_resets, bucket);
        estimates->has_new = true;
    }
}

/* The second of a new reset. It is the present one if the clock has stepped since, or the commit had to wait. */
static int64_t reset_second_of(const struct hr_estimates *estimates, uint32_t bucket)
{
    const int64_t now_s = hr_mark_now_s(estimates);
    const uint8_t age_s = (uint8_t)(now_s - estimates->reset_seconds[bucket % HR_ESTIMATE_RESET_TIMES]);
    return age_s <= RECENT_S && age_s < now_s ? now_s - age_s : now_s;
}

static uint32_t bucket_of_period(const struct hr_estimates *estimates, struct hr_id128 counter, int64_t period)
{
    return bucket_of(estimates->region ^ ((uint64_t)period + 1) * UINT64_C(0xc2b2ae3d27d4eb4f), counter);
}

void hr_estimates_note_reset(struct hr_estimates *estimates, struct hr_id128 counter, int64_t period, struct hr_wall at)
{
    note_reset_of_bucket(estimates, bucket_of_period(estimates, counter, period), at);
    note_reset_of_bucket(estimates, bucket_of(estimates->region, counter), at);
    note_reset_of_bucket(estimates, bucket_of(HR_ANY_REGION, counter), at);
    set_bit(estimates->recent_resets[0].partitions, partition_of(counter));
    estimates->recent_resets[0].has_any = true;
}

static bool may_have_reset(const struct hr_estimates *estimates, uint32_t bucket, hr_ns age_ns)
{
    const int64_t reset_s =
        estimates->marks == NULL ? 0 : get_seconds(estimates, hr_mark_key(HR_ANY_REGION, HR_MARK_RESET, bucket));
    return has_bit(estimates->recent_resets[0].buckets, bucket) ||
           has_bit(estimates->recent_resets[1].buckets, bucket) || has_bit(estimates->new_resets, bucket) ||
           is_within(estimates, reset_s, age_ns);
}

static bool is_inherited(const struct hr_estimates *estimates, struct hr_id128 counter)
{
    return has_bit(estimates->recent_resets[0].inherited, partition_of(counter)) ||
           has_bit(estimates->recent_resets[1].inherited, partition_of(counter));
}

/* A reset is noted in several buckets, as in a Bloom filter, so that of another counter is hardly ever taken for it. */
void hr_estimates_note_late_change(struct hr_estimates *estimates, struct hr_id128 counter, int64_t period,
                                   hr_ns age_ns)
{
    const bool is_reset =
        may_have_reset(estimates, bucket_of(estimates->region, counter), age_ns) &&
        may_have_reset(estimates, bucket_of(HR_ANY_REGION, counter), age_ns) &&
        (period == HR_ANY_PERIOD || may_have_reset(estimates, bucket_of_period(estimates, counter, period), age_ns) ||
         may_have_reset(estimates, bucket_of_period(estimates, counter, HR_ANY_PERIOD), age_ns) ||
         (period != HR_AFTER_RESETS &&
          may_have_reset(estimates, bucket_of_period(estimates, counter, HR_OWN_MONTH), age_ns)));
    if (is_inherited(estimates, counter) || is_reset) {
        hr_estimates_mark_counter(estimates, counter);
    }
}

bool hr_estimates_has_recent_resets(const struct hr_estimates *estimates, uint32_t partition)
{
    hr_assert(partition < HR_ESTIMATE_PARTITIONS);
    const struct hr_reset_buckets *recent = estimates->recent_resets;
    return has_bit(recent[0].partitions, partition) || has_bit(recent[1].partitions, partition);
}

bool hr_estimates_give_resets(struct hr_estimates *estimates, uint32_t partition)
{
    const bool has_any = hr_estimates_has_recent_resets(estimates, partition);
    if (has_any) {
        add_recent_resets(estimates, estimates->new_resets);
    }
    return has_any;
}

void hr_estimates_inherit_resets(struct hr_estimates *estimates, uint32_t partition)
{
    hr_assert(partition < HR_ESTIMATE_PARTITIONS);
    set_bit(estimates->recent_resets[0].partitions, partition);
    set_bit(estimates->recent_resets[0].inherited, partition);
    estimates->recent_resets[0].has_any = true;
}

void hr_estimates_note_merge(struct hr_estimates *estimates, struct hr_id128 counter, int64_t closed_period)
{
    const int64_t failed_s = hr_estimates_failover(estimates, partition_of(counter)).at_s;
    hr_estimates_note_late_change(estimates, counter, closed_period, estimates->wall.ns - failed_s * HR_NS_PER_S);
}

void hr_estimates_mark_partition(struct hr_estimates *estimates, uint32_t partition, enum hr_loss loss)
{
    hr_assert(partition <= HR_ALL_PARTITIONS);
    if (loss > estimates->new_losses[partition]) {
        estimates->new_losses[partition] = (uint8_t)loss;
    }
    estimates->has_new_marks |= loss == HR_LOSS_ANY;
    estimates->has_new = true;
}

static bool has_new_buckets(const struct hr_estimates *estimates)
{
    static const uint8_t none[sizeof(estimates->new_buckets)];
    return estimates->has_new_marks && memcmp(estimates->new_buckets, none, sizeof(none)) != 0;
}

void hr_estimates_write_new(const struct hr_estimates *estimates, uint32_t partition, struct hr_le_writer *out)
{
    const uint8_t loss = (uint8_t)hr_max(estimates->new_losses[partition], estimates->new_losses[HR_ALL_PARTITIONS]);
    const bool has_buckets = has_new_buckets(estimates);
    if (loss != HR_LOSS_NONE || has_buckets) {
        hr_le_write_u8(out, loss);
        hr_le_write_bytes(out, estimates->new_buckets, has_buckets ? sizeof(estimates->new_buckets) : 0);
    }
}

void hr_estimates_read_new(struct hr_estimates *estimates, uint32_t partition, struct hr_le_reader *in)
{
    const uint8_t loss = hr_le_read_u8(in);
    if (!in->failed) {
        hr_estimates_mark_partition(estimates, partition, loss < HR_LOSS_ANY ? (enum hr_loss)loss : HR_LOSS_ANY);
    }
    const struct hr_span buckets = hr_le_read_bytes(in, sizeof(estimates->new_buckets));
    for (size_t i = 0; !in->failed && i < buckets.bytes; i++) {
        estimates->new_buckets[i] |= (uint8_t)buckets.at[i];
    }
    estimates->has_new_marks |= !in->failed;
}

void hr_estimates_adopt_marks(struct hr_estimates *estimates)
{
    int64_t bucket_s = 0;
    for (uint32_t bucket = 0; bucket < HR_ESTIMATE_BUCKETS; bucket++) {
        bucket_s = hr_max(bucket_s, get_seconds(estimates, hr_mark_key(HR_ANY_REGION, HR_MARK_BUCKET, bucket)));
    }
    for (uint32_t p = 0; p <= HR_ALL_PARTITIONS; p++) {
        for (enum hr_loss loss = HR_LOSS_MEMORY; loss <= HR_LOSS_ANY; loss++) {
            const int64_t at_s = hr_max(get_seconds(estimates, hr_mark_loss_key(HR_ANY_REGION, loss, p)),
                                        p == HR_ALL_PARTITIONS && loss == HR_LOSS_ANY ? bucket_s : 0);
            hr_mark_loss(estimates->marks, estimates->region, p, at_s != 0 ? loss : HR_LOSS_NONE, at_s);
        }
    }
}

void hr_estimates_mark_loose(struct hr_estimates *estimates)
{
    hr_mark_loss(estimates->marks, HR_ANY_REGION, HR_ALL_PARTITIONS, HR_LOSS_ANY, hr_mark_now_s(estimates));
}

void hr_estimates_note_lone(struct hr_estimates *estimates, uint64_t region)
{
    hr_marks_raise(estimates->marks, hr_mark_key(region, HR_MARK_LONE, 0), (uint64_t)hr_mark_now_s(estimates));
}

void hr_estimates_note_met(struct hr_estimates *estimates, uint32_t tag)
{
    hr_marks_raise(estimates->marks, hr_mark_key(estimates->region, HR_MARK_MET, tag),
                   (uint64_t)hr_max(UINT32_MAX - hr_mark_now_s(estimates), (int64_t)1));
}

int64_t hr_estimates_retired_at(const struct hr_estimates *estimates, uint32_t tag)
{
    if (estimates->marks == NULL) {
        return 0;
    }
    const int64_t met_s = UINT32_MAX - get_seconds(estimates, hr_mark_key(estimates->region, HR_MARK_MET, tag));
    const int64_t lone_s = get_seconds(estimates, hr_mark_key(estimates->region, HR_MARK_LONE, 0));
    return met_s + HR_MARK_SKEW_S < lone_s ? lone_s : 0;
}

/* The slot of the counter's versions, and their fingerprint, which is not 0. */
static struct hr_reset_version version_of(const struct hr_estimates *estimates, struct hr_id128 counter, int64_t period)
{
    const uint64_t hash = hr_plain_hash(&counter, sizeof(counter), estimates->region ^ (uint64_t)period);
    return (struct hr_reset_version){(uint32_t)(hash >> 48), hr_max(hash & FINGERPRINT_MASK, UINT64_C(2))};
}

static uint64_t version_at(int64_t wall_ns)
{
    return hr_min((uint64_t)hr_max(wall_ns / HR_NS_PER_MS, (int64_t)0), VERSION_MS_MAX) << VERSION_MS_SHIFT;
}

void hr_estimates_add_version(struct hr_estimates *estimates, struct hr_id128 counter, int64_t period,
                              struct hr_wall at)
{
    if (!estimates->is_in_cluster) {
        return;
    }
    struct hr_reset_version version = version_of(estimates, counter, period);
    /* The former owner's last version may be on its way, and its clock ahead. */
    const bool is_timed = at.ns != 0 && !is_inherited(estimates, counter);
    version.value |= is_timed ? version_at(at.ns) | IS_TIMED : 0;
    if (estimates->new_version_count < HR_ESTIMATE_NEW_VERSIONS) {
        estimates->new_versions[estimates->new_version_count++] = version;
    } else {
        set_bit(estimates->lost_versions, version.slot);
    }
}

static void commit_version(struct hr_estimates *estimates, struct hr_reset_version version)
{
    const struct hr_id128 key = hr_mark_key(HR_ANY_REGION, HR_MARK_VERSION, version.slot);
    const uint64_t last_ms = hr_marks_get(estimates->marks, key) >> VERSION_MS_SHIFT;
    const uint64_t least = hr_min(last_ms + 1, VERSION_MS_MAX) << VERSION_MS_SHIFT;
    if ((version.value & IS_TIMED) == 0 || version.value < least) {
        const uint64_t raised = version_at(estimates->wall.ns + HR_MARK_SKEW_S * HR_NS_PER_S);
        version.value = hr_max(least, raised) | (version.value & FINGERPRINT_MASK);
    }
    hr_marks_raise(estimates->marks, key, version.value);
}

static void commit_versions(struct hr_estimates *estimates)
{
    for (uint32_t i = 0; i < estimates->new_version_count; i++) {
        commit_version(estimates, estimates->new_versions[i]);
    }
    if (estimates->new_version_count == HR_ESTIMATE_NEW_VERSIONS) {
        for (uint32_t slot = 0; slot < HR_ESTIMATE_BUCKETS; slot++) {
            if (has_bit(estimates->lost_versions, slot)) {
                commit_version(estimates, (struct hr_reset_version){slot, 0});
            }
        }
        memset(estimates->lost_versions, 0, sizeof(estimates->lost_versions));
    }
    estimates->new_version_count = 0;
}

uint64_t hr_estimates_version(const struct hr_estimates *estimates, struct hr_id128 counter, int64_t period)
{
    const struct hr_reset_version own = version_of(estimates, counter, period);
    const uint64_t value = estimates->marks == NULL
                               ? 0
                               : hr_marks_get(estimates->marks, hr_mark_key(HR_ANY_REGION, HR_MARK_VERSION, own.slot));
    return (value & FINGERPRINT_MASK) == own.value ? value : 0;
}

bool hr_estimates_awaits_version(const struct hr_estimates *estimates, struct hr_id128 counter, int64_t period)
{
    const uint32_t slot = version_of(estimates, counter, period).slot;
    bool awaits = is_inherited(estimates, counter) || has_bit(estimates->lost_versions, slot);
    for (uint32_t i = 0; i < estimates->new_version_count; i++) {
        awaits |= estimates->new_versions[i].slot == slot;
    }
    return awaits;
}

bool hr_estimates_delays_reset(const struct hr_estimates *estimates, struct hr_id128 counter)
{
    return estimates->delays_resets || (estimates->awaits_charges && is_inherited(estimates, counter));
}

int64_t hr_estimates_reset_within(const struct hr_estimates *estimates, uint64_t version, hr_ns age_ns)
{
    /* A younger change can look early enough only if the time has gone back since the reset. */
    if ((version & IS_TIMED) == 0 || age_ns < HR_ESTIMATE_PRECEDES_NS) {
        return 0;
    }
    const int64_t reset_ms = (int64_t)(version >> VERSION_MS_SHIFT), reset_s = reset_ms / 1000;
    const int64_t since_ms = (estimates->wall.ns - age_ns + HR_ESTIMATE_PRECEDES_NS) / HR_NS_PER_MS;
    const bool has_jumped = get_seconds(estimates, jump_key(estimates, JUMP_LAST)) >= reset_s - HR_MARK_SKEW_S;
    const int64_t jumps_ms = has_jumped ? 1000 * get_seconds(estimates, jump_key(estimates, JUMP_SUM)) : 0;
    return reset_ms >= since_ms + jumps_ms ? reset_s : 0;
}

void hr_estimates_commit(struct hr_estimates *estimates)
{
    commit_versions(estimates);
    if (!estimates->has_new) {
        return;
    }
    for (uint32_t p = 0; p <= HR_ALL_PARTITIONS; p++) {
        hr_mark_loss(estimates->marks, estimates->region, p, estimates->new_losses[p], hr_mark_now_s(estimates));
    }
    for (uint32_t bucket = 0; bucket < HR_ESTIMATE_BUCKETS; bucket++) {
        if (has_bit(estimates->new_buckets, bucket)) {
            hr_marks_raise(estimates->marks, hr_mark_key(HR_ANY_REGION, HR_MARK_BUCKET, bucket),
                           (uint64_t)hr_mark_now_s(estimates));
        }
        if (has_bit(estimates->new_resets, bucket)) {
            hr_marks_raise(estimates->marks, hr_mark_key(HR_ANY_REGION, HR_MARK_RESET, bucket),
                           (uint64_t)reset_second_of(estimates, bucket));
        }
    }
    memset(estimates->new_losses, 0, sizeof(estimates->new_losses));
    memset(estimates->new_buckets, 0, sizeof(estimates->new_buckets));
    memset(estimates->new_resets, 0, sizeof(estimates->new_resets));
    estimates->has_new = estimates->has_new_marks = false;
}

static int64_t lost_until(const struct hr_estimates *estimates, uint64_t region, uint32_t partition, enum hr_loss least)
{
    int64_t until_s = 0;
    if (estimates->new_losses[partition] >= least || estimates->new_losses[HR_ALL_PARTITIONS] >= least) {
        return INT64_MAX;
    }
    for (enum hr_loss loss = least; loss <= HR_LOSS_ANY; loss++) {
        until_s = hr_max(until_s, get_seconds(estimates, hr_mark_loss_key(region, loss, partition)));
        until_s = hr_max(until_s, get_seconds(estimates, hr_mark_loss_key(region, loss, HR_ALL_PARTITIONS)));
    }
    return until_s;
}

int64_t hr_estimates_marked_until(const struct hr_estimates *estimates, struct hr_id128 counter, bool is_loose,
                                  enum hr_loss least)
{
    hr_assert(least != HR_LOSS_NONE);
    if (estimates->marks == NULL) {
        return 0;
    }
    const uint64_t region = is_loose ? HR_ANY_REGION : estimates->region;
    const uint32_t bucket = bucket_of(region, counter);
    struct hr_absence absence;
    uint32_t cursor = 0;
    if (estimates->is_unsettled || estimates->marks->table.dropped > 0 || has_bit(estimates->new_buckets, bucket) ||
        hr_estimates_awaits_merge(estimates, counter) ||
        (is_loose && hr_estimates_next_absence(estimates, &cursor, &absence))) {
        return INT64_MAX;
    }
    return hr_max(get_seconds(estimates, hr_mark_key(HR_ANY_REGION, HR_MARK_BUCKET, bucket)),
                  lost_until(estimates, region, partition_of(counter), least));
}

int64_t hr_estimates_memory_lost_at(const struct hr_estimates *estimates, bool is_loose)
{
    for (uint32_t p = 0; estimates->has_new && p <= HR_ALL_PARTITIONS; p++) {
        if (estimates->new_losses[p] == HR_LOSS_MEMORY) {
            return hr_mark_now_s(estimates);
        }
    }
    return get_seconds(estimates, hr_mark_key(is_loose ? HR_ANY_REGION : estimates->region, HR_MARK_MEMORY_LOST, 0));
}

/* --- the failovers of a counter --- */

bool hr_estimates_awaits_merge(const struct hr_estimates *estimates, struct hr_id128 counter)
{
    return hr_estimates_failover(estimates, partition_of(counter)).is_open;
}

bool hr_estimates_is_reset_since_failover(const struct hr_estimates *estimates, struct hr_id128 counter)
{
    const struct hr_failovers all = hr_failovers_of(estimates, partition_of(counter));
    const hr_ns age_ns = estimates->wall.ns - all.levels[all.first].at_s * HR_NS_PER_S;
    return may_have_reset(estimates, bucket_of(estimates->region, counter), age_ns) &&
           may_have_reset(estimates, bucket_of(HR_ANY_REGION, counter), age_ns);
}

bool hr_estimates_is_marked_since_failover(const struct hr_estimates *estimates, struct hr_id128 counter)
{
    const struct hr_case failover = hr_estimates_failover(estimates, partition_of(counter));
    const uint32_t bucket = bucket_of(estimates->region, counter);
    return failover.is_open &&
           (has_bit(estimates->new_buckets, bucket) ||
            is_within(estimates, get_seconds(estimates, hr_mark_key(HR_ANY_REGION, HR_MARK_BUCKET, bucket)),
                      estimates->wall.ns - failover.at_s * HR_NS_PER_S));
}

bool hr_estimates_has_failed_over(const struct hr_estimates *estimates, struct hr_id128 counter, hr_ns span_ns)
{
    return is_within(estimates, hr_failovers_of(estimates, partition_of(counter)).last.at_s, span_ns);
}

bool hr_estimates_has_failed(const struct hr_estimates *estimates, struct hr_id128 counter, uint16_t span_ms)
{
    if (!estimates->may_have_failed) {
        return false;
    }
    const struct hr_failovers all = hr_failovers_of(estimates, partition_of(counter));
    int64_t at_s = hr_max(all.height > 0 ? all.last.at_s : 0,
                          lost_until(estimates, estimates->region, partition_of(counter), HR_LOSS_UNFLUSHED));
    return is_within(estimates, at_s, span_ms * HR_NS_PER_MS);
}
