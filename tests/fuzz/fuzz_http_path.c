/* Any bytes give a valid attribute value and a path without empty or dot segments, which no padding changes. */
#include <stdint.h>
#include <stdlib.h>

#include "node/door/common/common.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

static bool has(struct hr_span text, const char *part)
{
    return memmem(text.at, text.bytes, part, strlen(part)) != NULL;
}

static void check_padded(struct hr_span target, struct hr_span path)
{
    enum { PADDING = 2000 };
    char room[HR_ATTRIBUTE_VALUE_BYTES_MAX], *padded = malloc(PADDING + target.bytes);
    require(padded != NULL);
    memset(padded, 'x', PADDING);
    padded[0] = padded[PADDING - 3] = '/';
    padded[PADDING - 2] = padded[PADDING - 1] = '.';
    memcpy(padded + PADDING, target.at, target.bytes);
    require(hr_span_equal(path, hr_http_path((struct hr_span){padded, PADDING + target.bytes}, room)));
    free(padded);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    char room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    struct hr_span input = {(const char *)data, bytes};
    require(hr_attribute_value_is_valid(hr_attribute_text(input, room)));
    struct hr_fault fault;
    require(hr_attribute_value_is_valid(hr_http_literal_path(input, room)));
    require(hr_attribute_value_is_valid(hr_http_other_path(input, room)));
    struct hr_span path = hr_http_path(input, room);
    require(!has(path, "/\n") || !hr_http_path_is_clear(input, &fault));
    require(hr_attribute_value_is_valid(path) && path.bytes > 0 && path.at[0] == '/');
    require(!has(path, "//") && !has(path, "/./") && !has(path, "/../") && !has(path, "\\"));
    if (bytes > 0 && data[0] == '/') {
        check_padded(input, path);
    }
    return 0;
}
