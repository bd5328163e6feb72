/* The invariant `overrides-hold`. It runs in a cluster whose limits file has a quota
 * named chaos-override, with the key `chaos_key` (chaos/defects/overrides.yaml).
 *
 * A key is changed only at a node that has its latest change. The changes of a key therefore have one right order,
 * whatever the clocks say, and the check needs to know nothing of versions. The simulator has no control thread, so a
 * copy of each node's table stands in for its store. */
#include "chaos/sim/judges/sim_overrides.h"

#include <inttypes.h>

#include "chaos/sim/state/sim_overrides_state.h"

#define REACHES_NS (2 * HR_NS_PER_S) /* all nodes, while nothing holds up the reports of loose caps */
/* --- what the nodes have --- */

static uint32_t number_of(const struct key *key, const struct hr_override_entry *entry)
{
    uint32_t number = entry == NULL ? 0 : key->change_count;
    while (number > 0 &&
           (key->changes[number].version != entry->version || key->changes[number].amount != entry->amount)) {
        number--;
    }
    return number;
}

void hr_sim_save_overrides(struct hr_sim *sim, uint32_t node)
{
    struct hr_override_table *table = hr_core_overrides(sim->members[node].node.core);
    struct stored *store = store_of(sim, node);
    struct hr_le_writer out = hr_le_writer_of(store->bytes, sizeof(store->bytes));
    for (uint32_t i = 0; i < HR_LIVE_SEGMENTS; i++) {
        table->table.ops->write(&table->table, i, false, &out);
    }
    store->byte_count = out.used;
    for (uint32_t k = 0; k < KEYS; k++) {
        const struct key *key = &sim->overrides->keys[k];
        uint32_t number = number_of(key, entry_of(table, key->changes[1].id));
        hr_checker_note(sim->checker, HR_CHECK_OVERRIDES, number >= store->changes[k], sim->at,
                        "%s went back from change %u of the override of %s to change %u", sim->members[node].name,
                        store->changes[k], key->value, number);
        store->changes[k] = number;
    }
}

void hr_sim_save_all_overrides(struct hr_sim *sim)
{
    for (uint32_t i = 0; i < sim->node_count; i++) {
        if (hr_sim_node_is_up(&sim->members[i].node)) {
            hr_sim_save_overrides(sim, i);
        }
    }
}

/* Every node must have the latest change that any has. */
static void check_key(struct hr_sim *sim, uint32_t k)
{
    uint32_t latest = 0;
    for (uint32_t node = 0; node < sim->node_count; node++) {
        latest = hr_max(latest, store_of(sim, node)->changes[k]);
    }
    for (uint32_t node = 0; node < sim->node_count; node++) {
        hr_checker_note(sim->checker, HR_CHECK_OVERRIDES, store_of(sim, node)->changes[k] == latest, sim->at,
                        "%s lacks the latest change of the override of %s", sim->members[node].name,
                        sim->overrides->keys[k].value);
    }
}

void hr_sim_check_overrides(struct hr_sim *sim)
{
    if (sim->overrides == NULL) {
        return;
    }
    hr_sim_save_all_overrides(sim);
    for (uint32_t k = 0; k < KEYS; k++) {
        check_key(sim, k);
    }
}

void hr_sim_check_prompt_override(struct hr_sim *sim, uint32_t k)
{
    const hr_ns changed_at = sim->overrides->keys[k].changed_at;
    if (sim->loose.checker != NULL && sim->at - changed_at >= REACHES_NS &&
        !hr_checker_waive(sim->checker, hr_excuse_if(changed_at <= sim->loose.outage_at, HR_EXCUSE_UNSETTLED))) {
        check_key(sim, k);
    }
}

/* --- peeks --- */

uint64_t hr_sim_expected_override(const struct hr_sim *sim, uint32_t region, uint32_t k)
{
    const struct key *key = &sim->overrides->keys[k];
    const struct hr_override_entry *latest = &key->changes[key->change_count];
    uint32_t nodes = sim->options->shape.nodes, current = 0, all = 0;
    for (uint32_t i = region * nodes; i < (region + 1) * nodes; i++) {
        const struct hr_sim_member *member = &sim->members[i];
        if (!hr_sim_node_is_up(&member->node) || store_of(sim, i)->changes[k] != key->change_count) {
            return 0;
        }
        for (uint32_t worker = 0; worker < member->node.config.workers; worker++, all++) {
            current += !latest->is_deleted && wall_of(sim, member, worker).ns < latest->ends_at;
        }
    }
    return current == all ? latest->amount : current == 0 ? sim->overrides->limit->rule.capacity : 0;
}

void hr_sim_judge_override(struct hr_sim *sim, const struct hr_sim_query *ask)
{
    uint32_t region = sim->members[ask->node].region;
    uint64_t shown = sim->told.row_count == 1 ? sim->told.rows[0].limit : 0;
    const bool has_changed = ask->override.change != sim->overrides->keys[ask->override.key].change_count ||
                             ask->override.limit != hr_sim_expected_override(sim, region, ask->override.key);
    if (!hr_checker_waive(sim->checker,
                          sim->told.degraded ? HR_EXCUSE_FALLBACK : hr_excuse_if(has_changed, HR_EXCUSE_UNSETTLED))) {
        hr_checker_note(sim->checker, HR_CHECK_OVERRIDES, shown == ask->override.limit, sim->at,
                        "%s gives %s a limit of %" PRIu64 ", not %" PRIu64, sim->members[ask->node].name,
                        sim->overrides->keys[ask->override.key].value, shown, ask->override.limit);
    }
}
