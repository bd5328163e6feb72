/* Any bytes, written as a JSON string in pieces of any size: the output is bounded and free of control characters, and
 * jansson reads it back as the same text, with U+FFFD for each byte that is not UTF-8. */
#include <jansson.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_string.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void require(int holds)
{
    if (!holds) {
        abort();
    }
}

/* The length of the character at the start of the text, by jansson's validator; 0: there is none. */
static size_t character_bytes(struct hr_span text)
{
    for (size_t bytes = 1; bytes <= 4 && bytes <= text.bytes; bytes++) {
        json_t *string = json_stringn(text.at, bytes);
        if (string != NULL) {
            json_decref(string);
            return bytes;
        }
    }
    return 0;
}

static void require_same(struct hr_span text, struct hr_span decoded)
{
    while (text.bytes > 0) {
        size_t bytes = character_bytes(text);
        const struct hr_span wanted = bytes > 0 ? (struct hr_span){text.at, bytes} : HR_SPAN("\xef\xbf\xbd");
        require(decoded.bytes >= wanted.bytes && memcmp(decoded.at, wanted.at, wanted.bytes) == 0);
        decoded = (struct hr_span){decoded.at + wanted.bytes, decoded.bytes - wanted.bytes};
        if (bytes <= 0) {
            bytes = 1;
        }
        text = (struct hr_span){text.at + bytes, text.bytes - bytes};
    }
    require(decoded.bytes == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct hr_span text = {(const char *)data, size};
    size_t room = HR_JSON_ESCAPE_BYTES_MAX + size % 32, used = 0;
    char *piece = malloc(room), *json = malloc(HR_JSON_ESCAPE_BYTES_MAX * size + 2);
    require(piece != NULL && json != NULL);
    json[used++] = '"';
    for (struct hr_span rest = text; rest.bytes > 0;) {
        size_t before = rest.bytes, bytes = hr_json_escape(&rest, piece, room);
        require(bytes > 0 && bytes <= room && bytes <= HR_JSON_ESCAPE_BYTES_MAX * (before - rest.bytes));
        memcpy(json + used, piece, bytes);
        used += bytes;
    }
    json[used++] = '"';
    for (size_t i = 0; i < used; i++) {
        uint8_t byte = (uint8_t)json[i];
        require(byte >= ' ' && byte != 0x7f && (byte != 0xc2 || (uint8_t)json[i + 1] >= 0xa0));
    }
    json_t *string = json_loadb(json, used, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
    require(json_is_string(string));
    require_same(text, (struct hr_span){json_string_value(string), json_string_length(string)});
    json_decref(string);
    free(json);
    free(piece);
    return 0;
}
