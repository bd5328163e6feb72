#include "node/admin/limits/limits_api.h"

#include "gossip/message/protocol_level.h"
#include "node/admin/fields.h"
#include "node/admin/limits/limits_install.h"
#include "node/admin/limits/limits_replication.h"
#include "node/admin/limits/upgrade.h"
#include "node/core/limit_map.h"
#include "rpc/msgpack/to_json.h"

static const struct hr_limit *find_limit(const struct hr_limit_set *set, struct hr_span name)
{
    for (uint32_t i = 0; i < set->limit_count; i++) {
        if (hr_span_equal(set->limits[i].name, name)) {
            return &set->limits[i];
        }
    }
    return NULL;
}

void hr_limits_api_list(struct hr_control *control, uint64_t msgid, struct hr_packer *out)
{
    const struct hr_limit_set *set = hr_catalog_set(control->catalog);
    hr_pack_result_head(out, msgid);
    hr_pack_array(out, set->limit_count);
    for (uint32_t i = 0; i < set->limit_count; i++) {
        hr_pack_limit(out, &set->limits[i]);
    }
}

void hr_limits_api_get(struct hr_control *control, const struct hr_params *params, uint64_t msgid,
                       struct hr_packer *out)
{
    const struct hr_limit *limit = find_limit(hr_catalog_set(control->catalog), params->name);
    if (limit == NULL) {
        hr_pack_failure(out, msgid, HR_CODE_NOT_FOUND, "there is no limit of that name");
        return;
    }
    hr_pack_result_head(out, msgid);
    hr_pack_limit(out, limit);
}

/* Older nodes know fewer spellings ("100/minute") and fewer keys ("audit: false"). So they get the limit as limits.get
 * writes it, without defaults. */
static void respell(const struct hr_limit *limit, struct hr_span *json)
{
    static char packed_bytes[HR_LIMIT_JSON_BYTES_MAX], text_bytes[HR_LIMIT_JSON_BYTES_MAX];
    struct hr_packer packed = {.at = packed_bytes, .room = sizeof(packed_bytes)};
    struct hr_packer text = {.at = text_bytes, .room = sizeof(text_bytes)};
    hr_pack_limit(&packed, limit);
    if (hr_packer_fits(&packed) && hr_value_to_json(hr_packer_bytes(&packed), &text) == HR_OK &&
        hr_packer_fits(&text)) {
        *json = hr_packer_bytes(&text);
    }
}

static bool publish(struct hr_control *control, const struct hr_limit_set *set, const struct hr_limit_record *change,
                    uint64_t msgid, struct hr_now now, struct hr_packer *out)
{
    struct hr_problem problem;
    enum hr_err err = hr_limits_publish(control, set, change, now, &problem);
    if (err != HR_OK) {
        hr_pack_failure(out, msgid, err == HR_E_IO ? HR_CODE_UNAVAILABLE : HR_CODE_RESOURCE_EXHAUSTED, problem.what);
    }
    return err == HR_OK;
}

void hr_limits_api_put(struct hr_control *control, const struct hr_params *params, uint64_t msgid, struct hr_now now,
                       struct hr_packer *out)
{
    static char json[HR_LIMIT_JSON_BYTES_MAX];
    struct hr_packer text = {.at = json, .room = sizeof(json)};
    struct hr_problem problem;
    if (hr_value_to_json(params->limit, &text) != HR_OK || !hr_packer_fits(&text)) {
        hr_pack_failure(out, msgid, HR_CODE_INVALID_ARGUMENT,
                        "the limit is too large, or has a value that a limits file does not allow");
        return;
    }
    struct hr_limit_record change = {hr_core_next_version(control->cores[0], now), .json = hr_packer_bytes(&text)};
    const struct hr_limit_set *set =
        hr_catalog_prepare_put(control->catalog, change.version.time, change.json, &problem);
    if (!hr_limits_are_acceptable(control, set, &problem)) {
        hr_pack_failure(out, msgid, HR_CODE_INVALID_ARGUMENT, problem.what);
        return;
    }
    change.name = hr_catalog_put_name(control->catalog);
    const struct hr_members *members = hr_core_members(control->cores[0]);
    if (!hr_upgrade_allows_limit(members, find_limit(set, change.name), &problem)) {
        hr_pack_failure(out, msgid, HR_CODE_INVALID_ARGUMENT, problem.what);
        return;
    }
    if (hr_cluster_level(members) < HR_PROTOCOL_LEVEL) {
        respell(find_limit(set, change.name), &change.json);
    }
    if (publish(control, set, &change, msgid, now, out)) {
        hr_limits_api_get(control, params, msgid, out);
    }
}

void hr_limits_api_delete(struct hr_control *control, const struct hr_params *params, uint64_t msgid, struct hr_now now,
                          struct hr_packer *out)
{
    struct hr_problem problem;
    if (find_limit(hr_catalog_set(control->catalog), params->name) == NULL) {
        hr_pack_failure(out, msgid, HR_CODE_NOT_FOUND, "there is no limit of that name");
        return;
    }
    const struct hr_limit_record change = {hr_core_next_version(control->cores[0], now), params->name, HR_SPAN("")};
    const struct hr_limit_set *set =
        hr_catalog_prepare_delete(control->catalog, change.version.time, change.name, &problem);
    if (set == NULL) {
        hr_pack_failure(out, msgid, HR_CODE_INTERNAL, problem.what);
        return;
    }
    if (publish(control, set, &change, msgid, now, out)) {
        hr_pack_success(out, msgid, "deleted");
    }
}
