#include "clients/c/owners.h"

#include <stdlib.h>
#include <string.h>

#include "clients/c/answer_msgpack.h"
#include "clients/c/clock.h"

#define CALLS_PER_QUESTION 16 /* a client that makes few calls needs no connection to every node */
#define REFRESH_MS 5000
#define RETRY_MS_MIN 1000
#define RETRY_MS_MAX 30000
#define OLD_NODE_MS 300000

bool hrc_owners_init(struct hrc_owners *owners, unsigned count, const struct hrc_tls *tls)
{
    owners->all = calloc(count, sizeof(*owners->all));
    while (owners->all != NULL && owners->count < count) {
        struct hrc_owner *owner = &owners->all[owners->count++];
        owner->connection = (struct hrc_connection){.fd = -1, .tls = tls != NULL ? hrc_tls_share(tls) : NULL};
        owner->arena = hrc_arena_new();
        owner->retry_after_ms = RETRY_MS_MIN;
        if (owner->arena == NULL || (tls != NULL && owner->connection.tls == NULL)) {
            return false;
        }
    }
    return owners->all != NULL;
}

void hrc_owners_deinit(struct hrc_owners *owners)
{
    for (unsigned i = 0; i < owners->count; i++) {
        hrc_connection_deinit(&owners->all[i].connection);
        hrc_arena_free(owners->all[i].arena);
    }
    free(owners->all);
}

struct hrc_owner *hrc_owners_next_to_ask(struct hrc_owners *owners, int64_t now_ms)
{
    owners->calls = (owners->calls + 1) % CALLS_PER_QUESTION;
    struct hrc_owner *due = NULL;
    for (unsigned i = 0; owners->calls == 0 && i < owners->count; i++) {
        if (owners->all[i].ask_at_ms <= (due != NULL ? due->ask_at_ms : now_ms)) {
            due = &owners->all[i];
        }
    }
    return due;
}

void hrc_owner_learn(struct hrc_owner *owner, enum headroom_status status, struct headroom_bytes result)
{
    bool is_answered = status == HEADROOM_OK;
    int64_t wait_ms = is_answered ? REFRESH_MS : status == HEADROOM_UNIMPLEMENTED ? OLD_NODE_MS : owner->retry_after_ms;
    owner->ask_at_ms = hrc_now_ms() + wait_ms;
    owner->retry_after_ms = is_answered ? RETRY_MS_MIN : hrc_min(2 * owner->retry_after_ms, RETRY_MS_MAX);
    if (!is_answered || !hrc_decode_placement(owner->arena, result, &owner->placement)) {
        owner->placement.region = NULL;
    }
}

void hrc_owner_forget(struct hrc_owner *owner)
{
    if (owner->placement.region != NULL) {
        owner->placement.region = NULL;
        owner->ask_at_ms = hrc_now_ms() + RETRY_MS_MIN;
    }
}

/* Two clusters may have a region of the same name, and share no counters. */
static bool is_same_region(const struct hrc_placement *a, const struct hrc_placement *b)
{
    return strcmp(a->region, b->region) == 0 &&
           memcmp(a->throttle_hash_key, b->throttle_hash_key, HRC_HASH_KEY_BYTES) == 0;
}

struct hrc_owner *hrc_owners_find(const struct hrc_owners *owners, unsigned current,
                                  const struct headroom_request *request)
{
    const struct hrc_placement *own = &owners->all[current].placement;
    unsigned partition = 0;
    if (!hrc_placement_partition(own, request, &partition) || hrc_placement_owns(own, partition)) {
        return NULL;
    }
    for (unsigned i = 0; i < owners->count; i++) {
        const struct hrc_placement *placement = &owners->all[i].placement;
        if (hrc_placement_owns(placement, partition) && is_same_region(placement, own)) {
            return &owners->all[i];
        }
    }
    return NULL;
}
