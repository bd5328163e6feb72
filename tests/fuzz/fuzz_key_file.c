/* Feeds arbitrary bytes to the parser of key files. A row without a fault must have valid attributes, and a key that is
 * printed as CSV must be no formula, and be read back as it was. */
#include <stdlib.h>
#include <string.h>

#include "cli/usage/key_file.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

static void check_round_trip(const struct hr_key_schema *schema, struct hr_span key)
{
    char *text = NULL;
    size_t bytes = 0;
    struct hr_key_file file;
    struct hr_key_row row;
    struct hr_problem problem;
    FILE *out = open_memstream(&text, &bytes);
    require(out != NULL && fputs("user\n", out) >= 0);
    hr_key_print_csv(out, key);
    require(fclose(out) == 0 && strchr("=+-@\t\r", text[5 + (text[5] == '"')]) == NULL);
    require(hr_key_file_parse((struct hr_span){text, bytes}, schema, &file, &problem));
    require(hr_key_file_next(&file, &row) && hr_span_equal(row.values[0], key));
    hr_key_file_free(&file);
    free(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    const struct hr_key_schema schema = {{HR_SPAN("api_key"), HR_SPAN("user")},
                                         2,
                                         HR_SPAN("api_key user plan"),
                                         bytes % 8 == 0 ? HR_SPAN("") : HR_SPAN("user")};
    struct hr_key_file file;
    struct hr_key_row row;
    struct hr_problem problem;
    if (!hr_key_file_parse((struct hr_span){bytes > 0 ? (const char *)data : "", bytes}, &schema, &file, &problem)) {
        return 0;
    }
    for (int checked = 0; hr_key_file_next(&file, &row);) {
        for (uint32_t i = 0; row.fault == NULL && i < file.column_count; i++) {
            require(hr_attribute_name_is_valid(hr_span_of(file.columns[i].name)));
            require(hr_attribute_value_is_valid(row.values[i]));
            if (row.values[i].bytes > 0 && checked++ < 4) {
                check_round_trip(&schema, row.values[i]);
            }
        }
    }
    hr_key_file_free(&file);
    return 0;
}
