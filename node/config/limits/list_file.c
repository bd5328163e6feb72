#include <inttypes.h>
#include <string.h>

#include "base/utf8.h"
#include "limiter/policy/fold.h"
#include "node/config/limits/limits.h"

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

/* Empty where the line has no entry. */
static struct hr_span entry_on(struct hr_span line)
{
    for (size_t i = 0; i < line.bytes; i++) {
        if (line.at[i] != '#' && line.at[i] != ';') {
            continue;
        }
        struct hr_span before = hr_trim((struct hr_span){line.at, i});
        bool follows_space = i > 0 && (line.at[i - 1] == ' ' || line.at[i - 1] == '\t');
        if (before.bytes == 0 || (line.at[i] == '#' && follows_space) || hr_list_entry_is_network(before)) {
            return before;
        }
        if (before.bytes > HR_ATTRIBUTE_VALUE_BYTES_MAX) {
            break;
        }
    }
    return hr_trim(line);
}

bool hr_list_file_measure(struct hr_span text, const char *path, struct hr_list_size *size,
                          struct hr_list_report *report, struct hr_problem *ret_problem)
{
    const struct hr_list_report before = *report;
    text = hr_utf8_skip_bom(text);
    for (uint32_t number = 1; text.bytes > 0; number++) {
        struct hr_span line = take_line(&text), written = entry_on(line);
        if (written.bytes > 0 && !hr_list_entry_measure(written, size, report, ret_problem)) {
            hr_problem_where(ret_problem, "%s:%" PRIu32 ":%zu", path, number, (size_t)(written.at - line.at) + 1);
            return false;
        }
        if (report->misread_line == 0 && report->misread > before.misread) {
            report->misread_line = number;
        }
    }
    report->has_empty_file = report->addresses + report->texts == before.addresses + before.texts;
    return true;
}

void hr_list_file_add(struct hr_span text, struct hr_list *list)
{
    text = hr_utf8_skip_bom(text);
    while (text.bytes > 0) {
        hr_list_entry_add(entry_on(take_line(&text)), list);
    }
}
