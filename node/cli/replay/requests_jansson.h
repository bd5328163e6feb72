/* Requests: one line of a requests file (docs/internals/replay.md) to an op. An unknown or repeated key, a
 * wrong type or a value out of its bounds is a problem in words; nothing half-read is ever returned.
 *
 * Thread: each decoder belongs to one. Memory: one block from the heap at the start, then none: whatever a line holds
 * is decoded inside that block, which is larger than any valid line needs. Reads no file. */
#ifndef HR_NODE_CLI_REPLAY_REQUESTS_JANSSON_H
#define HR_NODE_CLI_REPLAY_REQUESTS_JANSSON_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "node/cli/replay/op.h"
#include "node/text/problem.h"

#define HR_REQUEST_LINE_BYTES_MAX ((size_t)1024 * 1024)

struct hr_request_decoder;

/* NULL: the heap is exhausted. Free accepts NULL. */
struct hr_request_decoder *hr_request_decoder_new(void);
void hr_request_decoder_free(struct hr_request_decoder *decoder);

/* From now on a line may lack its time, which is then 0. One without `op` is of default_kind. */
void hr_request_decoder_make_time_optional(struct hr_request_decoder *decoder, enum hr_op_kind default_kind);

/* Decodes the line of that number (1 or more), with or without its end of line. The number becomes the
 * request's serial. Spans live until the next decode. HR_E_INVALID: ret_problem says what is wrong, but not where: the
 * caller knows the file. */
HR_MUST enum hr_err hr_request_decode(struct hr_request_decoder *decoder, struct hr_span line, uint64_t number,
                                      struct hr_op *ret_op, struct hr_problem *ret_problem);

#endif
