/* Placement: one node's answer to `placement`, and the partition of a request (docs/internals/clients.md, "Direct
 * routing"). */
#ifndef HR_CLIENTS_C_PLACEMENT_H
#define HR_CLIENTS_C_PLACEMENT_H

#include <stdint.h>

#include "clients/c/headroom.h"

#define HRC_PARTITIONS 4096
#define HRC_HASH_KEY_BYTES 16

struct hrc_texts {
    const char **at;
    size_t count;
};

struct hrc_condition {
    const char *attribute;
    uint32_t *hashes; /* of the values that it accepts */
    size_t hash_count;
};

struct hrc_route {
    const char *limit;
    struct hrc_texts by;
    struct hrc_condition *when;
    size_t when_count;
    uint8_t hash_key[HRC_HASH_KEY_BYTES];
};

struct hrc_placement {
    const char *region; /* NULL: the node has told nothing */
    struct hrc_route *routes;
    size_t route_count;
    uint8_t throttle_hash_key[HRC_HASH_KEY_BYTES]; /* also of the conditions; each cluster has its own */
    uint8_t owned[HRC_PARTITIONS / 8];
};

/* False: no route applies, or the values are too long. */
bool hrc_placement_partition(const struct hrc_placement *placement, const struct headroom_request *request,
                             unsigned *ret_partition);

static inline bool hrc_placement_owns(const struct hrc_placement *placement, unsigned partition)
{
    return placement->region != NULL && (placement->owned[partition / 8] >> (partition % 8) & 1) != 0;
}

#endif
