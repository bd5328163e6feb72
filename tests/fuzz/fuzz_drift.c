/* Feeds arbitrary bytes to the comparison of files, as a message of a member whose global limits have long differed.
 * Only a question may be answered, and only valid names of limits may be shown. */
#include <stdlib.h>
#include <string.h>

#include "gossip/message/protocol_level.h"
#include "node/admin/drift/drift.h"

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
    const uint8_t form = (*received)[0];
    require(to == 2 && (form == HR_DRIFT_ASK_DIGESTS || form == HR_DRIFT_ASK_LIMITS) && message.at[0] == form + 1);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static struct hr_drift drift;
    static struct hr_drift_outliers outliers;
    static const char digests[1 + 8 * HR_DRIFT_TOPICS] = {HR_DRIFT_DIGESTS, [1 + 8 * HR_DRIFT_GLOBAL_LIMITS] = 2};
    const uint64_t incarnation = hr_first_incarnation(1, HR_PROTOCOL_LEVEL);
    struct hr_member all[] = {{.id = 1, .incarnation = incarnation, .level = HR_PROTOCOL_LEVEL, .region = "eu"},
                              {.id = 2, .incarnation = incarnation, .level = HR_PROTOCOL_LEVEL, .region = "us"}};
    const struct hr_members members = {.all = all, .count = 2};
    struct hr_drift_limit *limits = calloc(LIMIT_COUNT, sizeof(*limits));
    require(limits != NULL);
    for (uint32_t i = 0; i < LIMIT_COUNT; i++) {
        limits[i] = (struct hr_drift_limit){.id = (uint64_t)i << 57, .name = "own"};
    }
    memset(&drift, 0, sizeof(drift));
    drift.config = (struct hr_drift_config){&members, send_message, (void *)&data};
    hr_drift_set_limits(&drift, limits, LIMIT_COUNT);
    hr_drift_set_digest(&drift, HR_DRIFT_TOKENS, 1);
    hr_drift_receive(&drift, 2, (struct hr_span){digests, sizeof(digests)}, 0);
    hr_drift_receive(&drift, 2, (struct hr_span){digests, sizeof(digests)}, HR_DRIFT_LIMITS_NS);

    hr_drift_receive(&drift, 2, (struct hr_span){(const char *)data, bytes}, HR_DRIFT_LIMITS_NS);
    const struct hr_drift_names *names = hr_drift_differing_limits(&drift, 1);
    for (uint32_t i = 0; names != NULL && i < names->count; i++) {
        require(hr_limit_name_is_valid(hr_span_of(names->at[i])));
    }
    hr_drift_find_outliers(&drift, HR_DRIFT_TOKENS, &outliers);
    require(outliers.count == 0);
    hr_drift_deinit(&drift);
    return 0;
}
