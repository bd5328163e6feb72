#include "chaos/sim/cluster/sim_client.h"

#include <stdlib.h>

#include "chaos/sim/cluster/sim_answers.h"
#include "chaos/sim/cluster/sim_nodes.h"
#include "chaos/sim/cluster/sim_requests.h"
#include "chaos/sim/judges/denials.h"
#include "chaos/sim/judges/sim_calls.h"
#include "chaos/sim/judges/sim_central.h"
#include "chaos/sim/judges/sim_shedding.h"
#include "chaos/sim/judges/sim_stored.h"
#include "chaos/sim/state/sim_procedures.h"
#include "chaos/sim/state/sim_query.h"

#define IDS_ONE_IN 16 /* requests that carry an id */
#define HELD_MAX 4096 /* connections that wait at a node that stands still: its backlog */

#define FIRST_ID_ROOM 131072U

/* What the region's next request is, is drawn now: its memory is prefetched until it comes. */
static void plan_arrival(struct hr_sim *sim, uint32_t region)
{
    hr_ns at = sim->at + hr_load_wait(&sim->load, region, sim->at);
    uint32_t shape = hr_load_shape(&sim->load, region, at);
    __builtin_prefetch(&sim->universe->shapes[shape]);
    hr_sim_put(sim, at, HR_SIM_ARRIVAL, region, shape);
}

/* A standalone node is held to its blocks until it first crashes. */
static bool remembers(void *user, uint32_t domain, const struct hr_limit *limit, hr_ns since)
{
    const struct hr_sim *sim = user;
    return sim->bounds != NULL ? hr_bounds_remembers(sim->bounds, domain, limit, since)
                               : sim->members[domain].crashes == 0 && limit->durability != HR_MEMORY;
}

enum hr_err hr_sim_clients_init(struct hr_sim *sim)
{
    sim->rng = hr_random_fork(sim->options->seed, 4);
    sim->routes_rng = hr_random_fork(sim->options->seed, 10);
    hr_random_waits_init(&sim->waits);
    sim->load = (struct hr_sim_load){
        .seed = sim->options->seed,
        .regions = sim->options->shape.regions,
        .rps = sim->options->rps,
        .shape_count = sim->universe->shape_count,
        .has_customers = sim->options->has_customers,
        .rng = hr_random_fork(sim->options->seed, 6),
        .waits = sim->waits,
    };
    sim->answer = malloc(HR_SIM_ANSWER_BYTES_MAX);
    sim->id_room = FIRST_ID_ROOM;
    sim->ids = calloc(sim->id_room, sizeof(*sim->ids));
    sim->central = hr_sim_central_new(sim);
    sim->policy = hr_policy_checker_new(
        &(struct hr_policy_checker_config){sim->universe, sim->checker, sim->node_count, remembers, sim});
    sim->reserved = hr_reserved_new(
        &(struct hr_reserved_config){sim->universe, sim->checker, sim->options->shape.regions, hr_sim_epoch(sim)});
    if (sim->answer == NULL || sim->policy == NULL || sim->reserved == NULL || sim->central == NULL ||
        sim->ids == NULL ||
        hr_routes_init(&sim->routes, sim->options->shape, (const char (*)[HR_SIM_PLACE_BYTES_MAX])sim->names,
                       sim->universe->shape_count) != HR_OK) {
        return HR_E_MEMORY;
    }
    sim->routes.denials =
        hr_denials_new(&(struct hr_denials_config){sim->universe, sim->checker, sim->options->shape.regions});
    if (sim->routes.denials == NULL) {
        return HR_E_MEMORY;
    }
    for (uint32_t region = 0; region < sim->options->shape.regions; region++) {
        plan_arrival(sim, region);
    }
    return sim->err;
}

void hr_sim_clients_deinit(struct hr_sim *sim)
{
    hr_denials_free(sim->routes.denials);
    hr_routes_deinit(&sim->routes);
    hr_central_free(sim->central);
    hr_policy_checker_free(sim->policy);
    hr_reserved_free(sim->reserved);
    free(sim->answer);
    free(sim->ids);
    for (uint32_t i = 0; i < HR_SIM_ASK_CHUNKS; i++) {
        free(sim->asks[i]);
    }
}

/* Where a client that routes knows who decided the last request like this, that one; else any. */
static uint32_t choose_node(struct hr_sim *sim, uint32_t region, uint32_t shape)
{
    uint32_t any = hr_sim_draw_node(sim, region);
    bool is_routed = hr_rng_chance(&sim->routes_rng, sim->options->route_percent, 100);
    uint32_t known = is_routed ? hr_routes_find(&sim->routes, region, shape) : HR_ROUTE_NONE;
    return known != HR_ROUTE_NONE ? known : any;
}

/* --- asking --- */

#define ID_DIGITS_MAX 16

/* Hexadecimal. */
static struct hr_span write_id(uint64_t id, char digits[ID_DIGITS_MAX])
{
    size_t at = ID_DIGITS_MAX;
    for (; id != 0; id >>= 4) {
        digits[--at] = "0123456789abcdef"[id & 0xf];
    }
    return (struct hr_span){digits + at, ID_DIGITS_MAX - at};
}

/* The pairs of a map, and one more. */
static void pack_with_id(struct hr_packer *packer, struct hr_span map, struct hr_span id)
{
    struct hr_unpacker in = {map};
    uint32_t count = 0;
    if (hr_unpack_map(&in, &count) != HR_OK) {
        return; /* the universe has packed it, as a map */
    }
    hr_pack_map(packer, count + 1);
    hr_pack_raw(packer, in.left.at, in.left.bytes);
    hr_pack_text(packer, HR_SPAN("id"));
    hr_pack_bin(packer, id);
}

/* The params of a request that is not the shape's own: with an id, a look only, an adjustment, or of a lease. */
static struct hr_span pack_params(struct hr_sim *sim, const struct hr_sim_query *ask, char *room, size_t bytes)
{
    struct hr_packer packer = {.at = room, .room = bytes};
    char id[ID_DIGITS_MAX];
    if (ask->is_release) {
        sim->params = (struct hr_params){.present = HR_PARAM_BIT(HR_PARAM_LEASE), .lease = ask->lease};
    } else if (ask->adjusts != HR_ADJUST_NONE) {
        hr_sim_adjustment_params(sim, ask, &sim->params);
        sim->params.present |= ask->id != 0 ? HR_PARAM_BIT(HR_PARAM_ID) : 0;
        sim->params.id = write_id(ask->id, id);
    } else if (ask->override.limit != 0) {
        sim->params = *ask->part->unpacked;
    } else if (ask->is_usage) {
        sim->params = *sim->universe->shapes[ask->shape].unpacked;
        sim->params.present = HR_PARAM_BIT(HR_PARAM_ATTRIBUTES);
    } else if (ask->whole_of != NULL) {
        sim->params = *sim->universe->shapes[ask->shape].unpacked;
        sim->params.cost = ask->whole_of->rule.capacity;
        sim->params.present |= HR_PARAM_BIT(HR_PARAM_LIMITS);
        sim->params.limit_count = 1;
        sim->params.limits[0] = ask->whole_of->name;
    } else if (ask->is_look) {
        sim->params = *sim->universe->shapes[ask->shape].unpacked;
        sim->params.present |= HR_PARAM_BIT(HR_PARAM_PEEK);
        sim->params.peek = sim->params.detail = true;
        if (ask->part != NULL) {
            hr_sim_name_limits(sim, ask->part, &sim->params);
        }
    } else {
        pack_with_id(&packer, sim->universe->shapes[ask->shape].params, write_id(ask->id, id));
        return hr_packer_bytes(&packer);
    }
    hr_params_encode(&sim->params, &packer);
    return hr_packer_bytes(&packer);
}

static void serve(struct hr_sim *sim, uint32_t slot)
{
    static const enum hr_method methods[] = {[HR_ADJUST_NONE] = HR_METHOD_CHECK,
                                             [HR_ADJUST_REFUND] = HR_METHOD_REFUND,
                                             [HR_ADJUST_CHARGE] = HR_METHOD_CHARGE,
                                             [HR_ADJUST_RESET] = HR_METHOD_RESET,
                                             [HR_ADJUST_REPORT] = HR_METHOD_REPORT};
    char room[4096];
    struct hr_sim_query *ask = hr_sim_ask_at(sim, slot);
    struct hr_sim_member *member = &sim->members[ask->node];
    if (ask->sent_at == 0) {
        ask->sent_at = sim->at;
    }
    bool is_plain = hr_sim_is_check(ask) && ask->id == 0;
    struct hr_packer out = {.at = sim->answer, .room = HR_SIM_ANSWER_BYTES_MAX};
    const struct hr_call call = {
        .connection = 1,
        .msgid = slot,
        .method = ask->is_release ? HR_METHOD_RELEASE
                  : ask->is_usage ? HR_METHOD_USAGE
                                  : methods[ask->max_wait_ms > 0 ? HR_ADJUST_NONE : ask->adjusts],
        .params = is_plain ? sim->universe->shapes[ask->shape].params : pack_params(sim, ask, room, sizeof(room)),
    };
    uint32_t node = ask->node;
    const struct hr_now now = hr_sim_now(sim, member);
    ask->crashes = member->crashes;
    member->speed.requests++;
    hr_sim_note_request(sim, member);
    ask->served_at = sim->at;
    ask->is_turned_away = hr_core_wait_reason(member->node.core) != HR_WAIT_NONE;
    hr_sim_note_sent(sim, ask);
    if (hr_sim_node_serve(&member->node, &call, now, &out) == HR_SERVED_ANSWERED) {
        hr_sim_take_answer(sim, slot, hr_packer_bytes(&out));
    } else {
        ask->is_waiting = true;
        sim->waiting_count++;
        member->requests.waiting++;
        sim->outcome->counts.waited++;
    }
    hr_sim_turn(sim, node, now);
}

/* A node that stands still has its connections open, up to its backlog. */
static void hold(struct hr_sim *sim, uint32_t slot)
{
    struct hr_sim_member *member = &sim->members[hr_sim_ask_at(sim, slot)->node];
    if (member->held_count == HELD_MAX) {
        hr_sim_lose_ask(sim, slot);
        return;
    }
    hr_sim_ask_at(sim, slot)->next = 0;
    if (member->held_first == 0) {
        member->held_first = slot;
    } else {
        hr_sim_ask_at(sim, member->held_last)->next = slot;
    }
    member->held_last = slot;
    member->held_count++;
}

static bool is_quiet(const struct hr_sim *sim)
{
    hr_ns quiet_ns = sim->options->has_operator ? HR_SIM_AUDITED_QUIET_NS : HR_SIM_QUIET_NS;
    return sim->at >= sim->options->lasts_ns - (sim->bounds != NULL ? quiet_ns : 0);
}

void hr_sim_ask(struct hr_sim *sim, uint32_t slot)
{
    struct hr_sim_query *ask = hr_sim_ask_at(sim, slot);
    const struct hr_sim_member *member = &sim->members[ask->node];
    if (is_quiet(sim) && !ask->is_look) {
        hr_sim_free_ask(sim, slot);
    } else if (ask->id != 0 && sim->at - (ask->sent_at != 0 ? ask->sent_at : ask->asked_at) > HR_SIM_GIVES_UP_NS) {
        sim->outcome->counts.lost++;
        hr_sim_count_unanswered(sim, ask);
        hr_sim_free_ask(sim, slot);
    } else if (!hr_sim_node_is_up(&member->node) || member->stop >= HR_SIM_ANSWERING) {
        hr_sim_lose_ask(sim, slot);
    } else if (member->is_paused) {
        hold(sim, slot);
    } else if (member->slow_ns > 0 && !ask->was_slowed) {
        ask->was_slowed = true;
        hr_sim_put(sim, sim->at + member->slow_ns, HR_SIM_ASK, 0, slot);
    } else {
        serve(sim, slot);
    }
}

/* True if the whole region is down, or is the first place of a cut. */
static bool has_failed(const struct hr_sim *sim, uint32_t region)
{
    for (uint32_t i = 0; i < sim->active_count; i++) {
        const struct hr_striking *fault = &sim->schedule->all[sim->active[i]];
        const bool is_outage = fault->strike == HR_STRIKE_CRASH || fault->strike == HR_STRIKE_POWER_LOSS ||
                               fault->strike == HR_STRIKE_CUT || fault->strike == HR_STRIKE_CUT_ONE_WAY;
        if (is_outage && fault->places[0].kind == HR_SIM_PLACE_REGION && fault->places[0].index == region) {
            return true;
        }
    }
    return false;
}

void hr_sim_arrive(struct hr_sim *sim, uint32_t region, uint32_t shape)
{
    __builtin_prefetch(sim->universe->shapes[shape].params.at);
    __builtin_prefetch(sim->universe->shapes[shape].touches);
    plan_arrival(sim, region);
    if (hr_sim_is_silent(sim, &sim->universe->shapes[shape])) {
        return;
    }
    if (sim->options->do_customers_move && has_failed(sim, region)) {
        region = (region + 1) % sim->options->shape.regions;
    }
    /* Clients that route and always send an id stand for Headroom's own, which also remember denials. */
    if (sim->options->has_all_ids && sim->options->route_percent > 0 &&
        hr_denials_repeat(sim->routes.denials, hr_sim_serving_region(sim, region), shape, sim->at)) {
        return;
    }
    uint32_t slot = hr_sim_new_ask(sim);
    if (slot == 0) {
        return;
    }
    struct hr_sim_query *ask = hr_sim_ask_at(sim, slot);
    ask->shape = shape;
    ask->node = choose_node(sim, hr_sim_serving_region(sim, region), shape);
    ask->id = hr_rng_chance(&sim->rng, 1, IDS_ONE_IN) || sim->options->has_all_ids ? ++sim->last_id : 0;
    sim->outcome->counts.asked++;
    hr_sim_ask(sim, slot);
}

void hr_sim_resume_asks(struct hr_sim *sim, uint32_t node)
{
    uint32_t held = hr_sim_take_held(&sim->members[node]);
    for (uint32_t slot = 1; slot < sim->ask_count; slot++) {
        if (hr_sim_ask_at(sim, slot)->is_waiting && hr_sim_ask_at(sim, slot)->node == node) {
            hr_sim_ask_at(sim, slot)->served_at = sim->at; /* its time goes on from here */
        }
    }
    while (held != 0 && sim->err == HR_OK) {
        uint32_t next = hr_sim_ask_at(sim, held)->next;
        hr_sim_ask(sim, held);
        held = next;
    }
}

/* --- looking on --- */

/* A look that the cluster has to answer: it goes the way of any request. */
void hr_sim_peek(struct hr_sim *sim, uint32_t node, uint32_t shape, enum hr_check check, hr_ns in, bool is_joint)
{
    uint32_t slot = hr_sim_new_ask(sim);
    if (slot != 0) {
        struct hr_sim_query *ask = hr_sim_ask_at(sim, slot);
        ask->node = node;
        ask->shape = shape;
        ask->is_look = true;
        ask->is_joint = is_joint;
        ask->check = check;
        if (in > 0) {
            hr_sim_put(sim, sim->at + in, HR_SIM_ASK, 0, slot);
        } else {
            hr_sim_ask(sim, slot);
        }
    }
}

/* The caller knows that less is left, so the request is denied, costs nothing, and makes its region ask for a loan. */
void hr_sim_ask_for_all(struct hr_sim *sim, uint32_t node, uint32_t shape, const struct hr_limit *limit)
{
    uint32_t slot = hr_sim_new_ask(sim);
    if (slot != 0) {
        *hr_sim_ask_at(sim, slot) = (struct hr_sim_query){
            .node = node, .shape = shape, .is_look = true, .whole_of = limit, .asked_at = sim->at};
        hr_sim_ask(sim, slot);
    }
}

/* Looks at counters of a node by requests that only look. */
void hr_sim_audit(struct hr_sim *sim, uint32_t node, enum hr_check check, uint32_t shapes)
{
    const struct hr_sim_member *member = &sim->members[node];
    bool can_answer = sim->bounds != NULL || (hr_sim_node_is_up(&member->node) && !member->is_paused);
    for (uint32_t i = 0; i < shapes && can_answer; i++) {
        hr_sim_peek(sim, node, (uint32_t)hr_rng_below(&sim->rng, sim->universe->shape_count), check, 0, false);
    }
}
