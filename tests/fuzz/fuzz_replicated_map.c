/* Feeds arbitrary messages to a replicated map. It must stay sorted, and within its memory. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "gossip/sync/replicated_map.h"

#define MAP_ENTRIES_MAX 16
#define ARENA_BYTES 4096
#define OUTBOX_BYTES (1U << 20)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static void require_sound(const struct hr_replicated_map *replicated_map)
{
    if (replicated_map->count > replicated_map->count_max || replicated_map->arena_used > replicated_map->arena_bytes) {
        abort();
    }
    for (uint32_t i = 0; i < replicated_map->count; i++) {
        const struct hr_replicated_entry *entry = &replicated_map->all[i];
        if ((i > 0 && entry[-1].hash >= entry->hash) ||
            entry->at + entry->name_bytes + entry->value_bytes > replicated_map->arena_used) {
            abort();
        }
    }
}

/* The input is messages, each behind its length in two bytes. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static uint64_t memory[(4U << 20) / 8];
    struct hr_bump bump = {.at = (uint8_t *)memory};
    struct hr_replicated_map replicated_map;
    struct hr_outbox outbox;
    struct hr_peer_message message;
    hr_replicated_map_init(&replicated_map, MAP_ENTRIES_MAX, ARENA_BYTES, 1, 1, &bump);
    hr_outbox_init(&outbox, OUTBOX_BYTES, &bump);
    if (bump.taken > sizeof(memory)) {
        abort();
    }
    while (bytes >= 2) {
        size_t length = data[0] | (size_t)data[1] << 8;
        length = hr_min(length, bytes - 2);
        hr_replicated_map_receive(&replicated_map, 2, (struct hr_span){(const char *)data + 2, length}, &outbox);
        require_sound(&replicated_map);
        data += 2 + length;
        bytes -= 2 + length;
    }
    while (hr_outbox_next(&outbox, &message)) {
        hr_replicated_map_receive(&replicated_map, 2, message.body, &outbox); /* its own messages make sense to it */
    }
    require_sound(&replicated_map);
    return 0;
}
