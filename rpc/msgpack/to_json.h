/* Converts MessagePack to JSON that is also valid YAML with the same meaning.
 *
 * Thread: any. Pure. Memory: the caller's. */
#ifndef HR_RPC_MSGPACK_TO_JSON_H
#define HR_RPC_MSGPACK_TO_JSON_H

#include "base/err.h"
#include "base/span.h"
#include "rpc/msgpack/json_writer.h"

/* Writes any MessagePack value as JSON without spaces, using the packer as a bounded text buffer. Map keys must be
 * text. HR_E_INVALID: a value that JSON cannot represent, or text that is not UTF-8. HR_E_TOO_MANY: nested too
 * deeply. */
HR_MUST enum hr_err hr_value_to_json(struct hr_span value, struct hr_packer *text);

/* The same as the writer's next value, with a NULL key. After an error the value is unfinished. */
HR_MUST enum hr_err hr_json_strict_value(struct hr_json *json, struct hr_span value);

#endif
