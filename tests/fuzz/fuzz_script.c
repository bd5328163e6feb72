/* The scripts of EVAL: one that is recognized indexes from 1, and stays the same with a comment behind it. */
#include <stdint.h>
#include <stdlib.h>

#include "node/door/resp/resp.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char comment[] = "\n-- return";
    struct hr_script script, again;
    if (!hr_script_read((struct hr_span){(const char *)data, size}, &script)) {
        return 0;
    }
    char *longer = malloc(size + sizeof(comment));
    if (longer == NULL) {
        abort();
    }
    memcpy(longer, data, size);
    memcpy(longer + size, comment, sizeof(comment));
    if (!hr_script_read((struct hr_span){longer, size + sizeof(comment) - 1}, &again) || again.count != script.count ||
        script.count > HR_THROTTLE_ARGUMENTS_MAX) {
        abort();
    }
    for (uint32_t i = 0; i < script.count; i++) {
        if (script.values[i].source != HR_SCRIPT_INTEGER && script.values[i].number < 1) {
            abort();
        }
    }
    free(longer);
    return 0;
}
