/* Reply: writes values of the Redis protocol. The packer only serves as a bounded buffer.
 * Thread: any. Pure. */
#ifndef HR_NODE_DOOR_RESP_REPLY_H
#define HR_NODE_DOOR_RESP_REPLY_H

#include <stdint.h>

#include "rpc/api/fault.h"
#include "rpc/msgpack/pack_msgpack.h"

enum hr_resp_type { HR_RESP_INTEGER = ':', HR_RESP_BULK = '$', HR_RESP_ARRAY = '*', HR_RESP_MAP = '%' };

/* A number in decimal, and nothing else. */
void hr_resp_put_digits(struct hr_packer *out, int64_t number);

/* An integer, or the length of what follows. */
void hr_resp_put_head(struct hr_packer *out, enum hr_resp_type type, int64_t number);

void hr_resp_put_bulk(struct hr_packer *out, struct hr_span bytes);

/* With the prefix by which clients choose an exception: NOAUTH, NOPERM or ERR. */
void hr_resp_put_fault(struct hr_packer *out, const struct hr_fault *fault);

#endif
