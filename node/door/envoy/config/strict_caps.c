#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "node/door/envoy/config/config.h"
#include "node/door/envoy/envoy.h"
#include "rpc/api/hex.h"

#define HASH_DIGITS 16
#define MONDAY_SHIFT_DAYS 4
#define WORDS_BYTES_MAX (HR_LIMIT_NAME_BYTES_MAX - 1 - HASH_DIGITS)

bool hr_envoy_is_strict(const struct hr_envoy_limit *limit)
{
    return limit->placement.scope == HR_SCOPE_GLOBAL && limit->placement.cap == HR_CAP_STRICT &&
           limit->rate.unit != HR_ENVOY_NO_UNIT && limit->rate.requests > 0;
}

/* Appends the letters and digits of a text, and one hyphen after each run of them. */
static size_t append_words(char *name, size_t used, struct hr_span text)
{
    hr_assert(used > 0);
    for (size_t i = 0; i <= text.bytes && used < WORDS_BYTES_MAX; i++) {
        unsigned char byte = i < text.bytes ? (unsigned char)text.at[i] : '-';
        if (byte < 0x80 && isalnum(byte)) {
            name[used++] = (char)tolower(byte);
        } else if (name[used - 1] != '-') {
            name[used++] = '-';
        }
    }
    return used;
}

struct hr_span hr_envoy_cap_name(const struct hr_envoy_node *node, char room[HR_LIMIT_NAME_BYTES_MAX])
{
    static const char prefix[] = {'e', 'n', 'v', 'o', 'y', '-'};
    const struct hr_envoy_node *path[HR_ENVOY_DEPTH_MAX + 1];
    uint32_t count = hr_envoy_node_path(node, path);
    struct hr_id128 hash = {0, 0};
    size_t used = sizeof(prefix);
    memcpy(room, prefix, used);
    for (uint32_t i = 0; i < count; i++) {
        used = append_words(room, append_words(room, used, path[i]->key), path[i]->value);
        hash = hr_envoy_hash_more(hr_envoy_hash_more(hash, path[i]->key), path[i]->value);
    }
    if (room[used - 1] != '-') {
        room[used++] = '-';
    }
    char digits[HR_LEASE_TEXT_BYTES];
    hr_hex_write(hash, digits);
    memcpy(room + used, digits, HASH_DIGITS);
    return (struct hr_span){room, used + HASH_DIGITS};
}

static void write_numbers(FILE *out, struct hr_envoy_rate rate, struct hr_envoy_calendar calendar)
{
    if (hr_envoy_is_on_calendar(rate, calendar)) {
        (void)fprintf(out, "quota: %" PRIu32 "/%s", rate.requests, rate.unit == HR_ENVOY_MONTH ? "month" : "week");
    } else {
        (void)fprintf(out, "algorithm: fixed_window, rate: %" PRIu32 "/%" PRIu64 "s", rate.requests,
                      hr_envoy_window_s(rate));
    }
}

/* A quota's week starts on Monday, and a fixed window's on Thursday. */
static bool has_other_week(const struct hr_envoy_tree *tree)
{
    for (const struct hr_envoy_node *node = tree->first; node != NULL; node = node->next) {
        if (node->limit != NULL && hr_envoy_is_strict(node->limit) && node->limit->rate.unit == HR_ENVOY_WEEK &&
            hr_envoy_is_on_calendar(node->limit->rate, tree->calendar)) {
            return tree->calendar.week_shift_days != MONDAY_SHIFT_DAYS;
        }
    }
    return false;
}

static void write_limit(FILE *out, const struct hr_envoy_node *node, struct hr_envoy_calendar calendar)
{
    static const char *const durabilities[] = {
        [HR_PERIODIC] = "periodic", [HR_MEMORY] = "memory", [HR_RESERVED] = "reserved"};
    const struct hr_envoy_limit *limit = node->limit;
    char room[HR_LIMIT_NAME_BYTES_MAX];
    struct hr_span name = hr_envoy_cap_name(node, room);
    (void)fprintf(out,
                  "{name: %.*s, key: [" HR_ENVOY_KEY_ATTRIBUTE "], when: {" HR_ENVOY_CAP_ATTRIBUTE ": %.*s}, "
                  "scope: global, ",
                  (int)name.bytes, name.at, (int)name.bytes, name.at);
    if (limit->placement.has_durability) {
        (void)fprintf(out, "durability: %s, ", durabilities[limit->placement.durability]);
    }
    write_numbers(out, limit->rate, calendar);
    (void)fputs("},\n", out);
}

/* Through the limits file's own reader, so that they get its defaults and its checks. */
struct hr_limits_file *hr_envoy_strict_caps(const struct hr_envoy_tree *tree, const char *path,
                                            struct hr_problem *ret_problem)
{
    if (has_other_week(tree)) {
        (void)hr_problem_set(ret_problem, path,
                             "the week of a strict cap starts on Monday or Thursday; change WEEK_RATE_LIMIT_RESET_DAY, "
                             "or add cap: loose");
        return NULL;
    }
    char *text = NULL;
    size_t bytes = 0;
    FILE *out = open_memstream(&text, &bytes);
    bool is_written = out != NULL;
    if (is_written) {
        (void)fputs("limits: [\n", out);
        for (const struct hr_envoy_node *node = tree->first; node != NULL; node = node->next) {
            if (node->limit != NULL && hr_envoy_is_strict(node->limit)) {
                write_limit(out, node, tree->calendar);
            }
        }
        (void)fputs("]\n", out);
        is_written = ferror(out) == 0;
        is_written = fclose(out) == 0 && is_written;
    }
    struct hr_limits_file *file = NULL;
    if (is_written) {
        file = hr_limits_file_parse((struct hr_span){text, bytes}, path, ret_problem);
    } else {
        hr_problem_what(ret_problem, "not enough memory for the strict caps");
    }
    if (file == NULL) {
        hr_problem_where(ret_problem, "%s", path);
    }
    free(text);
    return file;
}
