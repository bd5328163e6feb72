/* Reads the usage of a fixture's only limit. */
#ifndef HR_TESTS_LIB_READING_H
#define HR_TESTS_LIB_READING_H

#include "limiter/adjust/reading.h"
#include "tests/lib/limiter_fixture.h"

static inline enum hr_err try_reading(struct fixture *fixture, const char *attributes)
{
    struct fixture_request asked;
    fixture_request(attributes, 1, &asked);
    return hr_limiter_read(fixture->limiter, &asked.request, fixture->now, &fixture->decision);
}

#define assert_usage(fixture, attributes, want_used, want_previous)            \
    do {                                                                       \
        assert_int_equal(try_reading(fixture, attributes), HR_OK);             \
        assert_int_equal((fixture)->decision.row_count, 1);                    \
        assert_int_equal((fixture)->decision.rows[0].used, want_used);         \
        assert_int_equal((fixture)->decision.rows[0].previous, want_previous); \
    } while (0)

#endif
