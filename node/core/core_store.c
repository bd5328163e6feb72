#include "base/minmax.h"
#include "node/core/core_state.h"
#include "region/global/strict/keeper/cap_refusals.h"

/* Flags in the tickets of ownership and caps batches. The shard's tickets are small numbers. */
#define OWNERSHIP_TICKET (UINT64_C(1) << (HR_CORE_TICKET_BITS - 1))
#define CAPS_TICKET (UINT64_C(1) << (HR_CORE_TICKET_BITS - 2))

/* The flush interval of a node that receives partitions or is stopping. The latter stays for ten of these at least
 * (hr_node_may_stop). */
#define HURRIED_FLUSH_NS (5 * HR_NS_PER_MS)

/* Wakes a core of this node. The first core then also runs its node-wide work. */
static void nudge(struct hr_core *core, uint32_t worker)
{
    if (worker == core->slice.number) {
        hr_core_note_nudge(core);
    } else {
        /* If the outbox is full, the next tick does the work. */
        hr_outbox_send(&core->outbox, HR_PEER_MESSAGE_NUDGE, core->node + worker, HR_SPAN(""));
    }
}

/* Starts the replication of a worker's batch if it is new, and wakes the worker once the standbys have it. */
static void replicate_batch(struct hr_node_state *node, uint32_t worker, struct hr_now now)
{
    struct hr_core_store *store = &node->cores[worker]->store;
    if (store->is_replica_new) {
        hr_assert(store->ticket != 0);
        store->is_replica_new = false;
        hr_ownership_copy(node->ownership, worker, store->replicating, store->ticket, now);
    }
    if (hr_ownership_copied(node->ownership, worker, store->ticket)) {
        store->replicating = NULL;
        if (node->worker_count > 1) { /* a single core finishes it in the tick that follows */
            nudge(node->first, worker);
        }
    }
}

void hr_node_replicate_batches(struct hr_node_state *node, struct hr_now now)
{
    uint32_t worker = 0;
    do {
        if (node->cores[worker]->store.replicating != NULL) { /* rarely true */
            replicate_batch(node, worker, now);
        }
    } while (++worker < node->worker_count);
}

void hr_node_hurry_flushes(struct hr_node_state *node, hr_ns now)
{
    for (uint32_t worker = 0; worker < node->worker_count; worker++) {
        if (hr_shard_flush_by(node->cores[worker]->shard, now + HURRIED_FLUSH_NS)) {
            nudge(node->first, worker);
        }
    }
}

static void note_store(struct hr_node_state *node, hr_ns now)
{
    uint64_t refused = 0;
    for (uint32_t worker = 0; worker < node->worker_count; worker++) {
        refused += hr_shard_counts(node->cores[worker]->shard).batches_failed;
    }
    hr_ownership_note_store(node->ownership, refused, node->caps != NULL && hr_cap_keeper_has_unsaved_marks(node->caps),
                            now);
}

void hr_node_store_arrivals(struct hr_node_state *node, hr_ns now)
{
    note_store(node, now);
    if (!hr_ownership_awaits_counters(node->ownership)) {
        return;
    }
    hr_ns until = now;
    for (uint32_t worker = 0; worker < node->worker_count; worker++) {
        hr_shard_note_change(node->cores[worker]->shard, now);
        until = hr_min(until, hr_shard_oldest_change(node->cores[worker]->shard, now));
    }
    hr_ownership_counters_saved(node->ownership, until);
    hr_node_hurry_flushes(node, now);
}

/* Votes wait for the ownership's records, so these go before other batches that are not overdue. */
static const struct hr_store_batch *next_ownership_batch(struct hr_node_state *node, hr_ns now, uint64_t *ret_ticket)
{
    struct hr_node_store *store = &node->store;
    if (!node->first->store.is_draining && !hr_ownership_is_unsaved(node->ownership, now)) {
        return NULL;
    }
    hr_batch_clear(&store->ownership_batch);
    if (!hr_ownership_next_record(node->ownership, &store->ownership_batch, &store->ownership_mark)) {
        return NULL;
    }
    *ret_ticket = node->first->store.ticket = OWNERSHIP_TICKET | ++store->tickets;
    return &store->ownership_batch;
}

void hr_node_fill_caps_batch(struct hr_node_state *node, struct hr_now now)
{
    struct hr_node_store *store = &node->store;
    if (node->caps != NULL && !store->has_caps_batch && (node->first->store.ticket & CAPS_TICKET) == 0) {
        hr_batch_clear(&store->caps_batch);
        store->has_caps_batch = hr_cap_keeper_next_batch(node->caps, &store->caps_batch, now);
    }
}

static const struct hr_store_batch *next_caps_batch(struct hr_core *core, struct hr_now now, bool force,
                                                    uint64_t *ret_ticket)
{
    if (!hr_core_is_first(core)) {
        return NULL;
    }
    struct hr_node_state *node = hr_node_to_change(core);
    if (node->worker_count <= 1 || force) {
        hr_node_fill_caps_batch(node, now);
    }
    if (!node->store.has_caps_batch) {
        return NULL;
    }
    node->store.has_caps_batch = false;
    *ret_ticket = CAPS_TICKET | ++node->store.tickets;
    return &node->store.caps_batch;
}

/* Alternates between the caps and the shard, so that neither waits for more than one batch of the other. */
static const struct hr_store_batch *next_own_batch(struct hr_core *core, struct hr_now now, bool force,
                                                   uint64_t *ret_ticket)
{
    bool is_caps_turn = core->store.is_caps_turn;
    core->store.is_caps_turn = !is_caps_turn;
    for (int i = 0; i < 2; i++, is_caps_turn = !is_caps_turn) {
        const struct hr_store_batch *batch = is_caps_turn ? next_caps_batch(core, now, force, ret_ticket)
                                                          : hr_shard_next_batch(core->shard, now, force, ret_ticket);
        if (batch != NULL) {
            return batch;
        }
    }
    return NULL;
}

/* Queues the batch for the standbys. */
static void queue_for_standbys(struct hr_core *core, const struct hr_store_batch *batch, bool are_others_paused,
                               struct hr_now now)
{
    hr_assert(core->store.replicating == NULL);
    core->store.replicating = batch;
    core->store.is_replica_new = true;
    if (are_others_paused) {
        hr_node_replicate_batches(hr_node_to_change(hr_node_of(core)->first), now);
    } else {
        nudge(core, 0);
    }
}

bool hr_core_has_batch(const struct hr_core *core, struct hr_now now)
{
    bool runs_region = !core->is_alone && hr_core_is_first(core);
    return hr_shard_has_batch(core->shard, now.steady) || core->caps != NULL ||
           hr_core_has_run_batch(core, false, now.steady) ||
           (runs_region && hr_ownership_is_unsaved(core->ownership, now.steady));
}

/* On a slow store ballots never end. They must not keep counters from the store and the standbys: the stored map
 * would name partitions whose counters were never written. */
static const struct hr_store_batch *next_overdue_batch(struct hr_core *core, struct hr_now now, bool force,
                                                       uint64_t *ret_ticket)
{
    struct hr_core_store *store = &core->store;
    const bool are_caps_first =
        store->was_ownership && core->caps != NULL && hr_cap_keeper_has_unsaved_marks(core->caps);
    const struct hr_store_batch *batch = are_caps_first ? next_caps_batch(core, now, force, ret_ticket) : NULL;
    if (batch != NULL || !store->is_shard_overdue) {
        return batch;
    }
    store->is_shard_overdue = false;
    return hr_shard_next_batch(core->shard, now, force, ret_ticket);
}

static const struct hr_store_batch *next_main_batch(struct hr_core *core, struct hr_now now, bool force,
                                                    uint64_t *ret_ticket)
{
    if (core->is_alone) {
        const struct hr_store_batch *batch = hr_shard_next_batch(core->shard, now, force, ret_ticket);
        core->store.ticket = batch != NULL ? *ret_ticket : 0;
        return batch;
    }
    if (core->store.ticket != 0) {
        return NULL;
    }
    const struct hr_store_batch *batch = next_overdue_batch(core, now, force, ret_ticket);
    const struct hr_store_batch *votes = batch == NULL && hr_core_is_first(core)
                                             ? next_ownership_batch(hr_node_to_change(core), now.steady, ret_ticket)
                                             : NULL;
    core->store.was_ownership = votes != NULL;
    if (votes != NULL) {
        core->store.is_shard_overdue = hr_shard_has_batch(core->shard, now.steady);
        return votes;
    }
    if (batch == NULL) {
        batch = next_own_batch(core, now, force, ret_ticket);
    }
    core->store.is_stored = false;
    if (batch != NULL) {
        hr_assert(*ret_ticket != 0);
        hr_assert(*ret_ticket < OWNERSHIP_TICKET && (*ret_ticket & HR_CORE_RUN_TICKET) == 0);
        core->store.ticket = *ret_ticket;
        queue_for_standbys(core, batch, force || core->slice.count <= 1, now);
    }
    return batch;
}

/* A store that fails stays busy. */
static void note_busy(struct hr_core *core, hr_ns since)
{
    if (core->journal != NULL && (since == 0 || hr_journal_progress(core->journal)->busy_since == 0)) {
        hr_journal_progress(core->journal)->busy_since = since;
    }
}

/* The store has one batch of a core at a time. A run batch is not replicated, so it can go while another batch waits
 * for its standbys, as it does when one of them has failed. Otherwise the two take turns. */
const struct hr_store_batch *hr_core_next_batch(struct hr_core *core, struct hr_now now, bool force,
                                                uint64_t *ret_ticket)
{
    struct hr_core_run *run = &core->run;
    if (!core->saves || run->ticket != 0 || (core->store.ticket != 0 && !core->store.is_stored)) {
        return NULL;
    }
    core->now = now;
    bool is_run_first = !run->is_shard_due && hr_core_has_run_batch(core, false, now.steady);
    const struct hr_store_batch *batch = is_run_first ? NULL : next_main_batch(core, now, force, ret_ticket);
    run->is_shard_due &= batch == NULL;
    if (batch != NULL) {
        note_busy(core, now.steady);
        return batch;
    }
    bool is_last = force && !is_run_first && core->store.is_draining && core->store.ticket == 0;
    if (is_last) { /* the others are paused */
        hr_node_update_estimates(hr_node_to_change(hr_node_of(core)->first), now);
    }
    batch = hr_core_next_run_batch(core, is_last, now.steady, ret_ticket);
    run->is_shard_due |= batch != NULL;
    if (batch != NULL && core->journal != NULL) { /* its heartbeats tell of the journal */
        note_busy(core, now.steady);
        nudge(core, 0);
    }
    return batch;
}

/* Requests on any core may have been waiting for the caps batch. */
static void wake_all(struct hr_core *core)
{
    hr_shard_wake(core->shard);
    for (uint32_t worker = 1; worker < core->slice.count; worker++) {
        hr_shard_wake(hr_node_of(core)->cores[worker]->shard);
        nudge(core, worker);
    }
}

void hr_core_finish_batch(struct hr_core *core, struct hr_now now)
{
    struct hr_core_store *store = &core->store;
    if (store->ticket == 0 || !store->is_stored || (store->replicating != NULL && !store->is_draining)) {
        return;
    }
    uint64_t ticket = store->ticket;
    hr_assert((ticket & OWNERSHIP_TICKET) == 0);
    store->ticket = 0;
    store->replicating = NULL; /* a node that drains waits for no standby */
    store->is_stored = false;  /* only the store's answer may set it for the next batch */
    if ((ticket & CAPS_TICKET) != 0) {
        hr_assert(hr_core_is_first(core));
        hr_cap_keeper_persisted(core->caps, store->err == HR_OK, now);
        wake_all(core);
    } else {
        hr_shard_persisted(core->shard, ticket, store->err, now);
    }
    hr_holds_wake(core->holds, now);
    hr_core_run_local(core, now);
}

void hr_core_persisted(struct hr_core *core, uint64_t ticket, enum hr_err err, struct hr_now now)
{
    core->now = now;
    if (err == HR_OK) {
        note_busy(core, 0);
    }
    if (ticket == core->run.ticket && ticket != 0) {
        hr_core_run_saved(core, err == HR_OK, now.steady);
        if (core->journal != NULL) {
            hr_holds_wake(core->holds, now);
            hr_core_run_local(core, now);
        }
        return;
    }
    if (core->is_alone) {
        if (ticket == core->store.ticket) {
            core->store.ticket = 0;
        }
        hr_shard_persisted(core->shard, ticket, err, now);
        if (core->router != NULL) {
            hr_holds_wake(core->holds, now);
        }
        return;
    }
    if (ticket != core->store.ticket || ticket == 0) {
        return; /* not the batch in flight */
    }
    hr_assert(!core->store.is_stored);
    if ((ticket & OWNERSHIP_TICKET) != 0) {
        core->store.ticket = 0;
        hr_ownership_saved(core->ownership, hr_node_of(core)->store.ownership_mark, err == HR_OK, now.steady);
        return;
    }
    core->store.is_stored = true;
    core->store.err = err;
    hr_core_finish_batch(core, now);
}

enum hr_err hr_core_restore_ownership(struct hr_core *core, const struct hr_record *record, struct hr_now now)
{
    if (hr_cap_is_removed_quota(record)) {
        return core->caps == NULL ? HR_OK
                                  : hr_cap_restore_removed_quota(&hr_node_to_change(core)->replicated_map, record);
    }
    if (core->caps != NULL) {
        hr_cap_keeper_note_stored_ownership(core->caps);
    }
    return core->is_alone ? HR_OK : hr_ownership_restore(core->ownership, record, now.steady);
}

enum hr_err hr_core_restore_cap(struct hr_core *core, const struct hr_record *record, struct hr_now now)
{
    if (core->caps != NULL) {
        return hr_cap_keeper_restore(core->caps, record);
    }
    hr_cap_lone_restore(&(struct hr_cap_lone_source){hr_node_to_change(core)->limiters, core->slice.count, true},
                        record, now);
    return HR_OK;
}
