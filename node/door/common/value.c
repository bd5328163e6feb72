#include "node/door/common/common.h"

static bool is_blank(char c)
{
    return c == ' ' || c == '\t';
}

struct hr_span hr_http_trim(struct hr_span text)
{
    while (text.bytes > 0 && is_blank(text.at[0])) {
        text = (struct hr_span){text.at + 1, text.bytes - 1};
    }
    while (text.bytes > 0 && is_blank(text.at[text.bytes - 1])) {
        text.bytes--;
    }
    return text;
}

struct hr_span hr_http_before(struct hr_span text, char stop)
{
    const char *found = text.bytes == 0 ? NULL : memchr(text.at, stop, text.bytes);
    return found == NULL ? text : (struct hr_span){text.at, (size_t)(found - text.at)};
}
