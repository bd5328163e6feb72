#include "chaos/sim/cluster/sim_answers.h"

#include "chaos/sim/cluster/sim_adjust.h"
#include "chaos/sim/cluster/sim_requests.h"
#include "chaos/sim/judges/sim_adjustments.h"
#include "chaos/sim/judges/sim_calls.h"
#include "chaos/sim/judges/sim_central.h"
#include "chaos/sim/judges/sim_recovery.h"
#include "chaos/sim/judges/sim_shedding.h"
#include "chaos/sim/judges/sim_usage.h"
#include "chaos/sim/state/sim_query.h"

/* A client and its node are in one region. */
#define CLIENT_DELAY_NS (300 * HR_NS_PER_US)

#define AGAIN_ONE_IN 4                /* of those, requests that are sent once more although they were answered */
#define PERSISTS_ONE_IN 4             /* denied clients that ask again when they may */
#define RETRY_NS (100 * HR_NS_PER_MS) /* after a connection that failed */
#define PERSIST_MS_MAX 5000

/* Who decides in another's place, as it cannot ask it, is no better than any. */
static void learn_route(struct hr_sim *sim, const struct hr_sim_query *ask)
{
    if (sim->told.degraded) {
        hr_routes_forget(&sim->routes, ask->node, ask->shape);
    } else {
        hr_routes_learn(&sim->routes, ask->node, ask->shape, sim->told.node);
    }
}

void hr_sim_lose_ask(struct hr_sim *sim, uint32_t slot)
{
    struct hr_sim_query *ask = hr_sim_ask_at(sim, slot);
    sim->outcome->counts.lost++;
    hr_sim_fold(sim, 3);
    hr_sim_note_lost(sim, ask);
    hr_routes_forget(&sim->routes, ask->node, ask->shape);
    if (hr_sim_is_check(ask) && ask->tries < HR_SIM_TRIES_MAX) {
        hr_sim_ask_again(sim, ask, hr_sim_draw_node(sim, sim->members[ask->node].region), RETRY_NS);
    } else {
        hr_sim_count_unanswered(sim, ask);
    }
    hr_sim_free_ask(sim, slot);
}

static void plan_release(struct hr_sim *sim, const struct hr_sim_query *ask, struct hr_id128 lease, uint64_t ttl_ns)
{
    hr_ns in = hr_random_wait(&sim->waits, &sim->rng, (hr_ns)(ttl_ns / 2));
    uint32_t slot = hr_sim_new_ask(sim);
    if (slot == 0) {
        return;
    }
    *hr_sim_ask_at(sim, slot) = (struct hr_sim_query){
        .is_release = true,
        .node = ask->node,
        .shape = ask->shape,
        .lease = lease,
        .asked_at = sim->at + in,
    };
    hr_sim_put(sim, sim->at + in, HR_SIM_ASK, 0, slot);
}

static uint64_t ttl_of(const struct hr_sim *sim, struct hr_span name)
{
    for (uint32_t i = 0; i < sim->options->limits->limit_count; i++) {
        if (hr_span_equal(sim->options->limits->limits[i].name, name)) {
            return sim->options->limits->limits[i].rule.ttl_ns;
        }
    }
    return 0;
}

static void act_on_decision(struct hr_sim *sim, const struct hr_sim_query *ask)
{
    const struct hr_response_decision *told = &sim->told;
    for (uint32_t i = 0; told->allowed && i < told->row_count; i++) {
        if (told->rows[i].has_lease && hr_rng_chance(&sim->rng, 3, 4)) {
            plan_release(sim, ask, told->rows[i].lease, ttl_of(sim, told->rows[i].name));
        }
    }
    hr_sim_plan_adjustment(sim, ask);
    bool may_ask_again = !told->allowed && told->retry_after_ms > 0 && told->retry_after_ms <= PERSIST_MS_MAX;
    if (may_ask_again && ask->tries < HR_SIM_TRIES_MAX && ask->id == 0 &&
        hr_rng_chance(&sim->rng, 1, PERSISTS_ONE_IN)) {
        hr_sim_ask_again(sim, ask, ask->node, told->retry_after_ms * HR_NS_PER_MS);
    }
    if (ask->id != 0 && ask->tries < HR_SIM_TRIES_MAX && hr_rng_chance(&sim->rng, 1, AGAIN_ONE_IN)) {
        struct hr_sim_query repeat = *ask;
        repeat.was_answered = true;
        hr_sim_ask_again(sim, &repeat, ask->node, hr_random_between(&sim->rng, HR_NS_PER_MS, 3 * HR_NS_PER_S));
    }
}

static void note_latency(struct hr_sim *sim, const struct hr_sim_query *ask)
{
    hr_histogram_add(&sim->outcome->latency[hr_phase_at(sim->outcome->central.timing, ask->asked_at)],
                     (uint64_t)(sim->at - ask->asked_at + hr_random_wait(&sim->waits, &sim->rng, CLIENT_DELAY_NS)));
}

static void take_decision(struct hr_sim *sim, const struct hr_sim_query *ask, struct hr_span result)
{
    bool is_first = false;
    if (!hr_sim_judge_decision(sim, ask, result, &is_first) || ask->is_look) {
        return;
    }
    if (sim->bounds != NULL) {
        learn_route(sim, ask);
    }
    note_latency(sim, ask);
    if (is_first) {
        act_on_decision(sim, ask);
    }
}

/* Most answers have a result, behind a head that is known. */
static bool has_result(struct hr_span answer, uint32_t slot, struct hr_span *ret_result)
{
    struct hr_unpacker in = {answer};
    uint32_t count = 0;
    uint64_t kind = 0, msgid = 0;
    bool has = hr_unpack_array(&in, &count) == HR_OK && count == 4 && hr_unpack_whole(&in, &kind) == HR_OK &&
               kind == HR_MESSAGE_RESPONSE && hr_unpack_whole(&in, &msgid) == HR_OK && msgid == slot &&
               hr_unpack_nil(&in) == HR_OK;
    *ret_result = in.left;
    return has;
}

void hr_sim_take_answer(struct hr_sim *sim, uint32_t slot, struct hr_span answer)
{
    const struct hr_sim_query *ask = hr_sim_ask_at(sim, slot);
    struct hr_message message;
    struct hr_fault fault;
    bool is_result = has_result(answer, slot, &message.result);
    bool is_answer = is_result || (hr_message_decode(answer, &message) == HR_OK &&
                                   message.kind == HR_MESSAGE_RESPONSE && message.msgid == slot);
    hr_checker_note(sim->checker, HR_CHECK_ANSWERS, is_answer, sim->at, "%s sent a message that is not a response",
                    sim->members[ask->node].name);
    if (!is_answer) {
        hr_sim_free_ask(sim, slot);
        return;
    }
    hr_sim_fold(sim, hr_plain_hash(answer.at, answer.bytes, slot));
    const struct hr_fault *error = !is_result && hr_unpack_error(message.error, &fault) ? &fault : NULL;
    hr_sim_judge_shedding(sim, ask, error);
    hr_sim_judge_recovered_answer(sim, ask, message.result, error);
    if (error != NULL) {
        sim->outcome->counts.refused++;
        hr_sim_count_unanswered(sim, ask);
        if (hr_sim_is_check(ask) && hr_fault_is_overload(&fault)) {
            hr_sim_note_shed(sim, ask);
        } else {
            hr_sim_note_lost(sim, ask);
        }
        hr_routes_forget(&sim->routes, ask->node, ask->shape);
    } else if (ask->adjusts != HR_ADJUST_NONE) {
        bool is_booked = false;
        if (hr_sim_end_adjustment(sim, ask, &message.result, &is_booked)) {
            hr_sim_follow_adjustment(sim, ask, is_booked);
        }
    } else if (ask->is_release) {
        hr_sim_compare_release(sim, ask);
        hr_sim_judge_release(sim, ask, message.result);
    } else if (ask->is_usage) {
        hr_sim_judge_usage(sim, ask, &message.result);
    } else {
        take_decision(sim, ask, message.result);
    }
    hr_sim_free_ask(sim, slot);
}

void hr_sim_take_answers(struct hr_sim *sim, uint32_t node, struct hr_now now)
{
    struct hr_sim_member *member = &sim->members[node];
    struct hr_call call;
    for (;;) {
        struct hr_packer out = {.at = sim->answer, .room = HR_SIM_ANSWER_BYTES_MAX};
        if (!hr_sim_node_next_answer(&member->node, now, &out, &call)) {
            return;
        }
        hr_sim_take_answer(sim, (uint32_t)call.msgid, hr_packer_bytes(&out));
    }
}

uint32_t hr_sim_take_held(struct hr_sim_member *member)
{
    uint32_t held = member->held_first;
    member->held_first = member->held_last = member->held_count = 0;
    return held;
}

void hr_sim_lose_asks(struct hr_sim *sim, uint32_t node)
{
    uint32_t held = hr_sim_take_held(&sim->members[node]);
    while (held != 0) {
        uint32_t next = hr_sim_ask_at(sim, held)->next;
        hr_sim_lose_ask(sim, held);
        held = next;
    }
    for (uint32_t slot = 1; slot < sim->ask_count; slot++) {
        if (hr_sim_ask_at(sim, slot)->is_waiting && hr_sim_ask_at(sim, slot)->node == node) {
            hr_sim_lose_ask(sim, slot);
        }
    }
}

bool hr_sim_owes_answers(struct hr_sim *sim, uint32_t node)
{
    bool owes = false;
    for (uint32_t slot = 1; slot < sim->ask_count; slot++) {
        owes |= hr_sim_ask_at(sim, slot)->is_waiting && hr_sim_ask_at(sim, slot)->node == node;
    }
    return owes;
}
