/* Moves a counter in every way that it can move, and compares it with one that stayed.
 *
 * The cases are all combinations of algorithm, consistency model, identity, source and delay, each with and without an
 * older copy at the receiver. `sources` says what may differ. A strict cap is that of a lone region, which keeps it in
 * cells; tests/unit/node/core/ has the ledger of several regions. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "limiter/loose/report.h"
#include "limiter/override/overrides.h"
#include "limiter/persist/range.h"
#include "limiter/persist/save.h"
#include "storage/format/segment.h"
#include "tests/lib/arrivals.h"
#include "tests/lib/chosen_defect.h"
#include "tests/lib/reading.h"
#include "tests/lib/zoneinfo.h"

#define ANN "user=ann"
#define PERIOD DAYS(1) /* of every rule */
#define CAPACITY 100
#define OWN_CAPACITY 250

/* What is spent before the older copy is made, after it, in another region, and in the period after those. */
enum { FIRST = 30, SECOND = 11, ELSEWHERE = 5, NEXT_PERIOD = 7 };

enum model { REGIONAL, LOOSE, STRICT, MODELS };
static const char *const model_names[] = {"regional", "loose", "strict"};

enum identity { LIVE, DORMANT, DORMANT_AT_SENDER, DORMANT_AT_RECEIVER, PREVIOUS, OWN_AMOUNT, IDENTITIES };
static const char *const identity_names[] = {
    "live", "dormant", "dormant at the sender", "dormant at the receiver", "previous period", "own amount"};

/* A counter that replaces another, or finds none, equals the one that stayed from then on. One that is merged into an
 * older copy does so too if it is a quota. A rate then has the same usage on arrival, but for a unit of rounding; the
 * units that the copy lacked count from their arrival, so they may expire later. */
static const struct {
    const char *name;
    bool is_range; /* otherwise it has the changes since the last flush */
    enum hr_range_purpose purpose;
    bool merges;
} sources[HR_SOURCE_COUNT] = {
    [HR_FROM_STORE] = {"store", .is_range = false},
    [HR_FROM_COPY] = {"copy", .is_range = false},
    [HR_FROM_FULL_COPY] = {"full copy", true, HR_RANGE_UPPER_BOUND, .merges = false},
    [HR_FROM_HANDOVER] = {"handover", true, HR_RANGE_EXACT, .merges = false},
    [HR_FROM_HANDBACK] = {"handback", true, HR_RANGE_EXACT, .merges = true},
    [HR_FROM_RETURNING_OWNER] = {"returning owner", true, HR_RANGE_MERGE, .merges = true},
    [HR_FROM_BACKUP] = {"backup", true, HR_RANGE_UPPER_BOUND, .merges = true},
};

static const int64_t delays[] = {0, SECONDS(3), PERIOD / 8, PERIOD - SECONDS(100), 5 * PERIOD / 2};

struct trial {
    enum hr_algorithm algorithm;
    enum model model;
    enum identity identity;
    enum hr_source source;
    int64_t delay_ns;
    bool has_older_copy;
};

/* What the sender has written, and when. */
struct message {
    hr_ns saved_at;
    uint8_t bytes[HR_SEGMENT_BYTES_MAX];
    struct hr_segment_writer segment;
    struct hr_lease_snapshot leases[4];
    uint32_t lease_count;
};

static const struct hr_range everything = {0, UINT64_MAX};
static struct trial trial;
static struct fixture_limit limit;
static struct fixture stayed, sender, receiver, abroad;
static struct fixture *const nodes[] = {&stayed, &sender, &receiver, &abroad};
static struct message message;
static struct hr_zone zone;
static struct hr_override_table overrides;
static struct hr_usage_report report; /* of the other region */
static struct hr_counter_snapshot report_snapshot;
static uint32_t failures;

static void expect(bool holds, const char *what, uint64_t moved, uint64_t wanted)
{
    if (!holds && failures++ < 40) {
        print_error("%s is %llu, not %llu: algorithm %d, %s, %s, from %s after %lld s, %s older copy\n", what,
                    (unsigned long long)moved, (unsigned long long)wanted, (int)trial.algorithm,
                    model_names[trial.model], identity_names[trial.identity], sources[trial.source].name,
                    (long long)(trial.delay_ns / HR_NS_PER_S), trial.has_older_copy ? "with an" : "without an");
    }
}

/* --- which cases exist --- */

enum gap { NONE, NOT_STRICT, NOT_DORMANT, NO_PREVIOUS, NO_OWN_AMOUNT, NOT_RETURNED, GAPS };

static bool is_dormant_at(enum identity side)
{
    return trial.identity == DORMANT || trial.identity == side;
}

static enum gap gap_of_trial(void)
{
    bool has_leases = hr_algorithm_has_leases(trial.algorithm), is_strict = trial.model == STRICT;
    if (is_strict && !hr_algorithm_can_be_strict(trial.algorithm)) {
        return NOT_STRICT;
    }
    if (has_leases && (is_dormant_at(DORMANT_AT_SENDER) || is_dormant_at(DORMANT_AT_RECEIVER))) {
        return NOT_DORMANT;
    }
    if (trial.identity == PREVIOUS && (trial.algorithm != HR_QUOTA || is_strict)) {
        return NO_PREVIOUS;
    }
    if (trial.identity == OWN_AMOUNT && is_strict) {
        return NO_OWN_AMOUNT;
    }
    return trial.source == HR_FROM_RETURNING_OWNER && has_leases ? NOT_RETURNED : NONE;
}

/* --- the nodes --- */

static void open_nodes(void)
{
    struct hr_rule rule = any_rule(trial.algorithm, CAPACITY);
    rule.period_ns = rule.period_ns == 0 ? 0 : PERIOD;
    rule.ttl_ns = rule.ttl_ns == 0 ? 0 : PERIOD;
    rule.zone = trial.algorithm == HR_QUOTA ? &zone : NULL;
    limit = (struct fixture_limit){.name = "l",
                                   .key = "user",
                                   .rule = rule,
                                   .durability = HR_PERIODIC,
                                   .scope = trial.model == REGIONAL ? HR_SCOPE_REGION : HR_SCOPE_GLOBAL,
                                   .cap = trial.model == LOOSE ? HR_CAP_LOOSE : HR_CAP_STRICT,
                                   .keep_previous = trial.identity == PREVIOUS};
    for (size_t i = 0; i < COUNT(nodes); i++) {
        struct hr_limiter_sizes sizes = {
            .counters_max = 32, .leases_max = 32, .log_blocks_max = 32, .limits_max = 2, .saves = true};
        if (trial.model == LOOSE) {
            sizes.regions = (struct hr_usage_regions){.count = 2, .self = nodes[i] == &abroad, .tags = {11, 22}};
        }
        fixture_open(nodes[i], sizes);
        fixture_load(nodes[i], &limit, nodes[i] == &receiver && is_dormant_at(DORMANT_AT_RECEIVER) ? 0 : 1);
        hr_limiter_use_overrides(nodes[i]->limiter, trial.identity == OWN_AMOUNT ? &overrides : NULL);
    }
}

static void pass(int64_t ns)
{
    for (size_t i = 0; i < COUNT(nodes); i++) {
        fixture_pass(nodes[i], ns);
    }
}

static void spend(uint64_t cost)
{
    assert_true(fixture_take(&stayed, ANN, cost));
    assert_true(fixture_take(&sender, ANN, cost));
}

/* Other regions' slots do not move: the next owner learns them from their reports. */
static bool has_report(void)
{
    return trial.model == LOOSE && !hr_algorithm_has_leases(trial.algorithm);
}

static void import_report(struct fixture *node)
{
    assert_int_equal(hr_usage_import(node->limiter, &report, &(struct hr_usage_origin){.region = 1}, node->now),
                     HR_USAGE_ACCEPTED);
}

static void spend_abroad(void)
{
    struct hr_usage_export export;
    assert_true(fixture_take(&abroad, ANN, ELSEWHERE));
    for (uint32_t round = 0; round < HR_USAGE_LAZY_ROUNDS; round++) {
        hr_usage_promote(hr_usage_pool_of(abroad.limiter), round);
    }
    assert_true(hr_usage_export(abroad.limiter, abroad.now, &export));
    report = *hr_usage_address(&export, 0);
    if (report.snapshot != NULL) {
        report_snapshot = *report.snapshot;
        report.snapshot = &report_snapshot;
    }
    import_report(&stayed);
    import_report(&sender);
}

/* --- moving --- */

static void keep_lease(const struct hr_lease_snapshot *lease)
{
    assert_true(message.lease_count < COUNT(message.leases));
    message.leases[message.lease_count++] = *lease;
}

static void write_message(enum hr_source source)
{
    struct hr_counter_snapshot counter;
    struct hr_lease_snapshot lease;
    struct hr_range_cursor cursor;
    enum hr_range_kind kind;
    bool is_ended;
    message.saved_at = sender.now.steady;
    message.lease_count = 0;
    hr_segment_clear(&message.segment, message.bytes);
    hr_range_cursor_init(&cursor, everything);
    if (sources[source].is_range) {
        while ((kind = hr_limiter_range_next(sender.limiter, &cursor, sources[source].purpose, sender.now, &counter,
                                             &lease)) != HR_RANGE_END) {
            if (kind == HR_RANGE_LEASE) {
                keep_lease(&lease);
            } else {
                hr_segment_put(&message.segment, &counter);
            }
        }
        return;
    }
    while (hr_limiter_next_forgotten(sender.limiter, &counter.id)) {
        hr_segment_forget(&message.segment, counter.id, sender.now.steady);
    }
    while (hr_limiter_next_changed(sender.limiter, sender.now, &counter)) {
        hr_segment_put(&message.segment, &counter);
    }
    while (hr_limiter_next_lease(sender.limiter, sender.now, &lease, &is_ended)) {
        assert_false(is_ended);
        keep_lease(&lease);
    }
}

static void deliver(enum hr_source source)
{
    const struct hr_store_key key = hr_segment_key(0);
    const struct hr_record record = {
        HR_RECORD_COUNTER, hr_store_key_span(&key), {(const char *)message.bytes, message.segment.used}};
    const hr_ns age_ns = receiver.now.steady - message.saved_at;
    struct hr_segment_reader reader;
    struct hr_counter_snapshot counter;
    bool is_forgotten;
    enum hr_err err = message.segment.used == 0 ? HR_E_NOT_FOUND : hr_segment_open(&record, &reader);
    while (err == HR_OK && (err = hr_segment_next(&reader, &counter, &is_forgotten)) == HR_OK) {
        if (is_forgotten && source == HR_FROM_STORE) {
            hr_limiter_restore_forgotten(receiver.limiter, counter.id, hr_age_measured(age_ns), receiver.now);
        } else if (is_forgotten) {
            hr_limiter_apply_forgotten(receiver.limiter, counter.id, receiver.now);
        } else {
            enum hr_err taken = receive_counter(receiver.limiter, source, &counter, age_ns, receiver.now);
            assert_true(taken == HR_OK ||
                        (taken == HR_E_NOT_FOUND && source == HR_FROM_BACKUP && trial.identity == DORMANT_AT_RECEIVER));
        }
    }
    assert_int_equal(err, HR_E_NOT_FOUND);
    for (uint32_t i = 0; i < message.lease_count; i++) {
        err = receive_lease(receiver.limiter, source, &message.leases[i], age_ns, receiver.now);
        assert_true(err == HR_OK || err == HR_E_NOT_FOUND); /* it has expired, or is here already */
    }
}

/* --- comparing --- */

static struct hr_row reading_of(struct fixture *node)
{
    assert_int_equal(try_reading(node, ANN), HR_OK);
    return node->decision.rows[0];
}

/* `late` is how many units may still count although they have expired in the counter that stayed. */
static void compare(const char *when, uint64_t late)
{
    const struct hr_row moved = reading_of(&receiver), wanted = reading_of(&stayed);
    expect(moved.used >= wanted.used && moved.used <= wanted.used + late, when, moved.used, wanted.used);
    expect(moved.previous == wanted.previous, "the previous period", moved.previous, wanted.previous);
    expect(moved.capacity == wanted.capacity, "the capacity", moved.capacity, wanted.capacity);
    expect(late > 0 || moved.reset_after_ms == wanted.reset_after_ms, "the time until the reset",
           (uint64_t)moved.reset_after_ms, (uint64_t)wanted.reset_after_ms);
}

static void expect_unchanged(const char *what, struct hr_row before)
{
    const struct hr_row after = reading_of(&receiver);
    expect(after.used == before.used, what, after.used, before.used);
    expect(after.previous == before.previous, what, after.previous, before.previous);
    expect(after.reset_after_ms == before.reset_after_ms, what, (uint64_t)after.reset_after_ms,
           (uint64_t)before.reset_after_ms);
}

/* Leaves the sender with a counter of the trial's identity. */
static void prepare(void)
{
    const uint64_t all = FIRST + SECOND + (has_report() ? ELSEWHERE : 0);
    spend(FIRST);
    if (trial.has_older_copy) {
        const enum hr_source source = trial.source == HR_FROM_STORE ? HR_FROM_STORE : HR_FROM_COPY;
        write_message(source);
        deliver(source);
    }
    pass(SECONDS(60)); /* a bucket refills less than a unit */
    spend(SECOND);
    if (has_report()) {
        spend_abroad();
    }
    assert_usage(&stayed, ANN, all, 0);
    assert_int_equal(stayed.decision.rows[0].capacity, trial.identity == OWN_AMOUNT ? OWN_CAPACITY : CAPACITY);
    if (trial.identity == PREVIOUS) {
        pass(PERIOD);
        spend(NEXT_PERIOD);
        assert_usage(&stayed, ANN, NEXT_PERIOD, all);
    }
    if (is_dormant_at(DORMANT_AT_SENDER)) {
        fixture_load(&sender, &limit, 0);
        fixture_sweep(&sender);
    }
}

static void run_trial(void)
{
    const bool merges = sources[trial.source].merges;
    const bool is_late = merges && trial.has_older_copy && hr_algorithm_has_rate(trial.algorithm);
    open_nodes();
    prepare();
    write_message(trial.source);
    pass(trial.delay_ns);
    deliver(trial.source);
    if (is_dormant_at(DORMANT_AT_RECEIVER)) {
        deliver(trial.source); /* a dormant counter cannot be read, so `compare` judges both deliveries */
    }
    fixture_load(&receiver, &limit, 1);
    compare("the usage on arrival", is_late);

    const struct hr_row once = reading_of(&receiver);
    deliver(trial.source);
    expect_unchanged("the counter after a second delivery", once);
    if (has_report() && once.used > 0) { /* an untouched counter may forget the totals */
        import_report(&receiver);
        expect_unchanged("the counter after a repeated report", once);
    }
    for (int i = 0; i < 4; i++) {
        pass(PERIOD / 3);
        fixture_sweep(&receiver);
        compare("the usage later", is_late ? SECOND + ELSEWHERE + 1 : 0);
    }
    for (size_t i = 0; i < COUNT(nodes); i++) {
        fixture_close(nodes[i]);
    }
}

static void *give_own_amount(void)
{
    struct hr_bump bump = {0};
    hr_override_table_init(&overrides, &bump); /* without memory, this only measures */
    const size_t bytes = (bump.taken + 63) & ~(size_t)63;
    void *memory = aligned_alloc(64, bytes);
    assert_non_null(memory);
    memset(memory, 0, bytes);
    hr_override_table_init(&overrides, &(struct hr_bump){.at = memory});

    const struct hr_attribute ann = {HR_SPAN("user"), HR_SPAN("ann")};
    const struct hr_override_request request = {HR_SPAN("l"), &ann, 1, .amount = OWN_CAPACITY};
    struct hr_override_entry entry;
    fixture_open_ample(&stayed);
    fixture_load(&stayed, &(struct fixture_limit){.name = "l", .key = "user", .rule = quota(1, HR_DAY, NULL)}, 1);
    assert_int_equal(hr_override_make(stayed.limiter, &request, stayed.now.wall, &entry), HR_OK);
    assert_int_equal(hr_override_table_set(&overrides, &entry, 1, stayed.now.wall), HR_OK);
    fixture_close(&stayed);
    return memory;
}

static uint32_t next_digit(uint32_t *number, uint32_t base)
{
    uint32_t digit = *number % base;
    *number /= base;
    return digit;
}

static void a_counter_that_moves_equals_one_that_stays(void **state)
{
    (void)state;
    const uint32_t variants = 2 * COUNT(delays), per_identity = HR_SOURCE_COUNT * variants;
    uint32_t counts[GAPS] = {0};
    void *memory = give_own_amount();
    zoneinfo_load("Asia/Shanghai", &zone); /* its day is another than that of a node that lacks the limit */
    for (uint32_t i = 0; i < ALGORITHM_COUNT * MODELS * IDENTITIES * per_identity; i++) {
        uint32_t rest = i;
        trial.has_older_copy = next_digit(&rest, 2);
        trial.delay_ns = delays[next_digit(&rest, COUNT(delays))];
        trial.source = (enum hr_source)next_digit(&rest, HR_SOURCE_COUNT);
        trial.identity = (enum identity)next_digit(&rest, IDENTITIES);
        trial.model = (enum model)next_digit(&rest, MODELS);
        trial.algorithm = (enum hr_algorithm)rest;
        counts[gap_of_trial()]++;
        if (gap_of_trial() == NONE) {
            run_trial();
        }
    }
    free(memory);
    assert_int_equal(failures, 0);

    /* A sliding log cannot be strict. Slots are never dormant. Only a regional or loose quota has a previous period. A
     * strict cap takes no override. A returning owner sends no slots (2 x 2 + 1). */
    assert_int_equal(counts[NOT_STRICT], IDENTITIES * per_identity);
    assert_int_equal(counts[NOT_DORMANT], MODELS * 3 * per_identity);
    assert_int_equal(counts[NO_PREVIOUS], (ALGORITHM_COUNT * MODELS - 1 - 2) * per_identity);
    assert_int_equal(counts[NO_OWN_AMOUNT], (ALGORITHM_COUNT - 1) * per_identity);
    assert_int_equal(counts[NOT_RETURNED], 5 * variants);
    assert_int_equal(counts[NONE], 7020);
}

int main(void)
{
    choose_defect();
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_counter_that_moves_equals_one_that_stays),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
