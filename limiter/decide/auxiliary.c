#include "limiter/decide/auxiliary.h"

#include "limiter/memory/room.h"

struct hr_u128 hr_auxiliary_load(struct hr_bucket_ref bucket, uint64_t mask)
{
    struct hr_limiter *limiter = bucket.limiter;
    struct hr_context context = hr_limiter_context(limiter, limiter->now);
    const struct hr_cell *cell = hr_cell_find(limiter, (struct hr_id128){bucket.id.hi, bucket.id.lo ^ mask}, &context);
    const struct hr_version *version = cell == NULL ? NULL : hr_cell_version(limiter, cell);
    if (version == NULL || !hr_algorithm_is_bucket(version->rule.algorithm)) {
        return (struct hr_u128){0};
    }
    struct hr_gcra gcra = cell->state.gcra;
    if (version != bucket.version) {
        hr_gcra_adopt(&gcra, &version->rule, &bucket.version->rule, limiter->now.steady);
    }
    return hr_u128_sub_floor(gcra.arrival, hr_bucket_now(bucket));
}

bool hr_auxiliary_store(struct hr_bucket_ref bucket, uint64_t mask, struct hr_u128 value)
{
    struct hr_limiter *limiter = bucket.limiter;
    const struct hr_id128 id = {bucket.id.hi, bucket.id.lo ^ mask};
    struct hr_cell *cell = hr_table_find(&limiter->table, id);
    if (cell == NULL && !hr_u128_is_zero(value)) {
        cell = hr_room_insert_cell(limiter, id, bucket.version);
    }
    if (cell == NULL) {
        return hr_u128_is_zero(value);
    }
    cell->state.gcra.arrival =
        hr_u128_add(hr_bucket_now(bucket), hr_u128_min(value, hr_bucket_length(bucket, HR_COST_MAX)));
    if (hr_cell_version(limiter, cell) != bucket.version) {
        hr_cell_set_version(limiter, cell, bucket.version);
        hr_cell_note_converted(limiter, cell, bucket.version);
    }
    hr_cell_note_change(limiter, cell, bucket.version);
    return true;
}
