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
    if (err == HR_OK && hold->verb == HR_HOLD_CHARGE) { /* if the answer is lost, the coordinator's ledger asks */
        hr_ledger_note_admitted(holds->ledger, coordinator, hold->serial);
    }
    return err;
}

void hr_adjustment_note_done(struct hr_coordinator *lead)
{
    for (uint32_t i = 0; i < lead->counter_count; i++) {
        struct hr_coordinator_counter *counter = &lead->counters[i];
        if (counter->owner >= lead->owner_count || !lead->owners[counter->owner].has_answered) {
            continue;
        }
        enum hr_held_result result = lead->owners[counter->owner].result;
        counter->is_done |= result == HR_HELD_CHANGED || result == HR_HELD_NOTHING;
        lead->is_changed |= result == HR_HELD_CHANGED;
    }
}

/* The message by which the counter may have been charged without an answer. */
static struct hr_unanswered doubt_of(const struct hr_holds *holds, const struct hr_coordinator *lead,
                                     const struct hr_coordinator_counter *counter)
{
    const struct hr_coordinator_owner *asked =
        counter->asked < lead->owner_count ? &lead->owners[counter->asked] : NULL;
    if (asked != NULL && asked->is_asked && !asked->has_answered && asked->member != hr_holds_self(holds)) {
        return (struct hr_unanswered){asked->member, hr_holds_self(holds), lead->serial};
    }
    return lead->request.unanswered;
}

static bool has_doubt(const struct hr_coordinator *lead)
{
    for (uint32_t i = 0; i < lead->owner_count; i++) {
        if (lead->owners[i].is_asked && !lead->owners[i].has_answered) {
            return true;
        }
    }
    return false;
}

static void defer_charges(struct hr_holds *holds, struct hr_coordinator *lead, struct hr_now now)
{
    for (uint32_t i = 0; i < lead->counter_count; i++) {
        const struct hr_coordinator_counter *counter = &lead->counters[i];
        if (!counter->is_done) {
            hr_ledger_add(holds->ledger, hr_touch_counter(&counter->touch),
                          hr_terms_cost(&counter->touch.terms, lead->request.cost), doubt_of(holds, lead, counter),
                          now);
        }
    }
    lead->is_changed = true;
}

enum hr_coordinator_outcome hr_adjustment_finish(struct hr_holds *holds, struct hr_coordinator *lead,
                                                 enum hr_coordinator_outcome outcome, struct hr_now now)
{
    enum hr_hold_verb verb = lead->request.verb;
    hr_adjustment_note_done(lead);
    for (uint32_t i = 0; i < lead->counter_count; i++) {
        lead->is_degraded |= !lead->counters[i].is_done;
    }
    if (!lead->is_degraded) {
        return HR_COORDINATOR_ADJUSTED;
    }
    bool may_be_repeated = verb == HR_HOLD_RESET || (!lead->is_changed && !has_doubt(lead));
    if (outcome != HR_COORDINATOR_ADJUSTED && may_be_repeated) {
        lead->is_degraded = false;
        return outcome;
    }
    if (verb == HR_HOLD_CHARGE) {
        defer_charges(holds, lead, now);
    }
    if (verb == HR_HOLD_RESET || (verb == HR_HOLD_REFUND && !lead->is_changed)) {
        lead->code = HR_CODE_UNAVAILABLE;
        lead->words = "a counter's owner is unreachable";
        return HR_COORDINATOR_FAULT;
    }
    return HR_COORDINATOR_ADJUSTED;
}
