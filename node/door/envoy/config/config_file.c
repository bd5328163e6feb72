#include <stdlib.h>

#include "node/door/envoy/config/config.h"
#include "node/door/envoy/envoy.h"
#include "node/text/suggestion.h"

enum key {
    KEY_DOMAIN,
    KEY_DESCRIPTORS,
    KEY_KEY,
    KEY_VALUE,
    KEY_RATE_LIMIT,
    KEY_SHADOW_MODE,
    KEY_QUOTA_MODE,
    KEY_SHARE_THRESHOLD,
    KEY_DETAILED_METRIC,
    KEY_VALUE_TO_METRIC,
    KEY_METADATA,
    KEY_UNIT,
    KEY_REQUESTS_PER_UNIT,
    KEY_UNLIMITED,
    KEY_REPLACES,
    KEY_NAME,
    KEY_SCOPE, /* from here on Headroom's own */
    KEY_CAP,
    KEY_ON_PARTITION,
    KEY_DURABILITY,
    KEY_COUNT,
};

static const char *const key_names[KEY_COUNT] = {
    "domain",
    "descriptors",
    "key",
    "value",
    "rate_limit",
    "shadow_mode",
    "quota_mode",
    "share_threshold",
    "detailed_metric",
    "value_to_metric",
    "metadata",
    "unit",
    "requests_per_unit",
    "unlimited",
    "replaces",
    "name",
    "scope",
    "cap",
    "on_partition",
    "durability",
};

/* A kind of map, and the range of keys that have an effect in it. */
struct form {
    const char *what;
    enum key first, last;
};

static const struct form file_form = {"a file", KEY_DOMAIN, KEY_DESCRIPTORS};
static const struct form descriptor_form = {"a descriptor", KEY_DESCRIPTORS, KEY_METADATA};
static const struct form limit_form = {"a rate_limit", KEY_UNIT, KEY_DURABILITY};
static const struct form replaces_form = {"an entry of replaces", KEY_NAME, KEY_NAME};

/* A map's value for each key; 0 where it has none, or null. */
struct fields {
    hr_doc_node map, of[KEY_COUNT];
};

struct reader {
    const struct hr_doc *doc;
    struct hr_envoy_tree *tree;
    struct hr_problem *problem;
};

static bool out_of_memory(const struct reader *r, hr_doc_node node)
{
    return hr_doc_fault(r->doc, node, r->problem, "not enough memory to read the file");
}

/* --- maps and their keys --- */

static bool read_key(const struct reader *r, hr_doc_node node, const char *what, enum key *ret_key)
{
    struct hr_span text = hr_doc_text(r->doc, node);
    for (enum key key = 0; key < KEY_COUNT; key++) {
        if (hr_span_equal(text, hr_span_of(key_names[key]))) {
            *ret_key = key;
            return true;
        }
    }
    return hr_doc_fault(r->doc, node, r->problem, "unknown key \"%.*s\" in %s%s", hr_doc_shown(text), text.at, what,
                        hr_suggestion_among(text, key_names, KEY_COUNT).text);
}

static bool refuse_float(const struct reader *r, hr_doc_node node)
{
    struct hr_span text = hr_doc_text(r->doc, node);
    return !hr_doc_is_plain(r->doc, node) || !hr_yaml11_is_float(text) ||
           hr_doc_fault(r->doc, node, r->problem, "%.*s is a floating-point number; write a whole one, or quote a text",
                        hr_doc_shown(text), text.at);
}

/* What stands under a misplaced key has no effect, but is held to the same vocabulary. No deeper than the doc. */
static bool check_ignored(const struct reader *r, hr_doc_node node, const char *what)
{
    enum hr_doc_kind kind = hr_doc_kind(r->doc, node);
    if (kind == HR_DOC_SCALAR) {
        return refuse_float(r, node);
    }
    for (hr_doc_node item = hr_doc_first(r->doc, node); item != 0; item = hr_doc_next(r->doc, item)) {
        enum key key = KEY_DOMAIN;
        bool is_good = kind == HR_DOC_LIST
                           ? hr_doc_expect(r->doc, item, HR_DOC_MAP, "an item of a list", r->problem) &&
                                 check_ignored(r, item, what)
                           : read_key(r, item, what, &key) &&
                                 (key == KEY_METADATA || check_ignored(r, hr_doc_value(r->doc, item), what));
        if (!is_good) {
            return false;
        }
    }
    return true;
}

static bool ignore_misplaced(const struct reader *r, hr_doc_node node, enum key key, const struct form *form)
{
    if (key == KEY_SCOPE || key == KEY_CAP || key == KEY_DURABILITY) {
        return hr_doc_fault(r->doc, node, r->problem, "%s belongs in a rate_limit, not in %s", key_names[key],
                            form->what);
    }
    if (r->tree->note_count < HR_ENVOY_NOTES_MAX) {
        (void)hr_doc_fault(r->doc, node, &r->tree->notes[r->tree->note_count++], "%s has no effect in %s",
                           key_names[key], form->what);
    }
    return key == KEY_METADATA || check_ignored(r, hr_doc_value(r->doc, node), key_names[key]);
}

/* Of a key that is given twice, the last counts. */
static bool read_fields(const struct reader *r, hr_doc_node map, const struct form *form, struct fields *ret_fields)
{
    *ret_fields = (struct fields){.map = map};
    if (!hr_doc_expect(r->doc, map, HR_DOC_MAP, form->what, r->problem)) {
        return false;
    }
    for (hr_doc_node node = hr_doc_first(r->doc, map); node != 0; node = hr_doc_next(r->doc, node)) {
        hr_doc_node value = hr_doc_value(r->doc, node);
        enum key key = KEY_DOMAIN;
        if (!read_key(r, node, form->what, &key)) {
            return false;
        }
        if (key >= form->first && key <= form->last) {
            ret_fields->of[key] = hr_doc_is_null(r->doc, value) ? 0 : value;
        } else if (!ignore_misplaced(r, node, key, form)) {
            return false;
        }
    }
    return true;
}

/* Where a problem with this key is shown. */
static hr_doc_node place_of(const struct fields *fields, enum key key)
{
    return fields->of[key] != 0 ? fields->of[key] : fields->map;
}

/* --- values; one that is missing is empty, false or 0 --- */

static bool read_text(const struct reader *r, const struct fields *fields, enum key key, struct hr_span *ret_text)
{
    hr_doc_node node = fields->of[key];
    *ret_text = HR_SPAN("");
    return node == 0 || (hr_doc_scalar(r->doc, node, key_names[key], ret_text, r->problem) && refuse_float(r, node));
}

static bool fault_of_value(const struct reader *r, const struct fields *fields, enum key key, const char *expected)
{
    struct hr_span text = hr_doc_text(r->doc, fields->of[key]);
    return hr_doc_fault(r->doc, fields->of[key], r->problem, "%s must be %s, not \"%.*s\"", key_names[key], expected,
                        hr_doc_shown(text), text.at);
}

static bool read_flag(const struct reader *r, const struct fields *fields, enum key key, bool *ret_flag)
{
    struct hr_span text;
    *ret_flag = false;
    return fields->of[key] == 0 ||
           (read_text(r, fields, key, &text) &&
            (hr_yaml11_bool(text, ret_flag) || fault_of_value(r, fields, key, "true or false")));
}

static bool read_number(const struct reader *r, const struct fields *fields, enum key key, uint32_t *ret_number)
{
    struct hr_span text;
    *ret_number = 0;
    return fields->of[key] == 0 ||
           (read_text(r, fields, key, &text) &&
            (hr_yaml11_uint32(text, ret_number) || fault_of_value(r, fields, key, "a whole number below 2^32")));
}

static bool read_choice(const struct reader *r, hr_doc_node node, const struct hr_doc_keys *words, uint32_t *index)
{
    return node == 0 || hr_doc_choice(r->doc, node, words, index, r->problem);
}

/* --- a rate_limit --- */

static bool read_rate(const struct reader *r, const struct fields *fields, struct hr_envoy_rate *ret_rate)
{
    static const char units[] = "second, minute, hour, day, week, month or year";
    struct hr_span unit;
    bool is_unlimited = false;
    if (!read_text(r, fields, KEY_UNIT, &unit) || !read_flag(r, fields, KEY_UNLIMITED, &is_unlimited) ||
        !read_number(r, fields, KEY_REQUESTS_PER_UNIT, &ret_rate->requests)) {
        return false;
    }
    ret_rate->unit = hr_envoy_unit_of_name(unit);
    if (is_unlimited) {
        return ret_rate->unit == HR_ENVOY_NO_UNIT ||
               hr_doc_fault(r->doc, fields->of[KEY_UNIT], r->problem, "a rate_limit that is unlimited has no unit");
    }
    if (fields->of[KEY_UNIT] == 0) {
        return hr_doc_fault(r->doc, fields->map, r->problem, "a rate_limit needs a unit: %s", units);
    }
    return ret_rate->unit != HR_ENVOY_NO_UNIT || fault_of_value(r, fields, KEY_UNIT, units);
}

static bool read_placement(const struct reader *r, const struct fields *fields,
                           struct hr_envoy_placement *ret_placement)
{
    static const char *const scopes[] = {[HR_SCOPE_REGION] = "region", [HR_SCOPE_GLOBAL] = "global"};
    static const char *const caps[] = {[HR_CAP_STRICT] = "strict", [HR_CAP_LOOSE] = "loose"};
    static const char *const sides[] = {
        [HR_PARTITION_SHARE] = "share", [HR_PARTITION_WHOLE] = "whole", [HR_PARTITION_OBSERVED] = "observed"};
    static const char *const durabilities[] = {
        [HR_PERIODIC] = "periodic", [HR_MEMORY] = "memory", [HR_RESERVED] = "reserved"};
    uint32_t scope = HR_SCOPE_REGION, cap = HR_CAP_STRICT, on_partition = HR_PARTITION_SHARE, durability = HR_PERIODIC;
    if (!read_choice(r, fields->of[KEY_SCOPE], &(struct hr_doc_keys){"scope", 2, scopes}, &scope) ||
        !read_choice(r, fields->of[KEY_CAP], &(struct hr_doc_keys){"cap", 2, caps}, &cap) ||
        !read_choice(r, fields->of[KEY_ON_PARTITION], &(struct hr_doc_keys){"on_partition", 3, sides}, &on_partition) ||
        !read_choice(r, fields->of[KEY_DURABILITY], &(struct hr_doc_keys){"durability", 3, durabilities},
                     &durability)) {
        return false;
    }
    if (fields->of[KEY_CAP] != 0 && scope != HR_SCOPE_GLOBAL) {
        return hr_doc_fault(r->doc, fields->of[KEY_CAP], r->problem, "cap needs scope: global");
    }
    if (fields->of[KEY_ON_PARTITION] != 0 && cap != HR_CAP_LOOSE) {
        return hr_doc_fault(r->doc, fields->of[KEY_ON_PARTITION], r->problem, "on_partition needs cap: loose");
    }
    *ret_placement =
        (struct hr_envoy_placement){(enum hr_scope)scope, (enum hr_cap_mode)cap, (enum hr_durability)durability,
                                    (enum hr_on_partition)on_partition, fields->of[KEY_DURABILITY] != 0};
    return true;
}

static bool read_replaced_names(const struct reader *r, hr_doc_node list, struct hr_span own, struct hr_span *ret_names)
{
    for (hr_doc_node item = hr_doc_first(r->doc, list); item != 0; item = hr_doc_next(r->doc, item), ret_names++) {
        struct fields fields;
        if (!read_fields(r, item, &replaces_form, &fields) || !read_text(r, &fields, KEY_NAME, ret_names)) {
            return false;
        }
        if (ret_names->bytes == 0) {
            return hr_doc_fault(r->doc, item, r->problem, "an entry of replaces needs a name");
        }
        if (hr_span_equal(*ret_names, own)) {
            return hr_doc_fault(r->doc, fields.of[KEY_NAME], r->problem, "a rate_limit cannot replace itself");
        }
    }
    return true;
}

/* Completes the limit with the names that it replaces, and gives it to the node. */
static bool set_limit(const struct reader *r, const struct fields *fields, struct hr_envoy_limit *limit,
                      struct hr_envoy_node *node)
{
    hr_doc_node list = fields->of[KEY_REPLACES];
    if (list != 0 && !hr_doc_expect(r->doc, list, HR_DOC_LIST, "replaces", r->problem)) {
        return false;
    }
    limit->replaces_count = list == 0 ? 0 : hr_doc_count(r->doc, list);
    struct hr_span *names = calloc((size_t)limit->replaces_count + 1, sizeof(*names));
    if (names == NULL) {
        return out_of_memory(r, fields->map);
    }
    limit->replaces = names;
    bool is_set = (list == 0 || read_replaced_names(r, list, limit->name, names)) &&
                  (hr_envoy_tree_set_limit(r->tree, node, limit) || out_of_memory(r, fields->map));
    limit->replaces = NULL;
    free(names);
    return is_set;
}

static bool read_metadata(const struct reader *r, hr_doc_node map, struct hr_envoy_limit *limit)
{
    if (map == 0 || hr_doc_kind(r->doc, map) != HR_DOC_MAP || hr_doc_count(r->doc, map) == 0) {
        return true;
    }
    limit->metadata = hr_envoy_metadata_of_doc(r->doc, map);
    return limit->metadata != NULL || out_of_memory(r, map);
}

static bool read_limit(const struct reader *r, const struct fields *descriptor, struct hr_envoy_node *node)
{
    struct hr_envoy_limit limit = {.is_shadow = false};
    struct fields fields;
    if (!read_flag(r, descriptor, KEY_SHADOW_MODE, &limit.is_shadow) ||
        !read_flag(r, descriptor, KEY_QUOTA_MODE, &limit.is_quota)) {
        return false;
    }
    if (descriptor->of[KEY_RATE_LIMIT] == 0) {
        return true;
    }
    if (!read_fields(r, descriptor->of[KEY_RATE_LIMIT], &limit_form, &fields) || !read_rate(r, &fields, &limit.rate) ||
        !read_placement(r, &fields, &limit.placement) || !read_text(r, &fields, KEY_NAME, &limit.name)) {
        return false;
    }
    if (limit.name.bytes > HR_ENVOY_NAME_BYTES_MAX) {
        return hr_doc_fault(r->doc, fields.of[KEY_NAME], r->problem, "a name has at most %d bytes",
                            HR_ENVOY_NAME_BYTES_MAX);
    }
    return set_limit(r, &fields, &limit, node) && read_metadata(r, descriptor->of[KEY_METADATA], node->limit);
}

/* --- descriptors --- */

static struct hr_envoy_node *add_node(const struct reader *r, hr_doc_node map, struct hr_envoy_node *parent,
                                      struct hr_envoy_entry entry)
{
    if (r->tree->node_count == HR_ENVOY_NODES_MAX) {
        (void)hr_doc_fault(r->doc, map, r->problem, "the folder has more than %d descriptors", HR_ENVOY_NODES_MAX);
        return NULL;
    }
    struct hr_envoy_node *node = hr_envoy_tree_add(r->tree, parent, entry);
    if (node == NULL) {
        (void)out_of_memory(r, map);
    }
    return node;
}

static bool read_entry(const struct reader *r, const struct fields *fields, const struct hr_envoy_node *parent,
                       struct hr_envoy_entry *ret_entry)
{
    if (!read_text(r, fields, KEY_KEY, &ret_entry->key) || !read_text(r, fields, KEY_VALUE, &ret_entry->value)) {
        return false;
    }
    struct hr_span key = ret_entry->key, value = ret_entry->value;
    if (key.bytes == 0) {
        return hr_doc_fault(r->doc, place_of(fields, KEY_KEY), r->problem, "a descriptor needs a key");
    }
    if (memchr(key.at, '*', key.bytes) != NULL && r->tree->note_count < HR_ENVOY_NOTES_MAX) {
        (void)hr_doc_fault(r->doc, fields->of[KEY_KEY], &r->tree->notes[r->tree->note_count++],
                           "* is a wildcard only in a value; this key matches only \"%.*s\" itself", hr_doc_shown(key),
                           key.at);
    }
    return hr_envoy_tree_find(r->tree, parent, *ret_entry) == NULL ||
           hr_doc_fault(r->doc, fields->map, r->problem,
                        "the descriptor with key \"%.*s\" and value \"%.*s\" is given twice at this level",
                        hr_doc_shown(key), key.at, hr_doc_shown(value), value.at);
}

static bool read_options(const struct reader *r, const struct fields *fields, struct hr_envoy_node *node)
{
    if (!read_flag(r, fields, KEY_DETAILED_METRIC, &node->is_detailed) ||
        !read_flag(r, fields, KEY_VALUE_TO_METRIC, &node->has_value_in_metric) ||
        !read_flag(r, fields, KEY_SHARE_THRESHOLD, &node->is_shared)) {
        return false;
    }
    return !node->is_shared || memchr(node->value.at, '*', node->value.bytes) != NULL ||
           hr_doc_fault(r->doc, fields->of[KEY_SHARE_THRESHOLD], r->problem, "share_threshold needs a value with *");
}

/* Each level of descriptors is two levels of the doc, whose depth therefore bounds the tree's. */
static_assert(1 + 2 * (HR_ENVOY_DEPTH_MAX + 1) > HR_DOC_DEEP_MAX, "a doc may hold a tree that is too deep");

static bool read_descriptors(const struct reader *r, hr_doc_node list, struct hr_envoy_node *parent)
{
    if (list == 0) {
        return true;
    }
    if (!hr_doc_expect(r->doc, list, HR_DOC_LIST, "descriptors", r->problem)) {
        return false;
    }
    for (hr_doc_node item = hr_doc_first(r->doc, list); item != 0; item = hr_doc_next(r->doc, item)) {
        struct fields fields;
        struct hr_envoy_entry entry;
        if (!read_fields(r, item, &descriptor_form, &fields) || !read_entry(r, &fields, parent, &entry)) {
            return false;
        }
        struct hr_envoy_node *node = add_node(r, item, parent, entry);
        if (node == NULL || !read_options(r, &fields, node) || !read_limit(r, &fields, node) ||
            !read_descriptors(r, fields.of[KEY_DESCRIPTORS], node)) {
            return false;
        }
    }
    return true;
}

/* --- the file --- */

static bool read_domain(const struct reader *r, const struct hr_envoy_config *config)
{
    struct fields fields;
    struct hr_span name;
    if (!read_fields(r, hr_doc_root(r->doc), &file_form, &fields) || !read_text(r, &fields, KEY_DOMAIN, &name)) {
        return false;
    }
    hr_doc_node place = place_of(&fields, KEY_DOMAIN);
    if (name.bytes == 0) {
        return hr_doc_fault(r->doc, place, r->problem, "the file needs a domain");
    }
    if (hr_envoy_is_native(config, name)) {
        return hr_doc_fault(r->doc, place, r->problem, "the domain \"%.*s\" is also in envoy.native_domains",
                            hr_doc_shown(name), name.at);
    }
    const struct hr_envoy_entry entry = {name, HR_SPAN("")};
    struct hr_envoy_node *domain = hr_envoy_tree_find(r->tree, NULL, entry);
    if (domain != NULL && !config->merge_domains) {
        return hr_doc_fault(r->doc, place, r->problem,
                            "another file has the domain \"%.*s\" too; to join them, set envoy.merge_domains or "
                            "MERGE_DOMAIN_CONFIG to true",
                            hr_doc_shown(name), name.at);
    }
    if (domain == NULL) {
        domain = add_node(r, place, NULL, entry);
    }
    return domain != NULL && read_descriptors(r, fields.of[KEY_DESCRIPTORS], domain);
}

bool hr_envoy_file_parse(struct hr_envoy_tree *tree, const struct hr_envoy_config *config, struct hr_span text,
                         const char *path, struct hr_problem *ret_problem)
{
    struct hr_doc *doc = hr_doc_parse_deep(text, path, ret_problem);
    tree->calendar = config->switches.calendar;
    bool is_read = doc != NULL && read_domain(&(struct reader){doc, tree, ret_problem}, config);
    hr_doc_free(doc);
    return is_read;
}

bool hr_envoy_file_is_one(struct hr_span text)
{
    struct hr_problem problem;
    struct hr_doc *doc = hr_doc_parse_deep(text, "", &problem);
    bool is_one = false;
    if (doc != NULL && hr_doc_kind(doc, hr_doc_root(doc)) == HR_DOC_MAP) {
        for (hr_doc_node key = hr_doc_first(doc, hr_doc_root(doc)); key != 0; key = hr_doc_next(doc, key)) {
            struct hr_span name = hr_doc_text(doc, key);
            is_one = is_one || hr_span_equal(name, HR_SPAN("domain")) || hr_span_equal(name, HR_SPAN("descriptors"));
        }
    }
    hr_doc_free(doc);
    return is_one;
}
