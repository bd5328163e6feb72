#include "node/admin/status/unused.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/le.h"
#include "gossip/message/protocol_level.h"

#define HEAD_BYTES 17

/* Of one report, so that the sum over all members cannot overflow. */
#define REQUESTS_MAX (UINT64_MAX / 2 / HR_MEMBERS_MAX)

/* --- limits --- */

static int compare_ids(const void *left, const void *right)
{
    const struct hr_watched_limit *a = left, *b = right;
    return (a->id > b->id) - (a->id < b->id);
}

void hr_unused_deinit(struct hr_unused *unused)
{
    free(unused->limits);
}

void hr_unused_load(struct hr_unused *unused, struct hr_watched_limit *limits, uint32_t count, uint64_t requests_before)
{
    hr_assert(limits != NULL && count <= HR_LIMITS_MAX);
    qsort(limits, count, sizeof(*limits), compare_ids);
    uint64_t digest = 0;
    for (uint32_t i = 0, old = 0; i < count; i++) {
        while (old < unused->count && unused->limits[old].id < limits[i].id) {
            old++;
        }
        if (old < unused->count && unused->limits[old].id == limits[i].id) {
            limits[i].requests_before = unused->limits[old].requests_before;
            limits[i].generation = unused->limits[old].generation;
            limits[i].has_applied = unused->limits[old].has_applied;
        } else {
            limits[i].requests_before = requests_before;
        }
        digest += limits[i].id;
    }
    if (digest != unused->digest) {
        unused->digest = digest;
        unused->requests_before = requests_before;
        memset(unused->reports, 0, sizeof(unused->reports));
    }
    free(unused->limits);
    unused->limits = limits;
    unused->count = count;
}

uint64_t hr_unused_requests_of(const struct hr_unused *unused, const struct hr_watched_limit *limit,
                               uint64_t region_requests)
{
    const uint64_t requests = unused->requests - limit->requests_before + region_requests;
    return limit->has_applied || requests < HR_UNUSED_REQUESTS_MIN ? 0 : requests;
}

/* --- other members --- */

static bool is_peer(const struct hr_members *members, uint32_t index)
{
    const struct hr_member *member = &members->all[index];
    return index != members->self && hr_member_is_live(member) &&
           strcmp(member->region, members->all[members->self].region) == 0;
}

static bool has_reported(const struct hr_unused *unused, uint32_t index)
{
    const struct hr_member *member = &unused->config.members->all[index];
    return unused->reports[index].member == member->id && hr_member_understands(member, HR_PEER_MESSAGE_UNUSED);
}

/* The sum leaves out the members that have not reported. */
static uint64_t sum_reports(const struct hr_unused *unused, bool *ret_is_complete)
{
    const struct hr_members *members = unused->config.members;
    uint64_t sum = 0;
    *ret_is_complete = true;
    for (uint32_t i = 0; members != NULL && i < members->count; i++) {
        if (is_peer(members, i) && has_reported(unused, i)) {
            sum += unused->reports[i].requests;
        } else if (is_peer(members, i)) {
            *ret_is_complete = false;
        }
    }
    return sum;
}

bool hr_unused_region_requests(const struct hr_unused *unused, uint64_t *ret_requests)
{
    bool is_complete;
    const uint64_t sum = sum_reports(unused, &is_complete);
    if (is_complete) {
        *ret_requests = sum;
    }
    return is_complete;
}

static size_t message_bytes(const struct hr_unused *unused)
{
    return HEAD_BYTES + ((size_t)unused->count + 7) / 8;
}

static void report(const struct hr_unused *unused, uint64_t to, bool is_question)
{
    uint8_t message[HEAD_BYTES + HR_LIMITS_MAX / 8] = {0};
    struct hr_le_writer out = hr_le_writer_of(message, HEAD_BYTES);
    hr_le_write_u8(&out, is_question);
    hr_le_write_u64(&out, unused->digest);
    hr_le_write_u64(&out, unused->requests - unused->requests_before);
    for (uint32_t i = 0; i < unused->count; i++) {
        message[HEAD_BYTES + i / 8] |= (uint8_t)(unused->limits[i].has_applied << i % 8);
    }
    unused->config.send(unused->config.user, to, (struct hr_span){(const char *)message, message_bytes(unused)});
}

static bool has_candidate(const struct hr_unused *unused)
{
    bool is_complete;
    const uint64_t region_requests = sum_reports(unused, &is_complete);
    for (uint32_t i = 0; i < unused->count; i++) {
        if (hr_unused_requests_of(unused, &unused->limits[i], region_requests) > 0) {
            return true;
        }
    }
    return false;
}

void hr_unused_ask(struct hr_unused *unused)
{
    const struct hr_members *members = unused->config.members;
    if (members == NULL || !has_candidate(unused)) {
        return;
    }
    bool is_turn = true;
    for (uint32_t step = 1, last = unused->turn; step <= members->count; step++) {
        const uint32_t i = (last + step) % members->count;
        if (!is_peer(members, i) || !hr_member_understands(&members->all[i], HR_PEER_MESSAGE_UNUSED)) {
            continue;
        }
        if (is_turn || !has_reported(unused, i)) {
            report(unused, members->all[i].id, true);
        }
        if (is_turn) {
            unused->turn = i;
            is_turn = false;
        }
    }
}

void hr_unused_receive(struct hr_unused *unused, uint64_t from, struct hr_span message)
{
    const uint32_t member = hr_members_find(unused->config.members, from);
    struct hr_le_reader in = hr_le_reader_of(message);
    const uint8_t is_question = hr_le_read_u8(&in);
    const uint64_t digest = hr_le_read_u64(&in), requests = hr_le_read_u64(&in);
    if (member == HR_MEMBER_NONE || message.bytes < HEAD_BYTES || is_question > 1 || requests > REQUESTS_MAX) {
        return;
    }
    if (digest != unused->digest) {
        unused->reports[member] = (struct hr_unused_report){0};
    } else if (message.bytes == message_bytes(unused)) {
        unused->reports[member] = (struct hr_unused_report){from, requests};
        for (uint32_t i = 0; i < unused->count; i++) {
            unused->limits[i].has_applied |= ((uint8_t)message.at[HEAD_BYTES + i / 8] >> i % 8 & 1) != 0;
        }
    } else {
        return;
    }
    if (is_question) {
        report(unused, from, false);
    }
}
