/* What a count learns from another region's records. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "region/global/strict/cover.h"

static const struct hr_cover_rule EVEN = {.total = 1000, .has_windows = true, .count = 2, .weights = {1, 1}};
static const struct hr_cover_rule ALONE = {.total = 1000, .has_windows = true, .count = 2, .weights = {1, 0}};

/* Region 0 has used its half, and region 1 reports that it has nothing to spare. The estimate decides whether a denied
 * customer waits for a loan or until the window ends. */
static int64_t spent_elsewhere(const struct hr_cover_rule *before, const struct hr_cover_rule *rule)
{
    struct hr_escrow escrow = {.label = 1, .used = 500};
    const struct hr_cap_context context = {0};
    const struct hr_cover_begin begin = {.before = before,
                                         .rule = rule,
                                         .epoch = 2,
                                         .is_adopted = before == rule,
                                         .boot = 1,
                                         .forfeits_until = HR_COVER_NO_LABEL,
                                         .escrow = &escrow,
                                         .when = {.label = 1, .length_ns = 3600 * HR_NS_PER_S}};
    const struct hr_cover_record report = {.label = 1, .boot = 1, .known_boot = 1, .epoch = 2, .low = 1};
    struct hr_cover cover;
    hr_cover_init(&cover, &begin, &context);
    (void)hr_cover_receive(&cover, 1, &report, 1);
    (void)hr_cover_estimate(&cover);
    assert_int_equal(escrow.permission, 500);
    return escrow.elsewhere.spent;
}

static void a_region_with_nothing_to_spare_has_spent_its_share(void **state)
{
    (void)state;
    assert_int_equal(spent_elsewhere(&EVEN, &EVEN), 500);
}

static void a_share_that_is_changing_regions_is_not_spent(void **state)
{
    (void)state;
    assert_int_equal(spent_elsewhere(&EVEN, &ALONE), 0);
}

/* Region 1 sends `out` units in all to the boot of region 0 that it knows. Returns what region 0 may then spend. */
static uint64_t permission_after(struct hr_cover *cover, uint64_t known_boot, int64_t out)
{
    const struct hr_cover_record record = {
        .label = 1, .boot = 1, .known_boot = known_boot, .out = out, .epoch = 2, .low = 2};
    (void)hr_cover_receive(cover, 1, &record, 1);
    return cover->escrow->permission;
}

static void begin_boot(struct hr_cover *cover, struct hr_escrow *escrow, uint64_t boot)
{
    const struct hr_cap_context context = {0};
    const struct hr_cover_begin begin = {.before = &EVEN,
                                         .rule = &EVEN,
                                         .epoch = 2,
                                         .is_adopted = true,
                                         .boot = boot,
                                         .forfeits_until = HR_COVER_NO_LABEL,
                                         .escrow = escrow,
                                         .when = {.label = 1, .length_ns = 3600 * HR_NS_PER_S}};
    *escrow = (struct hr_escrow){.label = 1};
    hr_cover_init(cover, &begin, &context);
}

static void a_boot_below_the_one_that_a_peer_knows_is_raised(void **state)
{
    (void)state;
    struct hr_escrow escrow;
    struct hr_cover cover;
    begin_boot(&cover, &escrow, 5);
    assert_int_equal(permission_after(&cover, 5, 20), 520);
    assert_int_equal(permission_after(&cover, 90, 100), 520); /* the earlier owner may have spent those */
    assert_int_equal(permission_after(&cover, 5, 30), 520);
    const uint64_t raised = cover.windows[hr_cover_place(1)].boot;
    assert_true(raised > 90);
    assert_int_equal(permission_after(&cover, raised, 7), 527);
}

/* What region 0 would store as spent by region 1, after this report. */
static int64_t stored_after(struct hr_cover *cover, uint64_t known_boot, int64_t spent, uint32_t message)
{
    const struct hr_cover_record record = {.label = 1,
                                           .boot = 1,
                                           .known_boot = known_boot,
                                           .usage = {.is_known = true, .spent = spent},
                                           .epoch = 2,
                                           .low = 2};
    struct hr_cover_snapshot snapshot;
    (void)hr_cover_receive(cover, 1, &record, message);
    assert_true(hr_cover_export(cover, hr_cover_place(1), &snapshot));
    return snapshot.rows[1].spent;
}

/* Region 1 has used 100 units and lent 20. It reports the loan as spent only once it knows region 0's new boot. */
static void a_peers_stored_usage_is_the_same_before_and_after_it_learns_of_a_new_boot(void **state)
{
    (void)state;
    struct hr_escrow escrow;
    struct hr_cover cover;
    begin_boot(&cover, &escrow, 5);
    assert_int_equal(permission_after(&cover, 5, 20), 520);
    assert_int_equal(stored_after(&cover, 90, 100, 2), 100);
    assert_int_equal(stored_after(&cover, cover.windows[hr_cover_place(1)].boot, 120, 3), 100);
}

/* Region 0 had borrowed 70 units and repaid 30, before it dropped its rows. */
static void a_region_that_relearns_a_loan_also_relearns_what_it_repaid(void **state)
{
    (void)state;
    const struct hr_cover_record record = {
        .label = 1, .boot = 1, .known_boot = 5, .out = 70, .received = 30, .epoch = 2, .low = 2};
    struct hr_escrow escrow;
    struct hr_cover cover;
    begin_boot(&cover, &escrow, 5);
    for (uint32_t message = 1; message <= 2; message++) {
        (void)hr_cover_receive(&cover, 1, &record, message);
        assert_int_equal(escrow.permission, 540);
        assert_false(hr_cover_is_sending(&cover));
    }
}

static void a_loan_that_a_backup_has_restored_is_not_subtracted_again(void **state)
{
    (void)state;
    const struct hr_cover_snapshot restored = {.label = 1, .boot = 5, .count = 2, .rows = {{.out_base = 30}}};
    const struct hr_cover_record record = {
        .label = 1, .boot = 1, .known_boot = 5, .received = 30, .epoch = 2, .low = 2};
    struct hr_escrow escrow;
    struct hr_cover cover;
    begin_boot(&cover, &escrow, 5);
    hr_cover_restore(&cover, &restored);
    (void)hr_cover_receive(&cover, 1, &record, 1);
    assert_int_equal(escrow.permission, 470);
}

static void a_loan_is_logged_at_once_if_a_new_boot_would_not_receive_it_again(void **state)
{
    (void)state;
    const struct hr_cover_snapshot removed = {.label = 1, .boot = 5, .count = 2, .rows = {{.boot = 9, .out = 30}}};
    struct hr_cover_snapshot write;
    struct hr_escrow escrow;
    struct hr_cover cover;
    begin_boot(&cover, &escrow, 5);
    cover.rule = &(struct hr_cover_rule){.total = 1000, .has_log = true, .count = 2, .weights = {1, 1}};
    hr_cover_restore(&cover, &removed);
    assert_false(hr_cover_next_write(&cover, hr_cover_place(1), &write));
    assert_int_equal(permission_after(&cover, 5, 20), 490);
    assert_true(hr_cover_next_write(&cover, hr_cover_place(1), &write));
    assert_int_equal(write.rows[1].in, 20);
}

/* The second owner first gets a late record, or one from a region that never heard of the first owner. */
static void two_owners_that_raise_their_boots_do_not_share_a_loan(void **state)
{
    (void)state;
    struct hr_escrow escrow;
    struct hr_cover cover;
    begin_boot(&cover, &escrow, 5);
    assert_int_equal(permission_after(&cover, 90, 100), 500);
    const uint64_t first = cover.windows[hr_cover_place(1)].boot;
    assert_int_equal(permission_after(&cover, first, 7), 507);

    begin_boot(&cover, &escrow, 6);
    assert_int_equal(permission_after(&cover, 90, 100), 500);
    assert_int_equal(permission_after(&cover, first, 7), 500);
}

static const struct hr_cover_rule RESERVED = {
    .total = 1000, .reserve_permille = 200, .has_windows = true, .count = 2, .weights = {1, 1}};

/* Region 0 has forfeited its share, so it lacks its reserve. Returns its first record of an epoch with that rule. */
static struct hr_cover_record report_after_forfeit(const struct hr_cover_rule *rule, uint64_t used)
{
    struct hr_escrow escrow = {.label = 1, .used = used};
    const struct hr_cap_times times = hr_cap_times_of(100 * HR_NS_PER_MS, 5 * HR_NS_PER_S);
    const struct hr_cap_context context = {.times = &times};
    const struct hr_cover_begin begin = {.before = &RESERVED,
                                         .rule = rule,
                                         .epoch = 2,
                                         .boot = 1,
                                         .forfeits_until = 1,
                                         .escrow = &escrow,
                                         .when = {.label = 1, .length_ns = 3600 * HR_NS_PER_S}};
    struct hr_cover cover;
    struct hr_cover_record record;
    hr_cover_init(&cover, &begin, &context);
    assert_true(hr_cover_next_record(&cover, hr_cover_place(1), 1, 1, &context, &record));
    return record;
}

/* The others take a negative `spare` for a debt, and pay it out of their reserves if they have nothing else. */
static void an_epoch_that_leaves_a_share_alone_asks_only_for_debts(void **state)
{
    (void)state;
    const struct hr_cover_record record = report_after_forfeit(&RESERVED, 0);
    assert_int_equal(record.spare, 0);
    assert_int_equal(record.low, 2);

    const struct hr_cover_record in_debt = report_after_forfeit(&RESERVED, 7);
    assert_int_equal(in_debt.spare, -7);
    assert_int_equal(in_debt.low, 1);
}

static void a_larger_reserve_is_recalled(void **state)
{
    (void)state;
    struct hr_cover_rule rule = RESERVED;
    rule.reserve_permille = 400;
    const struct hr_cover_record record = report_after_forfeit(&rule, 0);
    assert_int_equal(record.spare, -200);
    assert_int_equal(record.low, 1);
}

static const struct hr_cover_rule TWO = {
    .total = 150, .reserve_permille = 200, .has_windows = true, .count = 3, .weights = {1, 1, 0}};
static const struct hr_cover_rule THREE = {
    .total = 150, .reserve_permille = 200, .has_windows = true, .count = 3, .weights = {1, 1, 1}};

static void send_records(struct hr_cover covers[3], uint32_t from, uint32_t message,
                         const struct hr_cap_context *context)
{
    struct hr_cover_record record;
    for (uint32_t to = 0; to < 3; to++) {
        if (to != from && hr_cover_next_record(&covers[from], hr_cover_place(1), to, message, context, &record)) {
            (void)hr_cover_receive(&covers[to], from, &record, message);
        }
    }
}

/* Regions 0 and 1 each lose 25 units to region 2. All must lower their shares within 10 s, and may at no time spend
 * more than `left` units together. */
static void assert_third_region_joins(bool first_forfeits, const uint64_t used[3], uint64_t left)
{
    const struct hr_cap_times times = hr_cap_times_of(100 * HR_NS_PER_MS, 5 * HR_NS_PER_S);
    struct hr_cap_link link = {.peer = 1};
    struct hr_cap_context context = {.times = &times, .links = {&link, &link, &link}};
    struct hr_escrow escrows[3];
    struct hr_cover covers[3];
    uint64_t remaining = 0;
    for (uint32_t k = 0; k < 3; k++) {
        escrows[k] = (struct hr_escrow){.label = 1, .used = used[k]};
        const struct hr_cover_begin begin = {.before = &TWO,
                                             .rule = &THREE,
                                             .self = k,
                                             .epoch = 2,
                                             .boot = 1,
                                             .forfeits_until = k == 0 && first_forfeits ? 1 : HR_COVER_NO_LABEL,
                                             .escrow = &escrows[k],
                                             .when = {.label = 1, .length_ns = 3600 * HR_NS_PER_S}};
        hr_cover_init(&covers[k], &begin, &context);
    }
    for (uint32_t message = 1; message <= 100; message++) {
        context.now = link.stamp_at = link.heard_at = message * times.tick;
        remaining = 0;
        for (uint32_t k = 0; k < 3; k++) {
            hr_cover_move(&covers[k], &context);
            send_records(covers, k, message, &context);
        }
        for (uint32_t k = 0; k < 3; k++) {
            remaining += hr_escrow_remaining(&escrows[k]);
        }
        assert_true(remaining <= left);
    }
    for (uint32_t k = 0; k < 3; k++) {
        assert_true(hr_cover_is_low(&covers[k]));
    }
    assert_int_equal(remaining, left);
}

/* Region 0 needs more than the 25 units that it loses: its reserve too. */
static void a_region_without_its_reserve_does_not_hold_up_new_weights(void **state)
{
    (void)state;
    assert_third_region_joins(true, (const uint64_t[]){0, 75, 0}, 0);
    assert_third_region_joins(true, (const uint64_t[]){0, 70, 0}, 5);
    assert_third_region_joins(true, (const uint64_t[]){0, 50, 0}, 25);
}

/* The quota was lowered below the usage. */
static void two_overdrawn_regions_do_not_hold_up_new_weights(void **state)
{
    (void)state;
    assert_third_region_joins(false, (const uint64_t[]){100, 100, 0}, 0);
}

static const struct hr_cover_rule SHARED = {
    .total = 1500, .reserve_permille = 200, .has_windows = true, .count = 3, .weights = {1, 1, 1}};

/* Three regions with 500 units each. `transfers` counts those from and to region 0. */
struct trio {
    struct hr_cap_times times;
    struct hr_cap_link link;
    struct hr_escrow escrows[3];
    struct hr_cover covers[3];
    uint32_t message, transfers;
};

static void begin_trio(struct trio *trio)
{
    *trio = (struct trio){.times = hr_cap_times_of(100 * HR_NS_PER_MS, 5 * HR_NS_PER_S), .link = {.peer = 1}};
    const struct hr_cap_context context = {.times = &trio->times};
    for (uint32_t k = 0; k < 3; k++) {
        trio->escrows[k].label = 1;
        const struct hr_cover_begin begin = {.before = &SHARED,
                                             .rule = &SHARED,
                                             .self = k,
                                             .epoch = 2,
                                             .is_adopted = true,
                                             .boot = 1,
                                             .forfeits_until = HR_COVER_NO_LABEL,
                                             .escrow = &trio->escrows[k],
                                             .when = {.label = 1, .length_ns = 86400 * HR_NS_PER_S}};
        hr_cover_init(&trio->covers[k], &begin, &context);
    }
}

static void run_trio(struct trio *trio, uint32_t seconds)
{
    struct hr_cap_context context = {.times = &trio->times, .links = {&trio->link, &trio->link, &trio->link}};
    for (uint32_t tick = 0; tick < 10 * seconds; tick++) {
        const uint64_t before = trio->escrows[0].permission;
        context.now = trio->link.stamp_at = trio->link.heard_at = ++trio->message * trio->times.tick;
        for (uint32_t k = 0; k < 3; k++) {
            hr_cover_advance(&trio->covers[k], trio->covers[k].when, &context);
            hr_cover_move(&trio->covers[k], &context);
            send_records(trio->covers, k, trio->message, &context);
        }
        trio->transfers += trio->escrows[0].permission != before;
        assert_true(trio->escrows[0].permission + trio->escrows[1].permission + trio->escrows[2].permission <= 1500);
    }
}

/* A request in region 0. */
static bool admits(struct trio *trio, uint64_t cost)
{
    struct hr_escrow *escrow = &trio->escrows[0];
    const bool fits = hr_escrow_remaining(escrow) >= cost;
    escrow->asked += cost;
    escrow->used += fits ? cost : 0;
    if (!fits) {
        escrow->denied = cost;
    }
    escrow->wants_notice |= !fits || hr_escrow_remaining(escrow) < escrow->low;
    return fits;
}

static void the_loans_of_a_denied_request_return_while_small_requests_go_on(void **state)
{
    (void)state;
    static struct trio trio;
    begin_trio(&trio);
    assert_false(admits(&trio, 1000));
    run_trio(&trio, 3);
    assert_true(hr_escrow_remaining(&trio.escrows[0]) >= 1000);
    for (uint32_t i = 0; i < 8; i++) {
        assert_true(admits(&trio, 1));
        run_trio(&trio, 3);
    }
    assert_in_range(hr_escrow_remaining(&trio.escrows[0]), 492, 500);
    assert_int_equal(trio.escrows[0].permission + trio.escrows[1].permission + trio.escrows[2].permission, 1500);
}

static void a_slow_customer_is_never_denied_and_moves_units_rarely(void **state)
{
    (void)state;
    static struct trio trio;
    begin_trio(&trio);
    for (uint32_t i = 0; i < 120; i++) {
        assert_true(admits(&trio, 10));
        run_trio(&trio, 60);
        assert_in_range(hr_escrow_remaining(&trio.escrows[0]), 1, 500);
    }
    assert_in_range(trio.transfers, 1, 30);
}

static void a_slow_customer_with_large_requests_is_served_without_retries(void **state)
{
    (void)state;
    static struct trio trio;
    for (uint64_t cost = 260; cost <= 400; cost += 70) {
        begin_trio(&trio);
        uint32_t admitted = 0;
        for (uint32_t i = 0; i < 5; i++) { /* a denial borrows for the next one */
            admitted += admits(&trio, cost);
            run_trio(&trio, 60);
        }
        assert_true(admitted >= 3);
    }
}

/* Region 0 is in window 1 and in a new epoch. Region 1 acknowledges its records, but reports only on `peer_label`.
 * Returns the number of records that region 0 sends at five visits. */
static uint32_t count_questions(int64_t peer_label, bool is_adopted, int64_t demand)
{
    struct hr_escrow escrow = {.label = 1};
    struct hr_cap_link link = {.peer = 1};
    const struct hr_cap_times times = hr_cap_times_of(100 * HR_NS_PER_MS, 5 * HR_NS_PER_S);
    struct hr_cap_context context = {.times = &times, .links = {NULL, &link}};
    const struct hr_cover_begin begin = {.before = &EVEN,
                                         .rule = &ALONE,
                                         .epoch = 2,
                                         .boot = 1,
                                         .forfeits_until = HR_COVER_NO_LABEL,
                                         .escrow = &escrow,
                                         .when = {.label = 1, .length_ns = 60 * HR_NS_PER_S}};
    const struct hr_cover_record report = {.label = peer_label, .boot = 1, .epoch = 2, .low = 2, .asks = true};
    struct hr_cover cover;
    struct hr_cover_record record;
    uint32_t count = 0;
    hr_cover_init(&cover, &begin, &context);
    cover.demand = demand;
    if (is_adopted) {
        hr_cover_note_adoption(&cover);
    }
    for (uint32_t message = 1; message <= 5; message++) {
        context.now += 2 * HR_NS_PER_S;
        count += hr_cover_next_record(&cover, hr_cover_place(1), 1, message, &context, &record);
        cover.windows[hr_cover_place(1)].rows[1].has_arrived = true;
        (void)hr_cover_receive(&cover, 1, &report, message);
    }
    assert_int_equal(escrow.permission, 500);
    return count;
}

static void an_idle_count_stops_asking_a_peer_in_a_distant_window(void **state)
{
    (void)state;
    assert_int_equal(count_questions(30000, true, 0), 1);
    assert_int_equal(count_questions(-1, true, 0), 1);
    assert_int_equal(count_questions(2, true, 0), 5);
    assert_int_equal(count_questions(30000, false, 0), 5);
    assert_int_equal(count_questions(30000, true, 1024), 5);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_region_with_nothing_to_spare_has_spent_its_share),
        cmocka_unit_test(a_share_that_is_changing_regions_is_not_spent),
        cmocka_unit_test(a_boot_below_the_one_that_a_peer_knows_is_raised),
        cmocka_unit_test(a_peers_stored_usage_is_the_same_before_and_after_it_learns_of_a_new_boot),
        cmocka_unit_test(a_region_that_relearns_a_loan_also_relearns_what_it_repaid),
        cmocka_unit_test(a_loan_that_a_backup_has_restored_is_not_subtracted_again),
        cmocka_unit_test(a_loan_is_logged_at_once_if_a_new_boot_would_not_receive_it_again),
        cmocka_unit_test(two_owners_that_raise_their_boots_do_not_share_a_loan),
        cmocka_unit_test(an_epoch_that_leaves_a_share_alone_asks_only_for_debts),
        cmocka_unit_test(a_larger_reserve_is_recalled),
        cmocka_unit_test(a_region_without_its_reserve_does_not_hold_up_new_weights),
        cmocka_unit_test(two_overdrawn_regions_do_not_hold_up_new_weights),
        cmocka_unit_test(the_loans_of_a_denied_request_return_while_small_requests_go_on),
        cmocka_unit_test(a_slow_customer_is_never_denied_and_moves_units_rarely),
        cmocka_unit_test(a_slow_customer_with_large_requests_is_served_without_retries),
        cmocka_unit_test(an_idle_count_stops_asking_a_peer_in_a_distant_window),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
