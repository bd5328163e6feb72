/* What whole nodes record after crashes and failovers, and how they class a daily quota. */
#include "gossip/message/protocol_level.h"
#include "limiter/adjust/reading.h"
#include "node/core/core_state.h"
#include "tests/lib/cluster.h"
#include "tests/lib/hex_bytes.h"

#define SECONDS(n) ((n) * HR_NS_PER_S)
#define MIDNIGHT_S INT64_C(1700006400)
#define QUOTA 100

static struct cluster cluster;
static bool is_store_failing; /* that of failing_node */
static uint32_t failing_node;
static struct hr_params params;

/* The cluster's own setting stays off, so that it leaves the writes to `store`. */
static void configure(struct cluster *self, uint32_t index, struct hr_core_config *config)
{
    config->shard.sizes.saves = true;
    config->shard.node = hr_span_of(self->nodes[index].name);
    config->self.incarnation = self->nodes[index].boots;
}

static bool store(uint32_t index, bool force)
{
    uint64_t ticket;
    const struct hr_store_batch *batch = hr_core_next_batch(cluster.cores[index], cluster.now, force, &ticket);
    if (batch == NULL) {
        return false;
    }
    const bool fails = is_store_failing && index == failing_node;
    if (!fails) {
        assert_int_equal(hr_store_commit(cluster.nodes[index].store, ticket, batch), HR_OK);
        hr_store_drain(cluster.nodes[index].store);
    }
    hr_core_persisted(cluster.cores[index], ticket, fails ? HR_E_IO : HR_OK, cluster.now);
    (void)cluster_drain(&cluster, index);
    return true;
}

static void run(hr_ns span_ns)
{
    for (const hr_ns end = cluster.now.steady + span_ns; cluster.now.steady < end;) {
        cluster_step(&cluster);
        for (uint32_t i = 0; i < cluster.count; i++) {
            (void)(cluster.cores[i] != NULL && store(i, false));
        }
    }
}

/* Times are seconds after midnight, here and below. */
static void run_until(int64_t at_s)
{
    run(SECONDS(MIDNIGHT_S + at_s) - cluster.now.wall.ns);
}

static enum hr_err restore_record(void *user, const struct hr_record *record)
{
    struct hr_journal_head head;
    if (record->kind == HR_RECORD_MARK) {
        return hr_core_restore_marks(user, record, cluster.now);
    }
    assert_int_equal(hr_journal_read_head(record, &head), HR_OK);
    return hr_core_restore_journal(user, &head, cluster.now.steady - head.saved_at, cluster.now);
}

static void start(uint32_t index)
{
    const enum hr_record_kind kinds[] = {HR_RECORD_MARK, HR_RECORD_JOURNAL};
    cluster_boot(&cluster, index);
    for (size_t i = 0; i < COUNT(kinds); i++) {
        struct hr_store_loaded loaded;
        assert_int_equal(
            hr_store_load(cluster.nodes[index].store, kinds[i], restore_record, cluster.cores[index], &loaded), HR_OK);
        assert_int_equal(loaded.bad, 0);
    }
    hr_core_end_restore(cluster.cores[index], false, cluster.now);
}

static void stop_cleanly(void)
{
    hr_core_drain(cluster.cores[0], cluster.now);
    while (store(0, true)) {
    }
    cluster_crash(&cluster, 0);
}

static void open_nodes(uint32_t count, int64_t at_s)
{
    static const struct hr_span key = {"user", 4};
    const struct hr_limit limit = {.name = HR_SPAN("l"),
                                   .key = &key,
                                   .key_count = 1,
                                   .keep_previous = true,
                                   .durability = HR_PERIODIC,
                                   .rule = {.algorithm = HR_QUOTA, .unit = HR_DAY, .capacity = QUOTA}};
    cluster_init(&cluster, count, (struct hr_rng){count}, MIDNIGHT_S + at_s);
    cluster_set_limits(&cluster, &limit, 1);
    cluster.config.shard.sizes = (struct hr_limiter_sizes){
        .counters_max = 64, .leases_max = 16, .log_blocks_max = 16, .limits_max = 4, .reserves_max = 16};
    cluster.config.calls_max = 64;
    cluster.configure = configure;
    is_store_failing = false;
    failing_node = 0;
    params = (struct hr_params){.present = HR_PARAM_BIT(HR_PARAM_ATTRIBUTES) | HR_PARAM_BIT(HR_PARAM_COST),
                                .attribute_count = 1,
                                .attributes = {{key, HR_SPAN("ann")}}};
    for (uint32_t i = 0; i < count; i++) {
        cluster.nodes[i].disk = hr_memory_disk_new();
        start(i);
    }
}

static int tear_down(void **state)
{
    (void)state;
    cluster_deinit(&cluster);
    return 0;
}

static bool take(uint32_t index, uint64_t cost)
{
    params.cost = cost;
    const struct request *request =
        &cluster.requests[cluster_ask(&cluster, index, HR_METHOD_CHECK, cluster_encode(&params))];
    (void)cluster_drain(&cluster, index);
    run(SECONDS(1) / 4);
    assert_true(request->answers == 1 && !request->is_fault && !request->degraded);
    return request->allowed;
}

/* `index` is the owner. */
static const struct hr_row *read_at(uint32_t index)
{
    static struct hr_decision reading;
    const struct hr_request request = hr_params_request(&params, 0);
    assert_int_equal(hr_limiter_read(cluster.cores[index]->limiter, &request, cluster.now, &reading), HR_OK);
    return &reading.rows[0];
}

/* Returns the number of the cause's incidents, and the latest one. */
static uint32_t incidents_at(uint32_t index, enum hr_cause cause, struct hr_incident *ret_latest)
{
    const struct hr_estimates *estimates = cluster.cores[index]->estimates;
    struct hr_incident other;
    uint32_t count = 0, cursor = 0;
    *ret_latest = (struct hr_incident){0};
    while (hr_incidents_next(estimates->marks, estimates->region, cause, &cursor, count == 0 ? ret_latest : &other)) {
        count++;
    }
    return count;
}

/* --- a standalone node --- */

/* It has spent 30 on the day before. */
static void open_alone(void)
{
    open_nodes(1, -20);
    assert_true(take(0, 30));
}

static void restart_after_crash(int64_t crash_s, int64_t start_s)
{
    run_until(crash_s);
    cluster_crash(&cluster, 0);
    run_until(start_s);
    start(0);
    run(SECONDS(2));
}

static void a_clean_restart_is_no_incident(void **state)
{
    (void)state;
    struct hr_incident incident;
    open_alone();
    run_until(-1);
    stop_cleanly();
    run_until(1);
    start(0);
    run(SECONDS(2));
    assert_int_equal(read_at(0)->previous, 30);
    assert_false(hr_row_is_estimate(read_at(0)));
    for (enum hr_cause cause = 0; cause < HR_CAUSES; cause++) {
        assert_int_equal(incidents_at(0, cause, &incident), 0);
    }
}

static void the_incident_of_a_crash_begins_seconds_before_it(void **state)
{
    for (int64_t crash_s = -1; crash_s <= 10; crash_s++) {
        struct hr_incident incident;
        if (crash_s > -1) {
            (void)tear_down(state);
        }
        open_alone();
        restart_after_crash(crash_s, 20);
        assert_int_equal(incidents_at(0, HR_CAUSE_CRASH, &incident), 1);
        assert_in_range(incident.start_s, MIDNIGHT_S + crash_s - 8, MIDNIGHT_S + crash_s - 2);
        assert_in_range(incident.end_s, MIDNIGHT_S + 20, MIDNIGHT_S + 21);
        assert_int_equal(read_at(0)->previous, 30);
        assert_int_equal(read_at(0)->accuracy.used, HR_ACCURACY_BRIEF);
        assert_int_equal(read_at(0)->accuracy.previous, crash_s >= 2 ? HR_ACCURACY_EXACT : HR_ACCURACY_BRIEF);
    }
}

static void a_crash_of_a_node_whose_store_fails_covers_all_that_was_not_stored(void **state)
{
    (void)state;
    struct hr_incident incident;
    open_alone();
    run_until(-5);
    is_store_failing = true;
    assert_true(take(0, 5));
    run_until(30);
    cluster_crash(&cluster, 0);
    is_store_failing = false;
    start(0);
    run(SECONDS(2));
    assert_int_equal(read_at(0)->previous, 30);
    assert_int_equal(read_at(0)->accuracy.previous, HR_ACCURACY_BRIEF);
    assert_int_equal(incidents_at(0, HR_CAUSE_CRASH, &incident), 1);
    assert_in_range(incident.start_s, MIDNIGHT_S - 13, MIDNIGHT_S - 5);
}

static void a_store_that_has_recovered_does_not_widen_a_later_incident(void **state)
{
    (void)state;
    open_alone();
    is_store_failing = true;
    assert_true(take(0, 5));
    run_until(5);
    is_store_failing = false;
    restart_after_crash(15, 16);
    assert_int_equal(read_at(0)->previous, 35);
    assert_int_equal(read_at(0)->accuracy.previous, HR_ACCURACY_EXACT);
}

static void a_second_crash_before_anything_is_stored_keeps_the_start_of_the_first(void **state)
{
    (void)state;
    open_alone();
    run_until(-1);
    is_store_failing = true;
    restart_after_crash(-1, 20);
    run_until(40);
    cluster_crash(&cluster, 0);
    is_store_failing = false;
    start(0);
    run(SECONDS(2));
    stop_cleanly();
    start(0);
    run(SECONDS(2));
    assert_int_equal(read_at(0)->accuracy.previous, HR_ACCURACY_BRIEF);
}

/* The refund is of units of the day before. */
static void a_crash_two_seconds_after_a_late_refund_marks_the_closed_period(void **state)
{
    (void)state;
    open_alone();
    run_until(20);
    params.cost = 7;
    params.age_ms = 40000;
    params.present |= HR_PARAM_BIT(HR_PARAM_AGE_MS);
    assert_true(cluster.requests[cluster_ask(&cluster, 0, HR_METHOD_REFUND, cluster_encode(&params))].flag);
    restart_after_crash(22, 25);
    assert_int_equal(read_at(0)->previous, 23);
    assert_int_equal(read_at(0)->accuracy.previous, HR_ACCURACY_BRIEF);
}

/* --- records as 0.2.0 writes them --- */

static void restore_old(enum hr_journal_record type, struct hr_span payload)
{
    const struct hr_store_key key = hr_store_key_of_id(HR_RECORD_JOURNAL, (struct hr_id128){type, 0});
    const struct hr_record record = {HR_RECORD_JOURNAL, {(const char *)key.at, key.bytes}, payload};
    assert_int_equal(restore_record(cluster.cores[0], &record), HR_OK);
}

/* The flags are RUNNING 1, OPEN 2 (only with RUNNING), STOPPED 4, EXECUTED 8, JOINED 16, HOLDINGS 32 and ALONE 64. */
static void only_a_crash_under_the_last_release_is_a_loss(void **state)
{
    for (uint8_t flags = 0; flags < 128; flags++) {
        uint8_t bytes[64];
        struct hr_incident incident;
        const bool has_crashed = (flags & 1) != 0;
        if ((flags & 3) == 2) {
            continue;
        }
        if (flags > 0) {
            (void)tear_down(state);
        }
        open_nodes(1, 100);
        cluster_crash(&cluster, 0);
        cluster_boot(&cluster, 0);
        const struct hr_span run_record =
            hex_bytes("00e87648170000000054000000000000000000ffffffffffffffff", bytes, sizeof(bytes));
        bytes[9] = flags;
        restore_old(HR_JOURNAL_RUN, run_record);
        restore_old(HR_JOURNAL_TICKETS,
                    hex_bytes("00e876481700000000010050555555555500ca9a3b0000000000000000000000000000000000000000",
                              bytes, sizeof(bytes)));
        hr_core_end_restore(cluster.cores[0], false, cluster.now);
        run(SECONDS(1) / 10);
        assert_int_equal(read_at(0)->accuracy.used, has_crashed ? HR_ACCURACY_LOSS : HR_ACCURACY_EXACT);
        assert_int_equal(incidents_at(0, HR_CAUSE_EARLIER_RELEASE, &incident), has_crashed);
        assert_int_equal(incidents_at(0, HR_CAUSE_LOST_STORE, &incident), 0);
    }
}

/* Its tickets are no longer read, so the node must not say that it has not executed one. */
static void tickets_of_the_last_release_are_unknown(void **state)
{
    (void)state;
    uint8_t bytes[64];
    open_nodes(3, 100);
    cluster_crash(&cluster, 0);
    cluster_boot(&cluster, 0);
    restore_old(HR_JOURNAL_RUN,
                hex_bytes("00e8764817000000003c000000000000000000ffffffffffffffff", bytes, sizeof(bytes)));
    struct hr_executed *executed = hr_journal_executed(cluster.cores[0]->journal);
    assert_int_equal(hr_executed_ask(executed, (struct hr_id128){5, 5}, cluster.now.steady - 1, 0), HR_MAYBE_EXECUTED);
    assert_int_equal(hr_executed_ask(executed, (struct hr_id128){5, 5}, cluster.now.steady, 0), HR_NOT_EXECUTED);
}

/* --- a region --- */

static uint32_t partition(void)
{
    static struct hr_touches touches;
    const struct hr_request request = hr_params_request(&params, 0);
    const struct hr_core *core = cluster.cores[cluster.cores[0] != NULL ? 0 : 1];
    assert_int_equal(hr_limiter_touches(core->limiter, &request, &touches), HR_OK);
    return hr_place_partition(touches.at[0].counter);
}

/* Runs until a node that is not cut off answers for the counter. */
static uint32_t await_owner(void)
{
    for (uint32_t step = 0; step < 200; step++, run(SECONDS(1) / 10)) {
        for (uint32_t i = 0; i < cluster.count; i++) {
            if (cluster.cores[i] != NULL && !cluster.is_mute[i] &&
                hr_ownership_holding(cluster.cores[i]->ownership, partition()) == HR_HOLDING) {
                return i;
            }
        }
    }
    fail_msg("the counter has no owner");
    return 0;
}

static void set_cut(uint32_t index, bool is_cut)
{
    cluster.is_mute[index] = cluster.is_deaf[index] = is_cut;
}

static uint32_t standby_of(uint32_t owner)
{
    const struct hr_core *core = cluster.cores[owner];
    return (uint32_t)(hr_core_members(core)->all[hr_ownership_standby(core->ownership, partition())].name[3] - '0');
}

/* The owner spends `units` that do not reach its standby, and is cut off. Returns it. */
static uint32_t spend_and_fail_over(uint64_t units)
{
    const uint32_t owner = await_owner(), standby = standby_of(owner);
    cluster.is_link_cut[owner][standby] = true;
    assert_true(take(owner, units));
    set_cut(owner, true);
    cluster.is_link_cut[owner][standby] = false;
    run(SECONDS(5));
    return owner;
}

static void open_region(uint32_t count, uint32_t last_level)
{
    open_nodes(count, 3600);
    const struct hr_members *members = hr_core_members(cluster.cores[count - 1]);
    members->all[members->self].incarnation = hr_first_incarnation(1, last_level);
    members->all[members->self].level = (uint8_t)last_level;
    run(SECONDS(12));
    assert_int_equal(read_at(await_owner())->accuracy.used, HR_ACCURACY_EXACT);
}

static void one_failover_is_merged_exactly_and_is_brief_unless_a_node_is_older(void **state)
{
    for (int has_old = 0; has_old < 2; has_old++) {
        struct hr_incident incident;
        if (has_old) {
            (void)tear_down(state);
        }
        open_region(3, has_old ? 4 : HR_PROTOCOL_LEVEL);
        const int64_t cut_s = cluster.now.wall.ns / HR_NS_PER_S;
        const uint32_t first = spend_and_fail_over(40);
        assert_true(take(await_owner(), 5));
        assert_int_equal(read_at(await_owner())->accuracy.used, has_old ? HR_ACCURACY_LOSS : HR_ACCURACY_PENDING);
        set_cut(first, false);
        run(SECONDS(12));
        const uint32_t owner = await_owner();
        assert_int_equal(read_at(owner)->used, 45);
        assert_int_equal(read_at(owner)->accuracy.used, has_old ? HR_ACCURACY_LOSS : HR_ACCURACY_BRIEF);
        assert_int_equal(incidents_at(owner, HR_CAUSE_FAILOVER, &incident), 1);
        assert_in_range(incident.start_s, cut_s - 3, cut_s);
        assert_in_range(incident.end_s, cut_s + 5, cut_s + 10);
    }
}

/* The first owner spends the whole quota. The second has none of that, and spends 3. Either returns first. */
static void a_spent_quota_stays_spent_after_two_failovers_in_a_row(void **state)
{
    for (uint32_t back = 0; back < 2; back++) {
        if (back > 0) {
            (void)tear_down(state);
        }
        open_region(5, HR_PROTOCOL_LEVEL);
        uint32_t owners[2];
        owners[0] = spend_and_fail_over(QUOTA);
        owners[1] = spend_and_fail_over(3);
        assert_true(hr_estimates_failover(cluster.cores[await_owner()]->estimates, partition()).is_mixed);
        for (uint32_t i = 0; i < 2; i++) {
            set_cut(owners[back ^ i], false);
            run(SECONDS(10));
            assert_true((back == 1 && i == 0) || !take(await_owner(), 1));
        }
        const struct hr_row *row = read_at(await_owner());
        assert_in_range(row->used, QUOTA, QUOTA + 3);
        assert_int_equal(row->accuracy.used, HR_ACCURACY_BRIEF);
    }
}

/* The owner spends the quota while its disk refuses writes. Then all three nodes crash, and all but the standby start
 * again. Returns the standby. */
static uint32_t restart_without_the_only_stored_count(void)
{
    open_region(3, HR_PROTOCOL_LEVEL);
    failing_node = await_owner();
    const uint32_t standby = standby_of(failing_node);
    is_store_failing = true;
    assert_true(take(failing_node, QUOTA));
    run(SECONDS(2));
    for (uint32_t i = 0; i < cluster.count; i++) {
        cluster_crash(&cluster, i);
    }
    is_store_failing = false;
    for (uint32_t i = 0; i < cluster.count; i++) {
        if (i != standby) {
            start(i);
        }
    }
    assert_int_equal(read_at(failing_node)->used, 0);
    return standby;
}

static bool decides(uint32_t index)
{
    uint32_t member;
    return hr_ownership_standing(cluster.cores[index]->ownership, partition(), cluster.now.steady, &member) ==
           HR_STANDING_MINE;
}

static void a_crashed_owner_decides_nothing_until_a_starting_standby_has_merged(void **state)
{
    for (uint32_t late_ms = 0; late_ms <= 1500; late_ms += 500) {
        if (late_ms > 0) {
            (void)tear_down(state);
        }
        const uint32_t standby = restart_without_the_only_stored_count();
        for (uint32_t ms = 0; !decides(failing_node); ms++) {
            assert_true(ms < 10000);
            if (ms == late_ms) {
                start(standby);
            }
            run(HR_NS_PER_MS);
        }
        assert_int_equal(read_at(failing_node)->used, QUOTA);
    }
}

static void a_standby_that_starts_too_late_still_merges_its_newer_copy(void **state)
{
    (void)state;
    const uint32_t standby = restart_without_the_only_stored_count();
    run(SECONDS(10));
    assert_true(decides(failing_node));
    start(standby);
    run(SECONDS(10));
    assert_int_equal(read_at(await_owner())->used, QUOTA);
}

/* The new node begins with an empty table of marks, and learns of the absence before it has all incidents. */
static void a_node_that_joins_during_an_absence_prolongs_no_old_incident(void **state)
{
    (void)state;
    struct hr_incident incident;
    open_region(4, HR_PROTOCOL_LEVEL);
    const struct hr_estimates *estimates = cluster.cores[0]->estimates;
    hr_incidents_add(
        estimates->marks, estimates->region,
        (struct hr_incident){HR_CAUSE_FAILOVER, .start_s = MIDNIGHT_S - 100000, .end_s = MIDNIGHT_S - 99990});
    set_cut(3, true);
    run(SECONDS(5));
    cluster.nodes[4].disk = hr_memory_disk_new();
    start(cluster.count++);
    run(SECONDS(10));
    for (uint32_t cursor = 0;
         hr_incidents_next(estimates->marks, estimates->region, HR_CAUSE_FAILOVER, &cursor, &incident);) {
        assert_in_range(incident.length_s, 0, 30);
    }
    assert_int_equal(incidents_at(4, HR_CAUSE_FAILOVER, &incident), 2);
}

#define TEST(name) cmocka_unit_test_teardown(name, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_clean_restart_is_no_incident),
        TEST(the_incident_of_a_crash_begins_seconds_before_it),
        TEST(a_crash_of_a_node_whose_store_fails_covers_all_that_was_not_stored),
        TEST(a_store_that_has_recovered_does_not_widen_a_later_incident),
        TEST(a_second_crash_before_anything_is_stored_keeps_the_start_of_the_first),
        TEST(a_crash_two_seconds_after_a_late_refund_marks_the_closed_period),
        TEST(only_a_crash_under_the_last_release_is_a_loss),
        TEST(tickets_of_the_last_release_are_unknown),
        TEST(one_failover_is_merged_exactly_and_is_brief_unless_a_node_is_older),
        TEST(a_spent_quota_stays_spent_after_two_failovers_in_a_row),
        TEST(a_crashed_owner_decides_nothing_until_a_starting_standby_has_merged),
        TEST(a_standby_that_starts_too_late_still_merges_its_newer_copy),
        TEST(a_node_that_joins_during_an_absence_prolongs_no_old_incident),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
