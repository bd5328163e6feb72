/* Lookup: finds a host's addresses within a deadline.
 *
 * getaddrinfo cannot be interrupted, so a name is looked up on a thread of its own, with all signals blocked. A lookup
 * that outlasts its deadline goes on, and the next call waits for the same one. A numeric host needs no thread. */
#ifndef HR_CLIENTS_C_LOOKUP_H
#define HR_CLIENTS_C_LOOKUP_H

#include <netinet/in.h>
#include <stdint.h>

#include "clients/c/error.h"

#define HRC_HOST_BYTES_MAX 253
#define HRC_ADDRESSES_MAX 16 /* of one name; more are ignored */

struct hrc_host {
    char name[HRC_HOST_BYTES_MAX + 1];
    char port[sizeof("65535")];
};

union hrc_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

struct hrc_addresses {
    unsigned count;
    union hrc_address at[HRC_ADDRESSES_MAX]; /* sorted, so that their order does not change between lookups */
};

struct hrc_lookup;

/* *pending is NULL at first, and afterwards the host's unfinished lookup, if any. Finds at least one address, or fails
 * and leaves *ret_addresses as it is. */
bool hrc_lookup(struct hrc_lookup **pending, const struct hrc_host *host, int64_t deadline_ms,
                struct hrc_addresses *ret_addresses, struct hrc_error *error);

/* Does not wait for the thread, which frees the lookup when it ends. */
void hrc_lookup_abandon(struct hrc_lookup **pending);

#endif
