/* Step clock: replaces the C library's wall clock, so that a test can step it for a process and all its libraries. The
 * steady clocks stay right, and the machine's clock is not touched.
 *
 * A unit test links it and calls step_clock_set. A system test preloads it through py/wall_clock.py. */
#ifndef HR_TESTS_LIB_STEP_CLOCK_H
#define HR_TESTS_LIB_STEP_CLOCK_H

#include <stdint.h>

/* From now on the wall clock is so many seconds ahead of the machine's, or behind it. */
void step_clock_set(int64_t offset_s);

#endif
