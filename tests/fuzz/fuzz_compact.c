/* Feeds arbitrary bytes to the reader of compact decisions. What it expands is no longer than a decision may be, and
 * has the verdict that the last byte tells. */
#include <stdint.h>
#include <stdlib.h>

#include "rpc/api/compact.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static char answer[HR_DECISION_BYTES_MAX];
    struct hr_packer packer = {.at = answer, .room = sizeof(answer)};
    const struct hr_span compact = {(const char *)data, bytes};
    bool is_right;
    if (hr_compact_expand(compact, &packer)) {
        bool is_admitted = memcmp(answer + 1, HR_REPLY_ADMITTED, sizeof(HR_REPLY_ADMITTED) - 1) == 0;
        is_right = hr_packer_fits(&packer) && is_admitted == hr_compact_is_allowed(compact);
    } else {
        is_right = packer.wanted == 0;
    }
    if (!is_right) {
        abort();
    }
    return 0;
}
