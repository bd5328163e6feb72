/* The invariants of recovery: some time after the last fault, the cluster is as a healthy one. That also holds between
 * two faults. The schedule and the operator's steps alone decide when that time has come. */
#include "chaos/sim/judges/sim_recovery.h"

#include <inttypes.h>

#include "chaos/sim/state/node_problems.h"
#include "region/global/loose/exchange.h"
#include "rpc/msgpack/pairs.h"

/* After the start, a fault or a step of the operator. Regions probe each other more seldom than their own nodes. */
#define ANSWERS_NS (12 * HR_NS_PER_S)
#define ONE_REGION_NS (15 * HR_NS_PER_S)
#define REGIONS_NS (30 * HR_NS_PER_S)

#define CLOCK_SLACK_NS HR_NS_PER_S /* for the transit of a clock's reading */

static bool was_calm_for(const struct hr_sim *sim, hr_ns calm_ns, hr_ns at)
{
    return sim->active_count == 0 && at - sim->struck_at >= calm_ns;
}

/* --- answers --- */

/* True if the limit that has decided is a loose sliding window or log, whose presumed usage is left to expire. That
 * takes two periods at most (docs/internals/caps.md). */
static bool may_still_presume(const struct hr_sim *sim, const struct hr_sim_query *ask, struct hr_span result)
{
    const struct hr_limits_file *file = sim->options->limits;
    struct hr_span name;
    if (sim->loose.checker == NULL || hr_unpack_word(result, HR_SPAN("decided_by"), &name) != HR_OK) {
        return false;
    }
    for (const struct hr_limit *limit = file->limits; limit < file->limits + file->limit_count; limit++) {
        const bool is_sliding = limit->rule.algorithm == HR_SLIDING_WINDOW || limit->rule.algorithm == HR_SLIDING_LOG;
        if (hr_span_equal(limit->name, name) && hr_limit_is_loose(limit) && is_sliding) {
            return !was_calm_for(sim, ANSWERS_NS + 2 * (hr_ns)limit->rule.period_ns, ask->sent_at);
        }
    }
    return false;
}

void hr_sim_judge_recovered_answer(struct hr_sim *sim, const struct hr_sim_query *ask, struct hr_span result,
                                   const struct hr_fault *fault)
{
    if (!was_calm_for(sim, ANSWERS_NS, ask->sent_at)) {
        return;
    }
    /* Generated requests may lack an attribute. `no-false-overload` judges the refusals for overload. */
    if (fault != NULL && (fault->code == HR_CODE_INVALID_ARGUMENT || hr_fault_is_overload(fault))) {
        hr_checker_skip(sim->checker, HR_CHECK_ANSWERS_RECOVER,
                        hr_fault_is_overload(fault) ? HR_EXCUSE_BACKLOG : HR_EXCUSE_INVALID_REQUEST);
        return;
    }
    const char *name = sim->members[ask->node].name;
    const int64_t calm_ms = (sim->at - sim->struck_at) / HR_NS_PER_MS;
    if (fault != NULL) {
        hr_checker_note(sim->checker, HR_CHECK_ANSWERS_RECOVER, false, sim->at,
                        "%s refused a request %" PRId64 " ms after the last fault: %.*s", name, calm_ms,
                        (int)fault->bytes, fault->text);
        return;
    }
    /* A denial by presumed usage is degraded too. */
    bool is_degraded = false;
    const bool is_exact = hr_unpack_flag(result, HR_SPAN("degraded"), &is_degraded) != HR_OK || !is_degraded;
    if (!is_exact && may_still_presume(sim, ask, result)) {
        hr_checker_skip(sim->checker, HR_CHECK_ANSWERS_RECOVER, HR_EXCUSE_PRESUMED_EXPIRES);
        return;
    }
    hr_checker_note(sim->checker, HR_CHECK_ANSWERS_RECOVER, is_exact, sim->at,
                    "%s gave a degraded answer %" PRId64 " ms after the last fault", name, calm_ms);
}

/* --- the state of a node --- */

static void judge_shares(struct hr_sim *sim, const struct hr_sim_member *member)
{
    const struct hr_core *core = member->node.core;
    if (hr_core_caps(core) == NULL) {
        return;
    }
    const struct hr_loose_status loose = hr_loose_status(hr_core_loose(core));
    if (loose.is_active) {
        hr_checker_note(sim->checker, HR_CHECK_SHARES_RECOVER, loose.share_ppm == HR_PPM, sim->at,
                        "%s still limits loose caps to a share of %" PRIu32 " ppm", member->name, loose.share_ppm);
    }
    if (hr_cap_keeper_has_limits(hr_core_caps(core))) {
        struct hr_cap_status strict;
        hr_cap_keeper_status(hr_core_caps(core), hr_sim_now(sim, member).steady, &strict);
        hr_checker_note(sim->checker, HR_CHECK_SHARES_RECOVER, strict.is_agreed && strict.is_adopted, sim->at,
                        "%s has not adopted the shares of the strict caps", member->name);
    }
}

/* The time that the node goes by must lie among the wall clocks of its region. */
static void judge_clock(struct hr_sim *sim, const struct hr_sim_member *member)
{
    hr_ns min_ns = INT64_MAX, max_ns = INT64_MIN;
    for (const struct hr_sim_member *other = sim->members; other < sim->members + sim->node_count; other++) {
        if (other->region == member->region) {
            min_ns = hr_min(min_ns, hr_sim_now(sim, other).wall.ns);
            max_ns = hr_max(max_ns, hr_sim_now(sim, other).wall.ns);
        }
    }
    const struct hr_now now = hr_sim_now(sim, member);
    const hr_ns time_ns = hr_core_wall(member->node.core, now).ns;
    hr_checker_note(sim->checker, HR_CHECK_CLOCKS_RECOVER,
                    time_ns >= min_ns - CLOCK_SLACK_NS && time_ns <= max_ns + CLOCK_SLACK_NS, sim->at,
                    "%s goes by a time that is %" PRId64 " ms off its clock", member->name,
                    (time_ns - now.wall.ns) / HR_NS_PER_MS);

    const struct hr_ownership *ownership = hr_core_ownership(member->node.core);
    if (ownership != NULL) {
        const int64_t held_s = hr_ownership_clock_report(ownership, now.steady).own.ahead_s;
        hr_checker_note(sim->checker, HR_CHECK_CLOCKS_RECOVER, held_s == 0, sim->at,
                        "%s still holds a step of %" PRId64 " s", member->name, held_s);
    }
}

void hr_sim_note_route(struct hr_sim *sim, struct hr_sim_member *sender, struct hr_span packet)
{
    uint64_t to;
    enum hr_peer_message_kind kind;
    if (hr_envelope_peek(packet, &to, &kind) && kind == HR_PEER_MESSAGE_DETOUR &&
        packet.at[HR_ENVELOPE_HEAD_BYTES] != HR_DETOUR_DIRECT) {
        sender->relayed_at = sim->at;
    }
}

/* A node is looked at once a second. */
static void judge_routes(struct hr_sim *sim, const struct hr_sim_member *member)
{
    if (sim->bounds != NULL && sim->options->shape.regions > 2) {
        hr_checker_note(sim->checker, HR_CHECK_ROUTES_RECOVER, sim->at - member->relayed_at > HR_NS_PER_S, sim->at,
                        "%s still sends packets by a detour, %" PRId64 " ms after the last fault", member->name,
                        (sim->at - sim->struck_at) / HR_NS_PER_MS);
    }
}

/* A region's shares stay forfeited if no store can tell what it has spent. */
static bool may_have_forfeited(const struct hr_sim *sim, uint32_t region)
{
    bool may = sim->ledger.transits[region].was_lost;
    for (const struct hr_sim_member *member = sim->members; member < sim->members + sim->node_count; member++) {
        may |= member->region == region && member->wipes > 0;
    }
    return may;
}

/* Why a problem does not end with the faults, or NONE. */
static enum hr_excuse excuse_for_problem(const struct hr_sim *sim, uint32_t region, enum hr_problem_kind kind)
{
    if (kind == HR_PROBLEM_OVERLOADED) {
        return hr_excuse_if(sim->at < sim->overloaded_until[region] + HR_OVERLOADED_NS,
                            sim->at < sim->flooded_until[region] + HR_OVERLOADED_NS ? HR_EXCUSE_OVERLOAD
                                                                                    : HR_EXCUSE_BACKLOG);
    }
    if (kind == HR_PROBLEM_SHARE_FORFEITED) {
        return hr_excuse_if(may_have_forfeited(sim, region), HR_EXCUSE_FORFEIT);
    }
    return hr_excuse_if(kind == HR_PROBLEM_MEMORY_SHORT, HR_EXCUSE_SMALL_SIMULATION);
}

static void judge_problems(struct hr_sim *sim, const struct hr_sim_member *member)
{
    struct hr_problems problems;
    const enum hr_err err = hr_sim_node_problems(&member->node, hr_sim_now(sim, member), &problems);
    if (err != HR_OK) {
        sim->err = err;
        return;
    }
    uint32_t first = 0;
    while (first < problems.count &&
           excuse_for_problem(sim, member->region, problems.all[first].kind) != HR_EXCUSE_NONE) {
        first++;
    }
    if (first > 0 && first == problems.count) {
        hr_checker_skip(sim->checker, HR_CHECK_PROBLEMS_END,
                        excuse_for_problem(sim, member->region, problems.all[0].kind));
        return;
    }
    hr_checker_note(sim->checker, HR_CHECK_PROBLEMS_END, problems.count == 0, sim->at,
                    "%s reports %s %" PRId64 " ms after the last fault: %s", member->name,
                    hr_problem_kind_name(problems.all[first].kind), (sim->at - sim->struck_at) / HR_NS_PER_MS,
                    problems.all[first].what);
}

/* --- when --- */

static hr_ns recovery_ns(const struct hr_sim *sim)
{
    return sim->bounds != NULL && sim->options->shape.regions > 1 ? REGIONS_NS : ONE_REGION_NS;
}

hr_ns hr_sim_recovered_at(const struct hr_sim *sim)
{
    return sim->struck_at + recovery_ns(sim);
}

void hr_sim_watch_recovery(struct hr_sim *sim)
{
    if (!was_calm_for(sim, recovery_ns(sim), sim->at)) {
        return;
    }
    for (const struct hr_sim_member *member = sim->members; member < sim->members + sim->node_count; member++) {
        if (hr_sim_node_is_up(&member->node)) { /* `heals` requires that it is */
            judge_shares(sim, member);
            judge_clock(sim, member);
            judge_routes(sim, member);
            judge_problems(sim, member);
        }
    }
}

void hr_sim_end_recovery(struct hr_sim *sim)
{
    if (was_calm_for(sim, recovery_ns(sim), sim->at)) {
        hr_sim_watch_recovery(sim);
        return;
    }
    for (enum hr_check check = HR_CHECK_ANSWERS_RECOVER; check <= HR_CHECK_PROBLEMS_END; check++) {
        hr_checker_skip(sim->checker, check, HR_EXCUSE_NOT_AT_REST);
    }
}
