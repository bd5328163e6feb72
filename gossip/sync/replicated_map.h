/* Replicated map: a small map from names to bytes that every node of the cluster comes to hold: limits put at run time.
 *
 * Each fact has a version, made of its writer's wall clock, the versions it had seen, and the writer's id; the greater
 * one wins everywhere, so the order in which facts arrive does not matter (a last-writer-wins map). A deletion is a
 * fact without bytes. A write is told to every live member at once. What that misses is found by comparing, each
 * second, with one member: first a sum over all facts, and only where the sums differ the versions, in ranges of the
 * names' hashes.
 *
 * Messages: HR_PEER_MESSAGE_CATALOG on the gossip channel; bodies as in replicated_map.c. Thread: the owner's. Pure.
 * Memory: handed in; bytes of facts that were replaced are won back when room is short. */
#ifndef HR_GOSSIP_SYNC_REPLICATED_MAP_H
#define HR_GOSSIP_SYNC_REPLICATED_MAP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/bump.h"
#include "base/err.h"
#include "base/rng.h"
#include "base/span.h"
#include "base/units.h"
#include "gossip/message/outbox.h"
#include "gossip/swim/member.h"

#define HR_REPLICATED_ENTRY_NAME_BYTES_MAX 64
#define HR_REPLICATED_ENTRY_VALUE_BYTES_MAX (60U << 10)
#define HR_REPLICATED_MAP_COMPARE_NS HR_NS_PER_S

/* Greater wins: first by time, then by writer. */
struct hr_replicated_entry_version {
    uint64_t time; /* milliseconds of Unix time, shifted by 16, and a counter below */
    uint64_t writer;
};

struct hr_replicated_entry {
    uint64_t hash; /* of the name; the array is sorted by it */
    struct hr_replicated_entry_version version;
    uint32_t value_bytes; /* 0: deleted */
    uint8_t name_bytes;
    bool is_changed; /* by another node, and not taken out by next_change yet */
    size_t at;       /* name, then value, in the arena */
};

struct hr_replicated_map {
    struct hr_replicated_entry *all; /* sorted by hash */
    uint32_t count, count_max;
    uint8_t *arena;
    size_t arena_bytes, arena_used, arena_live;
    uint8_t *message;      /* room to write one */
    uint64_t self, latest; /* the writer's id, and the greatest time of a version so far */
    uint32_t changed_count;
    struct hr_rng rng;
    hr_ns compare_at;
    uint64_t refused; /* messages that made no sense, and facts for which there was no room */
};

void hr_replicated_map_init(struct hr_replicated_map *map, uint32_t count_max, size_t arena_bytes, uint64_t self,
                            uint64_t rng_seed, struct hr_bump *bump);

/* The version that a write of this node now is to have. */
struct hr_replicated_entry_version hr_replicated_map_next_version(const struct hr_replicated_map *map,
                                                                  struct hr_now now);

/* A write of this node's own, which is told to all live members; members NULL: there are none. An empty value deletes.
 * HR_E_RANGE: name or value is too long, or the name empty. HR_E_FULL: no room. HR_E_INVALID: there is a newer one. */
HR_MUST enum hr_err hr_replicated_map_write(struct hr_replicated_map *map, struct hr_span name, struct hr_span value,
                                            struct hr_replicated_entry_version version,
                                            const struct hr_members *members, struct hr_outbox *outbox);

/* Would a write of so much find room? Deleted names take theirs for good: else a node that was away would bring them
 * back. */
bool hr_replicated_map_have_room(const struct hr_replicated_map *map, struct hr_span name, size_t value_bytes);

/* The fact of that name; false: there is none. The span is good until the next call on the facts. */
bool hr_replicated_map_find(const struct hr_replicated_map *map, struct hr_span name, struct hr_span *ret_value);

/* At start: a fact as it was kept. */
HR_MUST enum hr_err hr_replicated_map_restore(struct hr_replicated_map *map, struct hr_span name, struct hr_span value,
                                              struct hr_replicated_entry_version version);

/* A message of another member. */
void hr_replicated_map_receive(struct hr_replicated_map *map, uint64_t from, struct hr_span body,
                               struct hr_outbox *outbox);

/* Compares with one live member, if it is time. */
void hr_replicated_map_tick(struct hr_replicated_map *map, const struct hr_members *members, struct hr_outbox *outbox,
                            hr_ns now);

/* Has next_change any? */
static inline bool hr_replicated_map_have_change(const struct hr_replicated_map *map)
{
    return map->changed_count > 0;
}

/* The next fact that another node wrote, to be put in force and kept; the spans are good until the next call on the
 * facts. False: there is none. */
bool hr_replicated_map_next_change(struct hr_replicated_map *map, struct hr_span *ret_name, struct hr_span *ret_value,
                                   struct hr_replicated_entry_version *ret_version);

#endif
