/* Included before each file that is proved. Frama-C has no _Generic, so it gets hr_min and hr_max in plain form.
 * It reads C11, where bool and static_assert need headers. */
#ifndef HR_TESTS_PROOF_PRELUDE_H
#define HR_TESTS_PROOF_PRELUDE_H

#include <assert.h>
#include <stdbool.h>

#include "base/minmax.h"

#undef hr_min
#undef hr_max
#define hr_min(a, b) ((a) < (b) ? (a) : (b))
#define hr_max(a, b) ((a) > (b) ? (a) : (b))

#endif
