/* Request: reads one command of the Redis protocol. That is an array of bulk strings or, as typed into a terminal, a
 * line of words.
 *
 * Thread: any. Pure. Memory: none; arguments are borrowed from the input. */
#ifndef HR_NODE_DOOR_RESP_REQUEST_H
#define HR_NODE_DOOR_RESP_REQUEST_H

#include <stdbool.h>
#include <stdint.h>

#include "base/span.h"

#define HR_RESP_ARGUMENTS_MAX 1024U /* with the command's name */
#define HR_RESP_REQUEST_BYTES_MAX (1U << 20)
#define HR_RESP_LINE_BYTES_MAX 4096U

struct hr_resp_request {
    size_t bytes;      /* of the input */
    const char *error; /* of HR_RESP_BROKEN */
    uint32_t count;    /* 0: an empty command, which gets no reply */
    struct hr_span arguments[HR_RESP_ARGUMENTS_MAX];
};

enum hr_resp_status { HR_RESP_WHOLE, HR_RESP_PARTIAL, HR_RESP_BROKEN };

/* Reads the command that `input` begins with. A length beyond the bounds is broken as soon as it is announced. */
enum hr_resp_status hr_resp_read(struct hr_span input, struct hr_resp_request *ret_request);

/* A decimal integer, with an optional minus. False: it is none, or does not fit. */
bool hr_resp_integer(struct hr_span text, int64_t *ret_integer);

/* True if the argument is this word, in any letter case. `word` is in capitals. */
bool hr_resp_is(struct hr_span argument, const char *word);

#endif
