/* Feeds arbitrary bytes to the parser of access logs, line by line, and the lines that it accepts to the log order.
 * Every attribute must be valid, and every line must come out once, in the order of time. */
#include <stdlib.h>
#include <string.h>

#include "cli/replay/replay.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static char room[HR_ACCESS_LINE_BYTES_MAX];

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

static void check_line(struct hr_span text)
{
    static struct hr_access_request request;
    struct hr_access_line line;
    const uint32_t fields[] = {0, 0, 1, 9, HR_ACCESS_FIELD_LAST};
    require(hr_access_line_parse(text, fields[text.bytes % 5], room, &line) == NULL);
    require(line.at_us >= 0 && (line.status == 0 || (line.status >= 100 && line.status <= 599)));
    hr_access_request_read(&line, &request);
    require(request.attribute_count >= 1 && request.attribute_count <= HR_ACCESS_ATTRIBUTES_MAX);
    for (uint32_t i = 0; i < request.attribute_count; i++) {
        require(hr_attribute_name_is_valid(request.attributes[i].name));
        require(hr_attribute_value_is_valid(request.attributes[i].value));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    struct hr_log_order *order = hr_log_order_new();
    uint64_t count = 0;
    require(order != NULL);
    for (size_t at = 0; at < bytes;) {
        const uint8_t *end = memchr(data + at, '\n', bytes - at);
        const struct hr_span text = {(const char *)data + at, end != NULL ? (size_t)(end - data) - at : bytes - at};
        struct hr_access_line line;
        if (hr_access_line_parse(text, 0, room, &line) == NULL) {
            require(hr_log_order_put(order, &(struct hr_log_entry){line.at_us, false, ++count, text}));
        }
        at += text.bytes + 1;
    }
    struct hr_log_entry entry;
    for (int64_t last_us = 0; hr_log_order_take(order, true, &entry); last_us = entry.at_us, count--) {
        require(entry.at_us >= last_us);
        check_line(entry.text);
    }
    require(count == 0);
    hr_log_order_free(order);
    return 0;
}
