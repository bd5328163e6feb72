/* Drill: one of the faults that a rehearsal tries, as a scenario for a copy of the user's cluster.
 *
 * Thread: the main one. Memory: the caller's. */
#ifndef HR_CHAOS_REHEARSE_DRILL_H
#define HR_CHAOS_REHEARSE_DRILL_H

#include "chaos/live/scenario.h"
#include "chaos/rehearse/copy.h"

enum hr_drill {
    HR_DRILL_NONE,
    HR_DRILL_CRASH,
    HR_DRILL_RESTART,
    HR_DRILL_CUT,
    HR_DRILL_LINK,
    HR_DRILL_REGION,
    HR_DRILL_CLOCKS
};
#define HR_DRILL_COUNT (HR_DRILL_CLOCKS + 1)

struct hr_drill_form {
    const char *name;
    const char *when; /* begins a sentence */
    uint32_t regions_min;
};
extern const struct hr_drill_form hr_drill_forms[HR_DRILL_COUNT];

#define HR_DRILL_LASTS_NS (20 * HR_NS_PER_S)

/* It lasts HR_DRILL_LASTS_NS, and strikes the region with the greatest weight. The caller sets the load. */
HR_MUST bool hr_drill_scenario(enum hr_drill drill, const struct hr_copy *copy, struct hr_scenario *ret_scenario,
                               struct hr_problem *ret_problem);

#endif
