/* Fold: one spelling for texts that differ in case or in the white space around them.
 * Thread: any. Pure. */
#ifndef HR_LIMITER_POLICY_FOLD_H
#define HR_LIMITER_POLICY_FOLD_H

#include "base/span.h"

/* Without ASCII white space at either end. */
struct hr_span hr_trim(struct hr_span text);

/* UTF-8 in lower case, letter by letter, and never longer than it was. The result is the text itself, or in the
 * buffer, which is as long. */
struct hr_span hr_fold_case(struct hr_span text, char *buffer);

#endif
