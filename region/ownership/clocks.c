#include "region/ownership/clocks.h"

#include "base/le.h"
#include "limiter/limiter.h"

#define MESSAGE_VERSION 1

void hr_clock_message_encode(struct hr_wall wall, uint8_t out[HR_CLOCK_MESSAGE_BYTES])
{
    struct hr_le_writer writer = hr_le_writer_of(out, HR_CLOCK_MESSAGE_BYTES);
    hr_le_write_u8(&writer, MESSAGE_VERSION);
    hr_le_write_i64(&writer, wall.ns);
}

enum hr_err hr_clock_message_decode(struct hr_span body, struct hr_wall *ret_wall)
{
    struct hr_le_reader reader = hr_le_reader_of(body);
    uint8_t version = hr_le_read_u8(&reader);
    struct hr_wall wall = {hr_le_read_i64(&reader)};
    if (!hr_le_is_at_end(&reader) || version != MESSAGE_VERSION || wall.ns < 0 || wall.ns > HR_TIME_NS_MAX) {
        return HR_E_CORRUPT;
    }
    *ret_wall = wall;
    return HR_OK;
}

/* Does not subtract: both values are within HR_TIME_NS_MAX of 0, so their difference could overflow. */
bool hr_clocks_are_near(int64_t ahead_ns, int64_t other_ahead_ns)
{
    int64_t less = ahead_ns < other_ahead_ns ? ahead_ns : other_ahead_ns;
    int64_t more = ahead_ns < other_ahead_ns ? other_ahead_ns : ahead_ns;
    return more <= less + HR_WALLS_APART_NS;
}

bool hr_clocks_agree(const int64_t *ahead_ns, uint32_t count, uint32_t all, int64_t *ret_ahead_ns)
{
    bool is_found = false;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t near = 0;
        for (uint32_t k = 0; k < count; k++) {
            near += hr_clocks_are_near(ahead_ns[i], ahead_ns[k]);
        }
        if (2 * near > all && (!is_found || ahead_ns[i] < *ret_ahead_ns)) {
            *ret_ahead_ns = ahead_ns[i];
            is_found = true;
        }
    }
    return is_found;
}
