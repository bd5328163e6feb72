/* Feeds arbitrary bytes to the decoders of pulses, clocks, votes and charters. What is accepted must encode to the same
 * bytes again. */
#include <stdbool.h>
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
    static struct hr_partition_map charter;
    const struct hr_span body = {(const char *)data, bytes};
    struct hr_heartbeat pulse;
    struct hr_vote vote;
    struct hr_wall wall;
    if (hr_heartbeat_decode(body, &pulse) == HR_OK) {
        require_same(body, out, hr_heartbeat_encode(&pulse, out));
    }
    if (hr_clock_letter_decode(body, &wall) == HR_OK) {
        hr_clock_letter_encode(wall, out);
        require_same(body, out, HR_CLOCK_LETTER_BYTES);
    }
    if (hr_vote_decode(body, &vote) == HR_OK) {
        require_same(body, out, hr_vote_encode(&vote, out));
    }
    if (hr_partition_map_decode(body, &charter) == HR_OK) {
        require_same(body, out, hr_partition_map_encode(&charter, out));
        require(charter.count >= 1 && charter.count <= HR_REGION_NODES_MAX);
        require(hr_partition_map_is_majority(&charter, hr_partition_map_all(&charter), 0));
    }
    return 0;
}
