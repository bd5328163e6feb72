/* What a node believes of a partition's past as the partition comes to it, with an ownership that says what the test
 * wants: the real one gets there only where several nodes of a region are lost in turn. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "region/global/strict/keeper/cap_keeper_state.h"

#define PARTITION 5U
#define LOG 77U
#define NOW ((struct hr_now){.steady = 100 * HR_NS_PER_S, .wall = {1000 * HR_NS_PER_S}})

static struct {
    uint32_t epoch;
    uint64_t version;
    uint32_t lost_as; /* the name under which the node has lost the partition; 0: it holds it */
} said;

enum hr_holding hr_ownership_holding(const struct hr_ownership *ownership, uint32_t partition)
{
    (void)ownership;
    return partition == PARTITION && said.lost_as == 0 ? HR_HOLDING : HR_HOLDING_NOT;
}

uint32_t hr_ownership_epoch(const struct hr_ownership *ownership, uint32_t partition)
{
    (void)ownership;
    (void)partition;
    return said.epoch;
}

uint64_t hr_ownership_cluster_id(const struct hr_ownership *ownership)
{
    (void)ownership;
    return 1;
}

uint32_t hr_ownership_owner(const struct hr_ownership *ownership, uint32_t partition)
{
    (void)ownership;
    (void)partition;
    return 0;
}

uint32_t hr_ownership_standby(const struct hr_ownership *ownership, uint32_t partition)
{
    (void)ownership;
    (void)partition;
    return 0;
}

uint32_t hr_ownership_source(const struct hr_ownership *ownership, uint32_t partition)
{
    return hr_ownership_standby(ownership, partition);
}

const struct hr_succession *hr_ownership_succession(const struct hr_ownership *ownership, uint32_t partition)
{
    static struct hr_succession succession;
    succession.own_since = hr_ownership_epoch(ownership, partition);
    succession.own_name = said.lost_as;
    return &succession;
}

bool hr_ownership_is_merging(const struct hr_ownership *ownership, uint32_t partition)
{
    (void)ownership;
    (void)partition;
    return said.lost_as != 0;
}

struct hr_ownership_counts hr_ownership_counts(const struct hr_ownership *ownership, hr_ns now)
{
    (void)ownership;
    (void)now;
    return (struct hr_ownership_counts){.version = said.version};
}

static struct hr_limiter *make_limiter(void **ret_memory)
{
    static const struct hr_limiter_sizes sizes = {
        .counters_max = 8, .leases_max = 1, .log_blocks_max = 1, .limits_max = 2, .shares_max = 8};
    static const struct hr_hash_key secret;
    size_t bytes = (hr_limiter_bytes(&sizes) + 63) / 64 * 64;
    *ret_memory = aligned_alloc(64, bytes);
    assert_non_null(*ret_memory);
    memset(*ret_memory, 0, bytes);
    return hr_limiter_init(&sizes, &secret, *ret_memory, bytes);
}

struct fixture {
    void *limiter_memory, *memory;
    struct hr_limiter *limiter;
    struct hr_cap_keeper *keeper;
};

static void set_up(struct fixture *fixture)
{
    struct hr_cap_keeper_config config = {.limiters = &fixture->limiter,
                                          .regions = {2, 0, {HR_SPAN("eu"), HR_SPAN("us")}, {1, 1}},
                                          .incarnation = 9,
                                          .hot_max = 4,
                                          .counters_max = 4,
                                          .saves = true};
    struct hr_bump measure = {0}, bump = {0};
    fixture->limiter = make_limiter(&fixture->limiter_memory);
    assert_non_null(fixture->limiter);
    (void)hr_cap_keeper_init(&config, &measure, NOW);
    size_t bytes = (measure.taken + 63) / 64 * 64;
    fixture->memory = aligned_alloc(64, bytes);
    assert_non_null(fixture->memory);
    memset(fixture->memory, 0, bytes);
    bump.at = fixture->memory;
    fixture->keeper = hr_cap_keeper_init(&config, &bump, NOW);
    fixture->keeper->past.origin = HR_CAP_ORIGIN_OLD;
    said.version = 12;
}

static void tear_down(struct fixture *fixture)
{
    free(fixture->memory);
    free(fixture->limiter_memory);
}

/* A snapshot of the partition, as the node wrote it while it had the assignment of that epoch. */
static void keep_snapshot(struct hr_cap_keeper *keeper, enum hr_cap_trust trust, uint32_t epoch)
{
    struct hr_caps_write write = {.id = {(uint64_t)PARTITION << 52, 1},
                                  .limit = 8,
                                  .snapshot = {.label = 3, .boot = LOG, .charged = 10, .count = 2}};
    assert_int_equal(hr_partition_of(write.id), PARTITION);
    assert_non_null(hr_cap_ledger_put_window(&keeper->ledger, write.id, write.limit, &write.snapshot));
    keeper->partitions.marks[PARTITION] = (struct hr_cap_mark){.trust = (uint8_t)trust, .epoch = epoch, .log = LOG};
}

static bool has_snapshot(struct hr_cap_keeper *keeper)
{
    const struct hr_cap_entry *kept = hr_cap_ledger_next(&keeper->ledger, PARTITION, NULL);
    return kept != NULL && !kept->is_over;
}

/* Between two assignments to this node, somebody else may have had the partition, and spent. */
static void what_a_node_wrote_is_believed_only_under_the_same_assignment(void **state)
{
    static const struct {
        enum hr_cap_trust trust;
        uint32_t mark, assignment;
        bool is_believed;
    } rows[] = {
        {HR_CAP_TRUST_OWN, 4, 4, true},   {HR_CAP_TRUST_OWN, 4, 5, false}, {HR_CAP_TRUST_OWN, 4, 6, false},
        {HR_CAP_TRUST_OWN, 4, 3, false},  {HR_CAP_TRUST_COPY, 0, 5, true}, {HR_CAP_TRUST_COPY, 4, 6, true},
        {HR_CAP_TRUST_NONE, 4, 4, false},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct fixture fixture;
        set_up(&fixture);
        struct hr_cap_keeper *keeper = fixture.keeper;
        const struct hr_cap_mark *mark = &keeper->partitions.marks[PARTITION];
        keep_snapshot(keeper, rows[i].trust, rows[i].mark);
        said.epoch = rows[i].assignment;
        hr_cap_partition_sync(keeper, PARTITION);
        bool is_forfeit = mark->lost_at_ns == NOW.wall.ns;
        if ((mark->log == LOG) != rows[i].is_believed || is_forfeit == rows[i].is_believed ||
            has_snapshot(keeper) != rows[i].is_believed) {
            fail_msg("row %zu: log %llu, forgot at %lld", i, (unsigned long long)mark->log,
                     (long long)mark->lost_at_ns);
        }
        assert_int_equal(mark->trust, HR_CAP_TRUST_OWN);
        assert_int_equal(mark->epoch, rows[i].assignment);
        tear_down(&fixture);
    }
}

/* A region that is known to be new has forgotten nothing; one of which that is not known yet may have. */
static void only_a_new_region_begins_without_a_past(void **state)
{
    static const struct {
        enum hr_cap_origin origin;
        uint64_t version;
        bool forgets, is_origin_pending;
    } rows[] = {
        {HR_CAP_ORIGIN_NEW, 1, false, false},
        {HR_CAP_ORIGIN_OLD, 1, true, false},
        {HR_CAP_ORIGIN_UNKNOWN, 1, true, true},
        {HR_CAP_ORIGIN_NEW, 2, true, false},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct fixture fixture;
        set_up(&fixture);
        const struct hr_cap_mark *mark = &fixture.keeper->partitions.marks[PARTITION];
        fixture.keeper->past.origin = rows[i].origin;
        said.version = rows[i].version;
        hr_cap_partition_sync(fixture.keeper, PARTITION);
        if ((mark->lost_at_ns != 0) != rows[i].forgets || mark->is_origin_pending != rows[i].is_origin_pending) {
            fail_msg("row %zu: forgot at %lld, origin pending %d", i, (long long)mark->lost_at_ns,
                     mark->is_origin_pending);
        }
        tear_down(&fixture);
    }
}

static void a_lone_node_that_misses_an_entry_does_not_begin_anew(void **state)
{
    struct fixture fixture;
    (void)state;
    set_up(&fixture);
    fixture.keeper->past.origin = HR_CAP_ORIGIN_NEW;
    said.version = said.epoch = 1;
    keep_snapshot(fixture.keeper, HR_CAP_TRUST_NONE, 1);
    hr_cap_partition_sync(fixture.keeper, PARTITION);
    assert_int_equal(fixture.keeper->partitions.marks[PARTITION].lost_at_ns, NOW.wall.ns);
    tear_down(&fixture);
}

/* Owners of the partition in turn, each without a copy. The last one holds it. */
enum { FIRST = 1, SECOND, THIRD, HOLDER, ALL = 2 /* messages: the window and the mark */ };

static struct fixture owners[HOLDER + 1];

static struct hr_cap_keeper *turn_to(uint32_t name)
{
    said.epoch = HOLDER;
    said.lost_as = name == HOLDER ? 0 : name;
    return owners[name].keeper;
}

static void set_up_owner(uint32_t name, int64_t charged, int64_t borrowed)
{
    const struct hr_cover_snapshot window = {
        .label = 3, .boot = LOG + name, .charged = charged, .count = 2, .rows[1].in_base = borrowed};
    set_up(&owners[name]);
    struct hr_cap_keeper *keeper = turn_to(name);
    assert_non_null(
        hr_cap_ledger_put_window(&keeper->ledger, (struct hr_id128){(uint64_t)PARTITION << 52, 1}, 8, &window));
    keeper->partitions.marks[PARTITION] =
        (struct hr_cap_mark){.trust = name == HOLDER ? HR_CAP_TRUST_OWN : HR_CAP_TRUST_FORMER,
                             .epoch = name,
                             .log = LOG + name,
                             .lost_at_ns = name == FIRST ? 0 : NOW.wall.ns,
                             .awaited = {{name - 1}}};
}

static void send_back(uint32_t from, uint32_t to, uint32_t messages)
{
    uint8_t bytes[HR_CAP_RETURN_BYTES_MAX];
    for (uint64_t cursor = 0; messages > 0; messages--) {
        const size_t used = hr_cap_keeper_next_return(turn_to(from), PARTITION, &cursor, bytes, NOW);
        assert_true(used > 0);
        hr_cap_keeper_apply(turn_to(to), PARTITION, (struct hr_span){(const char *)bytes, used}, hr_age_measured(0),
                            NOW);
    }
}

/* The second owner may have sent its window before it got the first one's. The forfeit must then stay. */
static void a_forfeit_ends_only_with_each_owner_counted_once(void **state)
{
    static const struct {
        uint32_t early_to, folded; /* who got the second's window before; how many messages the second then got */
        int64_t borrowed;          /* by each of the first two */
        bool ends;
    } rows[] = {
        {0, ALL, 5, true},       {0, ALL, 0, true},      {0, 1, 5, true},
        {HOLDER, 0, 5, true},    {THIRD, 0, 5, true},    {HOLDER, ALL, 5, false},
        {HOLDER, ALL, 0, false}, {THIRD, ALL, 5, false}, {THIRD, ALL, 0, false},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        const int64_t second_spent = rows[i].borrowed / 2;
        struct hr_cover_snapshot sum;
        set_up_owner(FIRST, 10, rows[i].borrowed);
        set_up_owner(SECOND, second_spent, rows[i].borrowed);
        set_up_owner(THIRD, 1, 1);
        set_up_owner(HOLDER, 1, 1);
        send_back(SECOND, THIRD, rows[i].early_to == THIRD);
        send_back(THIRD, HOLDER, ALL);
        send_back(SECOND, HOLDER, rows[i].early_to == HOLDER);
        send_back(FIRST, SECOND, rows[i].folded);
        send_back(FIRST, SECOND, rows[i].folded);
        send_back(SECOND, HOLDER, ALL);
        send_back(FIRST, HOLDER, rows[i].folded == ALL ? 0 : ALL);
        const struct hr_cap_keeper *keeper = turn_to(HOLDER);
        hr_cap_ledger_read_window(&keeper->ledger, hr_cap_ledger_next(&keeper->ledger, PARTITION, NULL), &sum);
        const bool has_ended = keeper->partitions.marks[PARTITION].lost_at_ns == 0;
        const bool is_exact = sum.charged == 12 + second_spent && sum.rows[1].in_base == 2 + 2 * rows[i].borrowed;
        if (has_ended != rows[i].ends || (has_ended && !is_exact)) {
            fail_msg("row %zu: ended %d, charged %lld, borrowed %lld", i, has_ended, (long long)sum.charged,
                     (long long)sum.rows[1].in_base);
        }
        for (uint32_t name = FIRST; name <= HOLDER; name++) {
            tear_down(&owners[name]);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_a_node_wrote_is_believed_only_under_the_same_assignment),
        cmocka_unit_test(a_lone_node_that_misses_an_entry_does_not_begin_anew),
        cmocka_unit_test(only_a_new_region_begins_without_a_past),
        cmocka_unit_test(a_forfeit_ends_only_with_each_owner_counted_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
