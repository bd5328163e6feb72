/* Matching: see query.h. Most lines are ruled out by their bytes, and only the rest is parsed. */
#include <jansson.h>
#include <string.h>

#include "node/audit/entry.h"
#include "node/audit/query.h"

#define TIME_AT (sizeof(HR_ENTRY_START) - 1)
#define TIME_BYTES (HR_INSTANT_TEXT_BYTES - 1)

static bool contains(struct hr_span line, const char *text)
{
    return memmem(line.at, line.bytes, text, strlen(text)) != NULL;
}

static bool is_event(struct hr_span line, struct hr_span field)
{
    size_t at = TIME_AT + TIME_BYTES + 2;
    return line.bytes >= at + field.bytes && memcmp(line.at + at, field.at, field.bytes) == 0;
}

static bool is_in_time(const struct hr_query *query, struct hr_span line, bool is_loss)
{
    if (memcmp(line.at + TIME_AT, query->since_text, TIME_BYTES) < 0) {
        return false;
    }
    /* A loss is reported after the time that it concerns. */
    static const char key[] = "\"since\":\"";
    const char *since = is_loss ? memmem(line.at, line.bytes - TIME_BYTES, key, sizeof(key) - 1) : NULL;
    return memcmp(since != NULL ? since + sizeof(key) - 1 : line.at + TIME_AT, query->until_text, TIME_BYTES) <= 0;
}

static bool has_hash(struct hr_span line, const struct hr_query_term *term)
{
    return contains(line, term->normalised.hash) || contains(line, term->given.hash);
}

/* A value in clear is there as it is, unless the line has escapes. */
static bool may_have(struct hr_span line, const struct hr_query_term *term)
{
    return has_hash(line, term) || contains(line, term->normalised.clear) || contains(line, term->given.clear) ||
           contains(line, "\\");
}

static bool is_value(const char *text, const struct hr_query_value *value)
{
    return text != NULL && (strcmp(text, value->hash) == 0 || strcmp(text, value->clear) == 0);
}

static bool has_attribute(const json_t *entry, const struct hr_query_term *term)
{
    const char *text = json_string_value(json_object_get(json_object_get(entry, "attributes"), term->name));
    return is_value(text, &term->normalised) || is_value(text, &term->given);
}

static bool is_of_kind(enum hr_query_kind kind, struct hr_span line)
{
    /* Quotes within texts are escaped, so these can only be fields. A shadow limit's denial counts as both. */
    switch (kind) {
    case HR_QUERY_DENIED:
        return contains(line, "\"allowed\":false");
    case HR_QUERY_ADMITTED:
        return contains(line, "\"allowed\":true,\"reason\"");
    case HR_QUERY_CHANGES:
        return is_event(line, HR_SPAN("\"event\":\"change\""));
    case HR_QUERY_THRESHOLDS:
        return is_event(line, HR_SPAN("\"event\":\"threshold\""));
    case HR_QUERY_ALL:
        break;
    }
    return true;
}

static bool may_match(const struct hr_query *query, struct hr_span line, bool is_change)
{
    uint32_t found = 0;
    for (uint32_t i = 0; i < query->term_count; i++) {
        found += may_have(line, &query->terms[i]);
    }
    return (found == query->term_count || (is_change && found > 0)) && is_of_kind(query->kind, line);
}

static bool has_terms(const struct hr_query *query, struct hr_span line, const json_t *entry, bool is_change)
{
    bool has_all = true, names_one = false;
    for (uint32_t i = 0; i < query->term_count; i++) {
        has_all &= has_attribute(entry, &query->terms[i]);
        names_one |= is_change && has_hash(line, &query->terms[i]);
    }
    return has_all || names_one;
}

struct hr_span hr_entry_time(struct hr_span line)
{
    bool is_entry = line.bytes >= TIME_AT + TIME_BYTES && memcmp(line.at, HR_ENTRY_START, TIME_AT) == 0;
    return is_entry ? (struct hr_span){line.at + TIME_AT, TIME_BYTES} : HR_SPAN("");
}

bool hr_query_matches(const struct hr_query *query, struct hr_span line)
{
    if (hr_entry_time(line).bytes == 0) {
        return false;
    }
    bool is_loss = is_event(line, HR_SPAN("\"event\":\"lost\""));
    bool is_change = is_event(line, HR_SPAN("\"event\":\"change\""));
    if (!is_in_time(query, line, is_loss) || (!is_loss && !may_match(query, line, is_change))) {
        return false;
    }
    json_t *entry = json_loadb(line.at, line.bytes, JSON_DECODE_INT_AS_REAL, NULL);
    bool matches = entry != NULL && (is_loss || has_terms(query, line, entry, is_change));
    json_decref(entry);
    return matches;
}
