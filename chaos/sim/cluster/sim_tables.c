#include "chaos/sim/cluster/sim_tables.h"

#include <stdio.h>
#include <string.h>

#include "chaos/sim/cluster/sim_limits.h"
#include "chaos/sim/state/sim_overrides_state.h"
#include "chaos/sim/state/sim_procedures.h"

static bool is_newer(struct hr_replicated_entry_version a, struct hr_replicated_entry_version b)
{
    return a.time != b.time ? a.time > b.time : a.writer > b.writer;
}

static struct hr_span name_map_entry(uint32_t index, char name[HR_SIM_PLACE_BYTES_MAX])
{
    int used = snprintf(name, HR_SIM_PLACE_BYTES_MAX, "fact-%u", index);
    return (struct hr_span){name, (size_t)used};
}

/* A new value, of some name, by this node. Its disk has it at once, as the node's driver waits for that. */
bool hr_sim_put_map_entry(struct hr_sim *sim, uint32_t node)
{
    struct hr_sim_member *member = &sim->members[node];
    char name[HR_SIM_PLACE_BYTES_MAX];
    uint32_t index = (uint32_t)hr_rng_below(&sim->rng, HR_SIM_MAP_ENTRIES);
    uint64_t value = hr_rng_next(&sim->rng);
    if (!hr_sim_takes_calls(member) || sim->at >= hr_sim_phases(sim->options->lasts_ns).healed_from ||
        hr_sim_serving_region(sim, member->region) != member->region) {
        return false;
    }
    const struct hr_span bytes = {(const char *)&value, sizeof(value)};
    struct hr_replicated_entry_version version = hr_core_next_version(member->node.core, hr_sim_now(sim, member));
    if (hr_core_write_map_entry(member->node.core, name_map_entry(index, name), bytes, version) != HR_OK) {
        return false; /* it knows a newer one, by another's clock */
    }
    member->map_entries[index] = (struct hr_sim_map_entry){version, value};
    if (is_newer(version, sim->map_entries[index].version)) {
        sim->map_entries[index] = member->map_entries[index];
    }
    return true;
}

static void take_map_entry(struct hr_sim *sim, struct hr_sim_member *member, uint32_t index,
                           const struct hr_sim_map_entry *entry)
{
    hr_checker_note(sim->checker, HR_CHECK_MAP_ENTRIES, !is_newer(member->map_entries[index].version, entry->version),
                    sim->at, "%s replaced a replicated entry with an older version", member->name);
    member->map_entries[index] = *entry;
    if (is_newer(entry->version, sim->map_entries[index].version)) { /* it was under way when its store was lost */
        sim->map_entries[index] = *entry;
    }
}

void hr_sim_forget_map_entries(struct hr_sim *sim, struct hr_sim_place place)
{
    memset(sim->map_entries, 0, sizeof(sim->map_entries));
    for (uint32_t node = 0; node < sim->node_count; node++) {
        struct hr_sim_member *member = &sim->members[node];
        if (hr_sim_place_holds(place, sim->options->shape, node)) {
            memset(member->map_entries, 0, sizeof(member->map_entries));
        }
        for (uint32_t i = 0; i < HR_SIM_MAP_ENTRIES && hr_sim_region_runs(sim, member->region); i++) {
            if (is_newer(member->map_entries[i].version, sim->map_entries[i].version)) {
                sim->map_entries[i] = member->map_entries[i];
            }
        }
    }
}

void hr_sim_take_map_entries(struct hr_sim *sim, uint32_t node)
{
    struct hr_sim_member *member = &sim->members[node];
    struct hr_span name, value;
    struct hr_sim_map_entry entry = {{0, 0}, 0};
    while (hr_core_next_map_entry(member->node.core, &name, &value, &entry.version)) {
        if (value.bytes != sizeof(entry.value) && sim->ops != NULL) { /* no limit has a text of that length */
            hr_sim_limits_apply(sim, member, &(struct hr_limit_record){entry.version, name, value});
            continue;
        }
        for (uint32_t i = 0; i < HR_SIM_MAP_ENTRIES; i++) {
            char own[HR_SIM_PLACE_BYTES_MAX];
            if (value.bytes == sizeof(entry.value) && hr_span_equal(name, name_map_entry(i, own))) {
                memcpy(&entry.value, value.at, sizeof(entry.value));
                take_map_entry(sim, member, i, &entry);
            }
        }
    }
}

enum hr_err hr_sim_restore_map_entries(struct hr_sim *sim, uint32_t node)
{
    struct hr_sim_member *member = &sim->members[node];
    enum hr_err err = HR_OK;
    for (uint32_t i = 0; sim->bounds != NULL && i < HR_SIM_MAP_ENTRIES && err == HR_OK; i++) {
        char name[HR_SIM_PLACE_BYTES_MAX];
        const struct hr_sim_map_entry *entry = &member->map_entries[i];
        if (entry->version.time != 0) {
            err = hr_core_restore_map_entry(member->node.core, name_map_entry(i, name),
                                            (struct hr_span){(const char *)&entry->value, sizeof(entry->value)},
                                            entry->version);
        }
    }
    return err;
}

void hr_sim_restore_overrides(struct hr_sim *sim, uint32_t node)
{
    if (sim->overrides == NULL) {
        return;
    }
    struct hr_sim_member *member = &sim->members[node];
    struct hr_live_table *table = &hr_core_overrides(member->node.core)->table;
    const struct stored *store = store_of(sim, node);
    (void)table->ops->read(table, (struct hr_span){(const char *)store->bytes, store->byte_count},
                           hr_sim_now(sim, member).wall);
    hr_core_note_overrides(member->node.core);
}
