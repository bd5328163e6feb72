/* Feeds arbitrary bytes to the watch for unused limits, as a message of another member. A limit that has applied must
 * stay so, and only a question may be answered. */
#include <stdlib.h>
#include <string.h>

#include "gossip/message/protocol_level.h"
#include "node/admin/status/unused.h"

#define LIMIT_COUNT 10

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

static void send_message(void *user, uint64_t to, struct hr_span message)
{
    const uint8_t *const *received = user;
    require(to == 2 && (*received)[0] == 1 && message.at[0] == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static struct hr_unused unused;
    struct hr_member all[] = {
        {.id = 1}, {.id = 2, .incarnation = hr_first_incarnation(1, HR_PROTOCOL_LEVEL), .level = HR_PROTOCOL_LEVEL}};
    const struct hr_members members = {.all = all, .count = 2};
    struct hr_watched_limit *limits = calloc(LIMIT_COUNT, sizeof(*limits));
    uint64_t requests = 0;
    require(limits != NULL);
    for (uint32_t i = 0; i < LIMIT_COUNT; i++) {
        limits[i] = (struct hr_watched_limit){.id = i, .index = i, .has_applied = i == 0};
    }
    memset(&unused, 0, sizeof(unused));
    unused.config = (struct hr_unused_config){&members, send_message, (void *)&data};
    hr_unused_load(&unused, limits, LIMIT_COUNT, 0);

    hr_unused_receive(&unused, 2, (struct hr_span){(const char *)data, bytes});
    if (hr_unused_region_requests(&unused, &requests)) {
        require(hr_unused_requests_of(&unused, &unused.limits[0], requests) == 0);
    }
    hr_unused_deinit(&unused);
    return 0;
}
