/* Normalization of case and surrounding white space.
 * Thread: any. Pure. */
#ifndef HR_LIMITER_POLICY_FOLD_H
#define HR_LIMITER_POLICY_FOLD_H

#include "base/span.h"

/* Strips ASCII white space from both ends. */
struct hr_span hr_trim(struct hr_span text);

/* Lowers the case of UTF-8 text, one code point at a time. The result is never longer than the text, and points into
 * the text or into the buffer. The buffer must be as long as the text. */
struct hr_span hr_fold_case(struct hr_span text, char *buffer);

#endif
