/* Owners: what each listed node has said that it owns, and when to ask it again (docs/internals/clients.md, "Direct
 * routing"). They are in the order of the list of nodes. failover.c does the asking. */
#ifndef HR_CLIENTS_C_OWNERS_H
#define HR_CLIENTS_C_OWNERS_H

#include "clients/c/connection.h"
#include "clients/c/placement.h"

struct hrc_owner {
    struct hrc_connection connection; /* unused while it is the current node */
    struct hrc_placement placement;
    struct msgpack_zone *arena; /* of the placement */
    int64_t ask_at_ms, retry_after_ms;
};

/* All zero: requests are not routed. */
struct hrc_owners {
    struct hrc_owner *all;
    unsigned count, calls;
};

/* `tls` may be NULL. False: no memory. Deinit after a failure too. */
bool hrc_owners_init(struct hrc_owners *owners, unsigned count, const struct hrc_tls *tls);
void hrc_owners_deinit(struct hrc_owners *owners);

/* Counts a check. Returns the node to ask for its placement first, or NULL. */
struct hrc_owner *hrc_owners_next_to_ask(struct hrc_owners *owners, int64_t now_ms);

/* Takes the outcome of that call. */
void hrc_owner_learn(struct hrc_owner *owner, enum headroom_status status, struct headroom_bytes result);
void hrc_owner_forget(struct hrc_owner *owner);

/* NULL: the owner is not known, or is the current node. */
struct hrc_owner *hrc_owners_find(const struct hrc_owners *owners, unsigned current,
                                  const struct headroom_request *request);

#endif
