#include "limiter/memory/exposure.h"

#include "base/minmax.h"

/* The low byte of a mark's key.hi (estimates_table.h). Times are Unix seconds. Stored: never renumbered. */
enum kind {
    KIND_UNRESERVED = 0x80, /* from 0.2.0: the end of the latest period in which has_own_flag was false */
    KIND_MEMORY = 0x82,     /* twice the time when `durability: memory` ended; or when it began, plus 1 */
    KIND_FORGOTTEN = 0x84,  /* the latest HR_LOSS_MEMORY of any partition while it had that durability */
};

/* After a load, the sweep converts all counters within this time. Only then are they stored. */
#define CONVERSION_S 10

/* Each region has entries of its own, whatever the limit's scope, so that they outlast a change of it. KIND_FORGOTTEN
 * is also written for all regions, because a loose counter has the usage of each. */
#define ALL_REGIONS UINT64_C(0)

static struct hr_id128 key_in(uint64_t region, const struct hr_version *version, enum kind kind)
{
    return (struct hr_id128){(region & ~UINT64_C(0xff)) | kind, version->limit_id.lo ^ version->key_shape.lo};
}

static struct hr_id128 key_of(const struct hr_limiter *limiter, const struct hr_version *version, enum kind kind)
{
    return key_in(limiter->estimates.region, version, kind);
}

static uint64_t get(const struct hr_limiter *limiter, const struct hr_version *version, enum kind kind)
{
    return hr_marks_get(limiter->estimates.marks, key_of(limiter, version, kind));
}

static uint64_t now_s_of(const struct hr_limiter *limiter)
{
    return (uint64_t)(limiter->now.wall.ns / HR_NS_PER_S);
}

static uint64_t loaded_s_of(const struct hr_limiter *limiter)
{
    return hr_min(limiter->history.loaded_at_s, now_s_of(limiter));
}

/* True if HR_CELL_ASSUMED says all that a crash under 0.2.0 has done to the counter. */
static bool has_own_flag(const struct hr_limiter *limiter, const struct hr_version *version, enum hr_mode mode)
{
    return hr_limiter_is_reserved(limiter, version) && mode != HR_SHADOW && !version->is_loose &&
           hr_algorithm_has_calendar(version->rule.algorithm);
}

/* KIND_FORGOTTEN, with what this node has to add. */
static uint64_t forgotten_s(const struct hr_limiter *limiter, const struct hr_version *version)
{
    const uint64_t memory = get(limiter, version, KIND_MEMORY);
    uint64_t since_s = memory % 2 == 1 ? memory / 2 : UINT64_MAX;
    if (version->durability == HR_MEMORY) {
        since_s = hr_min(since_s, loaded_s_of(limiter));
    }
    const uint64_t lost_s = (uint64_t)hr_estimates_memory_lost_at(&limiter->estimates, version->is_loose);
    const uint64_t region = version->is_loose ? ALL_REGIONS : limiter->estimates.region;
    return hr_max(hr_marks_get(limiter->estimates.marks, key_in(region, version, KIND_FORGOTTEN)),
                  lost_s >= since_s ? lost_s : 0);
}

/* `memory` ends only in a settled region, because a failover gets its mark when the former owner is back. */
static uint64_t next_memory(const struct hr_limiter *limiter, const struct hr_version *version)
{
    const uint64_t memory = get(limiter, version, KIND_MEMORY), now_s = now_s_of(limiter);
    if (version->durability == HR_MEMORY) {
        return memory % 2 == 1 ? memory : hr_max(2 * loaded_s_of(limiter), memory) + 1;
    }
    const bool is_over = !limiter->estimates.is_unsettled && now_s >= loaded_s_of(limiter) + CONVERSION_S;
    return memory % 2 == 1 && is_over ? hr_max(2 * now_s, memory + 1) : memory;
}

void hr_exposure_commit(struct hr_limiter *limiter, const struct hr_version *version)
{
    struct hr_marks *marks = limiter->estimates.marks;
    const uint64_t forgotten = hr_min(forgotten_s(limiter, version), (uint64_t)UINT32_MAX);
    if (forgotten > get(limiter, version, KIND_FORGOTTEN)) {
        const struct hr_incident incident = {HR_CAUSE_MEMORY_LIMIT, .start_s = (int64_t)forgotten,
                                             .end_s = (int64_t)forgotten};
        hr_incidents_add(marks, limiter->estimates.region, incident);
    }
    hr_marks_raise(marks, key_of(limiter, version, KIND_FORGOTTEN), forgotten);
    hr_marks_raise(marks, key_in(ALL_REGIONS, version, KIND_FORGOTTEN), forgotten);
    hr_marks_raise(marks, key_of(limiter, version, KIND_MEMORY), next_memory(limiter, version));
}

enum hr_loss hr_exposure_least(const struct hr_limiter *limiter, const struct hr_version *version, enum hr_mode mode,
                               int64_t from_s)
{
    const uint64_t begin_s = (uint64_t)hr_max(from_s, (int64_t)1);
    if (limiter->estimates.marks == NULL || !limiter->sizes.saves ||
        !hr_algorithm_has_calendar(version->rule.algorithm)) {
        return hr_limiter_durability(limiter, version) == HR_MEMORY ? HR_LOSS_MEMORY : HR_LOSS_UNFLUSHED;
    }
    if (forgotten_s(limiter, version) >= begin_s) {
        return HR_LOSS_MEMORY;
    }
    return has_own_flag(limiter, version, mode) && get(limiter, version, KIND_UNRESERVED) <= begin_s
               ? HR_LOSS_ANY
               : HR_LOSS_UNFLUSHED;
}
