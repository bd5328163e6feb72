#include "node/config/limits/limits_yaml.h"

#include <stdlib.h>

#include "base/hash.h"
#include "node/config/limits/limits.h"
#include "node/config/limits/limits_reader.h"
#include "node/text/file_bytes.h"

struct loaded {
    struct hr_limits_file file; /* first, so that one pointer stands for both */
    struct hr_doc *doc;         /* owns all text */
    char *text;
    struct hr_policy policy;
    struct hr_limits_memory memory;
};

/* The names seen so far: a hash table, at most half full. */
struct names {
    uint32_t mask;
    hr_doc_node *slots;
};

static bool is_new_name(struct hr_limits_reader *r, struct names *names, hr_doc_node node)
{
    struct hr_span name = hr_doc_text(r->doc, node);
    uint32_t slot = (uint32_t)hr_plain_hash(name.at, name.bytes, 0) & names->mask;
    for (; names->slots[slot] != 0; slot = (slot + 1) & names->mask) {
        if (hr_span_equal(hr_doc_text(r->doc, names->slots[slot]), name)) {
            return hr_limits_fault(r, node, "the name \"%.*s\" is already taken by the limit in line %u",
                                   hr_doc_shown(name), name.at, hr_doc_line(r->doc, names->slots[slot]));
        }
    }
    names->slots[slot] = node;
    return true;
}

/* Counts the limits that every request touches: with more of them than a request may touch, none could be decided. */
static bool is_touched_within_bounds(struct hr_limits_reader *r, hr_doc_node node, const struct hr_limit *limit,
                                     uint32_t *everywhere)
{
    *everywhere += limit->key_count == 0 && limit->when_count == 0;
    return *everywhere <= HR_TOUCHED_MAX ||
           hr_limits_fault(r, node,
                           "every request would touch more than %d limits: this is one more without key and when",
                           HR_TOUCHED_MAX);
}

static bool read_limits(struct hr_limits_reader *r, hr_doc_node list, struct hr_limit *limits)
{
    uint32_t everywhere = 0;
    struct names names = {.mask = 1};
    while (names.mask < 2 * hr_doc_count(r->doc, list)) {
        names.mask = names.mask * 2 + 1;
    }
    names.slots = hr_limits_take(r, list, (size_t)names.mask + 1, sizeof(*names.slots));
    if (names.slots == NULL) {
        return false;
    }
    for (hr_doc_node item = hr_doc_first(r->doc, list); item != 0; item = hr_doc_next(r->doc, item)) {
        hr_doc_node name;
        if (!hr_limits_read_limit(r, item, limits, &name) || !is_new_name(r, &names, name) ||
            !is_touched_within_bounds(r, item, limits, &everywhere)) {
            return false;
        }
        limits++;
    }
    return true;
}

static bool check_lenders(struct hr_limits_reader *r, hr_doc_node list, const struct hr_limits_file *file)
{
    const struct hr_limit *limit = file->limits;
    for (hr_doc_node item = hr_doc_first(r->doc, list); item != 0; item = hr_doc_next(r->doc, item), limit++) {
        const char *fault = hr_borrowing_fault(limit, file->limits, file->limit_count);
        if (fault != NULL) {
            return hr_limits_fault(r, item, "borrow_from: \"%.*s\" %s", hr_doc_shown(limit->borrow_from),
                                   limit->borrow_from.at, fault);
        }
    }
    return true;
}

static bool read_limit_list(struct hr_limits_reader *r, hr_doc_node list, struct hr_limits_file *file)
{
    if (!hr_doc_expect(r->doc, list, HR_DOC_LIST, "limits", r->problem)) {
        return false;
    }
    uint32_t count = hr_doc_count(r->doc, list);
    if (count > HR_LIMITS_MAX) {
        return hr_limits_fault(r, list, "a file has at most %d limits, not %u", HR_LIMITS_MAX, count);
    }
    struct hr_limit *limits = hr_limits_take(r, list, count, sizeof(*limits));
    file->limit_count = count;
    file->limits = limits;
    return limits != NULL && read_limits(r, list, limits) && check_lenders(r, list, file);
}

/* A section whose entries have all been commented out is no section. */
static hr_doc_node unless_empty(const struct hr_doc *doc, hr_doc_node node)
{
    bool is_empty = node == 0 || hr_doc_is_null(doc, node) ||
                    (hr_doc_kind(doc, node) != HR_DOC_SCALAR && hr_doc_count(doc, node) == 0);
    return is_empty ? 0 : node;
}

/* Not for a whole file: it would also split limits that span tenants, such as one by address. */
static bool has_no_shard_by(struct hr_limits_reader *r, hr_doc_node root)
{
    hr_doc_node key = hr_doc_kind(r->doc, root) == HR_DOC_MAP ? hr_doc_first(r->doc, root) : 0;
    for (; key != 0; key = hr_doc_next(r->doc, key)) {
        if (hr_doc_kind(r->doc, key) == HR_DOC_SCALAR && hr_span_equal(hr_doc_text(r->doc, key), HR_SPAN("shard_by"))) {
            return hr_limits_fault(r, key, "shard_by goes into each limit whose counters belong to one tenant");
        }
    }
    return true;
}

/* `limits` is needed even where it is empty, so that a file that was cut short before it is not taken for whole. */
static bool read_file(struct hr_limits_reader *r, struct loaded *loaded)
{
    enum { ATTRIBUTES, LISTS, SIGNALS, RULES, LIMITS, SECTIONS };
    static const char *const names[SECTIONS] = {"attributes", "lists", "signals", "rules", "limits"};
    static const struct hr_doc_keys keys = {"a limits file", SECTIONS, names};
    struct hr_policy *policy = &loaded->policy;
    hr_doc_node root = hr_doc_root(r->doc), sections[SECTIONS];
    r->policy = policy;
    if (!has_no_shard_by(r, root) || !hr_doc_fields(r->doc, root, &keys, sections, r->problem) ||
        !hr_limits_read_declared_attributes(r, unless_empty(r->doc, sections[ATTRIBUTES]), policy) ||
        !hr_limits_read_lists(r, unless_empty(r->doc, sections[LISTS]), policy) ||
        !hr_limits_read_signals(r, unless_empty(r->doc, sections[SIGNALS]), policy) ||
        !hr_limits_read_rules(r, unless_empty(r->doc, sections[RULES]), policy)) {
        return false;
    }
    if (policy->attribute_count + policy->list_count + policy->signal_count + policy->rule_count > 0) {
        loaded->file.policy = policy;
    }
    if (sections[LIMITS] == 0) {
        return hr_limits_fault(r, root, "a limits file needs \"limits\"%s",
                               loaded->file.policy == NULL ? "" : "; for none write \"limits: []\"");
    }
    return read_limit_list(r, sections[LIMITS], &loaded->file);
}

static bool read_single_limit(struct hr_limits_reader *r, struct loaded *loaded)
{
    hr_doc_node root = hr_doc_root(r->doc), name;
    struct hr_limit *limit = hr_limits_take(r, root, 1, sizeof(*limit));
    loaded->file.limit_count = 1;
    loaded->file.limits = limit;
    return limit != NULL && hr_limits_read_limit(r, root, limit, &name);
}

/* Takes the doc, which may be NULL, also on failure. */
static struct hr_limits_file *from_doc(struct hr_doc *doc, struct hr_limits_reader reader,
                                       bool (*read_root)(struct hr_limits_reader *, struct loaded *))
{
    if (doc == NULL) {
        return NULL;
    }
    struct loaded *loaded = calloc(1, sizeof(*loaded));
    if (loaded == NULL) {
        (void)hr_doc_fault(doc, hr_doc_root(doc), reader.problem, "not enough memory for the limits");
        hr_doc_free(doc);
        return NULL;
    }
    loaded->file.doc = loaded->doc = doc;
    reader.doc = doc;
    reader.memory = &loaded->memory;
    if (!read_root(&reader, loaded)) {
        hr_limits_file_free(&loaded->file);
        return NULL;
    }
    loaded->file.lists_digest = reader.lists_digest & HR_COST_MAX;
    loaded->file.list_reports = reader.is_alone ? NULL : reader.list_reports;
    return &loaded->file;
}

struct hr_limits_file *hr_limits_file_parse(struct hr_span text, const char *path, struct hr_problem *ret_problem)
{
    const struct hr_limits_reader reader = {.path = path, .problem = ret_problem};
    return from_doc(hr_doc_parse(text, path, ret_problem), reader, read_file);
}

struct hr_limits_file *hr_limits_file_parse_alone(struct hr_span text, const char *path, struct hr_problem *ret_problem)
{
    const struct hr_limits_reader reader = {.path = path, .is_alone = true, .problem = ret_problem};
    return from_doc(hr_doc_parse(text, path, ret_problem), reader, read_file);
}

struct hr_limits_file *hr_limits_file_load(const char *path, struct hr_problem *ret_problem)
{
    struct hr_file_bytes bytes;
    if (!hr_file_read(path, HR_LIMITS_FILE_BYTES_MAX, &bytes, ret_problem)) {
        return NULL;
    }
    struct hr_limits_file *file = hr_limits_file_parse((struct hr_span){bytes.at, bytes.bytes}, path, ret_problem);
    if (file == NULL) {
        free(bytes.at);
        return NULL;
    }
    ((struct loaded *)file)->text = bytes.at;
    file->text = (struct hr_span){bytes.at, bytes.bytes};
    return file;
}

struct hr_limits_file *hr_limits_file_parse_limit(struct hr_span text, const char *path, const struct hr_policy *policy,
                                                  struct hr_problem *ret_problem)
{
    const struct hr_limits_reader reader = {.path = path, .policy = policy, .problem = ret_problem};
    return from_doc(hr_doc_parse(text, path, ret_problem), reader, read_single_limit);
}

void hr_limits_file_free(struct hr_limits_file *file)
{
    if (file == NULL) {
        return;
    }
    struct loaded *loaded = (struct loaded *)file;
    hr_limits_memory_free(&loaded->memory);
    hr_doc_free(loaded->doc);
    free(loaded->text);
    free(loaded);
}
