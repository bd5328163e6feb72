/* Fields: helpers that pack the responses of admin methods. Pure. */
#ifndef HR_NODE_ADMIN_FIELDS_H
#define HR_NODE_ADMIN_FIELDS_H

#include "node/shard/shard.h"
#include "rpc/msgpack/writer.h"

/* A time span in milliseconds; none below 0, for the clocks may disagree. */
uint64_t hr_ms_between(hr_ns from, hr_ns to);

void hr_pack_failure(struct hr_packer *out, uint64_t msgid, enum hr_code code, const char *words);

/* Begins a response whose result is a map. */
struct hr_map hr_pack_result_map(struct hr_packer *out, uint64_t msgid);

/* The response {key: true}. */
void hr_pack_success(struct hr_packer *out, uint64_t msgid, const char *key);

#endif
