#include "cli/init/init_settings.h"

#include <ctype.h>
#include <string.h>

#include "node/text/value_text.h"

/* What init writes for each node itself. Without a key, the whole section. */
static const struct {
    const char *section, *key;
} own_keys[] = {
    {"node", "name"},
    {"node", "region"},
    {"node", "data"},
    {"node", "host"},
    {"listen", NULL},
    {"advertise", NULL},
    {"regions", NULL},
    {"cluster", "name"},
    {"cluster", "join"},
    {"cluster", "layout"},
    {"cluster", "bootstrap_expect"},
};

#define OWN_KEY_COUNT (sizeof(own_keys) / sizeof(own_keys[0]))

static bool has_own_keys(struct hr_span section)
{
    for (size_t i = 0; i < OWN_KEY_COUNT; i++) {
        if (hr_span_equal(section, hr_span_of(own_keys[i].section))) {
            return true;
        }
    }
    return false;
}

static bool is_own_key(struct hr_span section, struct hr_span key)
{
    for (size_t i = 0; i < OWN_KEY_COUNT; i++) {
        if (hr_span_equal(section, hr_span_of(own_keys[i].section)) &&
            (own_keys[i].key == NULL || hr_span_equal(key, hr_span_of(own_keys[i].key)))) {
            return true;
        }
    }
    return false;
}

/* The first key of a map. 0: it has none, or the node is 0 or no map. */
static hr_doc_node first_key(const struct hr_doc *doc, hr_doc_node map)
{
    return map != 0 && hr_doc_kind(doc, map) == HR_DOC_MAP ? hr_doc_first(doc, map) : 0;
}

/* --- printing --- */

static bool needs_quotes(struct hr_span text)
{
    for (size_t i = 0; i < text.bytes; i++) {
        if (!isalnum((unsigned char)text.at[i]) && (i == 0 || strchr("_./-", text.at[i]) == NULL)) {
            return true;
        }
    }
    return false;
}

static void print_scalar(const struct hr_doc *doc, hr_doc_node node, FILE *out)
{
    const struct hr_span text = hr_doc_text(doc, node);
    if (hr_doc_is_null(doc, node)) {
        (void)fputs("null", out);
    } else if (hr_doc_is_plain(doc, node) && !needs_quotes(text)) {
        hr_text_print(out, text);
    } else {
        hr_text_print_json(out, text);
    }
}

/* Goes no deeper than HR_DOC_DEPTH_MAX. */
void hr_init_settings_print_value(const struct hr_doc *doc, hr_doc_node value, /* NOLINT(misc-no-recursion) */
                                  FILE *out)
{
    if (hr_doc_kind(doc, value) == HR_DOC_SCALAR) {
        print_scalar(doc, value, out);
        return;
    }
    const bool is_map = hr_doc_kind(doc, value) == HR_DOC_MAP;
    (void)fputc(is_map ? '{' : '[', out);
    for (hr_doc_node item = hr_doc_first(doc, value); item != 0; item = hr_doc_next(doc, item)) {
        (void)fputs(item == hr_doc_first(doc, value) ? "" : ", ", out);
        hr_init_settings_print_value(doc, item, out);
        if (is_map) {
            (void)fputs(": ", out);
            hr_init_settings_print_value(doc, hr_doc_value(doc, item), out);
        }
    }
    (void)fputc(is_map ? '}' : ']', out);
}

static void print_keys(const struct hr_doc *doc, struct hr_span section, FILE *out)
{
    const hr_doc_node map = hr_doc_find(doc, hr_doc_root(doc), section);
    for (hr_doc_node key = first_key(doc, map); key != 0; key = hr_doc_next(doc, key)) {
        if (!is_own_key(section, hr_doc_text(doc, key))) {
            (void)fputs("  ", out);
            print_scalar(doc, key, out);
            (void)fputs(": ", out);
            hr_init_settings_print_value(doc, hr_doc_value(doc, key), out);
            (void)fputc('\n', out);
        }
    }
}

void hr_init_settings_print_section(const struct hr_doc *doc, const char *section, FILE *out)
{
    print_keys(doc, hr_span_of(section), out);
}

void hr_init_settings_print_others(const struct hr_doc *doc, FILE *out)
{
    for (hr_doc_node key = first_key(doc, hr_doc_root(doc)); key != 0; key = hr_doc_next(doc, key)) {
        const hr_doc_node value = hr_doc_value(doc, key);
        if (has_own_keys(hr_doc_text(doc, key))) {
            continue;
        }
        (void)fputc('\n', out);
        print_scalar(doc, key, out);
        if (first_key(doc, value) != 0) {
            (void)fputs(":\n", out);
            print_keys(doc, hr_doc_text(doc, key), out);
        } else {
            (void)fputs(": ", out);
            hr_init_settings_print_value(doc, value, out);
            (void)fputc('\n', out);
        }
    }
}

/* --- comparing --- */

/* A node of a doc, or with `node` 0 a value that is absent. */
struct value {
    const struct hr_doc *doc;
    hr_doc_node node;
};

static struct value member(struct value map, struct hr_span key)
{
    return (struct value){map.doc, hr_doc_find(map.doc, map.node, key)};
}

/* The order of a map's keys does not matter. Goes no deeper than HR_DOC_DEPTH_MAX. */
static bool is_equal(struct value a, struct value b) /* NOLINT(misc-no-recursion) */
{
    if (a.node == 0 || b.node == 0) {
        return a.node == b.node;
    }
    const enum hr_doc_kind kind = hr_doc_kind(a.doc, a.node);
    if (kind != hr_doc_kind(b.doc, b.node) || hr_doc_count(a.doc, a.node) != hr_doc_count(b.doc, b.node)) {
        return false;
    }
    if (kind == HR_DOC_SCALAR) {
        return hr_span_equal(hr_doc_text(a.doc, a.node), hr_doc_text(b.doc, b.node));
    }
    struct value left = {a.doc, hr_doc_first(a.doc, a.node)}, right = {b.doc, hr_doc_first(b.doc, b.node)};
    for (; left.node != 0; left.node = hr_doc_next(a.doc, left.node), right.node = hr_doc_next(b.doc, right.node)) {
        const struct hr_span key = hr_doc_text(a.doc, left.node);
        if (!(kind == HR_DOC_MAP ? is_equal(member(a, key), member(b, key)) : is_equal(left, right))) {
            return false;
        }
    }
    return true;
}

/* True if `b` has each setting that `a` has in the section. */
static bool has_settings_of(struct value a, struct value b, struct hr_span section)
{
    if (!has_own_keys(section)) {
        return is_equal(a, b);
    }
    for (hr_doc_node key = first_key(a.doc, a.node); key != 0; key = hr_doc_next(a.doc, key)) {
        const struct hr_span name = hr_doc_text(a.doc, key);
        if (!is_own_key(section, name) && !is_equal(member(a, name), member(b, name))) {
            return false;
        }
    }
    return true;
}

struct hr_span hr_init_settings_difference(const struct hr_doc *a, const struct hr_doc *b)
{
    const struct value roots[] = {{a, hr_doc_root(a)}, {b, hr_doc_root(b)}};
    for (int i = 0; i < 2; i++) {
        const struct value one = roots[i], other = roots[1 - i];
        for (hr_doc_node key = first_key(one.doc, one.node); key != 0; key = hr_doc_next(one.doc, key)) {
            const struct hr_span section = hr_doc_text(one.doc, key);
            if (!has_settings_of(member(one, section), member(other, section), section)) {
                return section;
            }
        }
    }
    return HR_SPAN("");
}

/* --- merging --- */

static bool is_map(struct value value)
{
    return value.node != 0 && hr_doc_kind(value.doc, value.node) == HR_DOC_MAP;
}

/* Goes no deeper than HR_DOC_DEPTH_MAX. */
static void print_merged(struct value own, struct value shared, FILE *out) /* NOLINT(misc-no-recursion) */
{
    if (!is_map(own) || !is_map(shared)) {
        const struct value chosen = shared.node != 0 ? shared : own;
        hr_init_settings_print_value(chosen.doc, chosen.node, out);
        return;
    }

    (void)fputc('{', out);
    for (hr_doc_node key = hr_doc_first(own.doc, own.node); key != 0; key = hr_doc_next(own.doc, key)) {
        if (member(shared, hr_doc_text(own.doc, key)).node == 0) {
            print_scalar(own.doc, key, out);
            (void)fputs(": ", out);
            hr_init_settings_print_value(own.doc, hr_doc_value(own.doc, key), out);
            (void)fputs(", ", out);
        }
    }
    for (hr_doc_node key = hr_doc_first(shared.doc, shared.node); key != 0; key = hr_doc_next(shared.doc, key)) {
        const struct hr_span name = hr_doc_text(shared.doc, key);
        const bool is_replaced = hr_span_equal(name, HR_SPAN("regions"));
        print_scalar(shared.doc, key, out);
        (void)fputs(": ", out);
        print_merged(is_replaced ? (struct value){0} : member(own, name), member(shared, name), out);
        (void)fputs(", ", out);
    }
    (void)fputc('}', out);
}

void hr_init_settings_print_merged(const struct hr_doc *own, const struct hr_doc *shared, FILE *out)
{
    print_merged((struct value){own, hr_doc_root(own)},
                 (struct value){shared, shared == NULL ? 0 : hr_doc_root(shared)}, out);
}
