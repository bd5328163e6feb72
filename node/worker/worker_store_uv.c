#include "node/worker/worker_state.h"

void hr_worker_persisted(struct hr_worker *worker, const struct hr_store_result *result)
{
    struct hr_mailbox *mailbox = &worker->mailbox;
    uv_mutex_lock(&mailbox->lock);
    hr_assert(!mailbox->is_full);
    mailbox->result = *result;
    mailbox->is_full = true;
    if (mailbox->is_open) {
        (void)uv_async_send(&worker->wake); /* fails only for a non-async handle */
    }
    uv_mutex_unlock(&mailbox->lock);
}

bool hr_worker_take_result(struct hr_worker *worker, struct hr_store_result *ret_result)
{
    struct hr_mailbox *mailbox = &worker->mailbox;
    uv_mutex_lock(&mailbox->lock);
    bool is_full = mailbox->is_full;
    *ret_result = mailbox->result;
    mailbox->is_full = false;
    uv_mutex_unlock(&mailbox->lock);
    return is_full;
}

void hr_worker_finish_commit(struct hr_worker *worker, enum hr_err err, struct hr_now now)
{
    hr_assert(worker->is_committing);
    worker->is_committing = false;
    worker->retry_at = err == HR_OK ? 0 : now.steady + HR_DRAIN_STEP_NS;
    hr_core_persisted(worker->config.core, worker->ticket, err, now);
}

/* The store only borrows the batch: the core leaves it alone until the result arrives, and the store is closed before
 * the core is freed. */
static void commit(struct hr_worker *worker, const struct hr_store_batch *batch)
{
    uint64_t number = worker->config.number, ticket = number << HR_CORE_TICKET_BITS | worker->ticket;
    struct hr_store_batch borrowed = *batch;
    hr_assert(hr_worker_number_of(ticket) == number);
    borrowed.is_lent = true;
    worker->is_committing = true;
    if (hr_worker_affects_others(worker)) {
        (void)uv_async_send(&worker->wake); /* another turn sends it to the standbys at once */
    }
    const struct hr_store_result refused = {.ticket = ticket,
                                            .err = hr_store_commit(worker->config.store, ticket, &borrowed)};
    if (refused.err != HR_OK) {
        hr_worker_persisted(worker, &refused);
    }
}

void hr_worker_commit_next(struct hr_worker *worker, struct hr_now now)
{
    bool is_last = worker->phase == HR_WORKER_SAVING;
    if (worker->is_committing || worker->phase > HR_WORKER_SAVING || (is_last && now.steady < worker->retry_at)) {
        return;
    }
    const struct hr_store_batch *batch = NULL;
    if (worker->config.store != NULL && is_last) {
        now = hr_worker_pause_others(worker, now);
        batch = hr_core_next_batch(worker->config.core, now, true, &worker->ticket);
        hr_worker_resume_others(worker);
    } else if (worker->config.store != NULL) {
        batch = hr_core_next_batch(worker->config.core, now, false, &worker->ticket);
    }
    if (batch != NULL) {
        commit(worker, batch);
    }
    worker->is_saved = is_last && batch == NULL;
}
