/* JSON output: the pieces of one line, written into a packer that serves as a bounded text. It takes no heap, as it
 * runs on the workers.
 *
 * Thread: any. Pure. */
#ifndef HR_RPC_MSGPACK_JSON_OUT_H
#define HR_RPC_MSGPACK_JSON_OUT_H

#include <stdint.h>

#include "rpc/msgpack/pack_msgpack.h"

/* A string literal that is JSON already. */
#define HR_JSON_PUT(out, literal) hr_pack_raw((out), (literal), sizeof(literal) - 1)

/* Any bytes as a string (base/json_string.h): without its quotes, and with them. */
void hr_pack_json_characters(struct hr_packer *out, struct hr_span text);
void hr_pack_json_text(struct hr_packer *out, struct hr_span text);

/* The same for a text that needs no escapes, such as a name or a hash. */
static inline void hr_pack_json_name(struct hr_packer *out, struct hr_span name)
{
    hr_pack_byte(out, '"');
    hr_pack_raw(out, name.at, name.bytes);
    hr_pack_byte(out, '"');
}

static inline void hr_pack_json_bool(struct hr_packer *out, bool value)
{
    if (value) {
        HR_JSON_PUT(out, "true");
    } else {
        HR_JSON_PUT(out, "false");
    }
}

void hr_pack_json_whole(struct hr_packer *out, uint64_t number);

/* As a decimal fraction without trailing zeros. */
void hr_pack_json_millionths(struct hr_packer *out, int64_t millionths);

#endif
