/* Tables of cap aliases from other nodes: the order of merging does not matter, and merging again changes nothing. */
#include <stdint.h>
#include <stdlib.h>

#include "limiter/strict/cap_alias.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t a[HR_CAP_ALIASES_MAX * HR_CAP_ALIAS_BYTES], b[sizeof(a)];
    const struct hr_span all = {(const char *)data, size};
    struct hr_cap_aliases forward = {0}, backward = {0};
    (void)hr_cap_alias_merge(&forward, all);
    for (size_t i = size / HR_CAP_ALIAS_BYTES; i-- > 0;) {
        (void)hr_cap_alias_merge(&backward, (struct hr_span){all.at + i * HR_CAP_ALIAS_BYTES, HR_CAP_ALIAS_BYTES});
    }
    if (!hr_span_equal(hr_cap_alias_encode(&forward, a), hr_cap_alias_encode(&backward, b)) ||
        hr_cap_alias_merge(&forward, all)) {
        abort();
    }
    return 0;
}
