/* Sets and deletes run-time overrides, and checks `overrides-hold`. It runs in a cluster whose limits file has a quota
 * named chaos-override, with the key `chaos_key` (chaos/defects/overrides.yaml).
 *
 * A key is changed only at a node that has its latest change. The changes of a key therefore have one right order,
 * whatever the clocks say, and the check needs to know nothing of versions. The simulator has no control thread, so a
 * copy of each node's table stands in for its store. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "chaos/sim/state/sim_state.h"
#include "limiter/override/overrides.h"

#define LIMIT "chaos-override"
#define KEYS 16
#define CHANGES_MAX 64 /* of one key */
#define TURN_NS (100 * HR_NS_PER_MS)
#define REACHES_NS (2 * HR_NS_PER_S) /* all nodes, while nothing holds up the reports of loose caps */
#define CHANGES_ONE_IN 4             /* turns */

struct key {
    char value[8];
    struct hr_params params; /* of a peek */
    struct hr_shape shape;
    hr_ns changed_at;
    uint32_t change_count;
    struct hr_override_entry changes[CHANGES_MAX + 1]; /* numbered from 1 */
};

struct stored {
    uint64_t wipes;
    uint32_t changes[KEYS]; /* the number of the change that it has of each key; 0: none */
    uint8_t bytes[KEYS * sizeof(struct hr_override_entry)];
    size_t byte_count;
};

struct hr_sim_overrides {
    struct key keys[KEYS];
    const struct hr_limit *limit;
    struct hr_rng rng;
    struct stored stores[]; /* of each node */
};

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

/* --- what the nodes have --- */

static struct stored *store_of(const struct hr_sim *sim, uint32_t node)
{
    struct stored *store = &sim->overrides->stores[node];
    if (store->wipes != sim->members[node].wipes) {
        *store = (struct stored){.wipes = sim->members[node].wipes};
    }
    return store;
}

/* The table's entry for a counter, tombstones included. */
static const struct hr_override_entry *entry_of(const struct hr_override_table *table, struct hr_id128 id)
{
    uint32_t segment = hr_override_segment_of(id);
    const struct hr_override_entry *all = &table->all[(size_t)segment * HR_OVERRIDE_SEGMENT_MAX];
    for (uint32_t i = 0; i < table->table.segments[segment].count; i++) {
        if (hr_id128_equal(all[i].id, id)) {
            return &all[i];
        }
    }
    return NULL;
}

static uint32_t number_of(const struct key *key, const struct hr_override_entry *entry)
{
    uint32_t number = entry == NULL ? 0 : key->change_count;
    while (number > 0 &&
           (key->changes[number].version != entry->version || key->changes[number].amount != entry->amount)) {
        number--;
    }
    return number;
}

/* Saves a node's table, and checks that none of its keys has gone back. */
static void save(struct hr_sim *sim, uint32_t node)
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

static void save_all(struct hr_sim *sim)
{
    for (uint32_t i = 0; i < sim->node_count; i++) {
        if (hr_sim_node_is_up(&sim->members[i].node)) {
            save(sim, i);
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
    save_all(sim);
    for (uint32_t k = 0; k < KEYS; k++) {
        check_key(sim, k);
    }
}

static void check_prompt(struct hr_sim *sim, uint32_t k)
{
    const hr_ns changed_at = sim->overrides->keys[k].changed_at;
    if (sim->loose.checker != NULL && changed_at > sim->loose.outage_at && sim->at - changed_at >= REACHES_NS) {
        check_key(sim, k);
    }
}

/* --- changes --- */

static struct hr_wall wall_of(const struct hr_sim *sim, const struct hr_sim_member *member, uint32_t worker)
{
    return hr_limiter_wall(hr_shard_limiter(hr_core_shard(member->node.cores[worker])), hr_sim_now(sim, member));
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
    save(sim, node);
    hr_sim_turn(sim, node, hr_sim_now(sim, member));
}

/* --- peeks --- */

/* The number that a peek must show. 0: not all workers of the region run, have the latest change and agree on whether
 * it has ended. */
static uint64_t expected_limit(const struct hr_sim *sim, uint32_t region, uint32_t k)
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
    if (!sim->told.degraded && ask->override.change == sim->overrides->keys[ask->override.key].change_count &&
        ask->override.limit == expected_limit(sim, region, ask->override.key)) {
        hr_checker_note(sim->checker, HR_CHECK_OVERRIDES, shown == ask->override.limit, sim->at,
                        "%s gives %s a limit of %" PRIu64 ", not %" PRIu64, sim->members[ask->node].name,
                        sim->overrides->keys[ask->override.key].value, shown, ask->override.limit);
    }
}

void hr_sim_drive_overrides(struct hr_sim *sim)
{
    struct hr_sim_overrides *overrides = sim->overrides;
    save_all(sim);
    uint32_t node = (uint32_t)hr_rng_below(&overrides->rng, sim->node_count);
    uint32_t k = (uint32_t)hr_rng_below(&overrides->rng, KEYS);
    check_prompt(sim, k);
    const struct hr_sim_member *member = &sim->members[node];
    struct key *key = &overrides->keys[k];
    const struct hr_sim_query peek = {.part = &key->shape,
                                      .is_look = true,
                                      .override = {k, key->change_count, expected_limit(sim, member->region, k)}};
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
