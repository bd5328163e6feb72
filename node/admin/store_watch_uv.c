#include "node/admin/store_watch_uv.h"

void hr_store_watch_result(struct hr_store_watch *watch, const struct hr_store_result *result)
{
    uv_mutex_lock(&watch->mutex);
    hr_histogram_add(&watch->commits, result->took_ns);
    watch->failures += result->err != HR_OK;
    watch->disk_bytes = result->disk_bytes;
    watch->last = result->err;
    if (result->err != HR_OK) {
        watch->last_fault = result->err;
    }
    if (result->ticket >= HR_CONTROL_TICKETS) {
        watch->control_ticket = result->ticket;
        watch->control_err = result->err;
    }
    uv_mutex_unlock(&watch->mutex);
}

enum hr_err hr_store_watch_fault(struct hr_store_watch *watch, int64_t lag_ns, uint64_t flush_interval_ns)
{
    uv_mutex_lock(&watch->mutex);
    bool is_behind = lag_ns > (int64_t)flush_interval_ns + HR_NS_PER_S;
    enum hr_err fault = is_behind ? watch->last_fault : watch->last;
    uv_mutex_unlock(&watch->mutex);
    return fault;
}

enum hr_err hr_store_watch_commit(struct hr_store_watch *watch, struct hr_store *store, uint64_t ticket,
                                  const struct hr_store_batch *batch)
{
    enum hr_err err = hr_store_commit(store, ticket, batch);
    if (err != HR_OK) {
        return err;
    }
    hr_store_drain(store);
    uv_mutex_lock(&watch->mutex);
    err = watch->control_ticket == ticket ? watch->control_err : HR_E_IO;
    uv_mutex_unlock(&watch->mutex);
    return err;
}
