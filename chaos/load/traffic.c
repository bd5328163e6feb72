#include "chaos/load/traffic.h"

#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "cli/load/load_file.h"

#define INDEX_SLOTS (1U << 18)
static_assert(INDEX_SLOTS >= 2 * HR_TRAFFIC_CHECKS_MAX, "the hash table stays half empty");

void hr_traffic_deinit(struct hr_traffic *traffic)
{
    for (uint32_t i = 0; i < traffic->check_count; i++) {
        free((void *)(uintptr_t)traffic->checks[i].at); /* NOLINT(performance-no-int-to-ptr): a span is const */
    }
    free(traffic->checks);
    free(traffic->streams);
    free(traffic->index);
    *traffic = (struct hr_traffic){0};
}

enum hr_err hr_traffic_add_check(struct hr_traffic *traffic, const struct hr_request *request, uint32_t *ret_check)
{
    char bytes[HR_TRAFFIC_CHECK_BYTES_MAX];
    struct hr_packer packer = {.at = bytes, .room = sizeof(bytes)};
    hr_load_pack_params(request, true, &packer);
    if (!hr_packer_fits(&packer) || request->attribute_count == HR_ATTRIBUTES_MAX) { /* the central limiter adds one */
        return HR_E_RANGE;
    }
    if (traffic->index == NULL) {
        traffic->index = calloc(INDEX_SLOTS, sizeof(*traffic->index));
    }
    if (traffic->checks == NULL) {
        traffic->checks = calloc(HR_TRAFFIC_CHECKS_MAX, sizeof(struct hr_span));
    }
    if (traffic->index == NULL || traffic->checks == NULL) {
        return HR_E_MEMORY;
    }
    const struct hr_span check = hr_packer_bytes(&packer);
    uint64_t at = hr_plain_hash(check.at, check.bytes, 0) % INDEX_SLOTS;
    while (traffic->index[at] != 0 && !hr_span_equal(traffic->checks[traffic->index[at] - 1], check)) {
        at = (at + 1) % INDEX_SLOTS;
    }
    if (traffic->index[at] == 0) {
        char *copy = traffic->check_count < HR_TRAFFIC_CHECKS_MAX ? malloc(check.bytes) : NULL;
        if (copy == NULL) {
            return traffic->check_count < HR_TRAFFIC_CHECKS_MAX ? HR_E_MEMORY : HR_E_TOO_MANY;
        }
        traffic->checks[traffic->check_count++] = (struct hr_span){memcpy(copy, check.at, check.bytes), check.bytes};
        traffic->index[at] = traffic->check_count;
    }
    *ret_check = traffic->index[at] - 1;
    return HR_OK;
}

/* The array is allocated at its full size, of which only the used pages become real. */
enum hr_err hr_traffic_add_stream(struct hr_traffic *traffic, struct hr_traffic_stream stream)
{
    if (traffic->streams == NULL) {
        traffic->streams = malloc(HR_TRAFFIC_STREAMS_MAX * sizeof(stream));
    }
    if (traffic->streams == NULL || traffic->stream_count == HR_TRAFFIC_STREAMS_MAX) {
        return traffic->streams == NULL ? HR_E_MEMORY : HR_E_TOO_MANY;
    }
    traffic->streams[traffic->stream_count++] = stream;
    return HR_OK;
}

static void plan_stream(struct hr_player *player, uint32_t region, uint32_t stream, hr_ns at)
{
    enum hr_err err = hr_queue_put(&player->queues[region], (struct hr_sim_event){.at = at, .who = stream});
    if (player->err == HR_OK) {
        player->err = err;
    }
}

void hr_player_init(struct hr_player *player, const struct hr_traffic *traffic, uint32_t regions, hr_ns from)
{
    *player = (struct hr_player){.traffic = traffic};
    for (uint32_t i = 0; i < traffic->stream_count; i++) {
        plan_stream(player, traffic->streams[i].region % regions, i, from + traffic->streams[i].first);
    }
}

void hr_player_deinit(struct hr_player *player)
{
    for (uint32_t region = 0; region < HR_SIM_REGIONS_MAX; region++) {
        hr_queue_deinit(&player->queues[region]);
    }
}

uint32_t hr_player_take(struct hr_player *player, uint32_t region)
{
    struct hr_sim_event event;
    if (!hr_queue_take(&player->queues[region], &event)) {
        return 0;
    }
    const struct hr_traffic_stream *stream = &player->traffic->streams[event.who];
    plan_stream(player, region, event.who, event.at + stream->every);
    return stream->check;
}
