/* Key: turns a Redis key, which is any bytes in a numbered database, into the key of a `throttle` call.
 * Thread: any. Pure. */
#ifndef HR_NODE_DOOR_RESP_KEY_SODIUM_H
#define HR_NODE_DOOR_RESP_KEY_SODIUM_H

#include <stdint.h>

#include "base/span.h"

struct hr_resp_key_room {
    char text[1 + 2 * 32 + 1];
};

/* A key of database 0 that `throttle` accepts stays as it is, so that all doors share its counter. Any other becomes
 * a digest, in `room`. Stored counters depend on this mapping: it must not change. */
struct hr_span hr_resp_key(struct hr_span key, uint32_t database, struct hr_resp_key_room *room);

#endif
