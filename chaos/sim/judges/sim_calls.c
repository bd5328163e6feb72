#include "chaos/sim/judges/sim_calls.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/minmax.h"
#include "chaos/sim/judges/denials.h"
#include "chaos/sim/judges/sim_adjustments.h"
#include "chaos/sim/judges/sim_balance.h"
#include "chaos/sim/judges/sim_central.h"
#include "chaos/sim/judges/sim_exhausted.h"
#include "chaos/sim/judges/sim_hot.h"
#include "chaos/sim/judges/sim_ledger.h"
#include "chaos/sim/judges/sim_loose.h"
#include "chaos/sim/judges/sim_overrides.h"
#include "chaos/sim/judges/sim_reserved.h"
#include "chaos/sim/judges/sim_usage.h"
#include "chaos/sim/state/sim_query.h"

/* What a request may wait for the store, and a turn more. */
#define WAITS_NS_MAX (HR_WAITING_NS_MAX + 200 * HR_NS_PER_MS)

/* In a cluster: for a partition that moves, for another node, for the store, and for another's hold. */
#define WAITS_CLUSTER_NS_MAX (2 * HR_WAITING_NS_MAX + 2 * HR_CALL_DEFER_NS)

void hr_sim_note_sent(struct hr_sim *sim, struct hr_sim_query *ask)
{
    if (ask->adjusts != HR_ADJUST_NONE) {
        hr_denials_note_adjustment(sim->routes.denials, hr_sim_shape_of(sim, ask));
        hr_sim_begin_adjustment(sim, ask);
        return;
    }
    const struct hr_bounds_query query = hr_sim_query_of(sim, ask);
    if (hr_sim_is_check(ask)) {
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

void hr_sim_note_lost(struct hr_sim *sim, const struct hr_sim_query *ask)
{
    if (ask->is_usage) {
        hr_sim_judge_usage(sim, ask, NULL);
    } else if (ask->adjusts != HR_ADJUST_NONE && ask->served_at > 0) {
        bool is_booked;
        (void)hr_sim_end_adjustment(sim, ask, NULL, &is_booked);
    } else if (hr_sim_is_check(ask) && ask->served_at > 0) {
        const struct hr_bounds_query query = hr_sim_query_of(sim, ask);
        (void)hr_sim_ledger_note(sim, HR_LOOSE_LOST, &query);
        hr_sim_balance_note(sim, ask->is_turned_away ? HR_LOOSE_REPEATED : HR_LOOSE_LOST, &query);
        hr_sim_loose_note(sim, HR_LOOSE_LOST, &query);
    }
}

void hr_sim_note_shed(struct hr_sim *sim, const struct hr_sim_query *ask)
{
    const struct hr_bounds_query query = hr_sim_query_of(sim, ask);
    (void)hr_sim_ledger_note(sim, HR_LOOSE_SHED, &query);
    hr_sim_balance_note(sim, HR_LOOSE_SHED, &query);
    hr_sim_loose_note(sim, HR_LOOSE_SHED, &query);
}

void hr_sim_count_unanswered(struct hr_sim *sim, const struct hr_sim_query *ask)
{
    if (hr_sim_is_check(ask) && !ask->was_answered) {
        hr_sim_compare_unanswered(sim, ask);
    }
}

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
    while (other->id != 0 && other->id != id && sim->at - other->used_at < HR_SIM_GIVES_UP_NS) {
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
    hr_checker_waive(sim->checker, hr_excuse_if(is_known && !is_kept, HR_EXCUSE_CRASH_FORGETS));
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
                                 enum hr_excuse limits_excuse)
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
    const bool may_be_forgotten = first->degraded || !hr_bounds_was_calm(sim->bounds, region, first->at);
    if (!hr_checker_waive(sim->checker, may_be_forgotten ? HR_EXCUSE_RETRY : limits_excuse)) {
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
    if (finding.is_judged || hr_sim_shape_of(sim, ask)->rule_decides) {
        answers->judged++;
        return;
    }
    answers->skipped++;
    if (sim->told.allowed) {
        hr_checker_waive(sim->checker, finding.excuse);
    } else {
        hr_checker_skip(sim->checker, HR_CHECK_DENIES, finding.excuse);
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

static void judge_look_in_cluster(struct hr_sim *sim, const struct hr_sim_query *ask,
                                  const struct hr_bounds_query *query)
{
    if (ask->whole_of != NULL) {
        return;
    }
    if (hr_checker_skip(sim->checker, ask->check, hr_query_limits_excuse(query))) {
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

/* True: it is a decision that no earlier answer has given. */
static bool judge_in_cluster(struct hr_sim *sim, const struct hr_sim_query *ask, struct hr_span result)
{
    const struct hr_bounds_query query = hr_sim_query_of(sim, ask);
    if (ask->override.limit != 0) {
        hr_sim_judge_override(sim, ask);
        return false;
    }
    hr_sim_note_hot(sim, &query);
    if (ask->is_look) {
        judge_look_in_cluster(sim, ask, &query);
        return false;
    }
    bool is_repeated = ask->id != 0 && is_repeat_in_cluster(sim, ask, result, hr_query_limits_excuse(&query));
    struct hr_ledger_finding finding = book_answer(sim, ask, is_repeated);
    hr_sim_balance_note(sim, is_repeated ? HR_LOOSE_REPEATED : HR_LOOSE_DECIDED, &query);
    if (query.has_other_limits) { /* the models know only the right ones */
        hr_sim_loose_note(sim, HR_LOOSE_LOST, &query);
    } else if (is_repeated) {
        /* A crash forgets the last ids, and a retry that is decided again may get an equal answer. */
        bool may_be_new = sim->told.allowed && sim->crashed_at[query.region] >= query.sent;
        hr_checker_widen(sim->checker, HR_EXCUSE_RETRY, may_be_new && sim->loose.checker != NULL);
        hr_sim_loose_note(sim, may_be_new ? HR_LOOSE_LOST : HR_LOOSE_REPEATED, &query);
    } else {
        check_bounds(sim, ask, &query, &finding);
    }
    if (!is_repeated) {
        count_decision(sim, ask, finding);
    }
    return !is_repeated;
}

/* Likewise. */
static bool judge_standalone(struct hr_sim *sim, const struct hr_sim_query *ask, struct hr_span result)
{
    const struct hr_decided decided = {
        .domain = hr_sim_domain(sim, ask->node),
        .shape = hr_sim_shape_of(sim, ask),
        .now = hr_sim_now(sim, &sim->members[ask->node]),
        .at = sim->at,
    };
    if (ask->is_look) {
        const struct hr_bounds_query query = hr_sim_query_of(sim, ask);
        hr_checker_audit(sim->checker, &decided, &sim->told, ask->check);
        (void)hr_sim_ledger_note(sim, HR_LOOSE_PEEKED, &query);
        return false;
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
    return is_first;
}

bool hr_sim_judge_decision(struct hr_sim *sim, const struct hr_sim_query *ask, struct hr_span result,
                           bool *ret_is_first)
{
    struct hr_unpacker unpacker = {result};
    bool is_read = hr_unpack_decision(&unpacker, &sim->told) == HR_OK && unpacker.left.bytes == 0;
    hr_checker_note(sim->checker, HR_CHECK_ANSWERS, is_read, sim->at, "%s gave an answer that cannot be read",
                    sim->members[ask->node].name);
    if (ask->id != 0) {
        make_room_for_id(sim, ask->id);
    }
    if (!is_read) {
        hr_sim_note_lost(sim, ask);
    } else if (sim->bounds != NULL) {
        *ret_is_first = judge_in_cluster(sim, ask, result);
    } else {
        *ret_is_first = judge_standalone(sim, ask, result);
    }
    return is_read;
}

void hr_sim_judge_release(struct hr_sim *sim, const struct hr_sim_query *ask, struct hr_span result)
{
    bool was_there = false;
    const struct hr_decided decided = {
        .domain = hr_sim_domain(sim, ask->node),
        .shape = &sim->universe->shapes[ask->shape],
        .now = hr_sim_now(sim, &sim->members[ask->node]),
        .at = sim->at,
    };
    if (hr_unpack_flag(result, HR_SPAN("released"), &was_there) != HR_OK) {
        hr_checker_note(sim->checker, HR_CHECK_ANSWERS, false, sim->at, "%s gave an answer that cannot be read",
                        sim->members[ask->node].name);
        return;
    }
    bool is_deferred = false; /* the owner is silent, and may hold the slot until its ttl */
    if (hr_unpack_flag(result, HR_SPAN("degraded"), &is_deferred) == HR_OK && is_deferred) {
        hr_checker_waive(sim->checker, HR_EXCUSE_FALLBACK);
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
