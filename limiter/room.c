#include "limiter/room.h"

bool hr_room_find(struct hr_limiter *limiter)
{
    uint32_t cells = 0, log_blocks = 0, leases = 0;
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        struct hr_touched *touched = &limiter->touched[i];
        bool has_no_cell = hr_limiter_has_no_cell(touched->version);
        touched->cell = has_no_cell ? NULL : hr_table_find(&limiter->table, touched->id);
        cells += touched->cell == NULL && !has_no_cell;
        log_blocks += hr_algorithm(touched->version->rule.algorithm)->has_log;
        leases += hr_algorithm(touched->version->rule.algorithm)->has_leases;
    }
    limiter->draws_room = cells + log_blocks + leases > 0;
    return !limiter->draws_room ||
           (cells <= limiter->table.count_max - limiter->table.count &&
            log_blocks <= hr_log_pool_available(&limiter->logs) && leases <= hr_lease_pool_available(&limiter->leases));
}

void hr_room_locate(struct hr_limiter *limiter, struct hr_now now)
{
    bool is_swept = false; /* if room is still short then, a charge that needs it will say so */
    while (!hr_room_find(limiter) && !is_swept) {
        hr_limiter_sweep_cells(limiter, HR_SWEEP_CELLS_WHEN_SHORT, now);
        is_swept = true;
    }
}

/* Is there room to charge all that is to be charged? Nothing has been taken when the answer is no. */
static bool has_room(const struct hr_limiter *limiter, const struct hr_context *context)
{
    uint32_t cells = 0;
    struct hr_room room = {0};
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        const struct hr_touched *touched = &limiter->touched[i];
        if (!touched->is_charged || hr_limiter_has_no_cell(touched->version)) {
            continue;
        }
        struct hr_room one = hr_state_needs_room(touched->state, &touched->version->rule, context);
        cells += touched->cell == NULL;
        room.log_blocks += one.log_blocks;
        room.leases += one.leases;
    }
    return cells <= limiter->table.count_max - limiter->table.count &&
           room.log_blocks <= hr_log_pool_available(&limiter->logs) &&
           room.leases <= hr_lease_pool_available(&limiter->leases);
}

/* Gives a cell to each counter that is charged for the first time. Cells move as others come: all are looked up again.
 */
static enum hr_err settle_cells(struct hr_limiter *limiter)
{
    bool any = false;
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        struct hr_touched *touched = &limiter->touched[i];
        if (touched->is_charged && touched->cell == NULL && !hr_limiter_has_no_cell(touched->version)) {
            uint16_t number = hr_limiter_version_number(limiter, touched->version);
            struct hr_cell *cell = hr_table_insert(&limiter->table, touched->id, number);
            if (cell == NULL) {
                return HR_E_FULL; /* cells inserted so far are untouched: the sweep takes them */
            }
            any = true;
        }
    }
    for (uint32_t i = 0; any && i < limiter->touched_count; i++) {
        struct hr_touched *touched = &limiter->touched[i];
        if (hr_limiter_has_no_cell(touched->version)) {
            continue;
        }
        bool is_copy = touched->state == &touched->fresh;
        touched->cell = hr_table_find(&limiter->table, touched->id);
        touched->state = touched->cell == NULL || is_copy ? &touched->fresh : &touched->cell->state;
    }
    return HR_OK;
}

/* A limit in shadow never changes an answer, not even for want of room. */
static void spare_shadows(struct hr_limiter *limiter)
{
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        limiter->touched[i].is_charged &= limiter->touched[i].limit->mode == HR_ENFORCE;
    }
}

enum hr_err hr_room_make(struct hr_limiter *limiter, const struct hr_context *context)
{
    if (!has_room(limiter, context)) {
        spare_shadows(limiter);
    }
    return has_room(limiter, context) ? settle_cells(limiter) : HR_E_FULL;
}
