/* Notes on a limits file: what is valid, but probably not what its author meant.
 *
 * Thread: any. Memory: the caller's. */
#ifndef HR_NODE_CONFIG_LIMITS_LIMITS_NOTES_H
#define HR_NODE_CONFIG_LIMITS_LIMITS_NOTES_H

#include <stdint.h>

#include "node/config/limits/limits_yaml.h"

#define HR_NOTES_MAX 16 /* a person reads no more */
#define HR_NOTE_BYTES 384

/* The first HR_NOTES_MAX sentences. They quote only names and networks, so none needs escaping in JSON. */
struct hr_notes {
    uint32_t count;
    char texts[HR_NOTES_MAX][HR_NOTE_BYTES];
};

__attribute__((format(printf, 2, 3))) void hr_notes_add(struct hr_notes *notes, const char *format, ...);

/* region_count 0: it is not known. */
void hr_notes_add_limits(struct hr_notes *notes, const struct hr_limits_file *file, uint32_t region_count);

/* The part of those notes that is about the contents of lists, which change without an edit of the limits file. */
void hr_notes_add_lists(struct hr_notes *notes, const struct hr_limits_file *file);

/* Where a node takes the calls of gateways: forward auth at listen.api, Envoy at listen.grpc. */
struct hr_gateway_doors {
    bool has_forward_auth, has_envoy;
    bool holds_slots;
    uint64_t max_delay_ns;
};

/* What cannot work behind a gateway, or means something else there. One note of each kind names its first case. */
void hr_notes_add_gateways(struct hr_notes *notes, const struct hr_limits_file *file, struct hr_gateway_doors doors);

/* Where a replay of an access log differs from the proxy that wrote the log. */
void hr_notes_add_access_log(struct hr_notes *notes, const struct hr_limits_file *file);

#endif
