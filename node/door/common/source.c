#include <strings.h>

#include "node/door/common/common.h"

/* A name or value that is being decoded. */
struct encoded {
    struct hr_span left;
    enum { LITERAL, FORM, COOKIE, QUOTED_COOKIE } style;
};

static struct encoded encoded_of(const struct hr_mapping *mapping, struct hr_span text)
{
    if (mapping->kind != HR_SOURCE_COOKIE) {
        return (struct encoded){text, mapping->kind == HR_SOURCE_QUERY ? FORM : LITERAL};
    }
    bool is_quoted = text.bytes >= 2 && text.at[0] == '"' && text.at[text.bytes - 1] == '"';
    return is_quoted ? (struct encoded){{text.at + 1, text.bytes - 2}, QUOTED_COOKIE} : (struct encoded){text, COOKIE};
}

/* Without its first bytes, or empty if it has no more. */
static struct hr_span after(struct hr_span text, size_t bytes)
{
    return bytes < text.bytes ? (struct hr_span){text.at + bytes, text.bytes - bytes} : HR_SPAN("");
}

static bool is_between(char c, char low, char high)
{
    return c >= low && c <= high;
}

/* Python's frameworks read backslash escapes in a quoted cookie, and those of Node.js, PHP and Ruby percent escapes. */
static char take(struct encoded *text)
{
    const char *at = text->left.at;
    if (text->style == QUOTED_COOKIE && at[0] == '\\' && text->left.bytes >= 2) {
        bool is_octal = text->left.bytes >= 4 && is_between(at[1], '0', '3') && is_between(at[2], '0', '7') &&
                        is_between(at[3], '0', '7');
        text->left = after(text->left, is_octal ? 4 : 2);
        return is_octal ? (char)((at[1] - '0') * 64 + (at[2] - '0') * 8 + (at[3] - '0')) : at[1];
    }
    if (text->style == LITERAL || (text->style == FORM && at[0] == '+')) {
        text->left = after(text->left, 1);
        return text->style == LITERAL ? at[0] : ' ';
    }
    return hr_http_take(&text->left);
}

static bool are_equal(struct encoded a, struct encoded b)
{
    while (a.left.bytes > 0 && b.left.bytes > 0) {
        if (take(&a) != take(&b)) {
            return false;
        }
    }
    return a.left.bytes == b.left.bytes;
}

static bool keep(const struct hr_mapping *mapping, struct hr_span found, struct hr_span *value)
{
    const struct encoded text = encoded_of(mapping, found);
    if (text.left.bytes > 0 && value->bytes == 0) {
        *value = found;
        return true;
    }
    return text.left.bytes == 0 || are_equal(text, encoded_of(mapping, *value));
}

static bool find_pairs(const struct hr_mapping *mapping, struct hr_span text, struct hr_span *value)
{
    const bool is_query = mapping->kind == HR_SOURCE_QUERY;
    const struct encoded wanted = {{mapping->name, mapping->name_bytes}, LITERAL};
    while (text.bytes > 0) {
        const struct hr_span pair = hr_http_before(text, is_query ? '&' : ';');
        const struct hr_span name = hr_http_before(pair, '='), found = after(pair, name.bytes + 1);
        const struct encoded given = {is_query ? name : hr_http_trim(name), is_query ? FORM : LITERAL};
        if (are_equal(given, wanted) && !keep(mapping, is_query ? found : hr_http_trim(found), value)) {
            return false;
        }
        text = after(text, pair.bytes + 1);
    }
    return true;
}

bool hr_http_source_find(const struct hr_mapping *mapping, struct hr_span text, struct hr_span *value)
{
    const struct hr_span scheme = HR_SPAN("Bearer");
    if (mapping->kind == HR_SOURCE_BEARER) {
        bool is_bearer = text.bytes > scheme.bytes && strncasecmp(text.at, scheme.at, scheme.bytes) == 0 &&
                         (text.at[scheme.bytes] == ' ' || text.at[scheme.bytes] == '\t');
        return !is_bearer || keep(mapping, hr_http_trim(after(text, scheme.bytes)), value);
    }
    if (mapping->kind == HR_SOURCE_QUERY) {
        text = hr_http_before(text, '#');
        text = after(text, hr_http_before(text, '?').bytes + 1);
    }
    return find_pairs(mapping, text, value);
}

struct hr_span hr_http_source_decode(const struct hr_mapping *mapping, struct hr_span value,
                                     char room[HR_SOURCE_BYTES_MAX])
{
    struct encoded text = encoded_of(mapping, value);
    size_t bytes = 0;
    if (text.style == LITERAL) {
        return value;
    }
    while (text.left.bytes > 0 && bytes < HR_SOURCE_BYTES_MAX) {
        room[bytes++] = take(&text);
    }
    return (struct hr_span){room, bytes};
}
