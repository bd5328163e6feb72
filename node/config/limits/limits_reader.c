#include "node/config/limits/limits_reader.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "limiter/policy/amount_text.h"

#define PPM_PER_PERCENT (HR_PPM / 100)

struct hr_limits_block {
    struct hr_limits_block *next;
    max_align_t memory[];
};

void *hr_limits_take(struct hr_limits_reader *r, hr_doc_node node, size_t count, size_t item_bytes)
{
    struct hr_limits_block *block = calloc(1, sizeof(*block) + count * item_bytes);
    if (block == NULL) {
        (void)hr_limits_fault(r, node, "not enough memory for the limits");
        return NULL;
    }
    block->next = r->memory->blocks;
    r->memory->blocks = block;
    return block->memory;
}

bool hr_limits_keep_text(struct hr_limits_reader *r, hr_doc_node node, struct hr_span text, struct hr_span *ret_copy)
{
    char *copy = hr_limits_take(r, node, text.bytes + 1, 1);
    if (copy == NULL) {
        return false;
    }
    memcpy(copy, text.at, text.bytes);
    *ret_copy = (struct hr_span){copy, text.bytes};
    return true;
}

void hr_limits_memory_free(struct hr_limits_memory *memory)
{
    while (memory->blocks != NULL) {
        struct hr_limits_block *block = memory->blocks;
        memory->blocks = block->next;
        free(block);
    }
    hr_zone_list_free(&memory->zones);
    hr_geoip_files_free(&memory->databases);
}

bool hr_limits_expect_entries(struct hr_limits_reader *r, hr_doc_node node, enum hr_doc_kind kind, const char *what,
                              uint32_t max)
{
    uint32_t count = hr_doc_count(r->doc, node);
    return hr_doc_expect(r->doc, node, kind, what, r->problem) &&
           ((count >= 1 && count <= max) ||
            hr_limits_fault(r, node, "%s must have 1 to %u entries, not %u", what, max, count));
}

bool hr_limits_expect_first(struct hr_limits_reader *r, hr_doc_node parent, hr_doc_node node)
{
    struct hr_span name = hr_doc_text(r->doc, node);
    for (hr_doc_node at = hr_doc_first(r->doc, parent); at != node; at = hr_doc_next(r->doc, at)) {
        if (hr_span_equal(hr_doc_text(r->doc, at), name)) {
            return hr_limits_fault(r, node, "\"%.*s\" is given twice; first on line %u", hr_doc_shown(name), name.at,
                                   hr_doc_line(r->doc, at));
        }
    }
    return true;
}

bool hr_limits_expect_given(struct hr_limits_reader *r, hr_doc_node node, const char *what, hr_doc_node value,
                            const char *key)
{
    return value != 0 || hr_limits_fault(r, node, "%s needs \"%s\"", what, key);
}

/* --- names and texts --- */

bool hr_limits_read_name(struct hr_limits_reader *r, hr_doc_node node, const char *what, struct hr_span *ret_name)
{
    return hr_doc_scalar(r->doc, node, what, ret_name, r->problem) &&
           (hr_limit_name_is_valid(*ret_name) ||
            hr_limits_fault(r, node, "%s must be 1 to 64 of A-Z, a-z, 0-9, \"_\", \".\" and \"-\", not \"%.*s\"", what,
                            hr_doc_shown(*ret_name), ret_name->at));
}

/* In a file with signals, a misspelt one would be an ordinary attribute, which any client can send. */
bool hr_limits_read_attribute(struct hr_limits_reader *r, hr_doc_node node, struct hr_span *ret_name)
{
    if (!hr_limits_read_name(r, node, "an attribute's name", ret_name)) {
        return false;
    }
    struct hr_span signal = hr_signal_name_in(*ret_name);
    return signal.bytes == 0 || r->policy == NULL || r->policy->signal_count == 0 ||
           hr_policy_signal(r->policy, signal) != NULL ||
           hr_limits_fault(r, node, "there is no signal \"%.*s\" under signals", hr_doc_shown(signal), signal.at);
}

bool hr_limits_read_attributes(struct hr_limits_reader *r, hr_doc_node node, const char *what, uint32_t max,
                               const struct hr_span **ret_names, uint32_t *ret_count)
{
    if (node == 0) {
        return true;
    }
    bool is_single = hr_doc_kind(r->doc, node) == HR_DOC_SCALAR && !hr_doc_is_null(r->doc, node);
    if (!is_single && !hr_limits_expect_entries(r, node, HR_DOC_LIST, what, max)) {
        return false;
    }
    *ret_count = is_single ? 1 : hr_doc_count(r->doc, node);
    struct hr_span *names = hr_limits_take(r, node, *ret_count, sizeof(*names));
    *ret_names = names;
    if (names == NULL || is_single) {
        return names != NULL && hr_limits_read_attribute(r, node, names);
    }
    for (hr_doc_node item = hr_doc_first(r->doc, node); item != 0; item = hr_doc_next(r->doc, item)) {
        if (!hr_limits_read_attribute(r, item, names++) || !hr_limits_expect_first(r, node, item)) {
            return false;
        }
    }
    return true;
}

bool hr_limits_read_description(struct hr_limits_reader *r, hr_doc_node node, struct hr_span *ret_text)
{
    return node == 0 || hr_doc_is_null(r->doc, node) ||
           (hr_doc_scalar(r->doc, node, "description", ret_text, r->problem) &&
            (hr_attribute_value_is_valid(*ret_text) ||
             hr_limits_fault(r, node, "description must be at most %d bytes of UTF-8 without NUL",
                             HR_ATTRIBUTE_VALUE_BYTES_MAX)));
}

bool hr_limits_read_path(struct hr_limits_reader *r, hr_doc_node node, const char *what, const char **ret_path)
{
    struct hr_span name;
    if (!hr_doc_scalar(r->doc, node, what, &name, r->problem)) {
        return false;
    }
    if (name.bytes == 0 || memchr(name.at, '\0', name.bytes) != NULL) {
        return hr_limits_fault(r, node, "%s must be the name of a file", what);
    }
    const char *slash = strrchr(r->path, '/');
    size_t folder_bytes = name.at[0] == '/' || slash == NULL ? 0 : (size_t)(slash + 1 - r->path);
    char *path = hr_limits_take(r, node, folder_bytes + name.bytes + 1, 1);
    if (path == NULL) {
        return false;
    }
    memcpy(path, r->path, folder_bytes);
    memcpy(path + folder_bytes, name.at, name.bytes);
    *ret_path = path;
    return true;
}

/* --- words --- */

static bool is_spelling_of(struct hr_span text, const char *word)
{
    bool is = text.bytes == strlen(word);
    for (size_t i = 0; is && i < text.bytes; i++) {
        int letter = tolower((unsigned char)text.at[i]);
        is = letter == word[i] || (word[i] == '_' && (letter == '-' || letter == ' '));
    }
    return is;
}

bool hr_limits_read_word(struct hr_limits_reader *r, hr_doc_node node, const struct hr_doc_keys *words,
                         uint32_t *ret_index)
{
    if (node == 0) {
        return true;
    }
    for (uint32_t i = 0; i < words->count; i++) {
        if (is_spelling_of(hr_doc_text(r->doc, node), words->names[i])) {
            *ret_index = i;
            return true;
        }
    }
    return hr_doc_choice(r->doc, node, words, ret_index, r->problem);
}

bool hr_limits_read_bool(struct hr_limits_reader *r, hr_doc_node node, const char *what, bool *ret_value)
{
    static const char *const spellings[] = {"false", "true", "no", "yes", "off", "on"};
    if (node == 0) {
        return true;
    }
    for (size_t i = 0; i < HR_COUNT_OF(spellings); i++) {
        if (is_spelling_of(hr_doc_text(r->doc, node), spellings[i])) {
            *ret_value = i % 2 == 1;
            return true;
        }
    }
    return hr_doc_bool(r->doc, node, what, ret_value, r->problem);
}

/* --- numbers --- */

bool hr_limits_fault_of_amount(struct hr_limits_reader *r, hr_doc_node node, enum hr_err err,
                               const struct hr_amount_words *words)
{
    struct hr_span text = hr_doc_text(r->doc, node);
    const char *ambiguity = err == HR_E_INVALID ? hr_amount_ambiguity(text) : NULL;
    if (ambiguity != NULL) {
        return hr_limits_fault(r, node, "%s \"%.*s\" is ambiguous: %s", words->what, hr_doc_shown(text), text.at,
                               ambiguity);
    }
    return hr_limits_fault(r, node, "%s must be %s, not \"%.*s\"", words->what,
                           err == HR_E_RANGE ? words->range : words->form, hr_doc_shown(text), text.at);
}

bool hr_limits_read_amount(struct hr_limits_reader *r, hr_doc_node node, const char *what, struct hr_limits_range range,
                           uint64_t *ret_amount)
{
    struct hr_span text;
    char bounds[64];
    if (node == 0 || !hr_doc_scalar(r->doc, node, what, &text, r->problem)) {
        return node == 0;
    }
    enum hr_err err = hr_amount_parse_or_zero(text, ret_amount);
    if (err == HR_OK && *ret_amount >= range.min && *ret_amount <= range.max) {
        return true;
    }
    if (range.max == HR_COST_MAX) {
        (void)snprintf(bounds, sizeof(bounds), "from %" PRIu64 " to 2^53 - 1", range.min);
    } else {
        (void)snprintf(bounds, sizeof(bounds), "from %" PRIu64 " to %" PRIu64, range.min, range.max);
    }
    const struct hr_amount_words words = {
        what, range.max == HR_COST_MAX ? "a whole number, as 100, 10k or 2MiB" : "a whole number", bounds};
    return hr_limits_fault_of_amount(r, node, err == HR_OK ? HR_E_RANGE : err, &words);
}

bool hr_limits_read_duration(struct hr_limits_reader *r, hr_doc_node node, const char *what, uint64_t *ret_ns)
{
    const struct hr_amount_words words = {what, "a duration, as 500ms, 60s, 5m, 1h or 1d", "from 1ms to 366d"};
    struct hr_span text;
    if (node == 0 || !hr_doc_scalar(r->doc, node, what, &text, r->problem)) {
        return node == 0;
    }
    enum hr_err err = hr_period_parse(text, ret_ns);
    return err == HR_OK || hr_limits_fault_of_amount(r, node, err, &words);
}

bool hr_limits_read_percent(struct hr_limits_reader *r, hr_doc_node node, const char *what, uint32_t max_ppm,
                            uint32_t *ret_ppm)
{
    struct hr_span text;
    char bounds[32];
    if (node == 0 || !hr_doc_scalar(r->doc, node, what, &text, r->problem)) {
        return node == 0;
    }
    (void)snprintf(bounds, sizeof(bounds), "from 0%% to %u%%", max_ppm / PPM_PER_PERCENT);
    const struct hr_amount_words words = {what, "a percentage with at most four decimals, as 20% or 2.5%", bounds};
    enum hr_err err = hr_percent_parse_up_to(text, max_ppm, ret_ppm);
    return err == HR_OK || hr_limits_fault_of_amount(r, node, err, &words);
}

/* --- statuses --- */

/* "404", "5xx" or "timeout". */
static bool add_status(struct hr_span text, struct hr_status_set *set)
{
    uint32_t first = 0, count = 1;
    if (is_spelling_of(text, "timeout")) {
        hr_status_set_add(set, HR_STATUS_TIMEOUT);
        return true;
    }
    if (text.bytes < 1 || text.bytes > 3) {
        return false;
    }
    for (size_t i = 0; i < text.bytes; i++) {
        bool is_any = i > 0 && text.bytes == 3 && tolower((unsigned char)text.at[i]) == 'x';
        if (!is_any && (count > 1 || !isdigit((unsigned char)text.at[i]))) {
            return false;
        }
        first = first * 10 + (is_any ? 0 : (uint32_t)(text.at[i] - '0'));
        count *= is_any ? 10 : 1;
    }
    for (uint32_t i = 0; i < count; i++) {
        hr_status_set_add(set, first + i);
    }
    return true;
}

static bool read_status(struct hr_limits_reader *r, hr_doc_node node, struct hr_status_set *set)
{
    struct hr_span text;
    return hr_doc_scalar(r->doc, node, "a status", &text, r->problem) &&
           (add_status(text, set) ||
            hr_limits_fault(r, node, "a status must be 0 to 999, a class such as 5xx, or timeout, not \"%.*s\"",
                            hr_doc_shown(text), text.at));
}

bool hr_limits_read_statuses(struct hr_limits_reader *r, hr_doc_node node, const char *what,
                             struct hr_status_set *ret_set)
{
    if (node == 0) {
        return true;
    }
    *ret_set = (struct hr_status_set){0};
    if (hr_doc_kind(r->doc, node) == HR_DOC_SCALAR) {
        return read_status(r, node, ret_set);
    }
    bool is_read = hr_limits_expect_entries(r, node, HR_DOC_LIST, what, HR_STATUS_TIMEOUT + 1);
    for (hr_doc_node item = hr_doc_first(r->doc, node); is_read && item != 0; item = hr_doc_next(r->doc, item)) {
        is_read = read_status(r, item, ret_set);
    }
    return is_read;
}
