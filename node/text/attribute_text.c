#include "node/text/attribute_text.h"

#include "base/hash.h"
#include "base/utf8.h"
#include "rpc/api/hex.h"

#define START_BYTES_MAX (HR_ATTRIBUTE_VALUE_BYTES_MAX - 1 - HR_LEASE_TEXT_BYTES)

/* At most max bytes, not ending within a UTF-8 sequence. */
static struct hr_span cut(struct hr_span text, size_t max)
{
    if (text.bytes <= max) {
        return text;
    }
    text.bytes = max;
    for (int i = 0; i < 3 && ((unsigned char)text.at[text.bytes] & 0xc0) == 0x80; i++) {
        text.bytes--;
    }
    return text;
}

static size_t write_start(struct hr_span bytes, char *room)
{
    struct hr_span start = cut(bytes, START_BYTES_MAX);
    bool is_text = hr_utf8_is_valid(start) && memchr(start.at, '\0', start.bytes) == NULL;
    if (is_text) {
        memcpy(room, start.at, start.bytes);
        return start.bytes;
    }
    size_t used = 0;
    for (size_t i = 0; i < start.bytes && used + 3 <= START_BYTES_MAX; i++) {
        unsigned char byte = (unsigned char)start.at[i];
        if (byte > 0 && byte < 0x80) {
            room[used++] = (char)byte;
            continue;
        }
        room[used++] = '%';
        room[used++] = "0123456789ABCDEF"[byte >> 4];
        room[used++] = "0123456789ABCDEF"[byte & 0xf];
    }
    return used;
}

struct hr_span hr_attribute_text(struct hr_span bytes, char room[HR_ATTRIBUTE_VALUE_BYTES_MAX])
{
    /* All nodes must agree on the value, and it hides nothing: the key is no secret. */
    static const struct hr_hash_key key = {{0}};
    if (hr_attribute_value_is_valid(bytes)) {
        return bytes;
    }
    size_t used = write_start(bytes, room);
    room[used++] = '#';
    hr_hex_write(hr_keyed_hash(&key, bytes.at, bytes.bytes), room + used);
    return (struct hr_span){room, used + HR_LEASE_TEXT_BYTES};
}

struct hr_span hr_attribute_shorten(struct hr_span name, struct hr_span text, char room[HR_ATTRIBUTE_VALUE_BYTES_MAX])
{
    if (text.bytes <= HR_ATTRIBUTE_VALUE_BYTES_MAX) {
        return text;
    }
    if (hr_span_equal(name, HR_SPAN("path"))) {
        text.bytes = HR_ATTRIBUTE_VALUE_BYTES_MAX;
    }
    return hr_attribute_text(text, room);
}
