/* Replicated map: a small last-writer-wins map from names to bytes, on every node. It holds the limits put at run time.
 *
 * An entry's version consists of its writer's wall clock, raised above all versions seen, and the writer's id. The
 * greater version wins, so the order of arrival does not matter. A deletion is an entry with an empty value. A write is
 * sent to every live member at once. Anti-entropy repairs losses: each second a node compares a checksum with one
 * member and, if it differs, the versions, in ranges of the names' hashes.
 *
 * Messages: HR_PEER_MESSAGE_CATALOG on the gossip channel; bodies as in replicated_map.c. Thread: the owner's. Pure.
 * Memory: handed in; the bytes of replaced entries are reclaimed when room is short. */
#ifndef HR_GOSSIP_SYNC_REPLICATED_MAP_H
#define HR_GOSSIP_SYNC_REPLICATED_MAP_H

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
    uint64_t time; /* Unix time in milliseconds, shifted left by 16, plus a counter */
    uint64_t writer;
};

struct hr_replicated_entry {
    uint64_t hash; /* of the name; the array is sorted by it */
    struct hr_replicated_entry_version version;
    uint32_t value_bytes; /* 0: deleted */
    uint8_t name_bytes;
    bool is_changed; /* by another node, and not yet returned by next_change */
    size_t at;       /* name, then value, in the arena */
};

struct hr_replicated_map {
    struct hr_replicated_entry *all; /* sorted by hash */
    uint32_t count, count_max;
    uint8_t *arena;
    size_t arena_bytes, arena_used, arena_live;
    uint8_t *message;      /* buffer for one outgoing message */
    uint64_t self, latest; /* the writer's id, and the greatest time of a version so far */
    uint32_t changed_count;
    struct hr_rng rng;
    hr_ns compare_at;
    bool has_caught_up;
    uint64_t refused; /* malformed messages, and entries that did not fit */
};

void hr_replicated_map_init(struct hr_replicated_map *map, uint32_t count_max, size_t arena_bytes, uint64_t self,
                            uint64_t rng_seed, struct hr_bump *bump);

/* The version for a local write at this time. */
struct hr_replicated_entry_version hr_replicated_map_next_version(const struct hr_replicated_map *map,
                                                                  struct hr_now now);

/* Writes an entry and sends it to all live members (members may be NULL). An empty value deletes. HR_E_RANGE: the name
 * or value is too long, or the name is empty. HR_E_FULL: no room. HR_E_INVALID: a newer entry exists. */
HR_MUST enum hr_err hr_replicated_map_write(struct hr_replicated_map *map, struct hr_span name, struct hr_span value,
                                            struct hr_replicated_entry_version version,
                                            const struct hr_members *members, struct hr_outbox *outbox);

/* True if writes would fit that add so many names, and whose names and values have so many bytes. Deleted names keep
 * their room for ever, or a node that was away would bring them back. */
bool hr_replicated_map_has_room(const struct hr_replicated_map *map, uint32_t new_names, size_t bytes);

/* Its time is 0 if there is no such entry. */
struct hr_replicated_entry_version hr_replicated_map_version(const struct hr_replicated_map *map, struct hr_span name);

/* False: there is no such entry. The span is valid until the next call on the map. */
bool hr_replicated_map_find(const struct hr_replicated_map *map, struct hr_span name, struct hr_span *ret_value);

/* hr_replicated_map_write for an entry from a backup, which next_change returns like one from another node. */
HR_MUST enum hr_err hr_replicated_map_merge(struct hr_replicated_map *map, struct hr_span name, struct hr_span value,
                                            struct hr_replicated_entry_version version,
                                            const struct hr_members *members, struct hr_outbox *outbox);

/* The entry at an index below `count`. The spans are valid until the next call on the map. */
struct hr_replicated_entry_version hr_replicated_map_at(const struct hr_replicated_map *map, uint32_t index,
                                                        struct hr_span *ret_name, struct hr_span *ret_value);

/* Equal on two nodes that have the same entries. O(count). */
uint64_t hr_replicated_map_sum(const struct hr_replicated_map *map);

/* Restores a stored entry at start. */
HR_MUST enum hr_err hr_replicated_map_restore(struct hr_replicated_map *map, struct hr_span name, struct hr_span value,
                                              struct hr_replicated_entry_version version);

void hr_replicated_map_receive(struct hr_replicated_map *map, uint64_t from, struct hr_span body,
                               struct hr_outbox *outbox);

/* Asks a member for the entries that this node missed while it was down. Only the first call does anything. */
void hr_replicated_map_catch_up(struct hr_replicated_map *map, uint64_t member, struct hr_outbox *outbox);

/* Compares with the member now. */
void hr_replicated_map_compare(struct hr_replicated_map *map, uint64_t member, struct hr_outbox *outbox);

/* Compares with one live member, if that is due. */
void hr_replicated_map_tick(struct hr_replicated_map *map, const struct hr_members *members, struct hr_outbox *outbox,
                            hr_ns now);

static inline bool hr_replicated_map_has_change(const struct hr_replicated_map *map)
{
    return map->changed_count > 0;
}

/* The next entry written by another node, for the caller to apply and store. The spans are valid until the next call on
 * the map. False: there is none. */
bool hr_replicated_map_next_change(struct hr_replicated_map *map, struct hr_span *ret_name, struct hr_span *ret_value,
                                   struct hr_replicated_entry_version *ret_version);

#endif
