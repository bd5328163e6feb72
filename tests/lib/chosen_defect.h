/* Lets chaos/scripts/defects.sh run a unit test with the planted defect that HEADROOM_DEFECT names, and only
 * the cases that match HEADROOM_DEFECT_CASE. */
#ifndef HR_TESTS_LIB_CHOSEN_DEFECT_H
#define HR_TESTS_LIB_CHOSEN_DEFECT_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/defect.h"

static inline void choose_defect(void)
{
#ifdef HEADROOM_DEFECTS
    const char *name = getenv("HEADROOM_DEFECT");
    if (name != NULL && !hr_defect_choose(name)) {
        abort();
    }
    cmocka_set_test_filter(getenv("HEADROOM_DEFECT_CASE"));
#endif
}

#endif
