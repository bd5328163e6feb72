/* The invariant `no-false-overload`. The schedule and the clients' own count of their requests say whether a region is
 * overloaded; no state of a node does. There are two kinds of overload:
 *
 * - The fault `overload`.
 * - A backlog: more requests wait at a node than its smallest call window holds. That needs a cause, which is a fault
 *   that holds requests up, or a rate that a healthy node cannot carry. */
#include "chaos/sim/judges/sim_shedding.h"

/* After the fault, the queues drain, and the heaviest keys get their share back within a second. */
#define FLOOD_DRAINS_NS (2 * HR_NS_PER_S)

#define BACKLOG_MIN 64
#define BACKLOG_DRAINS_NS (300 * HR_NS_PER_MS)
#define FAULT_DELAYS_NS (5 * HR_NS_PER_S) /* after its end */

/* BACKLOG_MIN requests that each wait for two syncs of a healthy disk are 4,000 a second. */
#define BUSY_SPAN_NS (100 * HR_NS_PER_MS)
#define BUSY_REQUESTS_MIN 400

void hr_sim_note_flood(struct hr_sim *sim, uint32_t region)
{
    sim->overloaded_until[region] = sim->flooded_until[region] = sim->at + FLOOD_DRAINS_NS;
}

static void watch_backlog(struct hr_sim *sim, const struct hr_sim_member *member)
{
    const bool has_cause =
        sim->active_count > 0 || sim->at - sim->struck_at <= FAULT_DELAYS_NS || sim->at < member->requests.busy_until;
    if (member->requests.waiting >= BACKLOG_MIN && has_cause) {
        hr_ns *until = &sim->overloaded_until[member->region];
        *until = hr_max(*until, sim->at + BACKLOG_DRAINS_NS);
    }
}

void hr_sim_note_request(struct hr_sim *sim, struct hr_sim_member *member)
{
    struct hr_sim_requests *requests = &member->requests;
    if (sim->at - requests->span_from >= BUSY_SPAN_NS) {
        requests->span_from = sim->at;
        requests->in_span = 0;
    }
    if (++requests->in_span >= BUSY_REQUESTS_MIN) {
        requests->busy_until = requests->span_from + 2 * BUSY_SPAN_NS;
    }
    watch_backlog(sim, member);
}

void hr_sim_judge_shedding(struct hr_sim *sim, const struct hr_sim_query *ask, const struct hr_fault *fault)
{
    const struct hr_sim_member *member = &sim->members[ask->node];
    watch_backlog(sim, member);
    if (ask->sent_at < sim->overloaded_until[member->region]) {
        hr_checker_skip(sim->checker, HR_CHECK_SHEDS,
                        ask->sent_at < sim->flooded_until[member->region] ? HR_EXCUSE_OVERLOAD : HR_EXCUSE_BACKLOG);
        return;
    }
    hr_checker_note(sim->checker, HR_CHECK_SHEDS, fault == NULL || !hr_fault_is_overload(fault), sim->at,
                    "%s refused a request for overload, although its region has none, and only %u requests wait there",
                    member->name, member->requests.waiting);
}
