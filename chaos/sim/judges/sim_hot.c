/* Looks into the nodes for what answers cannot show of hot counters: how many units are in blocks, which the checkers
 * must allow for; and whether the owner accounts for all that a holder may still spend. */
#include "chaos/sim/judges/sim_hot.h"

#include <inttypes.h>
#include <stdlib.h>

/* Other regions of a loose cap hear within this time that a block came back. */
#define RETURN_HEARD_NS (6 * HR_NS_PER_S)

/* One counter in one region, as of its last request. */
struct hr_sim_hot_counter {
    struct hr_id128 id; /* zeros: not looked up yet */
    bool was_hot;
    uint64_t unreported;
    uint64_t region_expired, expired; /* of all the region's counters; of those, since this one was first hot */
    uint64_t peak, earlier_peak;      /* outstanding since peak_from, and in the RETURN_HEARD_NS or more before */
    hr_ns peak_from;
};

enum hr_err hr_sim_hot_init(struct hr_sim *sim)
{
    size_t counters = (size_t)sim->universe->counter_count + 1;
    sim->hot_counters = calloc(counters * sim->options->shape.regions, sizeof(*sim->hot_counters));
    sim->in_blocks = calloc(counters, sizeof(*sim->in_blocks));
    return sim->hot_counters != NULL && sim->in_blocks != NULL ? HR_OK : HR_E_MEMORY;
}

/* --- units in blocks --- */

static struct hr_id128 find_id(const struct hr_sim *sim, const struct hr_bounds_query *query, uint32_t limit)
{
    const struct hr_sim_member *member = &sim->members[query->node];
    const struct hr_request request = hr_params_request(query->shape->unpacked, 0);
    struct hr_touches touches;
    bool can_tell = hr_sim_node_is_up(&member->node) && member->file.edit == HR_EDIT_NONE &&
                    hr_limiter_touches(hr_shard_limiter(hr_core_shard(member->node.core)), &request, &touches) == HR_OK;
    for (uint32_t i = 0; can_tell && i < touches.count; i++) {
        if (hr_span_equal(touches.at[i].limit->name, sim->universe->limits->limits[limit].name)) {
            return touches.at[i].counter;
        }
    }
    return (struct hr_id128){0, 0};
}

/* Its id is zeros if no node could tell it yet. */
static struct hr_sim_hot_counter *open_counter(const struct hr_sim *sim, const struct hr_bounds_query *query,
                                               const struct hr_sim_touch *touch)
{
    struct hr_sim_hot_counter *counter =
        &sim->hot_counters[(size_t)touch->counter * sim->options->shape.regions + query->region];
    if (counter->id.hi == 0) {
        counter->id = find_id(sim, query, touch->limit);
    }
    return counter;
}

struct block_units {
    uint64_t outstanding, unspent;
    bool is_hot;
};

static void add_units(struct block_units *sum, const struct hr_hot *hot, struct hr_id128 id, bool was_hot, hr_ns now)
{
    const struct hr_outstanding *record = hr_outstanding_find(&hot->grantor.outstanding, id);
    const struct hr_hot_block *block;
    /* A block that was asked for may be granted and lost before the counter's next request. */
    sum->is_hot |= record != NULL || hr_id_index_find(&hot->holder.index, id) != HR_SLOT_NONE;
    sum->outstanding += record != NULL ? record->units : 0;
    for (uint32_t cursor = 0; was_hot && (block = hr_holder_next_valid(&hot->holder, &cursor, now)) != NULL;) {
        sum->unspent += hr_id128_equal(block->counter, id) ? block->granted - block->spent : 0;
    }
}

/* Searching the holders is slow, so it is left out unless the counter was hot. */
static struct block_units count_units(const struct hr_sim *sim, uint32_t region, struct hr_id128 id, bool was_hot)
{
    struct block_units sum = {0};
    uint32_t nodes = sim->options->shape.nodes;
    for (uint32_t i = region * nodes; i < (region + 1) * nodes; i++) {
        const struct hr_sim_node *node = &sim->members[i].node;
        for (uint32_t worker = 0; hr_sim_node_is_up(node) && worker < node->config.workers; worker++) {
            add_units(&sum, hr_core_hot(node->cores[worker]), id, was_hot, hr_sim_now(sim, &sim->members[i]).steady);
        }
    }
    return sum;
}

/* The unreported units of the last request count once more, for they may have been so until just now. Owners do not say
 * whose blocks have expired, so each counter that has been hot is allowed all of them. */
static struct hr_ledger_hot update(struct hr_sim *sim, struct hr_sim_hot_counter *counter, struct block_units units,
                                   uint64_t region_expired)
{
    uint64_t unreported = units.outstanding - hr_min(units.unspent, units.outstanding);
    counter->was_hot |= units.is_hot;
    const struct hr_ledger_hot hot = {hr_max(unreported, counter->unreported),
                                      counter->was_hot ? region_expired - counter->region_expired : 0};
    if (sim->loose.checker != NULL && sim->loose.condition.links != HR_LOOSE_CONNECTED) {
        counter->peak_from = sim->at;
    } else if (sim->at - counter->peak_from > RETURN_HEARD_NS) {
        counter->earlier_peak = counter->peak;
        counter->peak = 0;
        counter->peak_from = sim->at;
    }
    counter->peak = hr_max(counter->peak, units.outstanding);
    counter->unreported = unreported;
    counter->region_expired = region_expired;
    counter->expired += hot.expired;
    return hot;
}

static uint64_t in_blocks_of(const struct hr_sim_hot_counter *counter)
{
    return hr_max(counter->peak, counter->earlier_peak) + counter->expired;
}

void hr_sim_note_hot(struct hr_sim *sim, const struct hr_bounds_query *query)
{
    struct hr_grantor_counts counts = {0};
    const struct hr_sim_shape cluster = sim->options->shape;
    for (uint32_t i = query->region * cluster.nodes; i < (query->region + 1) * cluster.nodes; i++) {
        hr_sim_node_add_hot(&sim->members[i].node, &counts);
    }
    for (uint32_t i = 0; sim->bounds != NULL && i < query->shape->touch_count; i++) {
        const struct hr_sim_touch *touch = &query->shape->touches[i];
        struct hr_sim_hot_counter *counter = open_counter(sim, query, touch);
        sim->in_blocks[touch->counter] -= in_blocks_of(counter);
        struct block_units units = count_units(sim, query->region, counter->id, counter->was_hot);
        if (units.is_hot && !counter->was_hot) {
            units = count_units(sim, query->region, counter->id, true);
        }
        const struct hr_ledger_hot hot = update(sim, counter, units, counts.expired);
        sim->in_blocks[touch->counter] += in_blocks_of(counter);
        if (counter->was_hot) {
            hr_ledger_note_hot(sim->ledger.book, query, touch, hot);
        }
    }
}

/* --- blocks-covered --- */

static bool owns(const struct hr_sim *sim, uint32_t node, struct hr_id128 counter)
{
    const struct hr_sim_member *member = &sim->members[node];
    uint32_t other;
    return hr_sim_node_is_up(&member->node) &&
           hr_ownership_standing(hr_core_ownership(member->node.core), hr_place_partition(counter),
                                 hr_sim_now(sim, member).steady, &other) == HR_STANDING_MINE;
}

/* A counter that a reload has made dormant has another low word in its id, and its record with it. */
static bool has_record(const struct hr_outstanding_pool *pool, const struct hr_hot_block *block)
{
    bool has = false;
    for (const struct hr_outstanding *record = pool->all; record < pool->all + pool->fresh; record++) {
        bool is_its = record->is_outdated ? record->counter.id.hi == block->counter.hi
                                          : hr_id128_equal(record->counter.id, block->counter);
        has |= is_its && record->holders > 0 && record->units >= block->granted - block->spent;
    }
    return has;
}

/* A node that has just restarted cannot know; what it forgot was spent since its last flush. */
static bool accounts_for(const struct hr_sim *sim, uint32_t node, const struct hr_hot_block *block)
{
    const struct hr_sim_member *member = &sim->members[node];
    uint32_t worker = hr_slice_of(hr_place_partition(block->counter), member->node.config.workers);
    return hr_checker_waive(sim->checker,
                            hr_excuse_if(sim->at - member->started_at < HR_HOT_LIFETIME_NS, HR_EXCUSE_CRASH_FORGETS)) ||
           has_record(&hr_core_hot(member->node.cores[worker])->grantor.outstanding, block);
}

static void check_block(struct hr_sim *sim, uint32_t holder, const struct hr_hot_block *block)
{
    uint32_t nodes = sim->options->shape.nodes, first = holder / nodes * nodes;
    for (uint32_t i = first; i < first + nodes; i++) {
        if (owns(sim, i, block->counter) &&
            !hr_checker_waive(sim->checker, hr_excuse_if(sim->members[i].cluster_id != sim->members[holder].cluster_id,
                                                         HR_EXCUSE_FOUNDED_TWICE))) {
            hr_checker_note(sim->checker, HR_CHECK_BLOCKS, accounts_for(sim, i, block), sim->at,
                            "%s may spend %" PRIu64 " units that their owner %s does not count as outstanding",
                            sim->members[holder].name, block->granted - block->spent, sim->members[i].name);
        }
    }
}

void hr_sim_watch_blocks(struct hr_sim *sim)
{
    for (uint32_t i = 0; i < sim->node_count; i++) {
        const struct hr_sim_node *node = &sim->members[i].node;
        for (uint32_t worker = 0; hr_sim_node_is_up(node) && worker < node->config.workers; worker++) {
            const struct hr_holder *holder = &hr_core_hot(node->cores[worker])->holder;
            hr_ns now = hr_sim_now(sim, &sim->members[i]).steady;
            const struct hr_hot_block *block;
            for (uint32_t cursor = 0; (block = hr_holder_next_valid(holder, &cursor, now)) != NULL;) {
                check_block(sim, i, block);
            }
        }
    }
}
