/* Feeds a node's ownership messages of another node, and records of its store, that hold anything. It must not break,
 * and hold no partition but by a partition map. The input: any number of parts, each behind a kind, one byte, and its
 * length, two bytes, little-endian: 0 a heartbeat, 1 a vote, 2 a message of the stream, 3 a message within such a
 * message, whose head is made valid; 4 and 5 a record's payload. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "region/ownership/ownership_state.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

#define OUTBOX_BYTES (1U << 18)
#define PARTS_MAX 24 /* those behind are not looked at: each costs a tick */
#define START_NS (1000 * HR_NS_PER_S)

struct world {
    struct hr_member all[2];
    struct hr_members members;
    struct hr_outbox outbox;
    struct hr_limiter *limiter;
    struct hr_ownership *ownership;
    void *outbox_memory, *limiter_memory, *ownership_memory;
    struct hr_now now;
};

static void *zeroed(size_t bytes)
{
    size_t rounded = (bytes + 63) & ~(size_t)63;
    void *memory = aligned_alloc(64, rounded);
    if (memory == NULL) {
        abort();
    }
    return memset(memory, 0, rounded);
}

/* The other node owns a half, and gives this one some of it. */
static void make_map(struct hr_partition_map *map)
{
    hr_partition_map_found(map, 5, 1);
    map->count = 2;
    map->members[1] = 2;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        struct hr_assignment *assignment = &map->assignments[p];
        assignment->owner = p % 2;
        assignment->standby = 1 - assignment->owner;
        assignment->source = p % 4 == 0 ? 1 : HR_NODE_NONE;
    }
}

static void open_world(struct world *world)
{
    static const struct hr_hash_key secret = {"fuzz"};
    static struct hr_partition_map map;
    const struct hr_limiter_sizes sizes = {
        .counters_max = 64, .leases_max = 8, .log_blocks_max = 8, .limits_max = 1, .reserves_max = 1, .saves = true};
    memset(world, 0, sizeof(*world));
    world->now = (struct hr_now){START_NS, {START_NS}};
    for (uint32_t i = 0; i < 2; i++) {
        world->all[i] = (struct hr_member){.id = i + 1, .region = "eu", .weight = 1};
    }
    world->members = (struct hr_members){world->all, 2, 2, 0, 1};
    world->outbox_memory = zeroed(OUTBOX_BYTES);
    struct hr_bump bump = {.at = world->outbox_memory};
    hr_outbox_init(&world->outbox, OUTBOX_BYTES, &bump);
    world->limiter_memory = zeroed(hr_limiter_bytes(&sizes));
    world->limiter = hr_limiter_init(&sizes, &secret, world->limiter_memory, hr_limiter_bytes(&sizes));
    const struct hr_ownership_config config = {.members = &world->members,
                                               .outbox = &world->outbox,
                                               .limiters = &world->limiter,
                                               .boot = 3,
                                               .cluster_id = 4,
                                               .has_seeds = true,
                                               .nodes_max = 2,
                                               .stream_bytes = 4 * HR_STREAM_MESSAGE_BYTES_MAX};
    world->ownership_memory = zeroed(hr_ownership_bytes(&config));
    world->ownership = hr_ownership_init(&config, START_NS, world->ownership_memory, hr_ownership_bytes(&config));
    make_map(&map);
    hr_ownership_adopt(world->ownership, &map, START_NS);
    (void)hr_stream_open(&world->ownership->handover.hand.streams[0], 6);
}

static void close_world(struct world *world)
{
    free(world->outbox_memory);
    free(world->limiter_memory);
    free(world->ownership_memory);
}

static void feed(struct world *world, enum hr_peer_message_kind kind, const uint8_t *body, size_t bytes)
{
    char *copy = malloc(bytes + 1); /* of its own size */
    memcpy(copy, body, bytes);
    hr_ownership_receive(world->ownership, kind, 1, (struct hr_span){copy, bytes}, world->now);
    free(copy);
}

/* One message in a message of the stream as it should come next. */
static void feed_message(struct world *world, const uint8_t *message, size_t bytes)
{
    static uint8_t packet[HR_STREAM_HEAD_BYTES + 4 + UINT16_MAX];
    const struct hr_ownership *ownership = world->ownership;
    const uint64_t head[4] = {ownership->handover.hand.streams[0].peer_boot, 3,
                              ownership->handover.hand.streams[0].awaited, 1};
    const uint64_t map[2] = {ownership->view.map.cluster_id, ownership->view.map.version};
    uint32_t length = (uint32_t)bytes;
    memcpy(packet, head, sizeof(head));
    memcpy(packet + HR_STREAM_HEAD_BYTES, &length, 4);
    memcpy(packet + HR_STREAM_HEAD_BYTES + 4, message, bytes);
    if (bytes >= HR_HAND_HEAD_BYTES) {
        memcpy(packet + HR_STREAM_HEAD_BYTES + 5, map, sizeof(map));
    }
    feed(world, HR_PEER_MESSAGE_STREAM, packet, HR_STREAM_HEAD_BYTES + 4 + bytes);
}

static void feed_record(struct world *world, const char *name, const uint8_t *payload, size_t bytes)
{
    struct hr_store_key key = {.bytes = (uint8_t)(1 + strlen(name)), .at = {HR_RECORD_OWNERSHIP}};
    memcpy(key.at + 1, name, key.bytes - 1U);
    const struct hr_record record = {HR_RECORD_OWNERSHIP, hr_store_key_span(&key), {(const char *)payload, bytes}};
    enum hr_err err = hr_ownership_restore(world->ownership, &record, world->now.steady);
    (void)err; /* whatever it says, it has to hold */
}

/* The record is longer than any input, so the input is repeated. */
static void feed_custody(struct world *world, const uint8_t *part, size_t bytes)
{
    static uint8_t payload[26 + HR_RECOVERY_RECORD_BYTES];
    const struct hr_store_key key = {.bytes = 2, .at = {HR_RECORD_CUSTODY, 'c'}};
    struct hr_le_writer writer = hr_le_writer_of(payload, sizeof(payload));
    hr_le_write_u8(&writer, 1);
    hr_le_write_u64(&writer, world->ownership->view.map.cluster_id);
    hr_le_write_u64(&writer, world->ownership->view.map.version);
    while (bytes > 0 && writer.used < sizeof(payload)) {
        hr_le_write_u8(&writer, part[writer.used % bytes]);
    }
    const struct hr_record record = {HR_RECORD_CUSTODY, hr_store_key_span(&key), {(const char *)payload, writer.used}};
    enum hr_err err = hr_ownership_restore(world->ownership, &record, world->now.steady);
    (void)err;
}

static void feed_part(struct world *world, uint8_t kind, const uint8_t *part, size_t bytes)
{
    switch (kind % 6) {
    case 0:
        feed(world, HR_PEER_MESSAGE_HEARTBEAT, part, bytes);
        feed(world, HR_PEER_MESSAGE_RELAY, part, bytes);
        break;
    case 1:
        feed(world, HR_PEER_MESSAGE_OWNERSHIP, part, bytes);
        break;
    case 2:
        feed(world, HR_PEER_MESSAGE_STREAM, part, bytes);
        break;
    case 3:
        feed_message(world, part, bytes);
        break;
    case 4:
        feed_record(world, "charter", part, bytes);
        break;
    default:
        feed_record(world, "vote", part, bytes);
        feed_custody(world, part, bytes);
        break;
    }
}

static void check(const struct hr_ownership *ownership)
{
    uint32_t held = 0;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        const struct hr_assignment *assignment = &ownership->view.map.assignments[p];
        bool holds = (ownership->holdings.parts[p] & HR_PART_HOLDS) != 0;
        held += holds;
        if (holds && assignment->owner != ownership->view.self && assignment->source != ownership->view.self) {
            abort();
        }
    }
    if (held != ownership->holdings.held) {
        abort();
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    struct world world;
    struct hr_peer_message message;
    open_world(&world);
    for (uint32_t i = 0; i < PARTS_MAX && bytes >= 3; i++) {
        size_t length = data[1] | (size_t)data[2] << 8;
        length = hr_min(length, bytes - 3);
        feed_part(&world, data[0], data + 3, length);
        world.now.steady += (hr_ns)data[0] * HR_NS_PER_MS;
        hr_ownership_tick(world.ownership, world.now);
        while (hr_outbox_next(&world.outbox, &message)) {
        }
        data += 3 + length;
        bytes -= 3 + length;
    }
    check(world.ownership);
    close_world(&world);
    return 0;
}
