#include "chaos/sim/judges/denials.h"

#include <inttypes.h>
#include <stdlib.h>

struct denial {
    hr_ns sent_at, heard_at, expires_at;
    bool is_tested; /* the last request that met it was sent */
};

struct hr_denials {
    struct hr_denials_config config;
    struct denial *of; /* [region][shape] */
    bool *is_adjusted; /* [counter] */
};

struct hr_denials *hr_denials_new(const struct hr_denials_config *config)
{
    struct hr_denials *denials = calloc(1, sizeof(*denials));
    if (denials == NULL) {
        return NULL;
    }
    denials->config = *config;
    denials->of = calloc((size_t)config->regions * config->universe->shape_count, sizeof(*denials->of));
    denials->is_adjusted = calloc(config->universe->counter_count + 1U, sizeof(bool));
    if (denials->of == NULL || denials->is_adjusted == NULL) {
        hr_denials_free(denials);
        return NULL;
    }
    return denials;
}

void hr_denials_free(struct hr_denials *denials)
{
    if (denials != NULL) {
        free(denials->of);
        free(denials->is_adjusted);
        free(denials);
    }
}

static struct denial *denial_of(const struct hr_denials *denials, uint32_t region, size_t shape)
{
    return &denials->of[(size_t)region * denials->config.universe->shape_count + shape];
}

bool hr_denials_repeat(struct hr_denials *denials, uint32_t region, uint32_t shape, hr_ns at)
{
    struct denial *denial = denial_of(denials, region, shape);
    if (at >= denial->expires_at) {
        return false;
    }
    denial->is_tested = !denial->is_tested;
    return !denial->is_tested;
}

void hr_denials_note_adjustment(struct hr_denials *denials, const struct hr_shape *shape)
{
    for (uint32_t i = 0; i < shape->touch_count; i++) {
        denials->is_adjusted[shape->touches[i].counter] = true;
    }
}

/* True if something that a client cannot see may have given the shape's counters room: an adjustment, another region,
 * or a signal, on which only counters without a model depend. */
static bool may_have_gained(const struct hr_denials *denials, const struct hr_shape *shape)
{
    bool may = shape->is_partial;
    for (uint32_t i = 0; i < shape->touch_count; i++) {
        may |= denials->is_adjusted[shape->touches[i].counter] ||
               denials->config.universe->limits->limits[shape->touches[i].limit].scope == HR_SCOPE_GLOBAL;
    }
    return may;
}

/* Why a request may be admitted although a denial from that time still covers it, or NONE. */
static enum hr_excuse excuse_for_room(const struct hr_denials *denials, const struct hr_bounds *bounds,
                                      const struct hr_bounds_query *query, const struct hr_response_decision *told,
                                      hr_ns denied_at)
{
    if (bounds == NULL) {
        return HR_EXCUSE_OTHER_LIMITS;
    }
    if (told->degraded) {
        return HR_EXCUSE_FALLBACK;
    }
    if (may_have_gained(denials, query->shape)) {
        return HR_EXCUSE_UNCERTAIN_COUNT;
    }
    return hr_excuse_if(!hr_bounds_was_calm(bounds, query->region, denied_at), HR_EXCUSE_DURING_FAULTS);
}

static bool counts_denials(const struct hr_denials *denials, const struct hr_shape *shape)
{
    bool counts = shape->has_penalty;
    for (uint32_t i = 0; i < shape->touch_count; i++) {
        counts |= denials->config.universe->limits->limits[shape->touches[i].limit].count_denied;
    }
    return counts;
}

void hr_denials_answer(struct hr_denials *denials, const struct hr_bounds *bounds, const struct hr_bounds_query *query,
                       const struct hr_response_decision *told)
{
    struct denial *denial =
        denial_of(denials, query->region, (size_t)(query->shape - denials->config.universe->shapes));
    bool is_covered = query->sent > denial->heard_at && query->at < denial->expires_at;
    if (is_covered &&
        !hr_checker_waive(denials->config.checker, excuse_for_room(denials, bounds, query, told, denial->sent_at))) {
        hr_checker_note(denials->config.checker, HR_CHECK_DENIES, !told->allowed, query->at,
                        "a client would have denied an admitted request from memory, for %" PRId64 " ms more",
                        (denial->expires_at - query->at) / HR_NS_PER_MS);
    }
    if (told->remember_ms == 0) {
        return;
    }
    if (bounds != NULL) {
        hr_checker_note(denials->config.checker, HR_CHECK_POLICY,
                        !told->allowed && !told->degraded && !counts_denials(denials, query->shape), query->at,
                        "clients may remember an answer that is degraded, admits, or must be counted");
    }
    if (!query->has_id) {
        return;
    }
    *denial =
        (struct denial){query->sent, query->at, query->sent + told->remember_ms * HR_NS_PER_MS, denial->is_tested};
}
