/* The check `counted` of real nodes: no region has more room for a key than earlier admissions have left, by true time
 * and as if all regions were connected. It judges admissions and each limit's `remaining`, so usage that a region has
 * lost or never heard of also shows in a limit that is far from exhausted.
 *
 * Each counter has models (chaos/check/model.h) of the admissions that each region must know of by now:
 *
 *   regional   its own
 *   strict     all
 *   loose      its own, and the others that are older than 2 s and two link delays, except for an eighth of the limit.
 *              After 5 s more only a bucket may lack that eighth (docs/internals/caps.md, "The bound")
 *
 * A request was decided at some time between its sending and its answer. The models take it as early as possible and
 * are asked as late as possible, so a busy machine causes no false alarm. Slow and degraded answers are skipped.
 *
 * Thread: one at a time. Memory: heap. Time: since the run began. */
#ifndef HR_CHAOS_LIVE_COUNTED_H
#define HR_CHAOS_LIVE_COUNTED_H

#include <stdint.h>

#include "base/units.h"
#include "chaos/check/key_space.h"
#include "chaos/world/place.h"
#include "rpc/api/response.h"

#define HR_COUNTED_ANSWER_NS (250 * HR_NS_PER_MS) /* a slower answer is skipped */

/* Faults that no cluster can mask. */
struct hr_excuses {
    bool has_split;     /* some regions cannot reach each other, not even through a third */
    bool has_lone_step; /* the clocks of the only region are stepped */
    hr_ns small_step;   /* the largest step of a region's clocks that is too small to be held */
};

/* True if its periods begin by the region's time. */
static inline bool hr_follows_wall_clock(const struct hr_limit *limit)
{
    return limit->rule.algorithm == HR_QUOTA || (hr_limit_is_strict(limit) && limit->rule.algorithm == HR_FIXED_WINDOW);
}

static inline bool hr_is_excused(struct hr_excuses excuses, const struct hr_limit *limit)
{
    return (excuses.has_split && hr_limit_is_loose(limit)) || (excuses.has_lone_step && hr_follows_wall_clock(limit));
}

/* True if the check has a model of this limit. */
bool hr_counted_covers(const struct hr_limit *limit);

struct hr_counted_config {
    const struct hr_key_space *space; /* borrowed */
    uint32_t regions;
    const char *names[HR_SIM_REGIONS_MAX]; /* of the regions; borrowed */
    hr_ns delay;                           /* between regions, one way */
    struct hr_excuses excuses;
};

struct hr_counted_result {
    uint64_t judged, skipped; /* answers */
    uint64_t misses;
    char example[256]; /* the largest miss */
};

struct hr_counted_answer {
    uint32_t region, shape;
    hr_ns sent, answered;
    struct hr_wall start; /* of the run */
};

struct hr_counted;

/* *result receives what is found. NULL: no memory. */
struct hr_counted *hr_counted_new(const struct hr_counted_config *config, struct hr_counted_result *result);
void hr_counted_free(struct hr_counted *counted);

/* Answers must come in the order of their arrival, with a row for each limit. */
void hr_counted_note(struct hr_counted *counted, const struct hr_counted_answer *answer,
                     const struct hr_response_decision *told);

#endif
