#include "chaos/sim/judges/sim_adjustments.h"

#include "chaos/sim/judges/sim_balance.h"
#include "chaos/sim/judges/sim_central.h"
#include "chaos/sim/judges/sim_hot.h"
#include "chaos/sim/judges/sim_ledger.h"
#include "chaos/sim/judges/sim_loose.h"
#include "chaos/sim/judges/sim_regions.h"
#include "chaos/sim/state/sim_query.h"

/* To these checkers a check that may wait is a charge, since it needs no room. */
static void note(struct hr_sim *sim, enum hr_loose_event event, const struct hr_bounds_query *query)
{
    hr_sim_balance_note(sim, event, query);
    hr_sim_loose_note(sim, event, query);
    if (event == HR_LOOSE_SENT) {
        hr_bounds_ask(sim->bounds, query);
    } else if (event == HR_LOOSE_LOST) {
        hr_bounds_lose(sim->bounds, query);
    } else if (event == HR_LOOSE_DECIDED) {
        enum hr_err err = hr_bounds_answer(sim->bounds, query, &sim->told);
        if (sim->err == HR_OK) {
            sim->err = err;
        }
    }
}

static void book(struct hr_sim *sim, enum hr_loose_event event, struct hr_bounds_query query)
{
    if (query.max_wait_ms > 0) {
        query.adjusts = HR_ADJUST_NONE;
    }
    if (sim->bounds != NULL) {
        hr_sim_note_hot(sim, &query);
    }
    (void)hr_sim_ledger_note(sim, event, &query);
}

void hr_sim_begin_adjustment(struct hr_sim *sim, const struct hr_sim_query *ask)
{
    const struct hr_bounds_query query = hr_sim_query_of(sim, ask);
    if (ask->adjusts == HR_ADJUST_REPORT) {
        hr_policy_checker_ask(sim->policy, query.shape);
        return;
    }
    book(sim, HR_LOOSE_SENT, query);
    hr_reserved_adjust(sim->reserved, &query);
    if (sim->exhausted != NULL) {
        hr_exhausted_adjust(sim->exhausted, &query);
    }
    if (sim->bounds != NULL && !ask->is_booked) {
        note(sim, HR_LOOSE_SENT, &query);
    }
    if (ask->adjusts == HR_ADJUST_RESET) {
        hr_policy_checker_begin_reset(sim->policy, query.shape);
    }
}

/* Puts the answer into sim->told, as the ledger takes it. False: it cannot be read. */
static bool read_answer(struct hr_sim *sim, const struct hr_sim_query *ask, struct hr_span result)
{
    static const char *const keys[] = {[HR_ADJUST_REFUND] = "refunded",
                                       [HR_ADJUST_CHARGE] = "charged",
                                       [HR_ADJUST_RESET] = "reset",
                                       [HR_ADJUST_REPORT] = "reported"};
    struct hr_unpacker unpacker = {result};
    bool is_degraded = false;
    sim->told = (struct hr_response_decision){0};
    bool is_read =
        (ask->max_wait_ms > 0 ? hr_unpack_decision(&unpacker, &sim->told)
                              : hr_unpack_flag(result, hr_span_of(keys[ask->adjusts]), &sim->told.allowed)) == HR_OK;
    sim->told.degraded = hr_unpack_flag(result, HR_SPAN("degraded"), &is_degraded) == HR_OK && is_degraded;
    hr_checker_note(sim->checker, HR_CHECK_ANSWERS, is_read, sim->at, "%s gave an answer that cannot be read",
                    sim->members[ask->node].name);
    return is_read;
}

/* A repeat changes nothing, unless a fault has made the region forget its id. */
static void end_in_cluster(struct hr_sim *sim, const struct hr_sim_query *ask, const struct hr_bounds_query *query,
                           enum hr_loose_event event)
{
    if (!ask->is_booked) {
        note(sim, event, query);
    } else if (event == HR_LOOSE_LOST || !hr_sim_was_calm(sim, query->region, ask->sent_at)) {
        hr_checker_widen(sim->checker, HR_EXCUSE_RETRY, 1);
        note(sim, HR_LOOSE_SENT, query);
        note(sim, HR_LOOSE_LOST, query);
    }
}

/* REPEATED stands for a wait that was denied, and cost nothing. */
static enum hr_loose_event event_of(const struct hr_sim *sim, const struct hr_sim_query *ask, bool is_answered)
{
    bool is_denied = ask->max_wait_ms > 0 && !sim->told.allowed;
    return !is_answered || (is_denied && sim->told.degraded) ? HR_LOOSE_LOST
           : is_denied                                       ? HR_LOOSE_REPEATED
                                                             : HR_LOOSE_DECIDED;
}

bool hr_sim_end_adjustment(struct hr_sim *sim, const struct hr_sim_query *ask, const struct hr_span *result,
                           bool *ret_is_booked)
{
    const struct hr_bounds_query query = hr_sim_query_of(sim, ask);
    const struct hr_policy_query policy = {query.region, query.shape, query.sent, query.at};
    bool is_read = result != NULL && read_answer(sim, ask, *result), is_answered = is_read && !query.has_other_limits;
    enum hr_loose_event event = event_of(sim, ask, is_answered);
    if (event_of(sim, ask, is_read) == HR_LOOSE_DECIDED && !ask->is_booked) {
        hr_sim_compare_adjustment(sim, ask);
    }
    if (ask->adjusts == HR_ADJUST_REPORT) {
        if (is_answered && !sim->told.degraded) {
            hr_policy_checker_report(sim->policy, &policy, ask->status);
        }
        return false;
    }
    if (ask->adjusts == HR_ADJUST_RESET) {
        hr_policy_checker_end_reset(sim->policy, &policy, is_answered && !sim->told.degraded);
    }
    book(sim, !is_read ? HR_LOOSE_LOST : ask->is_booked ? HR_LOOSE_REPEATED : HR_LOOSE_DECIDED, query);
    *ret_is_booked = sim->told.allowed;
    sim->told =
        (struct hr_response_decision){.allowed = true, .degraded = sim->told.degraded, .delay_ms = sim->told.delay_ms};
    if (sim->bounds != NULL) {
        end_in_cluster(sim, ask, &query, event);
    } else if (event == HR_LOOSE_DECIDED && !ask->is_booked) {
        const struct hr_decided decided = {ask->node, query.shape, hr_sim_now(sim, &sim->members[ask->node]), sim->at,
                                           sim->told.delay_ms};
        enum hr_err err = hr_checker_adjust(sim->checker, &decided, ask->adjusts);
        if (sim->err == HR_OK) {
            sim->err = err;
        }
    }
    return is_answered;
}
