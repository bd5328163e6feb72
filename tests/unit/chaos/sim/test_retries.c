/* Requests with ids, slot leases and contention in a region of three whose nodes pause, with one worker and with two.
 */
#include <stdio.h>

#include "base/minmax.h"
#include "limiter/memory/estimates.h"
#include "node/core/core_state.h"
#include "tests/lib/chosen_defect.h"
#include "tests/unit/chaos/sim/faulty_region.h"

#define QUOTA 3000000
#define WIDE "  - {name: wide, when: {wide: x}, quota: 3000000/month}\n"
#define FIRST "  - {name: first, key: [first], quota: 3000000/month}\n"
#define SECOND "  - {name: second, key: [second], quota: 3000000/month}\n"
#define OTHERS                                                                      \
    "  - {name: slots, key: [slots], algorithm: concurrency, slots: 4, ttl: 30s}\n" \
    "  - {name: shared, key: [shared], quota: 200/month, on_unavailable: allow}\n"  \
    "  - {name: firm, key: [firm], quota: 200/month, on_unavailable: deny}\n"       \
    "  - {name: bucket, key: [bucket], rate: 200/m}\n"                              \
    "  - {name: stored, key: [stored], quota: 200/month, durability: reserved}\n"

#define BIT(param) HR_PARAM_BIT(HR_PARAM_##param)

static void set_id(uint32_t number)
{
    static char id[16];
    region.params.id = (struct hr_span){id, (size_t)snprintf(id, sizeof(id), "%u", number)};
    region.params.present |= BIT(ID);
}

/* Later requests touch `first` at node 0, whose standby is node 1, and `second` at node 2. */
static void choose_both(void)
{
    choose_at("second", 2, 1);
    const struct hr_attribute second = region.params.attributes[0];
    choose_at("first", 0, 1);
    region.params.attributes[region.params.attribute_count++] = second;
}

static void assert_both_spent(uint64_t units)
{
    choose_both();
    assert_remaining(QUOTA - units);
    assert_int_equal(region.last.rows[1].remaining, QUOTA - units);
}

static void pause_nodes(uint32_t mask)
{
    for (uint32_t i = 0; i < NODES; i++) {
        region.nodes[i].is_paused = (mask >> i & 1) != 0;
    }
}

static void assert_repeated(uint32_t node, uint64_t hash)
{
    assert_int_equal(ask(node, 1, 7), 7);
    assert_int_equal(region.last_hash, hash);
}

/* --- ids --- */

static void a_degraded_answer_is_repeated_by_every_node_during_and_after_the_pause(void **state)
{
    (void)state;
    choose_both();
    set_id(1);
    pause_nodes(1);
    assert_int_equal(ask(2, 1, 7), 7);
    assert_true(region.last.degraded);
    const uint64_t hash = region.last_hash;
    assert_repeated(1, hash);
    assert_repeated(2, hash);
    pause_nodes(0);
    run_ms(100);
    for (uint32_t node = 0; node < NODES; node++) {
        assert_repeated(node, hash);
    }
    assert_both_spent(7);
}

static void the_standby_repeats_an_answer_of_the_paused_owner(void **state)
{
    (void)state;
    choose_both();
    set_id(1);
    spend(7);
    const uint64_t hash = region.last_hash;
    pause_nodes(1);
    assert_repeated(2, hash);
    assert_repeated(1, hash);
    pause_nodes(0);
    assert_both_spent(7);
}

static void a_second_admission_is_undone_at_every_owner(void **state)
{
    (void)state;
    choose_both();
    set_id(1);
    region.nodes[0].drops[1] = KIND(STREAM); /* so the standby lacks the answer */
    assert_int_equal(ask(0, 1, 7), 7);
    pause_nodes(1);
    region.nodes[0].drops[1] = 0;
    assert_int_equal(ask(2, 1, 7), 7);
    assert_true(region.last.degraded);
    pause_nodes(0);
    assert_both_spent(7);
}

static void two_nodes_that_decide_alone_charge_once(void **state)
{
    (void)state;
    choose_both();
    set_id(1);
    pause_nodes(1);
    region.nodes[2].drops[1] = KIND(CALL);
    assert_int_equal(ask(2, 1, 7), 7);
    assert_int_equal(ask(1, 1, 7), 7);
    pause_nodes(0);
    assert_both_spent(7);
}

/* The owner decides a check while the node that was asked is paused. That node wakes after its deadline and asks the
 * standby, which decides too. But the owner's answer reaches it first. */
static void ask_owner_and_standby(void)
{
    set_id(1);
    region.nodes[0].drops[1] = KIND(STREAM); /* so the standby lacks the answer */
    region.admitted = 0;
    send_requests(2, 1, 7);
    turn(&region.nodes[2]);
    pause_nodes(4);
    run_ms(HR_HEALTHY_DEADLINE_NS / HR_NS_PER_MS + 5);
    hr_sim_node_tick(&region.nodes[2].sim, region.now);
    take_effects(&region.nodes[2]);
    pause_nodes(0);
    run_ms(50);
    assert_int_equal(region.answered, region.asked);
    assert_false(region.last.degraded);
    region.nodes[0].drops[1] = 0;
    region.params.present &= ~BIT(ID);
}

static void a_late_admission_stays_charged_although_the_standby_denies(void **state)
{
    (void)state;
    choose_at("firm", 0, 1);
    ask_owner_and_standby();
    assert_int_equal(region.admitted, 1);
    assert_remaining(193);
}

/* Of the first counter in `params`, at its owner. */
static enum hr_accuracy accuracy_of_usage(void)
{
    static struct hr_touches touches;
    struct hr_limiter *limiter = hr_shard_limiter(hr_core_shard(region.nodes[region.owner].sim.core));
    const struct hr_request request = hr_params_request(&region.params, 0);
    assert_int_equal(hr_limiter_touches(limiter, &request, &touches), HR_OK);
    const struct hr_figure figure = {.counter = touches.at[0].counter, .least = HR_LOSS_ANY, .until_s = INT64_MAX};
    return hr_estimates_accuracy(hr_limiter_estimates(limiter), &figure);
}

static void a_late_denial_marks_a_quota_that_the_standby_may_have_charged(void **state)
{
    (void)state;
    choose_at("shared", 0, 1);
    spend(200);
    assert_int_equal(accuracy_of_usage(), HR_ACCURACY_EXACT);
    ask_owner_and_standby();
    assert_int_equal(region.admitted, 0);
    run_ms(4000);
    assert_int_equal(accuracy_of_usage(), HR_ACCURACY_BRIEF);
}

/* Its hold is tried again every millisecond. The chunk of `stored` is 2, and may be 26 for a busy key. */
static void one_check_that_waits_long_for_the_store_preallocates_little(void **state)
{
    (void)state;
    region.admitted = 0;
    choose_at("stored", 0, 2);
    region.nodes[0].disk.state.is_hung = true;
    send_requests(0, 1, 1); /* its batch keeps the next from the store */
    run_ms(1);
    choose_at("second", 2, 1);
    const struct hr_attribute second = region.params.attributes[0];
    choose_at("stored", 0, 1);
    region.params.attributes[region.params.attribute_count++] = second;
    send_requests(2, 1, 1);
    run_ms(30);
    region.nodes[0].disk.state.is_hung = false;
    run_ms(200);
    assert_int_equal(region.admitted, 2);
    crash(0);
    choose_at("stored", 0, 1);
    assert_remaining(200 - 1 - 2);
}

/* Until then, a silent owner and standby may only be busy, and the fallback admits nothing. */
static void wait_until_they_seem_dead(void)
{
    run_ms(HR_HEARD_NS / HR_NS_PER_MS);
}

/* Sends a check that waits for the store of node 0, and wakes it again and again before any time has passed. */
static void assert_woken_check_preallocates_once(void)
{
    struct faulty_node *owner = &region.nodes[0];
    region.admitted = 0;
    send_requests(0, 1, 1);
    for (uint32_t i = 0; i < 3 * region.workers; i++) {
        hr_core_resume_recalled(owner->sim.cores[i % region.workers], region.now);
        take_effects(owner);
    }
    run_ms(200);
    assert_int_equal(region.admitted, 1);
    crash(0);
    choose_at("stored", 0, 1);
    assert_remaining(200 - 1 - 2);
}

static void a_check_that_is_woken_twice_at_once_preallocates_once(void **state)
{
    (void)state;
    choose_at("stored", 0, 1);
    assert_woken_check_preallocates_once();
}

static void a_hold_that_is_woken_twice_at_once_preallocates_once(void **state)
{
    (void)state;
    choose_at("second", 2, 1);
    const struct hr_attribute second = region.params.attributes[0];
    choose_at("stored", 0, 1);
    region.params.attributes[region.params.attribute_count++] = second;
    assert_woken_check_preallocates_once();
}

/* A call's number selects its worker. */
static void use_first_worker(void)
{
    region.asked = region.answered = 0;
}

/* Node 2 is cut off and its disk hangs, which does not hold up a check. */
static void admit_without_the_store(void)
{
    choose_both();
    set_id(1);
    isolate(2, ALL_KINDS);
    wait_until_they_seem_dead();
    region.nodes[2].disk.state.is_hung = true;
    use_first_worker();
    assert_int_equal(ask(2, 1, 7), 7);
}

static void a_check_during_a_hang_of_the_store_leaves_no_claim_open(void **state)
{
    (void)state;
    admit_without_the_store();
    region.nodes[2].disk.state.is_hung = false;
    isolate(2, 0);
    run_ms(4000);
    assert_both_spent(7);
}

static void a_retry_during_a_hang_of_the_store_is_charged_once(void **state)
{
    (void)state;
    admit_without_the_store();
    const uint64_t hash = region.last_hash;
    use_first_worker();
    assert_repeated(2, hash);
    region.nodes[2].disk.state.is_hung = false;
    run_ms(200);
    use_first_worker();
    assert_repeated(2, hash);
    isolate(2, 0);
    run_ms(8000);
    assert_repeated(0, hash);
    region.params.present &= ~BIT(ID); /* after the failover, choose_both would find other counters */
    assert_remaining(QUOTA - 7);
    assert_int_equal(region.last.rows[1].remaining, QUOTA - 7);
}

static void a_claim_ends_if_its_answer_is_gone(void **state)
{
    (void)state;
    choose_both();
    set_id(1);
    isolate(2, ALL_KINDS);
    wait_until_they_seem_dead();
    assert_int_equal(ask(2, 1, 7), 7);
    for (uint32_t i = 0; i < region.workers; i++) {
        struct hr_shard *shard = hr_core_shard(region.nodes[2].sim.cores[i]);
        const struct hr_id_table ids = hr_shard_id_table(shard);
        const struct hr_id128 key = hr_shard_reply_key(shard, HR_METHOD_CHECK, region.params.id);
        struct hr_span answer;
        for (uint64_t other = 1; ids.find(shard, key, region.now.steady, &answer) == HR_OK; other++) {
            const struct hr_request_id id = {.key = {other, other}, .ttl_ms = HR_ID_TTL_MS_MAX};
            assert_true(ids.add(shard, &id, HR_SPAN(""), region.now.steady));
        }
    }
    isolate(2, 0);
    assert_both_spent(7);
}

static void a_node_that_has_left_keeps_no_charge_to_itself(void **state)
{
    (void)state;
    choose_at("first", 0, 1);
    for (uint32_t ms = 0; !hr_sim_node_leave(&region.nodes[2].sim, region.now); ms++) {
        assert_true(ms < 10000);
        run_ms(1);
    }
    assert_int_equal(ask(2, 1, 7), 7);
    region.nodes[2].drops[0] = region.nodes[2].drops[1] = ALL_KINDS;
    region.may_time_out = true;
    const uint64_t admitted = 7 + ask(2, 1, 7);
    crash(2);
    region.third = 1;
    assert_remaining(QUOTA - admitted);
}

static void a_standby_that_learns_of_a_claim_while_it_decides_charges_nothing(void **state)
{
    (void)state;
    choose_both();
    set_id(1);
    region.nodes[2].drops[0] = KIND(CALL) | KIND(LATE_CHARGES);
    region.nodes[2].drops[1] = KIND(CALL) | KIND(HELD);
    region.nodes[1].drops[0] = KIND(CALL);
    assert_int_equal(ask(2, 1, 7), 7);
    const uint64_t hash = region.last_hash;
    send_requests(1, 1, 7);
    run_ms(HR_HEALTHY_DEADLINE_NS / HR_NS_PER_MS + 5); /* it has given up on the owner, and waits for node 2 */
    assert_int_equal(region.answered, region.asked - 1);
    pause_nodes(2);
    region.nodes[2].drops[0] = region.nodes[2].drops[1] = 0;
    run_ms(200); /* node 2's claim wins, and its marker is replicated */
    pause_nodes(0);
    run_ms(300);
    assert_int_equal(region.admitted, 2);
    assert_int_not_equal(region.last_hash, hash);
    region.nodes[1].drops[0] = 0;
    assert_both_spent(7);
}

/* The standby admits a retry before it has the owner's answer, or while that arrives, and then becomes the owner. */
static void admit_twice_and_fail_over(bool is_deciding)
{
    choose_both();
    set_id(1);
    region.nodes[0].drops[1] = KIND(STREAM);
    region.nodes[1].drops[0] = KIND(CALL) | KIND(LATE_CHARGES);
    assert_int_equal(ask(0, 1, 7), 7);
    region.nodes[2].drops[1] = is_deciding ? KIND(HELD) : 0;
    send_requests(1, 1, 7);
    run_ms(HR_HEALTHY_DEADLINE_NS / HR_NS_PER_MS + 5);
    assert_int_equal(region.answered, region.asked - is_deciding);
    pause_nodes(2);
    region.nodes[0].drops[1] = region.nodes[2].drops[1] = 0;
    run_ms(200);
    pause_nodes(0);
    run_ms(500);
    assert_int_equal(region.admitted, 2);
    assert_true(region.last.degraded);
    crash(0);
    region.params.present &= ~BIT(ID);
    assert_remaining(QUOTA - 7);
    assert_int_equal(region.last.rows[1].remaining, QUOTA - 7);
}

static void a_claim_loses_at_the_node_that_made_it(void **state)
{
    (void)state;
    admit_twice_and_fail_over(false);
}

static void a_claim_loses_to_an_answer_that_came_while_it_was_decided(void **state)
{
    (void)state;
    admit_twice_and_fail_over(true);
}

static void an_admission_after_a_remembered_denial_is_charged(void **state)
{
    (void)state;
    choose_both();
    set_id(1);
    region.nodes[0].drops[1] = KIND(STREAM);
    assert_int_equal(ask(0, 1, QUOTA + 1), 0);
    pause_nodes(1);
    region.nodes[0].drops[1] = 0;
    assert_int_equal(ask(2, 1, 7), 7);
    pause_nodes(0);
    assert_both_spent(7);
}

static void a_claim_outlives_the_owner(void **state)
{
    (void)state;
    choose_both();
    set_id(1);
    crash(0);
    region.nodes[2].drops[1] = KIND(CALL);
    assert_int_equal(ask(2, 1, 7), 7);
    const uint64_t hash = region.last_hash;
    region.nodes[2].drops[1] = 0;
    set_id(2);
    assert_int_equal(ask(1, 1, 7), 7);
    run_ms(4000);
    set_id(1);
    assert_repeated(1, hash);
    region.params.present &= ~BIT(ID);
    assert_remaining(QUOTA - 14);
    assert_int_equal(region.last.rows[1].remaining, QUOTA - 14);
}

/* `wide` has no key and comes first, so `first` is the anchor. Its owner is not that of `wide`. */
static void the_id_behind_a_limit_without_a_key_survives_its_anchors_owner(void **state)
{
    (void)state;
    choose("wide", HR_SPAN("x"));
    const uint32_t other = region.owner, owner = (other + 1) % NODES, standby = (other + 2) % NODES;
    choose_at("first", owner, standby);
    region.params.attributes[region.params.attribute_count++] = (struct hr_attribute){HR_SPAN("wide"), HR_SPAN("x")};
    region.params.id_ttl_ms = 8000;
    region.params.present |= BIT(ID_TTL_MS);
    run_ms(13100); /* until then a node looks for ids of an older release */
    uint64_t hashes[2];
    for (uint32_t id = 0; id < 2; id++) { /* one before the crash, and one before the failover */
        set_id(id);
        assert_int_equal(ask(other, 1, 7), 7);
        assert_int_equal(region.last.degraded, id == 1);
        hashes[id] = region.last_hash;
        run_ms(200);
        if (id == 0) {
            crash(owner);
        }
    }
    for (uint32_t round = 0; round < 2; round++, run_ms(3000)) {
        for (uint32_t id = 0; id < 2; id++) {
            set_id(id);
            assert_repeated(other, hashes[id]);
            assert_repeated(standby, hashes[id]);
        }
    }
    region.params.present &= ~(BIT(ID) | BIT(ID_TTL_MS));
    assert_remaining(QUOTA - 14);
    assert_int_equal(region.last.rows[1].remaining, QUOTA - 14);
}

static void an_id_that_expires_during_the_pause_is_charged(void **state)
{
    (void)state;
    choose_both();
    set_id(1);
    region.params.id_ttl_ms = 10;
    region.params.present |= BIT(ID_TTL_MS);
    pause_nodes(1);
    assert_int_equal(ask(2, 1, 7), 7);
    run_ms(200);
    pause_nodes(0);
    assert_both_spent(7);
}

static void two_paused_nodes_leave_a_check_with_an_id_to_the_fallback(void **state)
{
    (void)state;
    for (uint32_t asked = 1; asked < NODES; asked++) {
        choose_both();
        set_id(asked);
        pause_nodes(7 & ~(1U << asked));
        wait_until_they_seem_dead();
        assert_int_equal(ask(asked, 1, 3), 3);
        assert_true(region.last.degraded);
        pause_nodes(0);
        assert_both_spent(3 * asked);
    }
    choose_at("second", 1, 0); /* the node that is asked owns nothing */
    const struct hr_attribute second = region.params.attributes[0];
    choose_at("first", 0, 1);
    region.params.attributes[region.params.attribute_count++] = second;
    set_id(0);
    pause_nodes(3);
    wait_until_they_seem_dead();
    assert_int_equal(ask(2, 1, 1), 1);
}

/* Each id is sent three times to random nodes, within 60 ms or 400 ms, around pauses of any nodes. A paused node reads
 * its requests when it wakes. Two nodes pause before the first request, so that no request is denied. */
static void retries_around_random_pauses_are_charged_once(void **state)
{
    (void)state;
    enum { ROUNDS = 12, IDS = 10, TRIES = 3, ROUND_MS = 1500 };
    for (uint32_t round = 0; round < ROUNDS; round++) {
        uint32_t at[IDS * TRIES], to[IDS * TRIES], from = 10 + (uint32_t)hr_rng_below(&region.rng, 100);
        for (uint32_t i = 0; i < IDS * TRIES; i++) {
            at[i] = (uint32_t)hr_rng_below(&region.rng, i < IDS ? 60 : 500);
            to[i] = (uint32_t)hr_rng_below(&region.rng, NODES);
        }
        choose_both();
        const uint32_t paused = 1 + round % 6, until = from + 300;
        if (__builtin_popcount(paused) == 2) {
            pause_nodes(paused);
            wait_until_they_seem_dead();
            from = 0;
        }
        for (uint32_t ms = 0; ms < ROUND_MS; ms++) {
            pause_nodes(ms >= from && ms < until ? paused : 0);
            for (uint32_t i = 0; i < IDS * TRIES; i++) {
                if (ms >= at[i] && !region.nodes[to[i]].is_paused) {
                    set_id(round * IDS + i % IDS);
                    send_requests(to[i], 1, 1);
                    at[i] = UINT32_MAX;
                }
            }
            run_ms(1);
        }
        assert_int_equal(region.answered, region.asked);
    }
    assert_both_spent(ROUNDS * IDS);
}

static void a_throttle_with_an_id_is_charged_once(void **state)
{
    (void)state;
    region.method = HR_METHOD_THROTTLE;
    for (uint32_t key = 0; key < 2; key++) { /* one id for both */
        region.params = (struct hr_params){.present = BIT(KEY) | BIT(RATE) | BIT(COST),
                                           .key = key == 0 ? HR_SPAN("ann") : HR_SPAN("bob"),
                                           .rate = HR_SPAN("100/d")};
        set_id(1);
        assert_int_equal(ask(0, 1, 7), 7);
        for (uint32_t node = 0; node < NODES; node++) {
            assert_repeated(node, region.last_hash);
        }
        set_id(2);
        assert_int_equal(ask(0, 1, 7), 7);
        assert_int_equal(region.last.rows[0].remaining, 86);
    }
}

static void a_retry_finds_its_answer_after_the_limits_were_reordered(void **state)
{
    (void)state;
    struct hr_problem problem;
    struct hr_limits_file *limits =
        hr_limits_file_parse(HR_SPAN("limits:\n" WIDE SECOND FIRST OTHERS), "here", &problem);
    struct hr_key_space *keys = hr_key_space_new(limits, 1, 1, &problem);
    choose_both();
    set_id(1);
    assert_int_equal(ask(0, 1, 7), 7);
    const uint64_t hash = region.last_hash;
    for (uint32_t reloaded = 0; reloaded < NODES; reloaded++) {
        region.nodes[reloaded].sim.config.set = &keys->set;
        assert_int_equal(hr_sim_node_reload(&region.nodes[reloaded].sim, region.now), HR_OK);
        for (uint32_t node = 0; node < NODES; node++) {
            assert_repeated(node, hash);
        }
    }
    hr_key_space_free(region.keys);
    hr_limits_file_free(region.limits);
    region.keys = keys;
    region.limits = limits;
    for (uint32_t id = 2; id < 2 + NODES; id++) { /* new ids are decided as usual */
        set_id(id);
        assert_int_equal(ask(id % NODES, 1, 7), 7);
        assert_false(region.last.degraded);
        assert_repeated((id + 1) % NODES, region.last_hash);
    }
    run_ms(59000);
    assert_repeated(0, region.last_hash);
    assert_both_spent(7 * (1 + NODES));
}

/* --- leases --- */

static struct hr_id128 take_slot(uint32_t node)
{
    choose_at("slots", 0, 1);
    assert_int_equal(ask(node, 1, 1), 1);
    assert_true(region.last.rows[0].has_lease);
    return region.last.rows[0].lease;
}

static void send_for_lease(uint32_t node, enum hr_method method, struct hr_id128 lease)
{
    region.method = method;
    region.params = (struct hr_params){.present = BIT(LEASE), .lease = lease};
    send_requests(node, 1, 0);
}

static bool lease_answer(void)
{
    for (uint32_t ms = 0; region.answered < region.asked; ms++) {
        assert_true(ms < 300);
        run_ms(1);
    }
    return region.is_done;
}

static bool use_lease(uint32_t node, enum hr_method method, struct hr_id128 lease)
{
    send_for_lease(node, method, lease);
    return lease_answer();
}

static void assert_free_slots(uint64_t slots)
{
    region.params = (struct hr_params){0};
    choose_at("slots", 0, 1);
    assert_remaining(slots);
}

static void leases_of_the_fallback_become_ordinary_leases(void **state)
{
    (void)state;
    pause_nodes(1);
    const struct hr_id128 kept = take_slot(2), left = take_slot(1);
    assert_true(region.last.degraded);
    pause_nodes(0);
    assert_free_slots(2);
    run_ms(20000);
    assert_true(use_lease(0, HR_METHOD_RENEW, kept));
    run_ms(7000);
    assert_false(use_lease(1, HR_METHOD_RENEW, left)); /* 30 s after its grant */
    assert_free_slots(3);
    assert_true(use_lease(2, HR_METHOD_RELEASE, kept));
    assert_free_slots(4);
}

static void the_next_owner_counts_the_leases_of_the_fallback(void **state)
{
    (void)state;
    const struct hr_id128 earlier = take_slot(0);
    const struct hr_params params = region.params;
    run_ms(200);
    crash(0);
    const struct hr_id128 lease = take_slot(2);
    assert_true(use_lease(2, HR_METHOD_RELEASE, earlier));
    for (uint64_t slots = 3; slots <= 4; slots++) {
        region.method = HR_METHOD_CHECK;
        region.params = params;
        assert_remaining(slots);
        assert_int_equal(use_lease(1, HR_METHOD_RELEASE, lease), slots == 3);
    }
}

static void a_release_during_the_pause_frees_the_allowance_and_the_slot(void **state)
{
    (void)state;
    pause_nodes(1);
    for (uint32_t i = 0; i < 4; i++) { /* twice the allowance */
        assert_true(use_lease(1 + i % 2, HR_METHOD_RELEASE, take_slot(2)));
    }
    pause_nodes(0);
    assert_free_slots(4);
}

static void a_release_that_overtakes_the_adoption_frees_the_slot(void **state)
{
    (void)state;
    region.nodes[2].drops[0] = KIND(CALL) | KIND(LATE_CHARGES);
    (void)use_lease(1, HR_METHOD_RELEASE, take_slot(2));
    region.nodes[2].drops[0] = 0;
    assert_free_slots(4);
}

/* Asks each node, while node 2 cannot deliver its ADOPT for 100 ms. */
static void a_renewal_that_overtakes_the_adoption_waits_for_it(void **state)
{
    (void)state;
    for (uint32_t node = 0; node < NODES; node++) {
        region.nodes[2].drops[0] = KIND(CALL) | KIND(LATE_CHARGES);
        const struct hr_id128 lease = take_slot(2);
        region.nodes[2].drops[0] = KIND(LATE_CHARGES);
        send_for_lease(node, HR_METHOD_RENEW, lease);
        run_ms(100);
        region.nodes[2].drops[0] = 0;
        assert_true(lease_answer());
        assert_true(use_lease(node, HR_METHOD_RELEASE, lease));
        assert_false(use_lease(node, HR_METHOD_RENEW, lease));
        run_ms(200);
    }
}

/* With and without a standby in reach. The allowance is at most 2 slots. */
static void adopted_leases_leave_the_allowance_to_the_next_outage(void **state)
{
    (void)state;
    for (uint32_t outage = 0; outage < 6; outage++) {
        pause_nodes(outage < 3 ? 1 : 3);
        wait_until_they_seem_dead();
        const struct hr_id128 lease = take_slot(2);
        pause_nodes(0);
        run_ms(1200);
        assert_true(use_lease(2, HR_METHOD_RELEASE, lease));
        run_ms(200);
    }
}

/* --- starved nodes --- */

static void send_shared(uint32_t node, const char *shared, uint32_t pause_ms_max)
{
    char key[16], cap[16];
    choose("first", (struct hr_span){key, (size_t)snprintf(key, sizeof(key), "%u", region.asked % 500)});
    region.params.attributes[region.params.attribute_count++] =
        (struct hr_attribute){hr_span_of(shared), {cap, (size_t)snprintf(cap, sizeof(cap), "%u", pause_ms_max)}};
    if (region.asked % 2 == 0) {
        set_id(region.asked);
    }
    send_requests(node, 1, 1);
}

/* Sends checks for a shared limit and one of 500 other counters, with 40 in flight, and returns how many were admitted.
 * Each node runs for a few milliseconds, and then pauses for up to pause_ms_max. An error fails the test. */
static uint32_t load_starved_nodes(const char *shared, uint32_t count, uint32_t pause_ms_max)
{
    uint32_t change_at[NODES] = {0}, total = region.asked + count;
    region.admitted = 0;
    for (uint32_t ms = 0; region.answered < total; ms++) {
        assert_true(ms < 60000);
        for (uint32_t node = 0; node < NODES; node++) {
            bool *is_paused = &region.nodes[node].is_paused;
            if (ms >= change_at[node]) {
                *is_paused = !*is_paused;
                change_at[node] = ms + 1 + (uint32_t)hr_rng_below(&region.rng, *is_paused ? pause_ms_max : 4);
            }
            for (int i = 0; i < 4 && !*is_paused && region.asked < hr_min(total, region.answered + 40); i++) {
                send_shared(node, shared, pause_ms_max);
            }
        }
        run_ms(1);
    }
    pause_nodes(0);
    return region.admitted;
}

/* The fallback of `shared` admits everything, so that only contention could deny a check that has room. */
static void starved_nodes_decide_every_check_of_a_shared_cap(void **state)
{
    (void)state;
    for (uint32_t pause_ms = 7; pause_ms <= 448; pause_ms *= 2) {
        assert_int_equal(load_starved_nodes("shared", 160, pause_ms), 160);
        (void)load_starved_nodes("shared", 500, pause_ms);
        assert_in_range(load_starved_nodes("bucket", 1000, pause_ms), 1, 999);
        run_ms(2000);
        for (region.admitted = 0; region.admitted < 200; run_ms(5)) { /* admissions would wait for a starved store */
            send_shared(0, "stored", pause_ms);
        }
        run_ms(2000);
        (void)load_starved_nodes("stored", 300, pause_ms);
        run_ms(2000);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_degraded_answer_is_repeated_by_every_node_during_and_after_the_pause),
        TEST(the_standby_repeats_an_answer_of_the_paused_owner),
        TEST(a_second_admission_is_undone_at_every_owner),
        TEST(two_nodes_that_decide_alone_charge_once),
        TEST(a_late_admission_stays_charged_although_the_standby_denies),
        TEST(a_late_denial_marks_a_quota_that_the_standby_may_have_charged),
        TEST(one_check_that_waits_long_for_the_store_preallocates_little),
        TEST(a_check_that_is_woken_twice_at_once_preallocates_once),
        TEST(a_hold_that_is_woken_twice_at_once_preallocates_once),
        TEST(a_check_during_a_hang_of_the_store_leaves_no_claim_open),
        TEST(a_retry_during_a_hang_of_the_store_is_charged_once),
        TEST(a_claim_ends_if_its_answer_is_gone),
        TEST(a_node_that_has_left_keeps_no_charge_to_itself),
        TEST(a_standby_that_learns_of_a_claim_while_it_decides_charges_nothing),
        TEST(a_claim_loses_at_the_node_that_made_it),
        TEST(a_claim_loses_to_an_answer_that_came_while_it_was_decided),
        TEST(an_admission_after_a_remembered_denial_is_charged),
        TEST(a_claim_outlives_the_owner),
        TEST(the_id_behind_a_limit_without_a_key_survives_its_anchors_owner),
        TEST(an_id_that_expires_during_the_pause_is_charged),
        TEST(two_paused_nodes_leave_a_check_with_an_id_to_the_fallback),
        TEST(retries_around_random_pauses_are_charged_once),
        TEST(a_throttle_with_an_id_is_charged_once),
        TEST(a_retry_finds_its_answer_after_the_limits_were_reordered),
        TEST(leases_of_the_fallback_become_ordinary_leases),
        TEST(the_next_owner_counts_the_leases_of_the_fallback),
        TEST(a_release_during_the_pause_frees_the_allowance_and_the_slot),
        TEST(a_release_that_overtakes_the_adoption_frees_the_slot),
        TEST(a_renewal_that_overtakes_the_adoption_waits_for_it),
        TEST(adopted_leases_leave_the_allowance_to_the_next_outage),
        TEST(starved_nodes_decide_every_check_of_a_shared_cap),
    };
    int failed = 0;
    choose_defect();
    region.limits_text = "limits:\n" WIDE FIRST SECOND OTHERS;
    for (region.workers = 1; region.workers <= 2; region.workers++) {
        failed += cmocka_run_group_tests(tests, NULL, NULL);
    }
    return failed;
}
