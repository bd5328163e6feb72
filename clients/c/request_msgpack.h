/* Requests: encodes what is sent to a node. Each function replaces the contents of `out`; out->is_short tells whether
 * memory ran out. The node judges names and values. */
#ifndef HR_CLIENTS_C_REQUEST_MSGPACK_H
#define HR_CLIENTS_C_REQUEST_MSGPACK_H

#include <stdint.h>

#include "clients/c/buffer.h"
#include "clients/c/headroom.h"

/* The params of a check, a charge, a refund or a report with a cost. What is zero is left out, except the cost. */
struct hrc_params {
    const struct headroom_request *request; /* for its attributes and limits */
    uint64_t cost, age_ms, max_wait_ms;
    struct headroom_bytes id;
    uint32_t id_ttl_ms;
    bool peek;
    const int *status; /* of a report */
};

void hrc_encode_params(struct hrc_buffer *out, const struct hrc_params *params);
void hrc_encode_report(struct hrc_buffer *out, const struct headroom_request *request, int status);
void hrc_encode_usage(struct hrc_buffer *out, const struct headroom_request *request);

/* A map of one text. */
void hrc_encode_pair(struct hrc_buffer *out, const char *key, const char *value);

/* `params` is an encoded map, or empty. */
void hrc_encode_request(struct hrc_buffer *out, uint32_t msgid, const char *method, struct headroom_bytes params);

#endif
