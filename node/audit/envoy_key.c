#include "node/audit/envoy_key.h"

#include <string.h>

#define PREFIX "envoy|"

static int digit_of(char character)
{
    return character >= '0' && character <= '9'   ? character - '0'
           : character >= 'A' && character <= 'F' ? character - 'A' + 10
                                                  : -1;
}

/* Undoes %XX, into `room`. */
static struct hr_span unescape(struct hr_span text, char *room)
{
    size_t bytes = 0;
    for (size_t i = 0; i < text.bytes; i++) {
        room[bytes] = text.at[i];
        if (text.at[i] == '%' && i + 2 < text.bytes && digit_of(text.at[i + 1]) >= 0 && digit_of(text.at[i + 2]) >= 0) {
            room[bytes] = (char)(digit_of(text.at[i + 1]) * 16 + digit_of(text.at[i + 2]));
            i += 2;
        }
        bytes++;
    }
    return (struct hr_span){room, bytes};
}

static void add(struct hr_envoy_key *key, struct hr_span part, char *room)
{
    const char *equals = memchr(part.at, '=', part.bytes);
    struct hr_attribute entry = {HR_SPAN("domain"), part};
    if (equals != NULL) {
        entry.name = (struct hr_span){part.at, (size_t)(equals - part.at)};
        entry.value = (struct hr_span){equals + 1, part.bytes - entry.name.bytes - 1};
    }
    entry.value = unescape(entry.value, room);
    if (hr_attribute_name_is_valid(entry.name) && hr_attribute_value_is_valid(entry.value)) {
        key->entries[key->count++] = entry;
    }
}

bool hr_envoy_key_split(struct hr_span text, struct hr_envoy_key *ret_key)
{
    size_t at = sizeof(PREFIX) - 1;
    if (text.bytes < at || text.bytes > sizeof(ret_key->texts) || memcmp(text.at, PREFIX, at) != 0) {
        return false;
    }
    ret_key->count = 0;
    while (at < text.bytes && ret_key->count < HR_ATTRIBUTES_MAX) {
        const char *bar = memchr(text.at + at, '|', text.bytes - at);
        size_t end = bar == NULL ? text.bytes : (size_t)(bar - text.at);
        add(ret_key, (struct hr_span){text.at + at, end - at}, ret_key->texts + at);
        at = end + 1;
    }
    return true;
}
