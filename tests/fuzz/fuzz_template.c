/* Feeds arbitrary bytes to the printer of templates. A text without tags comes out unchanged. */
#include <stdlib.h>
#include <string.h>

#include "cli/gateway/template.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static const struct hr_template_value item[] = {{"f", .number = 7}, {0}};
    static const struct hr_template_value *const items[] = {item, item};
    static const struct hr_template_value values[] = {
        {"t", .text = "{{t}}"}, {"n", .number = 1}, {"l", .number = 2, .items = items}, {"e", .items = items}, {0}};
    const struct hr_span text = {(const char *)data, bytes};
    char *printed = NULL;
    size_t printed_bytes = 0;
    FILE *out = open_memstream(&printed, &printed_bytes);
    if (out == NULL) {
        abort();
    }

    const bool is_valid = hr_template_print(text, values, out);
    const bool has_tags = bytes > 0 && memmem(data, bytes, "{{", 2) != NULL;
    if (fclose(out) != 0 ||
        (!has_tags && !(is_valid && hr_span_equal(text, (struct hr_span){printed, printed_bytes})))) {
        abort();
    }
    free(printed);
    return 0;
}
