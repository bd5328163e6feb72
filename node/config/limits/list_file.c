#include "node/config/limits/list_file.h"

#include <string.h>

#include "base/utf8.h"
#include "limiter/policy/fold.h"
#include "node/config/limits/limits_reader.h"

/* The text up to the first of these bytes. */
static struct hr_span before_any(struct hr_span text, const char *marks)
{
    size_t bytes = 0;
    while (bytes < text.bytes && strchr(marks, text.at[bytes]) == NULL) {
        bytes++;
    }
    return (struct hr_span){text.at, bytes};
}

/* Does a text begin with an address and go on, as "10.0.0.0/33", "192.0.2.1, 192.0.2.2" or a range do? */
static bool begins_with_address(struct hr_span text)
{
    struct hr_cidr address;
    struct hr_span head = before_any(text, "/ \t,;-");
    if (head.bytes == text.bytes || !hr_ip_parse(head, &address)) {
        return false;
    }
    struct hr_span rest = {text.at + head.bytes + 1, text.bytes - head.bytes - 1};
    return text.at[head.bytes] == '/'   ? rest.bytes == 0 || (rest.at[0] >= '0' && rest.at[0] <= '9')
           : text.at[head.bytes] == '-' ? hr_ip_parse(rest, &address)
                                        : true;
}

bool hr_list_entry_read(struct hr_span text, struct hr_list_entry *ret_entry, struct hr_problem *ret_problem)
{
    enum hr_err err = hr_list_entry_parse(text, ret_entry);
    if (err == HR_E_RANGE) {
        hr_limits_describe_host_bits(text, ret_problem);
        return false;
    }
    if (err != HR_OK) {
        hr_problem_what(ret_problem, "an entry of a list must be 1 to %d bytes of UTF-8 without NUL",
                        HR_ATTRIBUTE_VALUE_BYTES_MAX);
        return false;
    }
    if (ret_entry->network.family_bytes == 0 && begins_with_address(text)) {
        hr_problem_what(ret_problem, "\"%.*s\" must be one address or one network, as 192.0.2.1 or 10.0.0.0/8",
                        hr_doc_shown(text), text.at);
        return false;
    }
    return true;
}

/* A line ends with LF, CR LF or CR. */
static struct hr_span take_line(struct hr_span *text)
{
    struct hr_span line = {text->at, 0};
    while (line.bytes < text->bytes && text->at[line.bytes] != '\n' && text->at[line.bytes] != '\r') {
        line.bytes++;
    }
    size_t left = text->bytes - line.bytes;
    size_t taken = line.bytes + (left >= 2 && memcmp(text->at + line.bytes, "\r\n", 2) == 0 ? 2U : left > 0 ? 1U : 0U);
    *text = (struct hr_span){text->at + taken, text->bytes - taken};
    return line;
}

static bool is_network(struct hr_span text)
{
    struct hr_cidr network;
    return hr_ip_parse(text, &network) || hr_cidr_parse(text, &network) != HR_E_INVALID;
}

/* Empty where the line has no entry. */
static struct hr_span entry_on(struct hr_span line)
{
    for (size_t i = 0; i < line.bytes; i++) {
        if (line.at[i] != '#' && line.at[i] != ';') {
            continue;
        }
        struct hr_span before = hr_trim((struct hr_span){line.at, i});
        bool follows_space = i > 0 && (line.at[i - 1] == ' ' || line.at[i - 1] == '\t');
        if (before.bytes == 0 || (line.at[i] == '#' && follows_space) || is_network(before)) {
            return before;
        }
        if (before.bytes > HR_ATTRIBUTE_VALUE_BYTES_MAX) {
            break;
        }
    }
    return hr_trim(line);
}

bool hr_list_file_measure(struct hr_span text, const char *path, struct hr_list_size *size,
                          struct hr_problem *ret_problem)
{
    text = hr_utf8_skip_bom(text);
    for (size_t number = 1; text.bytes > 0; number++) {
        struct hr_span line = take_line(&text), written = entry_on(line);
        struct hr_list_entry entry;
        if (written.bytes == 0) {
            continue;
        }
        bool is_full = size->entry_count == HR_LIST_ENTRIES_MAX;
        if (is_full) {
            hr_problem_what(ret_problem, "a list has at most %d entries", HR_LIST_ENTRIES_MAX);
        }
        if (is_full || !hr_list_entry_read(written, &entry, ret_problem)) {
            hr_problem_where(ret_problem, "%s:%zu:%zu", path, number, (size_t)(written.at - line.at) + 1);
            return false;
        }
        hr_list_measure(size, &entry);
    }
    return true;
}

void hr_list_file_add(struct hr_span text, struct hr_list *list)
{
    text = hr_utf8_skip_bom(text);
    while (text.bytes > 0) {
        struct hr_list_entry entry;
        if (hr_list_entry_parse(entry_on(take_line(&text)), &entry) == HR_OK) {
            hr_list_add(list, &entry);
        }
    }
}
