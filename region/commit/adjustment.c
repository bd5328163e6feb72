#include "region/commit/adjustment.h"

#include "limiter/adjust/adjust.h"

enum hr_err hr_adjustment_carry_out(struct hr_holds *holds, uint64_t coordinator, struct hr_now now)
{
    const struct hr_wire_hold *hold = &holds->wire;
    const struct hr_request request = {.cost = hold->cost, .age_ms = hold->age_ms};
    const struct hr_counters part = {hold->counters, hold->counter_count};
    enum hr_err err =
        hr_limiter_adjust_part(holds->config.limiter, &request,
                               hr_method_adjustment(hr_hold_verb_method(hold->verb), hold->status), part, now);
    if (err == HR_OK && hold->verb == HR_HOLD_CHARGE) { /* for a VERIFY, should the answer be lost */
        hr_late_charges_note_admitted(holds->late_charges, coordinator, hold->serial);
    }
    return err;
}

void hr_adjustment_note_done(struct hr_coordinator *coordinator)
{
    for (uint32_t i = 0; i < coordinator->counter_count; i++) {
        struct hr_coordinator_counter *counter = &coordinator->counters[i];
        if (counter->owner >= coordinator->owner_count || !coordinator->owners[counter->owner].has_answered) {
            continue;
        }
        enum hr_held_result result = coordinator->owners[counter->owner].result;
        counter->is_done |= result == HR_HELD_CHANGED || result == HR_HELD_NOTHING;
        coordinator->is_changed |= result == HR_HELD_CHANGED;
    }
}

/* The unanswered message that may have charged the counter. */
static struct hr_unanswered doubt_of(const struct hr_holds *holds, const struct hr_coordinator *coordinator,
                                     const struct hr_coordinator_counter *counter)
{
    const struct hr_coordinator_owner *asked =
        counter->asked < coordinator->owner_count ? &coordinator->owners[counter->asked] : NULL;
    if (asked != NULL && asked->is_asked && !asked->has_answered && asked->member != hr_holds_self(holds)) {
        return (struct hr_unanswered){asked->member, hr_holds_self(holds), coordinator->serial};
    }
    return coordinator->request.unanswered;
}

static bool has_doubt(const struct hr_coordinator *coordinator)
{
    for (uint32_t i = 0; i < coordinator->owner_count; i++) {
        if (coordinator->owners[i].is_asked && !coordinator->owners[i].has_answered) {
            return true;
        }
    }
    return false;
}

static void defer_charges(struct hr_holds *holds, struct hr_coordinator *coordinator, struct hr_now now)
{
    for (uint32_t i = 0; i < coordinator->counter_count; i++) {
        const struct hr_coordinator_counter *counter = &coordinator->counters[i];
        if (!counter->is_done) {
            hr_late_charges_add(holds->late_charges, hr_touch_counter(&counter->touch),
                                hr_terms_cost(&counter->touch.terms, coordinator->request.cost),
                                doubt_of(holds, coordinator, counter), now);
        }
    }
    coordinator->is_changed = true;
}

enum hr_coordinator_outcome hr_adjustment_finish(struct hr_holds *holds, struct hr_coordinator *coordinator,
                                                 enum hr_coordinator_outcome outcome, struct hr_now now)
{
    enum hr_hold_verb verb = coordinator->request.verb;
    hr_adjustment_note_done(coordinator);
    for (uint32_t i = 0; i < coordinator->counter_count; i++) {
        coordinator->is_degraded |= !coordinator->counters[i].is_done;
    }
    if (!coordinator->is_degraded) {
        return HR_COORDINATOR_ADJUSTED;
    }
    bool may_be_repeated = verb == HR_HOLD_RESET || (!coordinator->is_changed && !has_doubt(coordinator));
    if (outcome != HR_COORDINATOR_ADJUSTED && may_be_repeated) {
        coordinator->is_degraded = false;
        return outcome;
    }
    if (verb == HR_HOLD_CHARGE) {
        defer_charges(holds, coordinator, now);
    }
    if (verb == HR_HOLD_RESET || (verb == HR_HOLD_REFUND && !coordinator->is_changed)) {
        coordinator->code = HR_CODE_UNAVAILABLE;
        coordinator->error_text = "a counter's owner is unreachable";
        return HR_COORDINATOR_FAULT;
    }
    return HR_COORDINATOR_ADJUSTED;
}
