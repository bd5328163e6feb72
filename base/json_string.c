#include "base/json_string.h"

#include <stdint.h>
#include <string.h>

#include "base/utf8.h"

static bool needs_escape(uint32_t code)
{
    return hr_utf8_is_control(code) || code == '"' || code == '\\' || code == 0x2028 || code == 0x2029 ||
           code == 0xfeff || code == 0xfffe || code == 0xffff;
}

/* Returns the length of the escape sequence. */
static size_t escape(uint32_t code, char out[HR_JSON_ESCAPE_BYTES_MAX])
{
    static const char short_forms[] = {['\t'] = 't', ['\n'] = 'n', ['\r'] = 'r', ['"'] = '"', ['\\'] = '\\'};
    out[0] = '\\';
    if (code < sizeof(short_forms) && short_forms[code] != '\0') {
        out[1] = short_forms[code];
        return 2;
    }
    out[1] = 'u';
    for (unsigned i = 0; i < 4; i++) {
        out[2 + i] = "0123456789abcdef"[code >> (12 - 4 * i) & 0xf];
    }
    return 6;
}

size_t hr_json_escape(struct hr_span *text, char *out, size_t room)
{
    struct hr_span rest = *text;
    size_t used = 0;
    while (rest.bytes > 0 && used < room) {
        char first = rest.at[0], escaped[HR_JSON_ESCAPE_BYTES_MAX];
        if (first >= ' ' && first <= '~' && first != '"' && first != '\\') { /* the common case */
            out[used++] = first;
            rest = (struct hr_span){rest.at + 1, rest.bytes - 1};
            continue;
        }
        const struct hr_utf8_character character = hr_utf8_first(rest);
        bool is_escaped = !character.is_valid || needs_escape(character.code);
        size_t bytes = is_escaped ? escape(character.code, escaped) : character.bytes;
        if (bytes > room - used) {
            break;
        }
        memcpy(out + used, is_escaped ? escaped : rest.at, bytes);
        used += bytes;
        rest = (struct hr_span){rest.at + character.bytes, rest.bytes - character.bytes};
    }
    *text = rest;
    return used;
}
