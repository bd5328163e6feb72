#include "chaos/sim/probes/sim_override_changes.h"

#include <stdio.h>
#include <stdlib.h>

#include "chaos/sim/cluster/sim_nodes.h"
#include "chaos/sim/cluster/sim_requests.h"
#include "chaos/sim/judges/sim_overrides.h"
#include "chaos/sim/state/sim_overrides_state.h"

#define TURN_NS (100 * HR_NS_PER_MS)
#define CHANGES_ONE_IN 4 /* turns */

enum hr_err hr_sim_overrides_init(struct hr_sim *sim)
{
    const struct hr_limit *limit = sim->options->limits->limits, *end = limit + sim->options->limits->limit_count;
    while (limit < end && !hr_span_equal(limit->name, HR_SPAN(LIMIT))) {
        limit++;
    }
    if (limit == end || sim->bounds == NULL || sim->options->has_operator ||
        hr_schedule_has_wrong_limits(sim->schedule)) {
        return HR_OK;
    }
    size_t bytes = (sizeof(*sim->overrides) + sim->node_count * sizeof(struct stored) + 63) / 64 * 64;
    sim->overrides = aligned_alloc(64, bytes);
    if (sim->overrides == NULL) {
        return HR_E_MEMORY;
    }
    memset(sim->overrides, 0, bytes);
    sim->overrides->limit = limit;
    sim->overrides->rng = hr_random_fork(sim->options->seed, 48);
    for (uint32_t k = 0; k < KEYS; k++) {
        struct key *key = &sim->overrides->keys[k];
        (void)snprintf(key->value, sizeof(key->value), "own%u", k);
        key->params.present = HR_PARAM_BIT(HR_PARAM_ATTRIBUTES) | HR_PARAM_BIT(HR_PARAM_PEEK);
        key->params.peek = true;
        key->params.attribute_count = 1;
        key->params.attributes[0] = (struct hr_attribute){HR_SPAN("chaos_key"), hr_span_of(key->value)};
        key->shape.unpacked = &key->params;
    }
    hr_sim_put(sim, TURN_NS, HR_SIM_OVERRIDES, 0, 0);
    return HR_OK;
}

static void change(struct hr_sim *sim, uint32_t node, struct key *key)
{
    struct hr_sim_member *member = &sim->members[node];
    struct hr_rng *rng = &sim->overrides->rng;
    struct hr_override_table *table = hr_core_overrides(member->node.core);
    const struct hr_wall now = wall_of(sim, member, 0);
    const struct hr_override_request request = {
        HR_SPAN(LIMIT), key->params.attributes, 1, sim->overrides->limit->rule.capacity + 1 + key->change_count,
        .ttl_ns = hr_rng_chance(rng, 1, 4) ? (uint64_t)hr_random_between(rng, HR_NS_PER_S, 10 * HR_NS_PER_S) : 0};
    struct hr_override_entry entry;
    sim->err = hr_override_make(hr_shard_limiter(hr_core_shard(member->node.core)), &request, now, &entry);
    if (sim->err != HR_OK) {
        return;
    }
    if (hr_rng_chance(rng, 1, 3)) {
        (void)hr_override_table_delete(table, entry.id, now);
    } else {
        sim->err = hr_override_table_set(table, &entry, 1, now);
    }
    const struct hr_override_entry *written = entry_of(table, entry.id);
    if (written != NULL) {
        key->changes[++key->change_count] = *written;
        key->changed_at = sim->at;
    }
    hr_core_note_overrides(member->node.core);
    hr_sim_save_overrides(sim, node);
    hr_sim_turn(sim, node, hr_sim_now(sim, member));
}

void hr_sim_drive_overrides(struct hr_sim *sim)
{
    struct hr_sim_overrides *overrides = sim->overrides;
    hr_sim_save_all_overrides(sim);
    uint32_t node = (uint32_t)hr_rng_below(&overrides->rng, sim->node_count);
    uint32_t k = (uint32_t)hr_rng_below(&overrides->rng, KEYS);
    hr_sim_check_prompt_override(sim, k);
    const struct hr_sim_member *member = &sim->members[node];
    struct key *key = &overrides->keys[k];
    const struct hr_sim_query peek = {
        .part = &key->shape,
        .is_look = true,
        .override = {k, key->change_count, hr_sim_expected_override(sim, member->region, k)}};
    if (hr_rng_chance(&overrides->rng, 1, CHANGES_ONE_IN)) {
        if (hr_sim_takes_calls(member) && key->change_count < CHANGES_MAX &&
            store_of(sim, node)->changes[k] == key->change_count && sim->at < sim->phases.healed_from) {
            change(sim, node, key);
        }
    } else if (peek.override.limit != 0 && sim->at < sim->options->lasts_ns - HR_SIM_QUIET_NS) {
        hr_sim_send(sim, &peek, member->region, 0);
    }
    hr_sim_put(sim, sim->at + TURN_NS, HR_SIM_OVERRIDES, 0, 0);
}
