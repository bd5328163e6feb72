/* A node's limits in a run with an operator. They come from the product's catalog, through its guards, and what was put
 * at run time is stored and replicated as the daemon does it (node/admin/limits). */
#include "chaos/sim/cluster/sim_limits.h"

#include "chaos/sim/state/sim_procedures.h"
#include "node/admin/limits/limits.h"
#include "rpc/msgpack/to_json.h"

/* The parts of the daemon's state that installing limits needs. */
static struct hr_control control_of(const struct hr_sim_member *member)
{
    static const struct hr_node_config config;
    struct hr_control control = {
        .config = &config, .catalog = member->catalog, .worker_count = member->node.config.workers};
    memcpy(control.cores, member->node.cores, sizeof(member->node.cores));
    return control;
}

/* --- puts, deletes and reverts --- */

/* HR_EDIT_LOWER: the limit is put. HR_EDIT_DROP: it is deleted. */
static enum hr_edit change_of(const struct hr_sim_member *member, struct hr_span name)
{
    struct hr_span json;
    if (!hr_core_find_map_entry(member->node.core, name, &json) || hr_span_equal(json, HR_LIMIT_REVERTED)) {
        return HR_EDIT_NONE;
    }
    return json.bytes == 0 ? HR_EDIT_DROP : HR_EDIT_LOWER;
}

/* The checkers go by the replicated map, so a catalog that disagrees with it shows in the answers. */
static void note_changes(struct hr_sim *sim, struct hr_sim_member *member)
{
    const struct hr_limits_file *file = sim->options->limits;
    hr_sim_note_edits(sim, member);
    member->overruled = 0;
    for (uint32_t i = 0; i < file->limit_count; i++) {
        member->overruled |= 1U << change_of(member, file->limits[i].name) & ~(1U << HR_EDIT_NONE);
    }
}

static enum hr_err store(struct hr_sim_member *member, const struct hr_limit_record *change)
{
    uint8_t payload[HR_LIMIT_RECORD_BYTES_MAX], memory[HR_LIMIT_RECORD_BYTES_MAX + 256];
    struct hr_le_writer writer = hr_le_writer_of(payload, sizeof(payload));
    const struct hr_store_key key = hr_limit_record_key(change->name);
    struct hr_store_batch batch;
    hr_limit_record_write(&writer, change);
    hr_batch_init(&batch, memory, sizeof(memory));
    enum hr_err err = hr_batch_put(&batch, &key, (struct hr_span){(const char *)payload, writer.used});
    return err != HR_OK ? err : hr_disk_contents_apply(&member->disk.platter, &batch);
}

void hr_sim_limits_apply(struct hr_sim *sim, struct hr_sim_member *member, const struct hr_limit_record *change)
{
    struct hr_control control = control_of(member);
    struct hr_problem problem;
    const struct hr_limit_set *set = NULL;
    if (store(member, change) == HR_OK && hr_catalog_stage(member->catalog, change, &problem)) {
        set = hr_catalog_prepare_staged(member->catalog, &problem);
    }
    if (set == NULL || !hr_limits_install(&control, set, hr_sim_now(sim, member), &problem)) {
        sim->err = HR_E_INVALID;
    }
    note_changes(sim, member);
}

bool hr_sim_limits_overrule(struct hr_sim *sim, struct hr_sim_member *member, enum hr_edit edit)
{
    const struct hr_limits_file *file = sim->options->limits;
    char packed_bytes[HR_LIMIT_JSON_BYTES_MAX], json_bytes[HR_LIMIT_JSON_BYTES_MAX];
    bool has_changed = false;
    for (uint32_t i = 0; i < file->limit_count; i++) {
        const struct hr_limit *limit = &file->limits[i];
        enum hr_edit wanted = hr_edit_changes(edit, limit) ? edit : HR_EDIT_NONE;
        struct hr_packer packed = {.at = packed_bytes, .room = sizeof(packed_bytes)};
        struct hr_packer json = {.at = json_bytes, .room = sizeof(json_bytes)};
        if (change_of(member, limit->name) == wanted) {
            continue;
        }
        hr_pack_limit(&packed, &sim->files[HR_EDIT_LOWER].limits[i]);
        if (wanted == HR_EDIT_LOWER &&
            (!hr_packer_fits(&packed) || hr_value_to_json(hr_packer_bytes(&packed), &json) != HR_OK ||
             !hr_packer_fits(&json))) {
            continue;
        }
        const struct hr_limit_record change = {hr_core_next_version(member->node.core, hr_sim_now(sim, member)),
                                               limit->name,
                                               wanted == HR_EDIT_NONE ? HR_LIMIT_REVERTED : hr_packer_bytes(&json)};
        if (hr_core_write_map_entry(member->node.core, change.name, change.json, change.version) == HR_OK) {
            hr_sim_limits_apply(sim, member, &change);
            has_changed = true;
        }
    }
    return has_changed;
}

/* --- files --- */

void hr_sim_limits_reload(struct hr_sim *sim, struct hr_sim_member *member, enum hr_edit edit)
{
    struct hr_control control = control_of(member);
    struct hr_problem problem;
    struct hr_limits_file *file = hr_edited_limits_file(&sim->files[edit]);
    const struct hr_limit_set *set = file == NULL ? NULL : hr_catalog_prepare_reload(member->catalog, file, &problem);
    if (set == NULL || (hr_limits_may_reload(&control, set, &problem) &&
                        !hr_limits_install(&control, set, hr_sim_now(sim, member), &problem))) {
        sim->err = HR_E_INVALID;
    }
}

/* Into the catalog before the node's cores exist, and into the replicated map afterwards. */
static enum hr_err restore_change(void *user, const struct hr_record *record)
{
    struct hr_sim_member *member = user;
    struct hr_limit_record change;
    struct hr_problem problem;
    if (!hr_limit_record_decode(record->payload, &change)) {
        return HR_E_CORRUPT;
    }
    if (hr_sim_node_is_up(&member->node)) {
        return hr_core_restore_map_entry(member->node.core, change.name, change.json, change.version);
    }
    return hr_catalog_stage(member->catalog, &change, &problem) ? HR_OK : HR_E_INVALID;
}

static enum hr_err restore_changes(struct hr_sim_member *member)
{
    struct hr_store_loaded loaded;
    return hr_disk_contents_load(&member->disk.platter, HR_RECORD_LIMIT, restore_change, member, &loaded);
}

enum hr_err hr_sim_limits_start(struct hr_sim *sim, struct hr_sim_member *member)
{
    struct hr_problem problem;
    bool is_resharded = hr_sim_starts_resharded(sim, member);
    member->is_unchecked = is_resharded && !member->has_copy;
    struct hr_limits_file *file =
        hr_edited_limits_file(&sim->files[member->is_unchecked ? HR_EDIT_RESHARD : member->file.edit]);
    hr_catalog_free(member->catalog);
    member->catalog = file == NULL ? NULL : hr_catalog_new_with(NULL, file, &problem);
    if (member->catalog == NULL || restore_changes(member) != HR_OK ||
        hr_catalog_prepare_staged(member->catalog, &problem) == NULL) {
        return HR_E_INVALID;
    }
    hr_catalog_commit(member->catalog);
    struct hr_control control = control_of(member);
    if (is_resharded && member->has_copy) {
        bool is_accepted =
            hr_accepted_limits_try(&control, hr_edited_limits_file(&sim->files[HR_EDIT_RESHARD]), &problem);
        (void)is_accepted; /* if it is, the quotas reopen, and the checkers say so */
    }
    member->node.config.set = hr_catalog_set(member->catalog);
    enum hr_err err = hr_sim_node_start(&member->node, &member->disk, hr_sim_now(sim, member));
    if (err == HR_OK) {
        err = restore_changes(member);
    }
    if (err == HR_OK) {
        note_changes(sim, member);
    }
    if (err == HR_OK && !member->has_copy) {
        hr_placement_check_open(member->node.core, true);
    }
    return err;
}
