/* The one writer of JSON strings. It accepts any bytes, and its output is valid UTF-8 without control characters, so it
 * is safe in a log line and on a terminal. Between double quotes it is also a YAML scalar with the same value.
 *
 * Escaped are the quote, the backslash, the C0 and C1 controls, DEL, and what YAML folds or refuses: U+2028, U+2029,
 * U+FEFF, U+FFFE and U+FFFF. Each byte that is not part of valid UTF-8 becomes U+FFFD.
 *
 * Thread: any. Pure. */
#ifndef HR_BASE_JSON_STRING_H
#define HR_BASE_JSON_STRING_H

#include <stddef.h>

#include "base/span.h"

/* The most output for one character, and so for one byte of input. */
#define HR_JSON_ESCAPE_BYTES_MAX 6

/* Writes as many whole characters of *text as fit into `room` bytes, without quotes, and removes them from *text.
 * Returns the number of bytes written. */
size_t hr_json_escape(struct hr_span *text, char *out, size_t room);

#endif
