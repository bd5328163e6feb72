/* hr_min and hr_max of two integers. The result has the type of a + b, and each argument is evaluated once.
 * -Wconversion reports arguments of mixed signedness. */
#ifndef HR_BASE_MINMAX_H
#define HR_BASE_MINMAX_H

#include <stdint.h>

#define HR_MINMAX_DEFINE(type)                       \
    static inline type hr_min_##type(type a, type b) \
    {                                                \
        return a < b ? a : b;                        \
    }                                                \
    static inline type hr_max_##type(type a, type b) \
    {                                                \
        return a > b ? a : b;                        \
    }

HR_MINMAX_DEFINE(int32_t)
HR_MINMAX_DEFINE(uint32_t)
HR_MINMAX_DEFINE(int64_t)
HR_MINMAX_DEFINE(uint64_t)

/* clang-format off */
#define HR_MINMAX_CALL(name, a, b) _Generic((a) + (b), \
    int32_t: name##_int32_t, uint32_t: name##_uint32_t, int64_t: name##_int64_t, uint64_t: name##_uint64_t)(a, b)
/* clang-format on */

#define hr_min(a, b) HR_MINMAX_CALL(hr_min, a, b)
#define hr_max(a, b) HR_MINMAX_CALL(hr_max, a, b)

#endif
