#include <stdint.h>
#include <utf8proc.h>

#include "limiter/policy/fold.h"

static bool is_space(char byte)
{
    return byte == ' ' || (byte >= '\t' && byte <= '\r');
}

struct hr_span hr_trim(struct hr_span text)
{
    while (text.bytes > 0 && is_space(text.at[0])) {
        text.at++;
        text.bytes--;
    }
    while (text.bytes > 0 && is_space(text.at[text.bytes - 1])) {
        text.bytes--;
    }
    return text;
}

/* Folds the first code point of the text and returns the bytes consumed. Converts to upper case first, so that both
 * Greek sigmas fold to one. The Turkish dotless and dotted i stay unchanged, as in Unicode's case folding. */
static size_t fold_code_point(struct hr_span text, char **out)
{
    utf8proc_int32_t code;
    utf8proc_uint8_t folded[4];
    utf8proc_ssize_t bytes = utf8proc_iterate((const utf8proc_uint8_t *)text.at, (utf8proc_ssize_t)text.bytes, &code);
    if (bytes <= 0) {
        *(*out)++ = text.at[0];
        return 1;
    }
    bool is_turkish_i = code == 0x130 || code == 0x131;
    utf8proc_ssize_t written = utf8proc_encode_char(utf8proc_tolower(utf8proc_toupper(code)), folded);
    bool is_kept = is_turkish_i || written > bytes;
    memcpy(*out, is_kept ? text.at : (const char *)folded, (size_t)(is_kept ? bytes : written));
    *out += is_kept ? bytes : written;
    return (size_t)bytes;
}

static bool is_upper(char byte)
{
    return byte >= 'A' && byte <= 'Z';
}

struct hr_span hr_fold_case(struct hr_span text, char *buffer)
{
    size_t at = 0;
    while (at < text.bytes && (uint8_t)text.at[at] < 0x80 && !is_upper(text.at[at])) {
        at++;
    }
    if (at == text.bytes) {
        return text;
    }
    memcpy(buffer, text.at, at);
    char *out = buffer + at;
    while (at < text.bytes) {
        char byte = text.at[at];
        if ((uint8_t)byte >= 0x80) {
            at += fold_code_point((struct hr_span){text.at + at, text.bytes - at}, &out);
        } else {
            *out++ = (char)(is_upper(byte) ? byte - 'A' + 'a' : byte);
            at++;
        }
    }
    return (struct hr_span){buffer, (size_t)(out - buffer)};
}
