#include <inttypes.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "cli/replay/replay.h"
#include "node/text/json_stream.h"
#include "node/text/value_text.h"

/* The new denials of one key by one limit or rule. */
struct record {
    struct hr_span name;
    bool is_rule;
    uint32_t key_count;
    struct hr_attribute *key; /* behind the record, and its values behind it */
    uint64_t denied, first_line;
};

struct hr_diff {
    uint64_t requests, newly_denied, newly_allowed, still_denied;
    uint64_t unlisted; /* new denials of keys beyond keys_max */
    uint32_t keys_max, count, room;
    struct record **records;
    void *tree; /* of the same records, for tsearch */
};

static void add_to_key(struct hr_denier *denier, struct hr_span name, const struct hr_span *value)
{
    if (value != NULL && denier->key_count < HR_ATTRIBUTES_MAX) {
        denier->key[denier->key_count++] = (struct hr_attribute){name, *value};
    }
}

void hr_denier_find(const struct hr_decision *decision, const struct hr_staged *staged, struct hr_denier *ret_denier)
{
    ret_denier->name = hr_decision_decider(decision);
    ret_denier->is_rule = decision->reason == HR_REASON_RULE;
    ret_denier->key_count = 0;
    if (!ret_denier->is_rule) {
        for (uint32_t i = 0; i < decision->decided_by->key_count; i++) {
            const struct hr_span name = decision->decided_by->key[i];
            add_to_key(ret_denier, name, hr_staged_key_of(staged, decision->decided_by, name));
        }
    } else if (staged->rule != NULL) {
        for (uint32_t i = 0; i < staged->rule->when.count; i++) {
            const struct hr_span name = staged->rule->when.conditions[i].attribute;
            add_to_key(ret_denier, name, hr_staged_key(staged, name));
        }
    }
}

struct hr_diff *hr_diff_new(uint32_t keys_max)
{
    struct hr_diff *diff = calloc(1, sizeof(*diff));
    if (diff != NULL) {
        diff->keys_max = keys_max;
    }
    return diff;
}

void hr_diff_free(struct hr_diff *diff)
{
    if (diff != NULL) {
        tdestroy(diff->tree, free);
        free(diff->records);
        free(diff);
    }
}

static int compare_spans(struct hr_span a, struct hr_span b)
{
    size_t common = a.bytes < b.bytes ? a.bytes : b.bytes;
    int order = common > 0 ? memcmp(a.at, b.at, common) : 0;
    return order != 0 ? order : (a.bytes > b.bytes) - (a.bytes < b.bytes);
}

static int compare_deniers(const struct record *a, const struct record *b)
{
    return a->is_rule != b->is_rule ? b->is_rule - a->is_rule : compare_spans(a->name, b->name);
}

static int compare_keys(const void *left, const void *right)
{
    const struct record *a = left, *b = right;
    int order = compare_deniers(a, b);
    for (uint32_t i = 0; order == 0 && i < a->key_count && i < b->key_count; i++) {
        order = compare_spans(a->key[i].name, b->key[i].name);
        if (order == 0) {
            order = compare_spans(a->key[i].value, b->key[i].value);
        }
    }
    return order != 0 ? order : (a->key_count > b->key_count) - (a->key_count < b->key_count);
}

static struct record *copy_record(const struct record *from)
{
    size_t bytes = sizeof(*from) + from->key_count * sizeof(from->key[0]);
    for (uint32_t i = 0; i < from->key_count; i++) {
        bytes += from->key[i].value.bytes;
    }
    struct record *record = malloc(bytes);
    if (record == NULL) {
        return NULL;
    }
    *record = *from;
    record->key = (struct hr_attribute *)(record + 1);
    char *text = (char *)(record->key + record->key_count);
    for (uint32_t i = 0; i < from->key_count; i++) {
        struct hr_span value = from->key[i].value;
        record->key[i] = (struct hr_attribute){from->key[i].name, {text, value.bytes}};
        if (value.bytes > 0) {
            text = mempcpy(text, value.at, value.bytes);
        }
    }
    return record;
}

static bool add_record(struct hr_diff *diff, const struct record *from)
{
    if (diff->count == diff->room) {
        uint32_t room = diff->room > 0 ? diff->room * 2 : 64;
        struct record **records = realloc(diff->records, room * sizeof(struct record *));
        if (records == NULL) {
            return false;
        }
        diff->records = records;
        diff->room = room;
    }
    struct record *record = copy_record(from);
    if (record == NULL || tsearch(record, &diff->tree, compare_keys) == NULL) {
        free(record);
        return false;
    }
    diff->records[diff->count++] = record;
    return true;
}

static bool count_new_denial(struct hr_diff *diff, const struct hr_denier *denier, uint64_t line)
{
    struct hr_attribute key[HR_ATTRIBUTES_MAX];
    memcpy(key, denier->key, denier->key_count * sizeof(key[0]));
    const struct record wanted = {denier->name, denier->is_rule, denier->key_count, key, 1, line};
    struct record **found = tfind(&wanted, &diff->tree, compare_keys);
    diff->newly_denied++;
    if (found != NULL) {
        (*found)->denied++;
    } else if (diff->count == diff->keys_max) {
        diff->unlisted++;
    } else {
        return add_record(diff, &wanted);
    }
    return true;
}

bool hr_diff_count(struct hr_diff *diff, bool was_allowed, const struct hr_denier *denier, uint64_t line)
{
    diff->requests++;
    if (was_allowed) {
        return denier == NULL || count_new_denial(diff, denier, line);
    }
    diff->newly_allowed += denier == NULL;
    diff->still_denied += denier != NULL;
    return true;
}

static int compare_rows(const void *left, const void *right)
{
    const struct record *a = *(struct record *const *)left, *b = *(struct record *const *)right;
    int order = compare_deniers(a, b);
    if (order == 0) {
        order = (a->denied < b->denied) - (a->denied > b->denied);
    }
    return order != 0 ? order : compare_keys(a, b);
}

static void sort_rows(struct hr_diff *diff)
{
    if (diff->count > 0) {
        qsort(diff->records, diff->count, sizeof(struct record *), compare_rows);
    }
}

static const char *rule_suffix(const struct record *record)
{
    return record->is_rule ? " (rule)" : "";
}

static int name_width(const struct record *record)
{
    return (int)(record->name.bytes + strlen(rule_suffix(record)));
}

static void print_row(const struct record *record, int width, FILE *out)
{
    (void)fprintf(out, "%.*s%s%*s  %12" PRIu64 "  %10" PRIu64 " ", (int)record->name.bytes, record->name.at,
                  rule_suffix(record), width - name_width(record), "", record->denied, record->first_line);
    for (uint32_t i = 0; i < record->key_count; i++) {
        (void)fprintf(out, " %.*s=", (int)record->key[i].name.bytes, record->key[i].name.at);
        hr_text_print(out, record->key[i].value);
    }
    (void)fputs(record->key_count == 0 ? " (all requests)\n" : "\n", out);
}

void hr_diff_print(struct hr_diff *diff, FILE *out)
{
    int width = sizeof("limit") - 1;
    sort_rows(diff);
    for (uint32_t i = 0; i < diff->count; i++) {
        width = hr_max(width, name_width(diff->records[i]));
    }
    if (diff->count > 0) {
        (void)fprintf(out, "%-*s  newly denied  first line  key\n", width, "limit");
    }
    for (uint32_t i = 0; i < diff->count; i++) {
        print_row(diff->records[i], width, out);
    }
    if (diff->unlisted > 0) {
        (void)fprintf(out, "%" PRIu64 " new denials of further keys are not listed: raise --counters\n",
                      diff->unlisted);
    }
    (void)fprintf(
        out, "%" PRIu64 " requests: %" PRIu64 " newly denied, %" PRIu64 " newly allowed, %" PRIu64 " denied by both\n",
        diff->requests, diff->newly_denied, diff->newly_allowed, diff->still_denied);
}

static void put_row(struct hr_json *json, const struct record *record)
{
    hr_json_begin_object(json);
    hr_json_text(json, record->is_rule ? "rule" : "limit", record->name);
    hr_json_begin_object_at(json, "key");
    for (uint32_t i = 0; i < record->key_count; i++) {
        hr_json_key(json, record->key[i].name);
        hr_json_text(json, NULL, record->key[i].value);
    }
    hr_json_end_object(json);
    hr_json_whole(json, "denied", record->denied);
    hr_json_whole(json, "first_line", record->first_line);
    hr_json_end_object(json);
}

void hr_diff_print_json(struct hr_diff *diff, FILE *out)
{
    sort_rows(diff);
    struct hr_json json = hr_json_stream(out);
    hr_json_begin_object(&json);
    hr_json_whole(&json, "requests", diff->requests);
    hr_json_whole(&json, "newly_denied", diff->newly_denied);
    hr_json_whole(&json, "newly_allowed", diff->newly_allowed);
    hr_json_whole(&json, "denied_by_both", diff->still_denied);
    hr_json_whole(&json, "unlisted", diff->unlisted);
    hr_json_begin_array_at(&json, "keys");
    for (uint32_t i = 0; i < diff->count; i++) {
        put_row(&json, diff->records[i]);
    }
    hr_json_end_array(&json);
    hr_json_end_object(&json);
    hr_json_end_line(&json);
}
