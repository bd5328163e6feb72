#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "limiter/policy/decimal.h"
#include "limiter/policy/path_key.h"
#include "node/config/limits/limits.h"
#include "node/config/limits/limits_reader.h"

#define LIST_SAMPLE_MAX 1024

static bool has(struct hr_span text, const char *part)
{
    return memmem(text.at, text.bytes, part, strlen(part)) != NULL;
}

static bool has_any(struct hr_span text, const char *const *parts)
{
    while (*parts != NULL && !has(text, *parts)) {
        parts++;
    }
    return *parts != NULL;
}

static bool is_lower_case_method(struct hr_span text)
{
    static const char *const methods[] = {"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"};
    for (size_t i = 0; i < HR_COUNT_OF(methods); i++) {
        if (text.bytes == strlen(methods[i]) && strncasecmp(text.at, methods[i], text.bytes) == 0) {
            return !hr_span_equal(text, hr_span_of(methods[i]));
        }
    }
    return false;
}

/* Single words with commas between them. A part of a longer text, as "*KHTML, like*", is not. */
static bool is_several_values(struct hr_span text)
{
    for (size_t i = 1; i < text.bytes; i++) {
        if (text.at[i] == ' ' && text.at[i - 1] != ',') {
            return false;
        }
    }
    return has(text, ",") && text.at[0] != '*';
}

/* "payments.*" is an ordinary pattern, and "auth0|42" an ordinary user. */
static bool is_regular_expression(struct hr_span text, bool is_request_line)
{
    static const char *const parts[] = {".+", "\\d", "\\w", "\\.", "\\/", "[0-9", "[a-z", "[A-Z", "[^", "(?", NULL};
    const struct hr_span after_root = {text.at + 1, text.bytes - 1};
    return text.at[0] == '^' || (text.bytes > 2 && HR_SPAN_IS(text, ".*")) || text.at[text.bytes - 1] == '$' ||
           has_any(text, parts) || (has(text, "|") && (is_request_line || has(text, "("))) ||
           (is_request_line && (text.at[0] == '~' || has(after_root, "/.*")));
}

/* A colon within brackets is part of an IPv6 address. */
static bool is_more_than_host(struct hr_span text, bool folds_case)
{
    bool is = has(text, "/") || has(text, text.at[0] == '[' ? "]:" : ":");
    for (size_t i = 0; i < text.bytes && !folds_case; i++) {
        is |= text.at[i] >= 'A' && text.at[i] <= 'Z';
    }
    return is;
}

/* A request's boolean or integer is compared as true, false or plain digits. YAML has more spellings of each. */
static const char *doubt_of_unquoted(struct hr_span text)
{
    static const char *const booleans[] = {"true", "false", "yes", "no", "on", "off"};
    char copy[24] = "", *end = NULL;
    if (text.bytes >= sizeof(copy) || hr_span_equal(text, HR_SPAN("true")) || hr_span_equal(text, HR_SPAN("false"))) {
        return NULL;
    }
    memcpy(copy, text.at, text.bytes);
    for (size_t i = 0; i < HR_COUNT_OF(booleans); i++) {
        if (strcasecmp(copy, booleans[i]) == 0) {
            return "is compared as text, so it matches no boolean; write true or false, or quote it";
        }
    }
    const char *digits = copy + (copy[0] == '-');
    (void)strtoll(copy, &end, strncmp(digits, "0x", 2) == 0 ? 16 : 10);
    bool is_whole = end > copy && end[end[0] == '.' ? 1 + strspn(end + 1, "0") : 0] == '\0';
    bool is_usual = *end == '\0' && copy[0] != '+' && (digits[0] != '0' || text.bytes == 1);
    return is_whole && !is_usual ? "is compared as text, so it matches no integer; write plain digits, or quote it"
                                 : NULL;
}

/* What is wrong with a text or a glob, to follow "a value of NAME". NULL: nothing. */
static const char *doubt_of(struct hr_span attribute, struct hr_span text, bool folds_case)
{
    static const char *const placeholders[] = {"/:", "/{", "/<", NULL};
    bool is_method = hr_span_equal(attribute, HR_SPAN("method")), is_path = hr_span_equal(attribute, HR_SPAN("path"));
    if (is_regular_expression(text, is_method || is_path)) {
        return "looks like a regular expression, but is compared as text; only * is special, and [a, b] is either";
    }
    if (is_several_values(text)) {
        return "is one text with a comma in it; for several values write [a, b]";
    }
    if (is_method && !folds_case && is_lower_case_method(text)) {
        return "is not in upper case, as gateways and middleware send it";
    }
    if (is_method && has(text, " ")) {
        return "is one text with a space in it; for several values write [a, b]";
    }
    if (hr_span_equal(attribute, HR_SPAN("host")) && is_more_than_host(text, folds_case)) {
        return "is not a name in lower case without scheme and port, as gateways and middleware send it";
    }
    if (is_path && text.at[0] != '/' && text.at[0] != '*') {
        return "does not begin with a slash, as gateways and middleware send it";
    }
    if (is_path && has_any(text, placeholders)) {
        return "has a placeholder, which is compared as text; write * in its place, as in /users/*";
    }
    return is_path && has(text, "?") ? "has a question mark, but the query is not part of path" : NULL;
}

static void note_list_of_texts(struct hr_notes *notes, const struct hr_limits_file *file, const char *subject,
                               const struct hr_list *list)
{
    const struct hr_list_report *report = &file->list_reports[list - file->policy->lists];
    if (report->texts > report->misread && !report->has_html) { /* those have notes of their own */
        hr_notes_add(notes, "%s looks for an address in the list %.*s, which has entries that are none: %" PRIu32,
                     subject, (int)list->name.bytes, list->name.at, report->texts);
    }
}

/* A list may have millions of entries, so this tries a sample. */
static void note_list_of_segments(struct hr_notes *notes, const char *subject, const struct hr_list *list)
{
    char room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    for (uint32_t i = 0; list->entry_count > 0 && i <= list->slot_mask && i < LIST_SAMPLE_MAX; i++) {
        const struct hr_span entry = hr_list_entry_near(list, i).text;
        if (entry.bytes > 0 && !hr_span_equal(entry, hr_path_key_normal(entry, false, room))) {
            hr_notes_add(notes,
                         "%s looks for a segment of a path in the list %.*s, which has entries that never match: "
                         "write 007 as 7, and decode escapes",
                         subject, (int)list->name.bytes, list->name.at);
            return;
        }
    }
}

static void note_list_of_integers(struct hr_notes *notes, const char *subject, const struct hr_list *list)
{
    char room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    for (uint32_t i = 0; list->entry_count > 0 && i <= list->slot_mask && i < LIST_SAMPLE_MAX; i++) {
        const struct hr_span entry = hr_list_entry_near(list, i).text;
        if (!hr_decimal_is_integer(entry) || !hr_span_equal(entry, hr_decimal_plain(entry, room))) {
            hr_notes_add(notes,
                         "%s looks for an integer in the list %.*s, which has entries that never match: "
                         "write plain digits, and 007 as 7",
                         subject, (int)list->name.bytes, list->name.at);
            return;
        }
    }
}

void hr_notes_add_patterns(struct hr_notes *notes, const struct hr_limits_file *file, const char *subject,
                           const struct hr_condition *condition)
{
    const struct hr_span name = condition->attribute;
    const struct hr_declared_attribute *declared = hr_policy_attribute(file->policy, name);
    bool is_ip = hr_span_equal(name, HR_SPAN("ip")) || (declared != NULL && declared->is_ip);
    const char *doubt = NULL;
    for (uint32_t i = 0; i < condition->pattern_count; i++) {
        const struct hr_pattern *pattern = &condition->patterns[i];
        const struct hr_span text = pattern->text;
        struct hr_cidr network;
        if (pattern->kind == HR_MATCH_EXACT && hr_cidr_parse(text, &network) != HR_E_INVALID) {
            hr_notes_add(notes, "%s compares with the text %.*s itself; for the addresses in it write {cidr: %.*s}",
                         subject, (int)text.bytes, text.at, (int)text.bytes, text.at);
        } else if (pattern->kind == HR_MATCH_LIST && is_ip && file->list_reports != NULL) {
            note_list_of_texts(notes, file, subject, pattern->list);
        } else if (pattern->kind == HR_MATCH_LIST && declared != NULL && declared->is_integer) {
            note_list_of_integers(notes, subject, pattern->list);
        } else if (pattern->kind == HR_MATCH_LIST && declared != NULL && declared->match.bytes > 0) {
            note_list_of_segments(notes, subject, pattern->list);
        } else if ((pattern->kind == HR_MATCH_EXACT || pattern->kind == HR_MATCH_GLOB) && text.bytes > 0 &&
                   doubt == NULL) {
            doubt = doubt_of(name, text, declared != NULL && declared->fold_case);
            if (doubt == NULL && pattern->is_unquoted) {
                doubt = doubt_of_unquoted(text);
            }
        }
    }
    if (doubt != NULL) {
        hr_notes_add(notes, "in %s, a value of %.*s %s", subject, (int)name.bytes, name.at, doubt);
    }
}
