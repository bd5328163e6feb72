#include "limiter/strict/lone.h"

#include "base/minmax.h"
#include "limiter/memory/cell_check.h"
#include "limiter/memory/room.h"

static int64_t current_label(const struct hr_version *version, const struct hr_context *context)
{
    return hr_allocation_window_of(&version->rule, context->clock, context->now.wall).label;
}

/* A count is kept in full, since a lowered limit may be raised again. A bucket's share cannot be in debt. */
static struct hr_lone_usage usage_of(const struct hr_cell *cell, const struct hr_version *version,
                                     const struct hr_context *context)
{
    union hr_state state = cell->state;
    hr_state_advance(&state, &version->rule, context);
    uint64_t spent = hr_state_spent(&state, &version->rule, context);
    uint64_t tokens = version->rule.capacity - hr_min(spent, version->rule.capacity);
    return (struct hr_lone_usage){
        .id = cell->id,
        .number = version->cap.number,
        .is_bucket = version->cap.kind == HR_ALLOCATION_SHARE,
        .label = current_label(version, context),
        .spent = (int64_t)hr_min(spent, HR_COST_MAX),
        .level = (int64_t)(tokens << version->cap.scale.shift),
    };
}

void hr_lone_visit_range(struct hr_limiter *limiter, struct hr_range range, hr_lone_visit *visit, void *context,
                         struct hr_now now)
{
    struct hr_context at = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    const struct hr_table *table = &limiter->table;
    struct hr_table_walk walk;
    struct hr_cell *cell =
        table->count == 0 ? NULL : hr_table_walk(table, (struct hr_table_range){range.first, range.last}, &walk);
    for (; cell != NULL; cell = hr_table_walk_on(table, &walk, cell + 1)) {
        bool is_lone = !hr_version_has_cell(hr_cell_version(limiter, cell)) && (cell->flags & HR_CELL_USAGE) == 0;
        const struct hr_version *version = is_lone ? hr_cell_update(limiter, cell, &at) : NULL;
        if (version == NULL || hr_version_has_cell(version)) {
            continue;
        }
        const struct hr_lone_usage usage = usage_of(cell, version, &at);
        if (usage.spent > 0 && visit(context, &usage)) {
            hr_state_clear(&cell->state, &version->rule, &at);
            hr_cell_note_converted(limiter, cell, version);
        }
    }
}

bool hr_lone_next_dormant(const struct hr_limiter *limiter, uint32_t *cursor, struct hr_lone_dormant *ret_dormant)
{
    const struct hr_versions *versions = &limiter->versions;
    for (uint32_t i = hr_max(*cursor, versions->inline_first); i < versions->inline_end; i++) {
        const struct hr_version *version = &versions->versions[i];
        if (version->in_use && version->is_dormant && !version->is_retired &&
            (version->shape & HR_SHAPE_REGIONAL) == 0) {
            *ret_dormant = (struct hr_lone_dormant){version->limit_id.lo, version->is_waking};
            *cursor = i + 1;
            return true;
        }
    }
    return false;
}

uint64_t hr_lone_name_id(const struct hr_limiter *limiter, uint32_t number)
{
    for (uint32_t i = 0; limiter->set != NULL && i < limiter->set->limit_count; i++) {
        const struct hr_version *version = hr_limiter_version(limiter, i);
        if (version->cap.number == number) {
            return version->limit_id.lo;
        }
    }
    return 0;
}

static struct hr_version *version_of(struct hr_limiter *limiter, const struct hr_lone_usage *usage)
{
    enum hr_allocation_kind kind = usage->is_bucket ? HR_ALLOCATION_SHARE : HR_ALLOCATION_ESCROW;
    for (uint32_t i = 0; limiter->set != NULL && i < limiter->set->limit_count; i++) {
        struct hr_version *version = hr_limiter_version(limiter, i);
        if (version->strict_number == usage->number && !version->is_loose &&
            hr_algorithm(version->rule.algorithm)->allocation == kind) {
            return version;
        }
    }
    return NULL;
}

uint64_t hr_lone_spent_of_bucket(const struct hr_lone_usage *usage, const struct hr_rule *rule)
{
    const struct hr_share_scale scale = {rule->period_ns, hr_share_shift(rule->rate, rule->capacity)};
    const struct hr_bucket_size size = {(int64_t)(rule->rate << scale.shift), (int64_t)(rule->capacity << scale.shift)};
    struct hr_share share;
    hr_share_init(&share, 0);
    hr_share_resize(&share, size, size, INT64_MAX);
    hr_share_add(&share, usage->level);
    hr_share_advance(&share, &scale, usage->age_ns);
    return rule->capacity - hr_share_remaining(&share, &scale);
}

bool hr_lone_set(struct hr_limiter *limiter, const struct hr_lone_usage *usage, bool is_copy, struct hr_now now)
{
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    struct hr_version *version = version_of(limiter, usage);
    if (version == NULL) {
        return false;
    }
    hr_context_select(&context, version);
    if (!usage->is_bucket && usage->label != current_label(version, &context)) {
        return true;
    }
    struct hr_cell *cell = hr_room_cell(limiter, usage->id, version);
    if (cell == NULL || hr_cell_update(limiter, cell, &context) != version) {
        return true;
    }
    const struct hr_rule *rule = &version->rule;
    uint64_t spent =
        usage->is_bucket ? hr_lone_spent_of_bucket(usage, rule) : hr_min((uint64_t)usage->spent, HR_COST_MAX);
    hr_state_clear(&cell->state, rule, &context);
    hr_state_advance(&cell->state, rule, &context);
    (void)hr_state_book(&cell->state, rule, spent, &context);
    if (is_copy) {
        cell->flags |= HR_CELL_APPLIED;
    } else {
        hr_cell_note_imported(limiter, cell, version);
    }
    hr_cell_check(limiter, cell);
    return true;
}
