/* max_hold of concurrency limits. */
#include "storage/format/snapshots.h"
#include "tests/lib/arrivals.h"
#include "tests/lib/policy_fixture.h"

#define SOCKETS(more) "limits:\n- {name: sockets, key: [user], slots: 1, ttl: 30s" more "}\n"
#define ONE_MINUTE SOCKETS(", max_hold: 1m")

static struct policy_node node;
static struct hr_id128 lease;

static void open_with_lease(const char *text)
{
    open_node(&node, text);
    assert_true(take(&node, "user=ann", 1));
    lease = decision.rows[0].lease;
}

/* The new ttl in ms; 0: it fails. */
static int64_t renew_after(int64_t seconds)
{
    int64_t ttl_ms = 0;
    pass(SECONDS(seconds));
    return hr_limiter_renew(node.limiter, lease, now, &ttl_ms) ? ttl_ms : 0;
}

/* Through the bytes of its record, whose length is returned. */
static size_t restart_with_lease(int64_t downtime_s)
{
    struct hr_lease_snapshot snapshot;
    uint8_t payload[HR_LEASE_BYTES_MAX];
    bool is_ended;
    assert_true(hr_limiter_next_lease(node.limiter, now, &snapshot, &is_ended));
    const struct hr_store_key key = hr_store_key_of_id(HR_RECORD_LEASE, snapshot.id);
    const struct hr_record record = {
        HR_RECORD_LEASE, hr_store_key_span(&key), {(const char *)payload, hr_lease_encode(&snapshot, payload)}};
    restart(&node, SECONDS(downtime_s));
    assert_int_equal(hr_lease_decode(&record, &snapshot), HR_OK);
    assert_int_equal(receive_lease(node.limiter, HR_FROM_STORE, &snapshot, SECONDS(downtime_s), now), HR_OK);
    return record.payload.bytes;
}

static void a_lease_ends_at_max_hold(void **state)
{
    (void)state;
    open_with_lease(ONE_MINUTE);
    assert_int_equal(renew_after(25), 30000);
    assert_int_equal(renew_after(25), 10000);
    assert_false(take(&node, "user=ann", 1));
    assert_int_equal(renew_after(10), 0);
    assert_true(take(&node, "user=ann", 1));
    close_node(&node);
}

static void its_age_survives_restart_and_hand_over(void **state)
{
    (void)state;
    open_with_lease(ONE_MINUTE);
    assert_int_equal(renew_after(25), 30000);
    assert_int_equal(restart_with_lease(10), HR_LEASE_BYTES_MAX);
    assert_int_equal(renew_after(5), 20000);
    hand_over(&node);
    assert_int_equal(renew_after(15), 5000);
    assert_int_equal(renew_after(5), 0);
    close_node(&node);
}

static void a_new_max_hold_applies_to_running_leases(void **state)
{
    (void)state;
    open_with_lease(SOCKETS(""));
    for (int i = 0; i < 3; i++) {
        assert_int_equal(renew_after(25), 30000);
    }
    load(&node, ONE_MINUTE);
    assert_int_equal(renew_after(1), 0);
    assert_true(take(&node, "user=ann", 1));
    close_node(&node);
}

static void without_max_hold_the_record_is_as_older_versions_read_it(void **state)
{
    (void)state;
    open_with_lease(SOCKETS(""));
    assert_int_equal(restart_with_lease(10), HR_LEASE_BYTES);
    assert_int_equal(renew_after(10), 30000);
    close_node(&node);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lease_ends_at_max_hold),
        cmocka_unit_test(its_age_survives_restart_and_hand_over),
        cmocka_unit_test(a_new_max_hold_applies_to_running_leases),
        cmocka_unit_test(without_max_hold_the_record_is_as_older_versions_read_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
