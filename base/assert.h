/* Assertions of preconditions and invariants. A failure is a bug in this program, so never assert on anything that a
 * user, a file or a peer can cause: return an error for that.
 *
 * They are live with HEADROOM_ASSERTS, which every build for tests, fuzzers and simulators defines. In the shipped
 * programs the condition is compiled but not evaluated, so it must have no side effects. */
#ifndef HR_BASE_ASSERT_H
#define HR_BASE_ASSERT_H

#ifdef HEADROOM_ASSERTS
#undef NDEBUG
#endif
#include <assert.h>

#if defined(HEADROOM_DEFECTS)
#include "base/defect.h"
/* Off while a planted defect is enabled: it must be caught by a simulator's checker, not by an assertion. */
#define hr_assert(condition) assert(!hr_defect(NONE) || (condition))
#elif defined(HEADROOM_ASSERTS)
#define hr_assert(condition) assert(condition)
#else
#define hr_assert(condition) ((void)(0 && (condition)))
#endif

#endif
