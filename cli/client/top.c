#include "cli/client/top.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "node/text/time_text.h"
#include "node/text/value_text.h"
#include "rpc/msgpack/pairs.h"
#include "rpc/msgpack/reader.h"

#define NAME_WIDTH 32

/* Reading */

static enum hr_err read_limit(struct hr_span map, struct hr_top_limit *limit)
{
    const struct hr_map_field fields[] = {
        {"name", HR_COPY_TO(limit->name)},
        {"mode", HR_COPY_TO(limit->mode)},
        {"admitted", .whole = &limit->admitted},
        {"denied", .whole = &limit->denied},
        {0},
    };
    return hr_map_read(map, fields);
}

static enum hr_err read_cap(struct hr_span map, struct hr_top_cap *cap)
{
    const struct hr_map_field fields[] = {
        {"name", HR_COPY_TO(cap->name)},       {"home", .whole = &cap->base_share},
        {"reserve", .whole = &cap->reserve},   {"hot", .whole = &cap->hot},
        {"share", .whole = &cap->share},       {"lent", .whole = &cap->lent},
        {"borrowed", .whole = &cap->borrowed}, {0},
    };
    return hr_map_read(map, fields);
}

static enum hr_err read_region(struct hr_span map, struct hr_top_region *region)
{
    region->contact_age_ms = UINT64_MAX;
    const struct hr_map_field fields[] = {
        {"name", HR_COPY_TO(region->name)},
        {"up", .flag = &region->up},
        {"removed", .flag = &region->removed},
        {"word_age_ms", .whole = &region->contact_age_ms},
        {0},
    };
    return hr_map_read(map, fields);
}

/* A value that the node withholds is written as "#". */
static void read_key_name(struct hr_span map, char text[HR_TOP_KEY_BYTES])
{
    struct hr_pairs pairs;
    struct hr_pair pair;
    bool has_value = false;
    size_t used = 0;
    enum hr_err err = hr_pairs_begin(&pairs, map);
    while (err == HR_OK && used < HR_TOP_KEY_BYTES && (err = hr_pairs_next(&pairs, &pair)) == HR_OK) {
        struct hr_span value = HR_SPAN("#");
        has_value |= hr_unpack_text(&(struct hr_unpacker){pair.value}, &value) == HR_OK;
        used += (size_t)snprintf(text + used, HR_TOP_KEY_BYTES - used, "%s%.*s=%.*s", used > 0 ? " " : "",
                                 (int)pair.key.bytes, pair.key.at, (int)value.bytes, value.at);
    }
    if (!has_value) {
        text[0] = '\0';
    }
}

static enum hr_err read_key(struct hr_span map, struct hr_top_key *key)
{
    struct hr_span name = HR_SPAN("");
    const struct hr_map_field fields[] = {
        {"counter", HR_COPY_TO(key->counter)},
        {"limit", HR_COPY_TO(key->limit)},
        {"count", .whole = &key->count},
        {"error", .whole = &key->error},
        {"denied", .whole = &key->denied},
        {"key", .value = &name},
        {"reason", HR_COPY_TO(key->reason)},
        {"age_ms", .whole = &key->age_ms},
        {"used", .whole = &key->used},
        {"amount", .whole = &key->amount},
        {0},
    };
    enum hr_err err = hr_map_read(map, fields);
    read_key_name(name, key->key);
    return err;
}

static enum hr_err read_keys(struct hr_items items, uint32_t count_max, struct hr_top_key *keys, uint32_t *count)
{
    struct hr_span row;
    enum hr_err err = HR_OK;
    for (*count = 0; err == HR_OK && *count < count_max && hr_items_next(&items, &row);) {
        err = read_key(row, &keys[(*count)++]);
    }
    return err;
}

/* `caps` is nil on a node that knows no other region. */
static enum hr_err read_caps(struct hr_span caps, struct hr_top_sample *sample)
{
    struct hr_items limits = {0}, regions = {0};
    struct hr_span row;
    const struct hr_map_field fields[] = {
        {"limits", .items = &limits, .is_strict = true},
        {"regions", .items = &regions, .is_strict = true},
        {0},
    };
    enum hr_err err = caps.bytes > 0 ? hr_map_read(caps, fields) : HR_OK;
    for (sample->cap_count = 0;
         err == HR_OK && sample->cap_count < HR_TOP_LIMITS_MAX && hr_items_next(&limits, &row);) {
        err = read_cap(row, &sample->caps[sample->cap_count++]);
    }
    for (sample->region_count = 0;
         err == HR_OK && sample->region_count < HR_TOP_REGIONS_MAX && hr_items_next(&regions, &row);) {
        err = read_region(row, &sample->regions[sample->region_count++]);
    }
    return err;
}

enum hr_err hr_top_read_status(struct hr_span answer, struct hr_top_sample *sample)
{
    struct hr_items limits = {0};
    struct hr_span row, caps = {0};
    const struct hr_map_field fields[] = {
        {"node", HR_COPY_TO(sample->node)},
        {"region", HR_COPY_TO(sample->region)},
        {"version", HR_COPY_TO(sample->version)},
        {"uptime_ms", .whole = &sample->uptime_ms},
        {"decisions", .whole = &sample->decisions},
        {"denied", .whole = &sample->denied},
        {"counters", .whole = &sample->counters},
        {"counters_max", .whole = &sample->counters_max},
        {"leases", .whole = &sample->leases},
        {"leases_max", .whole = &sample->leases_max},
        {"connections", .whole = &sample->connections},
        {"caps", .value = &caps},
        {"by_limit", .items = &limits, .is_strict = true},
        {0},
    };
    enum hr_err err = hr_map_read(answer, fields);
    for (sample->limit_count = 0;
         err == HR_OK && sample->limit_count < HR_TOP_LIMITS_MAX && hr_items_next(&limits, &row);) {
        err = read_limit(row, &sample->limits[sample->limit_count++]);
    }
    return err == HR_OK ? read_caps(caps, sample) : err;
}

enum hr_err hr_top_read_hot_keys(struct hr_span answer, struct hr_top_sample *sample)
{
    struct hr_items keys = {0}, denied = {0}, near = {0};
    const struct hr_map_field fields[] = {
        {"keys", .items = &keys, .is_strict = true}, {"denied", .items = &denied}, {"near_quota", .items = &near}, {0}};
    enum hr_err err = hr_map_read(answer, fields);
    if (err == HR_OK) {
        err = read_keys(keys, HR_TOP_KEYS_MAX, sample->keys, &sample->key_count);
    }
    if (err == HR_OK) {
        err = read_keys(denied, HR_TOP_LISTED_MAX, sample->denied_keys, &sample->denied_count);
    }
    return err == HR_OK ? read_keys(near, HR_TOP_LISTED_MAX, sample->near_keys, &sample->near_count) : err;
}

/* Printing */

/* How a limit moved. */
struct moved {
    const struct hr_top_limit *limit;
    uint64_t admitted, denied; /* a second */
};

/* Each second. A node that was started anew counts from 0. */
static uint64_t rate(uint64_t before, uint64_t now, uint64_t elapsed_ms)
{
    uint64_t moved = now >= before ? now - before : now;
    return elapsed_ms == 0 ? 0 : moved / elapsed_ms * 1000 + moved % elapsed_ms * 1000 / elapsed_ms;
}

static const struct hr_top_limit *find_limit(const struct hr_top_sample *sample, const char *name)
{
    static const struct hr_top_limit none;
    for (uint32_t i = 0; sample != NULL && i < sample->limit_count; i++) {
        if (strcmp(sample->limits[i].name, name) == 0) {
            return &sample->limits[i];
        }
    }
    return &none;
}

/* The busiest first; among the equally busy, in the order of their names. */
static int compare_moved(const void *a, const void *b)
{
    const struct moved *one = a, *other = b;
    uint64_t one_sum = one->admitted + one->denied, other_sum = other->admitted + other->denied;
    if (one_sum != other_sum) {
        return one_sum > other_sum ? -1 : 1;
    }
    return strcmp(one->limit->name, other->limit->name);
}

static void print_limits(FILE *out, const struct hr_top_sample *before, const struct hr_top_sample *now,
                         uint64_t elapsed_ms, uint32_t rows_max)
{
    struct moved moved[HR_TOP_LIMITS_MAX] = {{NULL, 0, 0}};
    int width = (int)sizeof("limit") - 1;
    for (uint32_t i = 0; i < now->limit_count; i++) {
        const struct hr_top_limit *limit = &now->limits[i], *was = find_limit(before, limit->name);
        moved[i] = (struct moved){limit, rate(was->admitted, limit->admitted, elapsed_ms),
                                  rate(was->denied, limit->denied, elapsed_ms)};
        width = hr_max(width, (int)strlen(limit->name));
    }
    qsort(moved, now->limit_count, sizeof(moved[0]), compare_moved);
    (void)fprintf(out, "\n%-*s  %-7s  %12s  %12s\n", width, "limit", "mode", "admitted/s", "denied/s");
    for (uint32_t i = 0; i < now->limit_count && i < rows_max; i++) {
        (void)fprintf(out, "%-*s  %-7s  %12" PRIu64 "  %12" PRIu64 "\n", width, moved[i].limit->name,
                      moved[i].limit->mode, moved[i].admitted, moved[i].denied);
    }
}

static void print_region(FILE *out, const struct hr_top_region *region)
{
    char age[HR_WAIT_TEXT_BYTES];
    if (region->contact_age_ms == UINT64_MAX) {
        (void)fprintf(out, "   %s never heard", region->name);
    } else {
        hr_wait_text(region->contact_age_ms < INT64_MAX ? (int64_t)region->contact_age_ms : INT64_MAX, age);
        (void)fprintf(out, "   %s heard %s ago", region->name, age);
    }
    (void)fputs(region->removed ? ", removed" : !region->up ? ", not in touch" : "", out);
}

/* A counter that nothing goes on with has its base share, and needs no detail. */
static void print_caps(FILE *out, const struct hr_top_sample *now, uint32_t rows_max)
{
    int width = (int)sizeof("global limit") - 1;
    uint64_t hot = 0;
    if (now->cap_count == 0) {
        return;
    }
    for (uint32_t i = 0; i < now->cap_count; i++) {
        hot += now->caps[i].hot;
        width = hr_max(width, (int)strlen(now->caps[i].name));
    }
    (void)fprintf(out, "\n%-*s  %10s  %10s  %8s  %10s  %10s  %10s\n", width, "global limit", "base share", "reserve",
                  "hot", "share", "lent", "borrowed");
    for (uint32_t i = 0; i < now->cap_count && i < rows_max; i++) {
        const struct hr_top_cap *cap = &now->caps[i];
        (void)fprintf(out,
                      "%-*s  %10" PRIu64 "  %10" PRIu64 "  %8" PRIu64 "  %10" PRIu64 "  %10" PRIu64 "  %10" PRIu64 "\n",
                      width, cap->name, cap->base_share, cap->reserve, cap->hot, cap->share, cap->lent, cap->borrowed);
    }
    if (hot == 0) { /* regions speak to each other only about these, so silence says nothing */
        (void)fputs("other regions:   no traffic, no global counter is in use here\n", out);
        return;
    }
    (void)fputs("other regions:", out);
    for (uint32_t i = 0; i < now->region_count; i++) {
        print_region(out, &now->regions[i]);
    }
    (void)fputs("\n", out);
}

/* Begins a row with the key's name, or else its hash. A name that is wider than the column gets a line of its own. */
static void print_name(FILE *out, const struct hr_top_key *key)
{
    const struct hr_span name = hr_span_of(key->key[0] != '\0' ? key->key : key->counter);
    int width = 0;
    for (size_t i = 0; i < name.bytes; i++) {
        width += (name.at[i] & 0xc0) != 0x80;
    }
    hr_text_print(out, name);
    (void)fprintf(out, "%s%*s", width > NAME_WIDTH ? "\n" : "", width > NAME_WIDTH ? NAME_WIDTH : NAME_WIDTH - width,
                  "");
}

static void print_keys(FILE *out, const struct hr_top_sample *now, uint32_t rows_max)
{
    (void)fprintf(out, "\n%-32s  %10s  %10s  %8s  %s\n", "counter (sampled)", "count", "denied", "too high", "limit");
    for (uint32_t i = 0; i < now->key_count && i < rows_max; i++) {
        const struct hr_top_key *key = &now->keys[i];
        print_name(out, key);
        (void)fprintf(out, "  %10" PRIu64 "  %10" PRIu64 "  %8" PRIu64 "  %s\n", key->count, key->denied, key->error,
                      key->limit);
    }
}

static void print_lately(FILE *out, const struct hr_top_sample *now, uint32_t rows_max)
{
    if (now->denied_count > 0) {
        (void)fprintf(out, "\n%-32s  %10s  %10s  %8s  %s\n", "lately denied (sampled)", "denied", "reason", "ago",
                      "by");
    }
    for (uint32_t i = 0; i < now->denied_count && i < rows_max; i++) {
        const struct hr_top_key *key = &now->denied_keys[i];
        print_name(out, key);
        (void)fprintf(out, "  %10" PRIu64 "  %10s  %7" PRIu64 "s  %s\n", key->denied, key->reason, key->age_ms / 1000,
                      key->limit);
    }
    if (now->near_count > 0) {
        (void)fprintf(out, "\n%-32s  %10s  %10s  %8s  %s\n", "near a quota (sampled)", "used", "of", "ago", "limit");
    }
    for (uint32_t i = 0; i < now->near_count && i < rows_max; i++) {
        const struct hr_top_key *key = &now->near_keys[i];
        print_name(out, key);
        (void)fprintf(out, "  %10" PRIu64 "  %10" PRIu64 "  %7" PRIu64 "s  %s\n", key->used, key->amount,
                      key->age_ms / 1000, key->limit);
    }
}

void hr_top_print(FILE *out, const struct hr_top_sample *before, const struct hr_top_sample *now, uint32_t rows_max)
{
    char uptime[HR_WAIT_TEXT_BYTES];
    uint64_t elapsed_ms = before != NULL ? (uint64_t)(now->at_ms - before->at_ms) : now->uptime_ms;
    hr_wait_text(now->uptime_ms < INT64_MAX ? (int64_t)now->uptime_ms : INT64_MAX, uptime);
    (void)fprintf(out, "%s in %s, headroom %s, up %s\n", now->node, now->region, now->version, uptime);
    (void)fprintf(out, "decisions/s %" PRIu64 "   denied/s %" PRIu64 "   connections %" PRIu64 "\n",
                  rate(before != NULL ? before->decisions : 0, now->decisions, elapsed_ms),
                  rate(before != NULL ? before->denied : 0, now->denied, elapsed_ms), now->connections);
    (void)fprintf(out, "counters %" PRIu64 " of %" PRIu64 "   leases %" PRIu64 " of %" PRIu64 "\n", now->counters,
                  now->counters_max, now->leases, now->leases_max);
    print_limits(out, before, now, elapsed_ms, rows_max);
    print_caps(out, now, rows_max);
    print_keys(out, now, rows_max);
    print_lately(out, now, rows_max);
}
