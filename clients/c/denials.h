/* Denials: answers that a client repeats without asking (docs/internals/clients.md, "Remembered denials"). A request is
 * its params, encoded without an id. Each has one slot, which a later denial of another request may take. */
#ifndef HR_CLIENTS_C_DENIALS_H
#define HR_CLIENTS_C_DENIALS_H

#include <stdint.h>

#include "clients/c/buffer.h"

#define HRC_DENIALS_MAX 128

struct hrc_denial {
    struct hrc_buffer request, result;
    int64_t heard_ms, expires_ms;
};

/* All zero: there are none. */
struct hrc_denials {
    struct hrc_denial all[HRC_DENIALS_MAX];
    int64_t expires_ms; /* of the last one */
};

/* NULL: a node must be asked. */
const struct hrc_denial *hrc_denials_find(struct hrc_denials *denials, struct headroom_bytes request, int64_t now_ms);

/* Keeps copies, unless they are large or memory has run out. */
void hrc_denials_add(struct hrc_denials *denials, struct headroom_bytes request, struct headroom_bytes result,
                     int64_t expires_ms);

/* Also frees their memory. */
void hrc_denials_clear(struct hrc_denials *denials);

#endif
