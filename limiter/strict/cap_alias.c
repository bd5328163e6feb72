#include "limiter/strict/cap_alias.h"

#include <string.h>

#include "base/le.h"

static uint32_t position_of(const struct hr_cap_aliases *aliases, uint32_t from)
{
    uint32_t i = 0;
    while (i < aliases->count && aliases->at[i].from < from) {
        i++;
    }
    return i;
}

uint32_t hr_cap_alias_resolve(const struct hr_cap_aliases *aliases, uint32_t number)
{
    if (aliases == NULL) {
        return number;
    }
    uint32_t i = position_of(aliases, number);
    return i < aliases->count && aliases->at[i].from == number ? aliases->at[i].to : number;
}

bool hr_cap_alias_add(struct hr_cap_aliases *aliases, struct hr_cap_alias alias)
{
    uint32_t i = position_of(aliases, alias.from);
    if (alias.from == 0 || alias.to == 0 || alias.to % 2 != 0 || alias.from == alias.to || i == HR_CAP_ALIASES_MAX) {
        return false;
    }
    struct hr_cap_alias *slot = &aliases->at[i];
    if (i == aliases->count || slot->from != alias.from) {
        aliases->count += aliases->count < HR_CAP_ALIASES_MAX;
        memmove(slot + 1, slot, (aliases->count - 1 - i) * sizeof(*slot));
    } else if (alias.source != slot->source ? alias.source < slot->source : alias.to <= slot->to) {
        return false;
    }
    *slot = alias;
    return true;
}

bool hr_cap_alias_merge(struct hr_cap_aliases *aliases, struct hr_span encoded)
{
    struct hr_le_reader reader = hr_le_reader_of(encoded);
    bool has_changed = false;
    for (size_t i = 0; i < encoded.bytes / HR_CAP_ALIAS_BYTES; i++) {
        struct hr_cap_alias alias;
        alias.from = hr_le_read_u32(&reader);
        alias.to = hr_le_read_u32(&reader);
        alias.source = hr_le_read_u8(&reader);
        has_changed |= hr_cap_alias_add(aliases, alias);
    }
    return has_changed;
}

struct hr_span hr_cap_alias_encode(const struct hr_cap_aliases *aliases,
                                   uint8_t out[HR_CAP_ALIASES_MAX * HR_CAP_ALIAS_BYTES])
{
    struct hr_le_writer writer = hr_le_writer_of(out, (size_t)HR_CAP_ALIASES_MAX * HR_CAP_ALIAS_BYTES);
    for (uint32_t i = 0; i < aliases->count; i++) {
        hr_le_write_u32(&writer, aliases->at[i].from);
        hr_le_write_u32(&writer, aliases->at[i].to);
        hr_le_write_u8(&writer, aliases->at[i].source);
    }
    return (struct hr_span){(const char *)out, writer.used};
}
