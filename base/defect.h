/* Planted defects, with which the simulators show that their checkers can fail (chaos/scripts/defects.sh). They exist
 * only in builds with HEADROOM_DEFECTS. In other builds hr_defect(NAME) is 0, and the compiler drops the guarded code.
 *
 *     if (hr_defect(FREE_TOKENS)) {
 *         cost = 1;
 *     }
 *
 * Thread: the defect is chosen once, before any node starts. */
#ifndef HR_BASE_DEFECT_H
#define HR_BASE_DEFECT_H

#ifdef HEADROOM_DEFECTS

#include "base/defect_list.h"

struct hr_defect_form {
    const char *name, *text;
};
extern const struct hr_defect_form hr_defect_forms[HR_DEFECT_COUNT];
extern enum hr_defect hr_defect_chosen;

/* False if no defect has that name. */
bool hr_defect_choose(const char *name);

#define hr_defect(defect) (hr_defect_chosen == HR_DEFECT_##defect)
#else
#define hr_defect(defect) 0
#endif

#endif
