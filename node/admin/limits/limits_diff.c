#include <stdlib.h>

#include "node/admin/admin.h"
#include "node/admin/limits/limits.h"
#include "node/admin/status/status.h"
#include "node/core/limit_map.h"

#define LIMIT_BYTES_MAX HR_DOC_BYTES_MAX /* packed */

struct diff {
    struct hr_control *control;
    const struct hr_limit_set *old, *set;
    const struct hr_limits_file *file;
    uint64_t lists_digest;
    struct hr_name_index names; /* of `set` */
    char *packed;               /* room for two limits */
};

/* --- limits --- */

/* The limit as limits.get has it; empty for NULL. */
static struct hr_span map_of(const struct hr_limit *limit, char *room)
{
    struct hr_packer packer = {.at = room, .room = LIMIT_BYTES_MAX};
    if (limit != NULL) {
        hr_pack_limit(&packer, limit);
    }
    return (struct hr_span){room, hr_packer_fits(&packer) ? packer.wanted : 0};
}

static void pack_or_nil(struct hr_span packed, struct hr_packer *out)
{
    if (packed.bytes > 0) {
        hr_pack_raw(out, packed.at, packed.bytes);
    } else {
        hr_pack_nil(out);
    }
}

/* Either limit may be NULL. Adds nothing if they do not differ. */
static void add_change(const struct diff *diff, const struct hr_limit *old, const struct hr_limit *limit,
                       struct hr_array *changes)
{
    const struct hr_span from = map_of(old, diff->packed), to = map_of(limit, diff->packed + LIMIT_BYTES_MAX);
    const char *cause = old != NULL && limit == NULL ? "removed" : NULL;
    if (old != NULL && limit != NULL) {
        cause = hr_limit_restart_cause((struct hr_limit_in_file){old, diff->old->policy},
                                       (struct hr_limit_in_file){limit, diff->set->policy},
                                       diff->control->config->region_count);
    }
    if (cause == NULL && hr_span_equal(from, to)) {
        return;
    }
    struct hr_map map = hr_map_begin(hr_array_add(changes));
    hr_map_add_span(&map, "name", old != NULL ? old->name : limit->name);
    hr_map_add_text(&map, "restart", cause);
    hr_map_add_number(&map, "counters",
                      old == NULL ? 0 : hr_total_account(diff->control, (uint32_t)(old - diff->old->limits)).counters);
    pack_or_nil(from, hr_map_add(&map, "from"));
    pack_or_nil(to, hr_map_add(&map, "to"));
}

static void pack_changes(const struct diff *diff, struct hr_packer *out)
{
    struct hr_array array = hr_array_begin(out);
    for (const struct hr_limit *old = diff->old->limits; old < diff->old->limits + diff->old->limit_count; old++) {
        add_change(diff, old, hr_name_index_find(&diff->names, old->name), &array);
    }
    for (const struct hr_limit *limit = diff->set->limits; limit < diff->set->limits + diff->set->limit_count;
         limit++) {
        if (hr_catalog_find(diff->control->catalog, limit->name) == NULL) {
            add_change(diff, NULL, limit, &array);
        }
    }
}

static void pack_overruled(const struct diff *diff, struct hr_packer *out)
{
    struct hr_array array = hr_array_begin(out);
    for (uint32_t i = 0; i < diff->file->limit_count; i++) {
        enum hr_overruled by = hr_catalog_overruled(diff->control->catalog, diff->file->limits[i].name);
        if (by != HR_NOT_OVERRULED) {
            struct hr_map map = hr_map_begin(hr_array_add(&array));
            hr_map_add_span(&map, "name", diff->file->limits[i].name);
            hr_map_add_text(&map, "by", by == HR_OVERRULED_BY_PUT ? "put" : "delete");
        }
    }
}

/* --- the other sections --- */

/* Ignores layout, comments and the order of keys. A document's depth is bounded. */
static uint64_t digest_node(const struct hr_doc *doc, hr_doc_node node, uint64_t seed) /* NOLINT(misc-no-recursion) */
{
    if (node == 0 || hr_doc_is_null(doc, node)) {
        return seed;
    }
    if (hr_doc_kind(doc, node) == HR_DOC_SCALAR) {
        return hr_plain_hash(hr_doc_text(doc, node).at, hr_doc_text(doc, node).bytes, seed);
    }
    uint64_t digest = seed;
    for (hr_doc_node item = hr_doc_first(doc, node); item != 0; item = hr_doc_next(doc, item)) {
        digest = hr_doc_kind(doc, node) == HR_DOC_MAP
                     ? digest + digest_node(doc, hr_doc_value(doc, item), digest_node(doc, item, seed))
                     : digest_node(doc, item, digest);
    }
    return digest;
}

static uint64_t digest_section(const struct hr_doc *doc, struct hr_span name)
{
    return digest_node(doc, hr_doc_find(doc, hr_doc_root(doc), name), 0);
}

static void pack_sections(const struct diff *diff, struct hr_packer *out)
{
    static const char *const names[] = {"attributes", "lists", "signals", "rules"};
    const struct hr_limits_file *old = hr_catalog_file(diff->control->catalog);
    struct hr_array array = hr_array_begin(out);
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        const struct hr_span name = hr_span_of(names[i]);
        if (digest_section(old->doc, name) != digest_section(diff->file->doc, name) ||
            (hr_span_equal(name, HR_SPAN("lists")) && old->lists_digest != diff->lists_digest)) {
            hr_pack_text(hr_array_add(&array), name);
        }
    }
}

/* --- the whole --- */

static void pack_diff(const struct diff *diff, uint64_t msgid, struct hr_packer *out)
{
    struct hr_problem problem = {"the node file names no limits file", ""};
    const struct hr_node_config *config = diff->control->config;
    bool is_accepted = config->limits[0] != '\0' && hr_limits_may_reload(diff->control, diff->set, &problem);
    struct hr_map result = hr_pack_result_map(out, msgid);
    hr_map_add_text(&result, "node", config->name);
    hr_map_add_text(&result, "refused", is_accepted ? NULL : problem.what);
    pack_changes(diff, hr_map_add(&result, "changes"));
    pack_sections(diff, hr_map_add(&result, "sections"));
    pack_overruled(diff, hr_map_add(&result, "overruled"));
}

void hr_limits_api_diff(struct hr_control *control, const struct hr_params *params, uint64_t msgid,
                        struct hr_packer *out)
{
    struct hr_problem problem, placed;
    struct hr_limits_file *file = hr_limits_file_parse_alone(params->text, "text", &problem);
    struct diff diff = {.control = control, .old = hr_catalog_set(control->catalog), .file = file};
    diff.set = file == NULL ? NULL : hr_catalog_prepare_reload(control->catalog, file, &problem); /* never committed */
    if (diff.set == NULL) {
        hr_problem_what(&placed, "a reload would be refused: %s (%s)", problem.what, problem.where);
        hr_pack_failure(out, msgid, HR_CODE_INVALID_ARGUMENT, placed.what);
        return;
    }
    bool has_digest = (params->present & HR_PARAM_BIT(HR_PARAM_LISTS_DIGEST)) != 0;
    diff.lists_digest = has_digest ? params->lists_digest : hr_catalog_file(control->catalog)->lists_digest;
    diff.packed = malloc(2 * (size_t)LIMIT_BYTES_MAX);
    if (diff.packed != NULL && hr_name_index_of_limits(&diff.names, diff.set->limits, diff.set->limit_count)) {
        pack_diff(&diff, msgid, out);
    } else {
        hr_pack_failure(out, msgid, HR_CODE_RESOURCE_EXHAUSTED, "not enough memory for the limits");
    }
    free(diff.names.slots);
    free(diff.packed);
}
