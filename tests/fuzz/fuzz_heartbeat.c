/* Feeds arbitrary bytes to the decoders of heartbeats, clocks, votes and partition maps. What is accepted must encode
 * to the same bytes again. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "region/ownership/ballot.h"
#include "region/ownership/clocks.h"
#include "region/ownership/quorum.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

static void require_same(struct hr_span body, const uint8_t *out, size_t bytes)
{
    require(body.bytes == bytes && memcmp(body.at, out, bytes) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static uint8_t out[HR_VOTE_BYTES_MAX];
    static struct hr_partition_map map;
    const struct hr_span body = {(const char *)data, bytes};
    struct hr_heartbeat heartbeat;
    struct hr_vote vote;
    struct hr_clock_message clock;
    if (hr_heartbeat_decode(body, &heartbeat) == HR_OK) {
        require_same(body, out, hr_heartbeat_encode(&heartbeat, out));
    }
    if (hr_clock_message_decode(body, &clock) == HR_OK) {
        require_same(body, out, hr_clock_message_encode(&clock, out));
    }
    struct hr_remote_clock_message remote;
    if (hr_remote_clock_message_decode(body, &remote) == HR_OK) {
        require_same(body, out, hr_remote_clock_message_encode(&remote, out));
    }
    if (hr_vote_decode(body, &vote) == HR_OK) {
        require_same(body, out, hr_vote_encode(&vote, out));
    }
    if (hr_partition_map_decode(body, &map) == HR_OK) {
        require_same(body, out, hr_partition_map_encode(&map, out));
        require(map.count >= 1 && map.count <= HR_REGION_NODES_MAX);
        require(hr_partition_map_is_majority(&map, hr_partition_map_all(&map), 0));
    }
    return 0;
}
