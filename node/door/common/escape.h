/* Escape: reads percent-encoded text (RFC 3986, 2.1) one byte at a time.
 * Thread: any. Pure. */
#ifndef HR_NODE_DOOR_COMMON_ESCAPE_H
#define HR_NODE_DOOR_COMMON_ESCAPE_H

#include "base/span.h"

/* -1: it is no hexadecimal digit. */
static inline int hr_http_digit_of(char c)
{
    if (c >= '0' && c <= '9') {
        return c - '0';
    }
    return (c | 0x20) >= 'a' && (c | 0x20) <= 'f' ? (c | 0x20) - 'a' + 10 : -1;
}

/* Takes one byte or one escape from the text, which is not empty. A malformed escape stands for itself. */
static inline char hr_http_take(struct hr_span *text)
{
    const char *at = text->at;
    bool is_escape = at[0] == '%' && text->bytes >= 3 && hr_http_digit_of(at[1]) >= 0 && hr_http_digit_of(at[2]) >= 0;
    size_t taken = is_escape ? 3 : 1;
    *text = (struct hr_span){at + taken, text->bytes - taken};
    return is_escape ? (char)(hr_http_digit_of(at[1]) * 16 + hr_http_digit_of(at[2])) : at[0];
}

#endif
