/* What libheadroom reads: a node's answers, and a list of nodes. Its scanner must end a value where the node's own
 * reader does, also if the bytes come one at a time. */
#include <stdlib.h>
#include <string.h>

#include "clients/c/answer_msgpack.h"
#include "clients/c/frame.h"
#include "clients/c/nodes.h"
#include "rpc/msgpack/unpack.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

static void compare_scans(struct headroom_bytes input)
{
    struct hrc_frame whole = {0}, pieces = {0};
    enum hrc_frame_state state = hrc_frame_scan(&whole, input), last = HRC_FRAME_PARTIAL;
    for (size_t size = 0; size <= input.size && last == HRC_FRAME_PARTIAL; size++) {
        last = hrc_frame_scan(&pieces, (struct headroom_bytes){input.data, size});
    }
    require(last == state && pieces.size == whole.size);
    struct hr_unpacker in = {{input.data, input.size}};
    struct hr_span value;
    require(state != HRC_FRAME_WHOLE || (hr_unpack_skip(&in, &value) == HR_OK && value.bytes == whole.size));
}

static void decode_result(struct msgpack_zone *arena, struct headroom_bytes result)
{
    struct headroom_decision decision;
    const struct headroom_request request = {.attributes = &(struct headroom_attribute){"k", "v"},
                                             .attribute_count = 1};
    struct hrc_placement placement;
    unsigned partition;
    bool flag;
    int64_t ttl_ms;
    if (hrc_decode_decision(arena, result, &decision)) {
        require(decision.decided_by == NULL || strlen(decision.decided_by) < result.size);
        for (size_t i = 0; i < decision.limit_count; i++) {
            require(strlen(decision.limits[i]->name) < result.size);
        }
    }
    (void)hrc_decode_remembered(arena, result, 100, &decision);
    (void)hrc_decode_remember_ms(arena, result);
    if (hrc_decode_placement(arena, result, &placement) && hrc_placement_partition(&placement, &request, &partition)) {
        require(partition < HRC_PARTITIONS);
    }
    (void)hrc_decode_flag(arena, result, "released", &flag);
    (void)hrc_decode_renewal(arena, result, &ttl_ms);
}

static void decode_message(struct msgpack_zone *arena, struct headroom_bytes message)
{
    struct headroom_bytes result;
    struct hrc_error error;
    enum hrc_message kind = hrc_decode_message(arena, message, 1, &result, &error);
    if (kind == HRC_MESSAGE_RESULT) {
        decode_result(arena, result);
    }
    require(kind != HRC_MESSAGE_REFUSAL || (error.status != HEADROOM_OK && strchr(error.text, '\n') == NULL));
}

static void parse_nodes(const uint8_t *data, size_t bytes)
{
    struct hrc_nodes nodes;
    struct hrc_error error;
    char *text = bytes > 0 ? strndup((const char *)data, bytes) : NULL;
    if (text != NULL) {
        require(!hrc_nodes_init(&nodes, text, 7, &error) || strstr(text, hrc_nodes_current(&nodes)->host.name) != NULL);
        hrc_nodes_deinit(&nodes);
    }
    free(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    struct headroom_bytes input = {data, bytes}, message;
    struct msgpack_zone *arena = hrc_arena_new();
    require(arena != NULL);
    compare_scans(input);
    while (hrc_frame_take(&input, &message)) {
        decode_message(arena, message);
    }
    hrc_arena_free(arena);
    parse_nodes(data, bytes);
    return 0;
}
