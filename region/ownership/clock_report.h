/* Clock report: which wall clocks differ from the time of this node's region, for status, metrics and the log. Pure. */
#ifndef HR_REGION_OWNERSHIP_CLOCK_REPORT_H
#define HR_REGION_OWNERSHIP_CLOCK_REPORT_H

#include <stdint.h>

#include "base/units.h"
#include "gossip/swim/swim.h"

/* A region follows a step of its clocks up to this size alone. Regions that are this far apart are reported. */
#define HR_CLOCK_STEP_NS (10 * HR_NS_PER_S)

/* The time that a clock shows, given its offset from the steady clock. Clamped, so that any two can be subtracted. */
static inline int64_t hr_clock_shows(int64_t ahead_ns, hr_ns now)
{
    return ahead_ns > HR_TIME_NS_MAX - now ? HR_TIME_NS_MAX : hr_clamp_time(now + ahead_ns);
}

/* By how much a region's clocks are ahead, in rounded seconds; 0 if they are off by less than HR_CLOCK_STEP_NS. */
struct hr_region_clock {
    const char *region; /* borrowed from the members */
    int64_t ahead_s;
};

struct hr_clock_report {
    struct hr_region_clock own; /* differs while a step is held */
    uint32_t count;             /* of the other regions that are heard */
    struct hr_region_clock others[HR_SWIM_REGIONS_MAX];
};

/* The regions that an operator has removed as lost. The names are borrowed for as long as the node runs. */
struct hr_lost_regions {
    uint32_t count;
    struct hr_span names[HR_SWIM_REGIONS_MAX];
    bool are_all_others;
};

/* A step that was held and then followed. It spans all that the region's time and its clocks showed meanwhile. */
struct hr_late_step {
    struct hr_wall from, until;
};

static inline struct hr_region_clock hr_region_clock_of(const char *region, int64_t ahead_ns)
{
    const int64_t size_s = ((ahead_ns < 0 ? -ahead_ns : ahead_ns) + HR_NS_PER_S / 2) / HR_NS_PER_S;
    if (size_s < HR_CLOCK_STEP_NS / HR_NS_PER_S) {
        return (struct hr_region_clock){region, 0};
    }
    return (struct hr_region_clock){region, ahead_ns < 0 ? -size_s : size_s};
}

static inline uint64_t hr_region_clock_off_s(struct hr_region_clock clock)
{
    return (uint64_t)(clock.ahead_s < 0 ? -clock.ahead_s : clock.ahead_s);
}

#endif
