#include <inttypes.h>
#include <stdlib.h>

#include "base/minmax.h"
#include "chaos/sim/judges/denials.h"
#include "chaos/sim/state/sim_state.h"

#define ANSWER_BYTES_MAX (64U << 10)

/* A client and its node are in one region. */
#define CLIENT_DELAY_NS (300 * HR_NS_PER_US)

#define IDS_ONE_IN 16                 /* requests that carry an id */
#define AGAIN_ONE_IN 4                /* of those, requests that are sent once more although they were answered */
#define PERSISTS_ONE_IN 4             /* denied clients that ask again when they may */
#define RETRY_NS (100 * HR_NS_PER_MS) /* after a connection that failed */
#define PERSIST_MS_MAX 5000
#define HELD_MAX 4096 /* connections that wait at a node that stands still: its backlog */

/* What a request may wait for the store, and a turn more. */
#define WAITS_NS_MAX (HR_WAITING_NS_MAX + 200 * HR_NS_PER_MS)

/* In a cluster: for a partition that moves, for another node, for the store, and for another's hold. */
#define WAITS_CLUSTER_NS_MAX (2 * HR_WAITING_NS_MAX + 2 * HR_CALL_DEFER_NS)

/* Answers to requests with an id are kept for 60 s. Clients give up well before, so that no answer is ever in doubt. */
#define GIVES_UP_NS (30 * HR_NS_PER_S)

#define FIRST_ID_ROOM 131072U

/* --- slots of requests --- */

static bool grow_asks(struct hr_sim *sim)
{
    uint32_t chunk = sim->ask_count / HR_SIM_ASK_CHUNK;
    struct hr_sim_query *asks = chunk == HR_SIM_ASK_CHUNKS ? NULL : calloc(HR_SIM_ASK_CHUNK, sizeof(*asks));
    if (asks == NULL) {
        sim->err = HR_E_MEMORY;
        return false;
    }
    sim->asks[chunk] = asks;
    for (uint32_t i = HR_SIM_ASK_CHUNK; i-- > (chunk == 0 ? 1U : 0U);) {
        asks[i].next = sim->ask_free;
        sim->ask_free = chunk * HR_SIM_ASK_CHUNK + i;
    }
    sim->ask_count += HR_SIM_ASK_CHUNK;
    return true;
}

/* 0: there is no memory, and the run ends. */
static uint32_t new_ask(struct hr_sim *sim)
{
    if (sim->ask_free == 0 && !grow_asks(sim)) {
        return 0;
    }
    uint32_t slot = sim->ask_free;
    sim->ask_free = hr_sim_ask_at(sim, slot)->next;
    *hr_sim_ask_at(sim, slot) = (struct hr_sim_query){.asked_at = sim->at};
    return slot;
}

static const struct hr_shape *shape_of(const struct hr_sim *sim, const struct hr_sim_query *ask)
{
    return ask->part != NULL ? ask->part : &sim->universe->shapes[ask->shape];
}

struct hr_bounds_query hr_sim_query_of(const struct hr_sim *sim, const struct hr_sim_query *ask)
{
    struct hr_bounds_query query = {
        .region = sim->members[ask->node].region,
        .node = ask->node,
        .shape = shape_of(sim, ask),
        .adjusts = ask->adjusts,
        .sent = ask->sent_at,
        .has_id = ask->id != 0,
        .at = sim->at,
        .in_blocks = sim->in_blocks,
        .is_joint = ask->is_joint,
        .check = ask->check,
        .max_wait_ms = ask->max_wait_ms,
        .age_ns = ask->charged_at != 0 ? (ask->sent_at - ask->charged_at) / HR_NS_PER_MS * HR_NS_PER_MS : 0,
    };
    query.has_other_limits = hr_sim_had_wrong_file(sim, &query) || hr_sim_had_small_pools(sim, &query);
    query.is_misconfigured = query.has_other_limits && !sim->options->has_operator;
    return query;
}

/* True for a client's check, which is no peek. */
static bool is_check(const struct hr_sim_query *ask)
{
    return !ask->is_release && !ask->is_look && ask->adjusts == HR_ADJUST_NONE;
}

/* What it has cost, if anything, nobody will know. */
static void note_lost(struct hr_sim *sim, const struct hr_sim_query *ask)
{
    if (ask->is_usage) {
        hr_sim_judge_usage(sim, ask, NULL);
    } else if (ask->adjusts != HR_ADJUST_NONE && ask->served_at > 0) {
        hr_sim_end_adjustment(sim, ask, NULL);
    } else if (is_check(ask) && ask->served_at > 0) {
        const struct hr_bounds_query query = hr_sim_query_of(sim, ask);
        (void)hr_sim_ledger_note(sim, HR_LOOSE_LOST, &query);
        hr_sim_balance_note(sim, ask->is_turned_away ? HR_LOOSE_REPEATED : HR_LOOSE_LOST, &query);
        hr_sim_loose_note(sim, HR_LOOSE_LOST, &query);
    }
}

/* A check that is refused for overload has cost nothing. */
static void note_shed(struct hr_sim *sim, const struct hr_sim_query *ask)
{
    const struct hr_bounds_query query = hr_sim_query_of(sim, ask);
    (void)hr_sim_ledger_note(sim, HR_LOOSE_SHED, &query);
    hr_sim_balance_note(sim, HR_LOOSE_SHED, &query);
    hr_sim_loose_note(sim, HR_LOOSE_SHED, &query);
}

static void free_ask(struct hr_sim *sim, uint32_t slot)
{
    struct hr_sim_query *ask = hr_sim_ask_at(sim, slot);
    sim->waiting_count -= ask->is_waiting;
    sim->members[ask->node].requests.waiting -= ask->is_waiting;
    ask->is_waiting = false;
    ask->next = sim->ask_free;
    sim->ask_free = slot;
}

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
    sim->answer = malloc(ANSWER_BYTES_MAX);
    sim->id_room = FIRST_ID_ROOM;
    sim->ids = calloc(sim->id_room, sizeof(*sim->ids));
    sim->central = hr_sim_central_new(sim);
    sim->policy = hr_policy_checker_new(
        &(struct hr_policy_checker_config){sim->universe, sim->checker, sim->node_count, remembers, sim});
    sim->reserved = hr_reserved_new(
        &(struct hr_reserved_config){sim->universe, sim->checker, sim->options->shape.regions, hr_sim_epoch(sim)});
    if (sim->answer == NULL || sim->policy == NULL || sim->reserved == NULL || sim->central == NULL ||
        sim->ids == NULL ||
        hr_routes_init(&sim->routes, sim->options->shape, (const char(*)[HR_SIM_PLACE_BYTES_MAX])sim->names,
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

/* --- what clients do next --- */

static uint32_t draw_node(struct hr_sim *sim, uint32_t region)
{
    uint32_t nodes = sim->options->shape.nodes;
    return region * nodes + (uint32_t)hr_rng_below(&sim->rng, nodes);
}

/* Where a client that routes knows who decided the last request like this, that one; else any. */
static uint32_t choose_node(struct hr_sim *sim, uint32_t region, uint32_t shape)
{
    uint32_t any = draw_node(sim, region);
    bool is_routed = hr_rng_chance(&sim->routes_rng, sim->options->route_percent, 100);
    uint32_t known = is_routed ? hr_routes_find(&sim->routes, region, shape) : HR_ROUTE_NONE;
    return known != HR_ROUTE_NONE ? known : any;
}

/* Who decides in another's place, as it cannot ask it, is no better than any. */
static void learn_route(struct hr_sim *sim, const struct hr_sim_query *ask)
{
    if (sim->told.degraded) {
        hr_routes_forget(&sim->routes, ask->node, ask->shape);
    } else {
        hr_routes_learn(&sim->routes, ask->node, ask->shape, sim->told.node);
    }
}

void hr_sim_send(struct hr_sim *sim, const struct hr_sim_query *ask, uint32_t region, hr_ns in)
{
    uint32_t slot = new_ask(sim);
    if (slot != 0) {
        struct hr_sim_query *sent = hr_sim_ask_at(sim, slot);
        *sent = *ask;
        sent->node = draw_node(sim, region);
        sent->asked_at = sim->at + in;
        hr_sim_put(sim, sent->asked_at, HR_SIM_ASK, 0, slot);
    }
}

/* The same request once more, later. */
static void ask_again(struct hr_sim *sim, const struct hr_sim_query *ask, uint32_t node, hr_ns in)
{
    uint32_t slot = new_ask(sim);
    if (slot == 0) {
        return;
    }
    struct hr_sim_query *again = hr_sim_ask_at(sim, slot);
    *again = *ask;
    again->node = node;
    again->tries++;
    again->is_waiting = again->was_slowed = false;
    again->served_at = 0;
    if (again->id == 0) {
        again->sent_at = 0; /* without an id it is another request */
    }
    again->asked_at = sim->at + in;
    hr_sim_put(sim, sim->at + in, HR_SIM_ASK, 0, slot);
}

/* For a request's last try. */
static void count_unanswered(struct hr_sim *sim, const struct hr_sim_query *ask)
{
    if (is_check(ask) && !ask->was_answered) {
        hr_sim_compare_unanswered(sim, ask);
    }
}

/* The connection failed: the client goes to another node, with the same id where it has one. What was a lease at the
 * node is of no use elsewhere. */
static void lose(struct hr_sim *sim, uint32_t slot)
{
    struct hr_sim_query *ask = hr_sim_ask_at(sim, slot);
    sim->outcome->counts.lost++;
    hr_sim_fold(sim, 3);
    note_lost(sim, ask);
    hr_routes_forget(&sim->routes, ask->node, ask->shape);
    if (is_check(ask) && ask->tries < HR_SIM_TRIES_MAX) {
        ask_again(sim, ask, draw_node(sim, sim->members[ask->node].region), RETRY_NS);
    } else {
        count_unanswered(sim, ask);
    }
    free_ask(sim, slot);
}

static void plan_release(struct hr_sim *sim, const struct hr_sim_query *ask, struct hr_id128 lease, uint64_t ttl_ns)
{
    hr_ns in = hr_random_wait(&sim->waits, &sim->rng, (hr_ns)(ttl_ns / 2));
    uint32_t slot = new_ask(sim);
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
        ask_again(sim, ask, ask->node, told->retry_after_ms * HR_NS_PER_MS);
    }
    if (ask->id != 0 && ask->tries < HR_SIM_TRIES_MAX && hr_rng_chance(&sim->rng, 1, AGAIN_ONE_IN)) {
        struct hr_sim_query repeat = *ask;
        repeat.was_answered = true;
        ask_again(sim, &repeat, ask->node, hr_random_between(&sim->rng, HR_NS_PER_MS, 3 * HR_NS_PER_S));
    }
}

/* --- judging answers --- */

static uint64_t cost_for(const struct hr_shape *shape, uint32_t counter)
{
    for (uint32_t i = 0; i < shape->touch_count; i++) {
        if (shape->touches[i].counter == counter) {
            return shape->touches[i].cost;
        }
    }
    return 0;
}

static void count_on_timelines(struct hr_sim *sim, const struct hr_sim_query *ask, bool allowed)
{
    const uint32_t region = sim->members[ask->node].region;
    const uint32_t at = (uint32_t)hr_min(sim->at / sim->slot_ns, HR_SIM_SLOTS - 1); /* an answer may follow the end */
    for (unsigned watch = sim->watch[ask->shape]; watch != 0; watch &= watch - 1) {
        struct hr_sim_timeline *timeline = &sim->outcome->timelines[__builtin_ctz(watch)];
        struct hr_sim_slot *slot = &timeline->slots[at];
        uint64_t cost = cost_for(&sim->universe->shapes[ask->shape], timeline->counter);
        slot->offered += cost;
        slot->admitted += allowed ? cost : 0;
        slot->of_region[region] += allowed ? cost : 0;
    }
}

/* It belongs to an earlier id until this one has had an answer. */
static struct hr_first_answer *first_answer_of(const struct hr_sim *sim, uint64_t id)
{
    return &sim->ids[id & (sim->id_room - 1)];
}

/* Doubles the table until the id displaces none that may still be retried. A flood uses 100,000 ids a second. */
static void make_room_for_id(struct hr_sim *sim, uint64_t id)
{
    const struct hr_first_answer *other = first_answer_of(sim, id);
    while (other->id != 0 && other->id != id && sim->at - other->used_at < GIVES_UP_NS) {
        struct hr_first_answer *grown = calloc(2 * sim->id_room, sizeof(*grown));
        if (grown == NULL) {
            sim->err = HR_E_MEMORY;
            return;
        }
        for (uint64_t i = 0; i < sim->id_room; i++) {
            if (sim->ids[i].id != 0) {
                grown[sim->ids[i].id & (2 * sim->id_room - 1)] = sim->ids[i];
            }
        }
        free(sim->ids);
        sim->ids = grown;
        sim->id_room *= 2;
        other = first_answer_of(sim, id);
    }
}

/* True: it is the first answer again, and nothing was charged. A crash may have taken the answer of the last flush
 * interval, and what it charged with it. */
static bool is_repeat(struct hr_sim *sim, const struct hr_sim_query *ask, struct hr_now now, struct hr_span result)
{
    struct hr_first_answer *first = first_answer_of(sim, ask->id);
    uint64_t hash = hr_plain_hash(result.at, result.bytes, 0);
    bool is_known = first->id == ask->id && first->node == ask->node;
    bool is_kept = first->crashes == ask->crashes || first->hash == hash;
    hr_ns age = now.steady - first->at;
    if (!is_known || !is_kept) {
        *first = (struct hr_first_answer){.id = ask->id,
                                          .crashes = ask->crashes,
                                          .node = ask->node,
                                          .at = now.steady,
                                          .hash = hash,
                                          .was_admitted = is_known && first->was_admitted};
        return false;
    }
    sim->outcome->counts.repeated++;
    hr_checker_note(sim->checker, HR_CHECK_ONCE, first->hash == hash, sim->at,
                    "%s gave a request with an id two different answers within %" PRId64 " ms",
                    sim->members[ask->node].name, age / HR_NS_PER_MS);
    return true;
}

/* True if an answer of this hash has come after the first one. Notes that it has now. */
static bool is_known_otherwise(struct hr_first_answer *first, uint64_t hash)
{
    for (uint32_t i = 0; i < first->other_count; i++) {
        if (first->others[i] == hash) {
            return true;
        }
    }
    if (first->other_count < HR_SIM_TRIES_MAX) {
        first->others[first->other_count++] = hash;
    }
    return false;
}

/* The same in a cluster, where the retry may have come to another node. While anything strikes, a retry
 * may not find the first answer. A wrong file may lead a retry to another owner. */
static bool is_repeat_in_cluster(struct hr_sim *sim, const struct hr_sim_query *ask, struct hr_span result,
                                 bool had_wrong_file)
{
    struct hr_first_answer *first = first_answer_of(sim, ask->id);
    uint64_t hash = hr_plain_hash(result.at, result.bytes, 0);
    uint32_t region = sim->members[ask->node].region;
    if (first->id != ask->id) {
        *first = (struct hr_first_answer){.id = ask->id,
                                          .crashes = ask->crashes,
                                          .node = ask->node,
                                          .at = sim->at,
                                          .hash = hash,
                                          .degraded = sim->told.degraded};
        return false;
    }
    sim->outcome->counts.repeated++;
    if (!first->degraded && !had_wrong_file && hr_bounds_was_calm(sim->bounds, region, first->at)) {
        hr_checker_note(sim->checker, HR_CHECK_ONCE, first->hash == hash, sim->at,
                        "%s gave a request with an id another answer than %s, %" PRId64 " ms before",
                        sim->members[ask->node].name, sim->members[first->node].name,
                        (sim->at - first->at) / HR_NS_PER_MS);
    }
    return first->hash == hash || is_known_otherwise(first, hash);
}

static void check_policy(struct hr_sim *sim, const struct hr_sim_query *ask)
{
    uint32_t domain = sim->bounds != NULL ? sim->members[ask->node].region : hr_sim_domain(sim, ask->node);
    const struct hr_policy_query query = {domain, &sim->universe->shapes[ask->shape], ask->sent_at, sim->at};
    hr_policy_checker_answer(sim->policy, &query, &sim->told);
}

/* The policy's checker judges every decision by a rule. */
static void count_decision(struct hr_sim *sim, const struct hr_sim_query *ask, struct hr_ledger_finding finding)
{
    struct hr_sim_counts *counts = &sim->outcome->counts;
    struct hr_sim_judged *answers = sim->told.allowed ? &counts->admissions : &counts->denials;
    hr_sim_compare(sim, ask, &finding);
    count_on_timelines(sim, ask, sim->told.allowed);
    counts->admitted += sim->told.allowed;
    counts->denied += !sim->told.allowed;
    counts->degraded += sim->told.degraded;
    if (finding.is_judged || shape_of(sim, ask)->rule_decides) {
        answers->judged++;
        return;
    }
    answers->skipped++;
    if (!sim->told.allowed) {
        hr_checker_skip(sim->checker, HR_CHECK_DENIES);
    }
}

/* Tells the ledger of an answer to a check, and what earlier answers to its id have said. */
static struct hr_ledger_finding book_answer(struct hr_sim *sim, const struct hr_sim_query *ask, bool is_repeated)
{
    struct hr_bounds_query query = hr_sim_query_of(sim, ask);
    if (ask->id != 0) {
        struct hr_first_answer *first = first_answer_of(sim, ask->id);
        query.was_admitted = first->was_admitted;
        query.was_degraded = first->degraded;
        first->was_admitted |= sim->told.allowed;
        first->used_at = sim->at;
    }
    const struct hr_ledger_finding finding =
        hr_sim_ledger_note(sim, is_repeated ? HR_LOOSE_REPEATED : HR_LOOSE_DECIDED, &query);
    if (sim->told.allowed) {
        hr_sim_reserved_admit(sim, &query);
    }
    hr_sim_judge_exhausted(sim, &query);
    return finding;
}

static void note_latency(struct hr_sim *sim, const struct hr_sim_query *ask)
{
    hr_histogram_add(&sim->outcome->latency[hr_phase_at(sim->outcome->central.timing, ask->asked_at)],
                     (uint64_t)(sim->at - ask->asked_at + hr_random_wait(&sim->waits, &sim->rng, CLIENT_DELAY_NS)));
}

static void judge_look_in_cluster(struct hr_sim *sim, const struct hr_sim_query *ask,
                                  const struct hr_bounds_query *query)
{
    if (ask->whole_of != NULL) {
        return;
    }
    if (query->has_other_limits) {
        hr_checker_skip(sim->checker, ask->check);
        return;
    }
    (void)hr_sim_ledger_note(sim, HR_LOOSE_PEEKED, query);
    hr_sim_balance_note(sim, HR_LOOSE_PEEKED, query);
    hr_sim_loose_note(sim, HR_LOOSE_PEEKED, query);
    hr_bounds_look(sim->bounds, query, &sim->told);
}

/* The denial of a loose cap counts as judged by its stated bound, unless faults have widened that. */
static void check_bounds(struct hr_sim *sim, const struct hr_sim_query *ask, const struct hr_bounds_query *query,
                         struct hr_ledger_finding *finding)
{
    const struct hr_verdict *verdicts = hr_checker_verdicts(sim->checker);
    uint64_t skipped = verdicts[HR_CHECK_LOOSE_BOUND].skipped, checked = verdicts[HR_CHECK_LOOSE_SERVES].checked;
    hr_sim_loose_note(sim, HR_LOOSE_DECIDED, query);
    finding->is_judged &= verdicts[HR_CHECK_LOOSE_BOUND].skipped == skipped;
    finding->is_judged |= verdicts[HR_CHECK_LOOSE_SERVES].checked > checked &&
                          (hr_sim_has_only_stops(sim) || sim->loose.condition.links == HR_LOOSE_CONNECTED);
    enum hr_err err = hr_bounds_answer(sim->bounds, query, &sim->told);
    if (sim->err == HR_OK) {
        sim->err = err;
    }
    check_policy(sim, ask);
    hr_denials_answer(sim->routes.denials, sim->ops == NULL ? sim->bounds : NULL, query, &sim->told);
}

static void judge_in_cluster(struct hr_sim *sim, const struct hr_sim_query *ask, struct hr_span result)
{
    const struct hr_bounds_query query = hr_sim_query_of(sim, ask);
    if (ask->override.limit != 0) {
        hr_sim_judge_override(sim, ask);
        return;
    }
    hr_sim_note_hot(sim, &query);
    if (ask->is_look) {
        judge_look_in_cluster(sim, ask, &query);
        return;
    }
    learn_route(sim, ask);
    note_latency(sim, ask);
    bool is_repeated = ask->id != 0 && is_repeat_in_cluster(sim, ask, result, query.has_other_limits);
    struct hr_ledger_finding finding = book_answer(sim, ask, is_repeated);
    hr_sim_balance_note(sim, is_repeated ? HR_LOOSE_REPEATED : HR_LOOSE_DECIDED, &query);
    if (query.has_other_limits) { /* the models know only the right ones */
        hr_sim_loose_note(sim, HR_LOOSE_LOST, &query);
    } else if (is_repeated) {
        /* A crash forgets the last ids, and a retry that is decided again may get an equal answer. */
        bool may_be_new = sim->told.allowed && sim->crashed_at[query.region] >= query.sent;
        hr_sim_loose_note(sim, may_be_new ? HR_LOOSE_LOST : HR_LOOSE_REPEATED, &query);
    } else {
        check_bounds(sim, ask, &query, &finding);
    }
    if (!is_repeated) {
        count_decision(sim, ask, finding);
        act_on_decision(sim, ask);
    }
}

static void judge_standalone(struct hr_sim *sim, const struct hr_sim_query *ask, struct hr_span result)
{
    const struct hr_decided decided = {
        .domain = hr_sim_domain(sim, ask->node),
        .shape = shape_of(sim, ask),
        .now = hr_sim_now(sim, &sim->members[ask->node]),
        .at = sim->at,
    };
    if (ask->is_look) {
        const struct hr_bounds_query query = hr_sim_query_of(sim, ask);
        hr_checker_audit(sim->checker, &decided, &sim->told, ask->check);
        (void)hr_sim_ledger_note(sim, HR_LOOSE_PEEKED, &query);
        return;
    }
    bool is_first = ask->id == 0 || !is_repeat(sim, ask, decided.now, result), is_judged = false;
    struct hr_ledger_finding finding = book_answer(sim, ask, !is_first);
    if (is_first) {
        enum hr_err err = hr_checker_decide(sim->checker, &decided, &sim->told, &is_judged);
        if (sim->err == HR_OK) {
            sim->err = err;
        }
        finding.is_judged |= is_judged;
        check_policy(sim, ask);
        count_decision(sim, ask, finding);
    } else if (sim->told.allowed && first_answer_of(sim, ask->id)->crashes != ask->crashes) {
        hr_checker_doubt(sim->checker, &decided);
    }
    note_latency(sim, ask);
    if (is_first) {
        act_on_decision(sim, ask);
    }
}

static void judge_decision(struct hr_sim *sim, const struct hr_sim_query *ask, struct hr_span result)
{
    struct hr_unpacker unpacker = {result};
    bool is_read = hr_unpack_decision(&unpacker, &sim->told) == HR_OK && unpacker.left.bytes == 0;
    hr_checker_note(sim->checker, HR_CHECK_ANSWERS, is_read, sim->at, "%s gave an answer that cannot be read",
                    sim->members[ask->node].name);
    if (ask->id != 0) {
        make_room_for_id(sim, ask->id);
    }
    if (!is_read) {
        note_lost(sim, ask);
    } else if (sim->bounds != NULL) {
        judge_in_cluster(sim, ask, result);
    } else {
        judge_standalone(sim, ask, result);
    }
}

static void judge_release(struct hr_sim *sim, const struct hr_sim_query *ask, struct hr_span result)
{
    bool was_there = false;
    const struct hr_decided decided = {
        .domain = hr_sim_domain(sim, ask->node),
        .shape = &sim->universe->shapes[ask->shape],
        .now = hr_sim_now(sim, &sim->members[ask->node]),
        .at = sim->at,
    };
    bool is_deferred = false; /* the owner is silent, and may hold the slot until its ttl */
    if (hr_unpack_flag(result, HR_SPAN("released"), &was_there) != HR_OK ||
        (hr_unpack_flag(result, HR_SPAN("degraded"), &is_deferred) == HR_OK && is_deferred)) {
        return;
    }
    hr_sim_ledger_release(sim, HR_LOOSE_DECIDED, ask);
    if (sim->bounds != NULL) {
        const struct hr_bounds_query query = hr_sim_query_of(sim, ask);
        hr_bounds_released(sim->bounds, &query, ask->is_surely_there, was_there);
    } else {
        hr_checker_release(sim->checker, &decided, ask->lease, was_there);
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

/* An answer has come: it is judged, and its slot is free. */
static void judge(struct hr_sim *sim, uint32_t slot, struct hr_span answer)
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
        free_ask(sim, slot);
        return;
    }
    hr_sim_fold(sim, hr_plain_hash(answer.at, answer.bytes, slot));
    const struct hr_fault *error = !is_result && hr_unpack_error(message.error, &fault) ? &fault : NULL;
    hr_sim_judge_shedding(sim, ask, error);
    hr_sim_judge_recovered_answer(sim, ask, message.result, error);
    if (error != NULL) {
        sim->outcome->counts.refused++;
        count_unanswered(sim, ask);
        if (is_check(ask) && hr_fault_is_overload(&fault)) {
            note_shed(sim, ask);
        } else {
            note_lost(sim, ask);
        }
        hr_routes_forget(&sim->routes, ask->node, ask->shape);
    } else if (ask->adjusts != HR_ADJUST_NONE) {
        hr_sim_end_adjustment(sim, ask, &message.result);
    } else if (ask->is_release) {
        hr_sim_compare_release(sim, ask);
        judge_release(sim, ask, message.result);
    } else if (ask->is_usage) {
        hr_sim_judge_usage(sim, ask, &message.result);
    } else {
        judge_decision(sim, ask, message.result);
    }
    free_ask(sim, slot);
}

void hr_sim_take_answers(struct hr_sim *sim, uint32_t node, struct hr_now now)
{
    struct hr_sim_member *member = &sim->members[node];
    struct hr_call call;
    for (;;) {
        struct hr_packer out = {.at = sim->answer, .room = ANSWER_BYTES_MAX};
        if (!hr_sim_node_next_answer(&member->node, now, &out, &call)) {
            return;
        }
        judge(sim, (uint32_t)call.msgid, hr_packer_bytes(&out));
    }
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

static void note_sent(struct hr_sim *sim, struct hr_sim_query *ask)
{
    if (ask->adjusts != HR_ADJUST_NONE) {
        hr_denials_note_adjustment(sim->routes.denials, shape_of(sim, ask));
        hr_sim_begin_adjustment(sim, ask);
        return;
    }
    const struct hr_bounds_query query = hr_sim_query_of(sim, ask);
    if (is_check(ask)) {
        hr_policy_checker_ask(sim->policy, &sim->universe->shapes[ask->shape]);
        (void)hr_sim_ledger_note(sim, HR_LOOSE_SENT, &query);
        sim->ledger.was_asked[ask->shape] = true;
    } else if (ask->is_release) {
        hr_sim_ledger_release(sim, HR_LOOSE_SENT, ask);
    }
    if (sim->bounds == NULL) {
        return;
    }
    hr_sim_note_hot(sim, &query);
    if (ask->is_release) {
        if (sim->loose.checker != NULL) {
            hr_loose_checker_release(sim->loose.checker, query.shape, ask->lease);
        }
        ask->is_surely_there = hr_bounds_release(sim->bounds, &query, ask->lease);
    } else if (!ask->is_look) {
        hr_sim_balance_note(sim, HR_LOOSE_SENT, &query);
        hr_sim_loose_note(sim, HR_LOOSE_SENT, &query);
    }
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
    bool is_plain = is_check(ask) && ask->id == 0;
    struct hr_packer out = {.at = sim->answer, .room = ANSWER_BYTES_MAX};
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
    note_sent(sim, ask);
    if (hr_sim_node_serve(&member->node, &call, now, &out) == HR_SERVED_ANSWERED) {
        judge(sim, slot, hr_packer_bytes(&out));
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
        lose(sim, slot);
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
        free_ask(sim, slot);
    } else if (ask->id != 0 && sim->at - (ask->sent_at != 0 ? ask->sent_at : ask->asked_at) > GIVES_UP_NS) {
        sim->outcome->counts.lost++;
        count_unanswered(sim, ask);
        free_ask(sim, slot);
    } else if (!hr_sim_node_is_up(&member->node) || member->stop >= HR_SIM_ANSWERING) {
        lose(sim, slot);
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
    uint32_t slot = new_ask(sim);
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

/* Empties a node's backlog and gives its first. */
static uint32_t take_held(struct hr_sim_member *member)
{
    uint32_t held = member->held_first;
    member->held_first = member->held_last = member->held_count = 0;
    return held;
}

void hr_sim_lose_asks(struct hr_sim *sim, uint32_t node)
{
    uint32_t held = take_held(&sim->members[node]);
    while (held != 0) {
        uint32_t next = hr_sim_ask_at(sim, held)->next;
        lose(sim, held);
        held = next;
    }
    for (uint32_t slot = 1; slot < sim->ask_count; slot++) {
        if (hr_sim_ask_at(sim, slot)->is_waiting && hr_sim_ask_at(sim, slot)->node == node) {
            lose(sim, slot);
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

void hr_sim_resume_asks(struct hr_sim *sim, uint32_t node)
{
    uint32_t held = take_held(&sim->members[node]);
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
    uint32_t slot = new_ask(sim);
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
    uint32_t slot = new_ask(sim);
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

void hr_sim_watch_asks(struct hr_sim *sim)
{
    hr_ns max_ns = sim->bounds == NULL ? WAITS_NS_MAX : WAITS_CLUSTER_NS_MAX;
    uint32_t left = sim->waiting_count;
    for (uint32_t slot = 1; left > 0; slot++) {
        const struct hr_sim_query *ask = hr_sim_ask_at(sim, slot);
        left -= ask->is_waiting;
        if (!ask->is_waiting || sim->members[ask->node].is_paused) {
            continue;
        }
        hr_checker_note(sim->checker, HR_CHECK_ANSWERS, sim->at - ask->served_at <= max_ns, sim->at,
                        "%s has not answered a request for %" PRId64 " ms", sim->members[ask->node].name,
                        (sim->at - ask->served_at) / HR_NS_PER_MS);
    }
}
