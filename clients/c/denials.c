#include "clients/c/denials.h"

#include <string.h>

#include "clients/c/clock.h"

#define BYTES_MAX 4096 /* of a request and its result */

/* FNV-1a. A collision costs only a request. */
static struct hrc_denial *slot_of(struct hrc_denials *denials, struct headroom_bytes request)
{
    uint64_t hash = 2166136261U;
    for (size_t i = 0; i < request.size; i++) {
        hash = (hash ^ ((const uint8_t *)request.data)[i]) * 16777619U & UINT32_MAX;
    }
    return &denials->all[(hash ^ hash >> 16) % HRC_DENIALS_MAX];
}

const struct hrc_denial *hrc_denials_find(struct hrc_denials *denials, struct headroom_bytes request, int64_t now_ms)
{
    const struct hrc_denial *denial = slot_of(denials, request);
    bool is_found = now_ms < denial->expires_ms && denial->request.size == request.size &&
                    memcmp(denial->request.data, request.data, request.size) == 0;
    return is_found ? denial : NULL;
}

void hrc_denials_add(struct hrc_denials *denials, struct headroom_bytes request, struct headroom_bytes result,
                     int64_t expires_ms)
{
    if (request.size + result.size > BYTES_MAX) {
        return;
    }
    struct hrc_denial *denial = slot_of(denials, request);
    hrc_buffer_clear(&denial->request);
    hrc_buffer_clear(&denial->result);
    hrc_buffer_append(&denial->request, request.data, request.size);
    hrc_buffer_append(&denial->result, result.data, result.size);
    denial->heard_ms = hrc_now_ms() + 1; /* rounded up, so that no wait is counted down too far */
    denial->expires_ms = denial->request.is_short || denial->result.is_short ? 0 : expires_ms;
    if (expires_ms > denials->expires_ms) {
        denials->expires_ms = expires_ms;
    }
}

void hrc_denials_clear(struct hrc_denials *denials)
{
    for (size_t i = 0; denials->expires_ms != 0 && i < HRC_DENIALS_MAX; i++) {
        hrc_buffer_deinit(&denials->all[i].request);
        hrc_buffer_deinit(&denials->all[i].result);
        denials->all[i] = (struct hrc_denial){0};
    }
    denials->expires_ms = 0;
}
