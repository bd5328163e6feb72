#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "limiter/adjust/adjust.h"
#include "limiter/limiter_state.h"
#include "limiter/memory/estimates.h"
#include "region/fallback/journal.h"
#include "region/fallback/journal_state.h"
#include "region/fallback/journal_wire.h"
#include "tests/lib/hex_bytes.h"
#include "tests/lib/marks_table.h"
#include "tests/lib/reading.h"

#define SILENT 0x700 /* a member */
#define DEAF 0x800   /* one that is heard, but answers nothing */

static enum hr_place_kind owner;

static struct hr_place place_of(const void *context, uint32_t partition, hr_ns now)
{
    (void)context;
    (void)partition;
    (void)now;
    return (struct hr_place){.kind = owner, .member = owner == HR_PLACE_AT ? DEAF : 0};
}

static struct hr_heard heard_of(const void *context, uint64_t member, hr_ns now)
{
    (void)context;
    return member == SILENT ? (struct hr_heard){0, 0} : (struct hr_heard){now, now};
}

static bool is_in_contact(const void *context, uint64_t member, hr_ns within_ns, hr_ns now)
{
    (void)context;
    (void)within_ns;
    (void)now;
    return member != SILENT;
}

/* No counter has an owner at first. No other member is known, so nothing is sent. */
static struct hr_journal *new_charges(const struct fixture *fixture, void **ret_memory)
{
    static struct hr_members members;
    const struct hr_journal_config config = {
        .entries_max = 8,
        .executed_max = 8,
        .self = 1,
        .limiter = fixture->limiter,
        .members = &members,
        .places = {.of = place_of, .heard = heard_of, .is_in_contact = is_in_contact}};
    struct hr_bump bump = {0};
    owner = HR_PLACE_NOBODY;
    assert_null(hr_journal_init(&config, &bump));
    *ret_memory = aligned_alloc(64, (bump.taken + 63) / 64 * 64);
    assert_non_null(*ret_memory);
    memset(*ret_memory, 0, bump.taken);
    return hr_journal_init(&config, &(struct hr_bump){.at = *ret_memory});
}

static void run(struct hr_journal *journal, struct fixture *fixture)
{
    for (int i = 0; i < 40; i++) {
        fixture_pass(fixture, SECONDS(1) / 40);
        (void)hr_journal_tick(journal, fixture->now);
    }
}

static void an_outage_over_midnight_is_charged_to_both_days(void **state)
{
    (void)state;
    static struct fixture fixture;
    static struct hr_touches touches;
    const struct fixture_limit limit = {.name = "all", .rule = quota(100, HR_DAY, NULL), .keep_previous = true};
    fixture_open_ample(&fixture);
    fixture_load(&fixture, &limit, 1);
    assert_int_equal(hr_limiter_touches(fixture.limiter, &(struct hr_request){.cost = 1}, &touches), HR_OK);
    void *memory;
    struct hr_journal *charges = new_charges(&fixture, &memory);
    fixture_pass(&fixture, SECONDS(6399));
    assert_true(hr_journal_add(charges, &(struct hr_journal_change){hr_touch_counter(&touches.at[0]), 30, 0, false},
                               fixture.now));
    fixture_pass(&fixture, SECONDS(2));
    assert_true(hr_journal_add(charges, &(struct hr_journal_change){hr_touch_counter(&touches.at[0]), 4, 0, false},
                               fixture.now));
    owner = HR_PLACE_HERE;
    run(charges, &fixture);
    assert_usage(&fixture, "user=ann", 4, 30);
    assert_int_equal(hr_journal_counts(charges).entries, 0);
    assert_int_equal(fixture_counters(&fixture), 2);
    free(memory);
    fixture_close(&fixture);
}

/* The worker was the entry's owner for a moment. No member is known, and there is no outbox. */
static void a_doubt_about_the_own_worker_is_answered_without_a_message(void **state)
{
    (void)state;
    static struct fixture fixture;
    static struct hr_touches touches;
    const struct fixture_limit limit = {.name = "all", .rule = quota(100, HR_DAY, NULL), .keep_previous = true};
    fixture_open_ample(&fixture);
    fixture_load(&fixture, &limit, 1);
    assert_int_equal(hr_limiter_touches(fixture.limiter, &(struct hr_request){.cost = 1}, &touches), HR_OK);
    void *memory;
    struct hr_journal *journal = new_charges(&fixture, &memory);
    owner = HR_PLACE_HERE;
    hr_executed_note(hr_journal_executed(journal), (struct hr_id128){5, 1}, HR_EXECUTED, fixture.now.steady);
    for (uint64_t serial = 1; serial <= 2; serial++) {
        const struct hr_journal_change change = {hr_touch_counter(&touches.at[0]), 10 * serial, 0, false};
        const struct hr_doubt doubt = {.ticket = {5, serial}, .member = 1, .since = fixture.now.steady};
        assert_true(hr_journal_add_doubt(journal, &change, &doubt, fixture.now));
    }
    run(journal, &fixture);
    assert_usage(&fixture, "user=ann", 20, 0);
    assert_int_equal(hr_journal_counts(journal).entries, 0);
    free(memory);
    fixture_close(&fixture);
}

/* The units were a second old when they were sent, and their message took 400 ms. They count for a minute in all. The
 * owner allows for drift, which adds 0.8 ms to their age. */
static void assert_transit_counts(struct hr_rule rule, enum hr_journal_verb verb)
{
    static struct fixture fixture;
    static struct hr_touches touches;
    const struct fixture_limit limit = {.name = "all", .rule = rule};
    fixture_open_ample(&fixture);
    fixture_load(&fixture, &limit, 1);
    assert_int_equal(hr_limiter_touches(fixture.limiter, &(struct hr_request){.cost = 1}, &touches), HR_OK);
    void *memory;
    struct hr_journal *charges = new_charges(&fixture, &memory);
    owner = HR_PLACE_HERE;
    fixture_pass(&fixture, SECONDS(2));

    const struct hr_counter counter = hr_touch_counter(&touches.at[0]);
    const struct hr_journal_item item = {
        .verb = verb, .counter = counter, .ticket = {counter.id.hi, 1}, .units = 1, .age_ns = SECONDS(1)};
    uint8_t message[256];
    struct hr_le_writer out = hr_le_writer_of(message, sizeof(message));
    hr_wire_begin_calls(&out, (struct hr_wire_age){.stamp = fixture.now.steady});
    hr_wire_put_journal_item(&out, &item);
    fixture_pass(&fixture, 400 * HR_NS_PER_MS);
    hr_journal_receive(charges, 2, (struct hr_span){(const char *)message, out.used}, fixture.now);

    fixture_pass(&fixture, 58599 * HR_NS_PER_MS);
    assert_int_equal(fixture_remaining(&fixture, "user=ann", "all"), rule.capacity - 1);
    fixture_pass(&fixture, HR_NS_PER_MS);
    assert_int_equal(fixture_remaining(&fixture, "user=ann", "all"), rule.capacity);
    free(memory);
    fixture_close(&fixture);
}

static void a_slow_message_does_not_prolong_an_adopted_lease(void **state)
{
    (void)state;
    struct hr_rule rule = any_rule(HR_CONCURRENCY, 10);
    rule.ttl_ns = SECONDS(60);
    assert_transit_counts(rule, HR_JOURNAL_ADOPT);
}

static void a_slow_message_does_not_prolong_a_late_charge(void **state)
{
    (void)state;
    struct hr_rule rule = any_rule(HR_SLIDING_LOG, 10);
    rule.period_ns = SECONDS(60);
    assert_transit_counts(rule, HR_JOURNAL_CHARGE);
}

/* A charge is held back until its verdict, here for 40 s. */
static void a_charge_that_waited_for_its_verdict_keeps_its_age(void **state)
{
    (void)state;
    static struct fixture fixture;
    static struct hr_touches touches;
    struct fixture_limit limit = {.name = "all", .rule = any_rule(HR_SLIDING_LOG, 10)};
    limit.rule.period_ns = SECONDS(60);
    fixture_open_ample(&fixture);
    fixture_load(&fixture, &limit, 1);
    assert_int_equal(hr_limiter_touches(fixture.limiter, &(struct hr_request){.cost = 1}, &touches), HR_OK);
    void *memory;
    struct hr_journal *charges = new_charges(&fixture, &memory);
    const struct hr_counter counter = hr_touch_counter(&touches.at[0]);
    const struct hr_doubt doubt = {
        .ticket = {5, 5}, .member = SILENT, .since = fixture.now.steady, .remedy = HR_REMEDY_DROP};
    assert_true(hr_journal_add_doubt(charges, &(struct hr_journal_change){counter, 7, 0, false}, &doubt, fixture.now));
    fixture_pass(&fixture, SECONDS(40));
    hr_doubt_end(charges, &charges->entries[0], HR_NOT_EXECUTED, fixture.now);
    owner = HR_PLACE_HERE;
    run(charges, &fixture);
    fixture_pass(&fixture, SECONDS(19) - 1);
    assert_int_equal(fixture_remaining(&fixture, "user=ann", "all"), 3);
    fixture_pass(&fixture, 1);
    assert_int_equal(fixture_remaining(&fixture, "user=ann", "all"), 10);
    free(memory);
    fixture_close(&fixture);
}

/* The silent node was not the owner, so it delivers its own charge when it is back. */
static void a_doubt_about_a_rate_waits_for_a_silent_node(void **state)
{
    (void)state;
    static struct fixture fixture;
    static struct hr_touches touches;
    struct fixture_limit limit = {.name = "all", .rule = any_rule(HR_SLIDING_LOG, 10)};
    limit.rule.period_ns = SECONDS(60);
    fixture_open_ample(&fixture);
    fixture_load(&fixture, &limit, 1);
    assert_int_equal(hr_limiter_touches(fixture.limiter, &(struct hr_request){.cost = 1}, &touches), HR_OK);
    void *memory;
    struct hr_journal *journal = new_charges(&fixture, &memory);
    owner = HR_PLACE_HERE;
    fixture_pass(&fixture, SECONDS(10));
    const struct hr_journal_change change = {hr_touch_counter(&touches.at[0]), 7, 0, false};
    const struct hr_doubt doubt = {
        .ticket = {5, 5}, .member = SILENT, .since = fixture.now.steady, .remedy = HR_REMEDY_UNDO};
    assert_true(hr_journal_add_doubt(journal, &change, &doubt, fixture.now));
    for (int i = 0; i < 3; i++) {
        run(journal, &fixture);
    }
    assert_int_equal(hr_journal_counts(journal).entries, 1);
    free(memory);
    fixture_close(&fixture);
}

/* Opens the fixture with one quota, of which 50 are spent. */
static struct hr_counter open_quota(struct fixture *fixture)
{
    static struct hr_touches touches;
    const struct fixture_limit limit = {.name = "all", .rule = quota(100, HR_DAY, NULL), .keep_previous = true};
    const struct hr_request request = {.cost = 50};
    fixture_open_ample(fixture);
    fixture_load(fixture, &limit, 1);
    assert_int_equal(hr_limiter_touches(fixture->limiter, &request, &touches), HR_OK);
    assert_int_equal(hr_limiter_check(fixture->limiter, &request, fixture->now, &fixture->decision), HR_OK);
    return hr_touch_counter(&touches.at[0]);
}

/* A change of 7 units is doubted. The 50 include what the other worker has done, if anything. */
static void a_doubted_change_counts_once_or_is_marked(void **state)
{
    static const struct {
        bool is_refund;
        enum hr_remedy remedy;
        enum hr_execution verdict;
        uint64_t used;
        enum hr_accuracy accuracy;
    } rows[] = {
        {false, HR_REMEDY_DROP, HR_EXECUTED, 50, HR_ACCURACY_EXACT},
        {false, HR_REMEDY_DROP, HR_NOT_EXECUTED, 57, HR_ACCURACY_EXACT},
        {false, HR_REMEDY_DROP, HR_MAYBE_EXECUTED, 57, HR_ACCURACY_BRIEF},
        {false, HR_REMEDY_UNDO, HR_EXECUTED, 43, HR_ACCURACY_EXACT},
        {false, HR_REMEDY_UNDO, HR_NOT_EXECUTED, 50, HR_ACCURACY_EXACT},
        {false, HR_REMEDY_UNDO, HR_MAYBE_EXECUTED, 50, HR_ACCURACY_BRIEF},
        {false, HR_REMEDY_MARK, HR_EXECUTED, 50, HR_ACCURACY_BRIEF},
        {true, HR_REMEDY_DROP, HR_EXECUTED, 50, HR_ACCURACY_EXACT},
        {true, HR_REMEDY_DROP, HR_NOT_EXECUTED, 43, HR_ACCURACY_EXACT},
        {true, HR_REMEDY_UNDO_AND_MARK, HR_EXECUTED, 57, HR_ACCURACY_BRIEF},
    };
    (void)state;
    static struct fixture fixture;
    for (size_t i = 0; i < COUNT(rows); i++) {
        const struct hr_journal_change change = {open_quota(&fixture), 7, 0, rows[i].is_refund};
        void *memory;
        struct hr_journal *journal = new_charges(&fixture, &memory);
        const struct hr_doubt doubt = {{5, 5}, SILENT, fixture.now.steady, rows[i].remedy};
        assert_true(hr_journal_add_doubt(journal, &change, &doubt, fixture.now));
        hr_doubt_end(journal, &journal->entries[0], rows[i].verdict, fixture.now);
        owner = HR_PLACE_HERE;
        run(journal, &fixture);
        assert_usage(&fixture, "user=ann", rows[i].used, 0);
        assert_int_equal(new_mark(hr_limiter_estimates(fixture.limiter)), rows[i].accuracy);
        assert_int_equal(hr_journal_counts(journal).entries, 0);
        free(memory);
        fixture_close(&fixture);
    }
}

/* Such a node asks every worker whether it has admitted an id, and takes a "no" as certain. */
static void a_node_of_the_last_release_gets_no_verdict_on_an_id(void **state)
{
    (void)state;
    static struct fixture fixture;
    (void)open_quota(&fixture);
    void *memory;
    struct hr_journal *journal = new_charges(&fixture, &memory);
    for (int is_id = 0; is_id < 2; is_id++) {
        struct hr_journal_item item = {
            .verb = HR_JOURNAL_ASK, .ticket = {5, 5}, .age_ns = SECONDS(5), .period = is_id ? SECONDS(10) : 0};
        hr_doubt_receive(journal, 2, &item, fixture.now);
        assert_int_equal(item.verb, is_id ? HR_JOURNAL_MAYBE_EXECUTED : HR_JOURNAL_NOT_EXECUTED);
    }
    free(memory);
    fixture_close(&fixture);
}

/* Such a node names the id of a check that it has denied, and undoes the admission if it hears of one. */
static void a_node_of_the_last_release_is_not_told_to_undo_an_admission(void **state)
{
    (void)state;
    static struct fixture fixture;
    (void)open_quota(&fixture);
    void *memory;
    struct hr_journal *journal = new_charges(&fixture, &memory);
    hr_executed_note(hr_journal_executed(journal), (struct hr_id128){5, 1}, HR_EXECUTED, fixture.now.steady);
    struct hr_journal_item item = {.verb = HR_JOURNAL_ASK, .ticket = {5, 1}, .id = {7, 7}};
    hr_doubt_receive(journal, 2, &item, fixture.now);
    assert_int_equal(item.verb, HR_JOURNAL_MAYBE_EXECUTED);
    free(memory);
    fixture_close(&fixture);
}

/* The worker that is asked has passed the call on. A node of 0.2.0 has a verb of its own for that. */
static void a_call_that_was_passed_on_is_charged_and_marked(void **state)
{
    (void)state;
    static struct fixture fixture;
    for (int is_old = 0; is_old < 2; is_old++) {
        const struct hr_journal_change change = {open_quota(&fixture), 7, 0, false};
        const struct hr_doubt doubt = {{1, 9}, DEAF, fixture.now.steady, HR_REMEDY_DROP};
        void *memory[2];
        struct hr_journal *asker = new_charges(&fixture, &memory[0]), *relay = new_charges(&fixture, &memory[1]);
        hr_executed_note(hr_journal_executed(relay), doubt.ticket, HR_MAYBE_EXECUTED, fixture.now.steady);
        assert_true(hr_journal_add_doubt(asker, &change, &doubt, fixture.now));
        hr_doubt_step(asker, &asker->entries[0], fixture.now);
        assert_int_equal(asker->outgoing_count, 1);
        struct hr_journal_item item = asker->outgoing[--asker->outgoing_count].item;
        hr_doubt_receive(relay, 1, &item, fixture.now);
        if (is_old) {
            item.verb = HR_JOURNAL_PASSED_ON;
        }
        hr_doubt_receive(asker, DEAF, &item, fixture.now);
        owner = HR_PLACE_HERE;
        run(asker, &fixture);
        assert_usage(&fixture, "user=ann", 57, 0);
        assert_int_equal(new_mark(hr_limiter_estimates(fixture.limiter)), HR_ACCURACY_BRIEF);
        free(memory[0]);
        free(memory[1]);
        fixture_close(&fixture);
    }
}

/* Returns the number of records that the batch puts or deletes. */
static uint32_t save(struct hr_journal *journal, bool is_stored, hr_ns now)
{
    static uint8_t bytes[4096];
    struct hr_store_batch batch;
    hr_batch_init(&batch, bytes, sizeof(bytes));
    hr_journal_save(journal, 0, &batch, now);
    hr_journal_saved(journal, is_stored, now);
    return batch.count;
}

static void a_failing_store_keeps_only_those_ended_entries_that_it_has(void **state)
{
    (void)state;
    static struct fixture fixture;
    const struct hr_journal_change change = {open_quota(&fixture), 7, 0, false};
    void *memory;
    struct hr_journal *journal = new_charges(&fixture, &memory);
    journal->config.saves = true;
    owner = HR_PLACE_HERE;
    for (uint64_t i = 0; i < 20; i++) {
        const struct hr_doubt doubt = {
            .ticket = {5, i}, .member = 1, .since = fixture.now.steady, .remedy = HR_REMEDY_UNDO};
        assert_true(hr_journal_add_doubt(journal, &change, &doubt, fixture.now));
        (void)save(journal, i == 0, fixture.now.steady);
        run(journal, &fixture);
    }
    assert_false(hr_limiter_estimates(fixture.limiter)->has_new);
    assert_int_equal(hr_journal_counts(journal).entries, 2);
    assert_int_equal(save(journal, true, fixture.now.steady), 2);
    run(journal, &fixture);
    assert_int_equal(hr_journal_counts(journal).entries, 0);
    free(memory);
    fixture_close(&fixture);
}

/* Ten times as many charges as the journal has entries are delivered while one batch hangs. */
static void a_hanging_store_does_not_fill_the_journal(void **state)
{
    (void)state;
    static struct fixture fixture;
    static uint8_t bytes[4096];
    const struct hr_journal_change change = {open_quota(&fixture), 1, 0, false};
    void *memory;
    struct hr_journal *journal = new_charges(&fixture, &memory);
    struct hr_store_batch batch;
    hr_batch_init(&batch, bytes, sizeof(bytes));
    journal->config.saves = true;
    owner = HR_PLACE_HERE;
    for (uint64_t i = 0; i < 80; i++) {
        assert_true(hr_journal_add(journal, &change, fixture.now));
        if (i == 0) {
            hr_journal_save(journal, 0, &batch, fixture.now.steady);
        }
        run(journal, &fixture);
    }
    assert_usage(&fixture, "user=ann", 130, 0);
    hr_journal_saved(journal, true, fixture.now.steady);
    assert_int_equal(save(journal, true, fixture.now.steady), 1); /* deletes the record of the first batch */
    run(journal, &fixture);
    assert_int_equal(hr_journal_counts(journal).entries, 0);
    free(memory);
    fixture_close(&fixture);
}

/* A run whose store has confirmed nothing yet. It starts with the batch's records. */
static struct hr_journal *start_run(struct fixture *fixture, const struct hr_store_batch *batch, uint64_t first_serial,
                                    void **ret_memory)
{
    struct hr_journal *journal = new_charges(fixture, ret_memory);
    journal->config.saves = true;
    journal->serial = first_serial;
    owner = HR_PLACE_HERE;
    struct hr_batch_op op;
    for (size_t offset = 0; hr_batch_next(batch, &offset, &op);) {
        const struct hr_span payload = {op.value.at + HR_RECORD_HEAD_BYTES, op.value.bytes - HR_RECORD_HEAD_BYTES};
        struct hr_journal_head head;
        assert_int_equal(hr_journal_read_head(&(struct hr_record){HR_RECORD_JOURNAL, op.key, payload}, &head), HR_OK);
        assert_int_equal(hr_journal_restore(journal, &head, 0, fixture->now), HR_OK);
    }
    return journal;
}

static void doubts_leave_half_of_the_journal_to_charges(void **state)
{
    (void)state;
    static struct fixture fixture;
    const struct hr_journal_change change = {open_quota(&fixture), 7, 0, false};
    void *memory;
    struct hr_journal *journal = new_charges(&fixture, &memory);
    for (uint64_t i = 0; i < 20; i++) {
        const struct hr_doubt doubt = {{5, i}, SILENT, fixture.now.steady, HR_REMEDY_UNDO};
        assert_true(hr_journal_add_doubt(journal, &change, &doubt, fixture.now));
        assert_int_equal(new_mark(hr_limiter_estimates(fixture.limiter)),
                         i < 4 ? HR_ACCURACY_EXACT : HR_ACCURACY_BRIEF);
    }
    assert_true(hr_journal_add(journal, &change, fixture.now));
    owner = HR_PLACE_HERE;
    run(journal, &fixture);
    assert_usage(&fixture, "user=ann", 57, 0);
    free(memory);
    fixture_close(&fixture);
}

/* The store takes a charge of 7 units and a doubt of 3, and then hangs through three crashes. */
static void restored_units_wait_for_the_store(void **state)
{
    (void)state;
    static struct fixture fixture;
    static uint8_t bytes[4096];
    const struct hr_counter counter = open_quota(&fixture);
    const struct hr_doubt doubt = {.ticket = {5, 5}, .member = 1, .since = fixture.now.steady};
    struct hr_store_batch batch;
    hr_batch_init(&batch, bytes, sizeof(bytes));
    void *memory;
    struct hr_journal *journal = start_run(&fixture, &batch, 0, &memory);
    assert_true(hr_journal_add(journal, &(struct hr_journal_change){counter, 7, 0, false}, fixture.now));
    assert_true(hr_journal_add_doubt(journal, &(struct hr_journal_change){counter, 3, 0, false}, &doubt, fixture.now));
    hr_journal_save(journal, 0, &batch, fixture.now.steady);
    for (uint64_t crashes = 1; crashes <= 3; crashes++) {
        free(memory);
        journal = start_run(&fixture, &batch, 100 * crashes, &memory);
        run(journal, &fixture);
        assert_usage(&fixture, "user=ann", 50, 0);
    }
    for (int i = 0; i < 6; i++) {
        (void)save(journal, true, fixture.now.steady);
        run(journal, &fixture);
    }
    assert_usage(&fixture, "user=ann", 60, 0);
    assert_int_equal(hr_journal_counts(journal).entries, 0);

    assert_true(hr_journal_add(journal, &(struct hr_journal_change){counter, 1, 0, false}, fixture.now));
    run(journal, &fixture);
    assert_usage(&fixture, "user=ann", 61, 0); /* new units do not wait */
    free(memory);
    fixture_close(&fixture);
}

/* The duplicate's 9 units have drained when its claim loses. The 50 of a later check take 5 s. */
static void an_undo_gives_back_no_drained_units(void **state)
{
    (void)state;
    static struct fixture fixture;
    static struct hr_touches touches;
    const struct fixture_limit limit = {.name = "all", .rule = bucket(HR_TOKEN_BUCKET, 10, SECONDS(1), 100)};
    const struct hr_request request = {.cost = 50};
    fixture_open_ample(&fixture);
    fixture_load(&fixture, &limit, 1);
    assert_int_equal(hr_limiter_touches(fixture.limiter, &request, &touches), HR_OK);
    void *memory;
    struct hr_journal *journal = new_charges(&fixture, &memory);
    const struct hr_journal_change change = {hr_touch_counter(&touches.at[0]), 9, 0, false};
    const struct hr_doubt doubt = {
        .ticket = {5, 5}, .member = SILENT, .since = fixture.now.steady, .remedy = HR_REMEDY_UNDO};
    assert_true(hr_journal_add_doubt(journal, &change, &doubt, fixture.now));
    fixture_pass(&fixture, SECONDS(2));
    assert_int_equal(hr_limiter_check(fixture.limiter, &request, fixture.now, &fixture.decision), HR_OK);
    hr_doubt_end(journal, &journal->entries[0], HR_EXECUTED, fixture.now);
    owner = HR_PLACE_HERE;
    run(journal, &fixture);
    assert_int_equal(hr_limiter_check(fixture.limiter, &request, fixture.now, &fixture.decision), HR_OK);
    assert_int_equal(fixture.decision.rows[0].remaining, 10);
    free(memory);
    fixture_close(&fixture);
}

/* Opens a journal with the undo of 9 units that another node has admitted, and has yet to charge. */
static struct hr_journal *open_early_undo(struct fixture *fixture, struct hr_rule rule, struct hr_counter *ret_counter,
                                          void **ret_memory)
{
    static struct hr_touches touches;
    const struct fixture_limit limit = {.name = "all", .rule = rule};
    fixture_open_ample(fixture);
    fixture_load(fixture, &limit, 1);
    assert_int_equal(hr_limiter_touches(fixture->limiter, &(struct hr_request){.cost = 1}, &touches), HR_OK);
    *ret_counter = hr_touch_counter(&touches.at[0]);
    struct hr_journal *journal = new_charges(fixture, ret_memory);
    const struct hr_journal_change change = {*ret_counter, 9, 0, false};
    const struct hr_doubt doubt = {
        .ticket = {5, 5}, .member = SILENT, .since = fixture->now.steady, .remedy = HR_REMEDY_UNDO};
    assert_true(hr_journal_add_doubt(journal, &change, &doubt, fixture->now));
    struct hr_journal_item verdict = {.verb = HR_JOURNAL_EXECUTED, .counter.id = journal->entries[0].key};
    hr_limiter_estimates(fixture->limiter)->awaits_charges = true;
    owner = HR_PLACE_HERE;
    hr_doubt_receive(journal, SILENT, &verdict, fixture->now);
    return journal;
}

static void the_undo_of_a_rate_does_not_overtake_its_charge(void **state)
{
    (void)state;
    static struct fixture fixture;
    struct hr_counter counter;
    void *memory;
    struct hr_rule rule = any_rule(HR_SLIDING_LOG, 100);
    rule.period_ns = SECONDS(60);
    struct hr_journal *journal = open_early_undo(&fixture, rule, &counter, &memory);
    run(journal, &fixture);
    assert_true(hr_journal_add(journal, &(struct hr_journal_change){counter, 9, SECONDS(1), false}, fixture.now));
    run(journal, &fixture);
    run(journal, &fixture);
    assert_int_equal(hr_journal_counts(journal).entries, 0);
    assert_int_equal(hr_limiter_check(fixture.limiter, &(struct hr_request){.cost = 1}, fixture.now, &fixture.decision),
                     HR_OK);
    assert_int_equal(fixture.decision.rows[0].remaining, 99);
    free(memory);
    fixture_close(&fixture);
}

/* The 9 units drain in the first second. Of the 50 of a later check, 30 are left after two more. */
static void an_undo_drains_while_it_waits(void **state)
{
    (void)state;
    static struct fixture fixture;
    struct hr_counter counter;
    void *memory;
    const struct hr_request request = {.cost = 50};
    struct hr_journal *journal =
        open_early_undo(&fixture, bucket(HR_TOKEN_BUCKET, 10, SECONDS(1), 100), &counter, &memory);
    run(journal, &fixture);
    assert_int_equal(hr_limiter_check(fixture.limiter, &request, fixture.now, &fixture.decision), HR_OK);
    run(journal, &fixture);
    run(journal, &fixture);
    assert_int_equal(hr_limiter_check(fixture.limiter, &request, fixture.now, &fixture.decision), HR_OK);
    assert_int_equal(fixture.decision.rows[0].remaining, 20);
    free(memory);
    fixture_close(&fixture);
}

/* After a restart the undo gets an owner at once, but waits for the store. Its 9 units drain in the first second. Of
 * the 50 of a later check, 40 are left after one more. */
static void an_undo_drains_until_it_is_booked(void **state)
{
    (void)state;
    static struct fixture fixture;
    static uint8_t bytes[4096];
    struct hr_counter counter;
    struct hr_store_batch batch;
    void *memory;
    const struct hr_request request = {.cost = 50};
    struct hr_journal *journal =
        open_early_undo(&fixture, bucket(HR_TOKEN_BUCKET, 10, SECONDS(1), 100), &counter, &memory);
    hr_limiter_estimates(fixture.limiter)->awaits_charges = false;
    journal->config.saves = true;
    assert_true(journal->entries[1].is_undo);
    hr_journal_note_change(journal, &journal->entries[1], fixture.now.steady);
    hr_batch_init(&batch, bytes, sizeof(bytes));
    hr_journal_save(journal, 0, &batch, fixture.now.steady);
    free(memory);
    journal = start_run(&fixture, &batch, 100, &memory);
    assert_int_equal(hr_journal_counts(journal).entries, 1);
    run(journal, &fixture);
    assert_int_equal(hr_limiter_check(fixture.limiter, &request, fixture.now, &fixture.decision), HR_OK);
    (void)save(journal, true, fixture.now.steady);
    run(journal, &fixture);
    assert_int_equal(fixture_remaining(&fixture, "user=ann", "all"), 60);
    free(memory);
    fixture_close(&fixture);
}

#define RING_SLOTS 64

struct ring {
    struct hr_executed_entry entries[RING_SLOTS];
    uint32_t newest[RING_SLOTS], older[RING_SLOTS];
};

static struct hr_executed open_ring(struct ring *ring, uint32_t count)
{
    *ring = (struct ring){0};
    return (struct hr_executed){ring->entries, ring->newest, ring->older, count, 0, INT64_MIN};
}

static void exactly_the_newest_tickets_are_known(void **state)
{
    (void)state;
    struct ring ring;
    struct hr_executed executed = open_ring(&ring, RING_SLOTS);
    for (hr_ns now = 0; now < 10 * RING_SLOTS; now++) {
        hr_executed_note(&executed, (struct hr_id128){5, (uint64_t)now}, HR_EXECUTED, now);
        for (hr_ns at = 0; at <= now; at++) {
            const struct hr_id128 noted = {5, (uint64_t)at};
            const struct hr_id128 other = {6, (uint64_t)at};
            const bool is_known = now - at < RING_SLOTS;
            assert_int_equal(hr_executed_ask(&executed, noted, at, 0), is_known ? HR_EXECUTED : HR_MAYBE_EXECUTED);
            assert_int_equal(hr_executed_ask(&executed, other, at, 0), is_known ? HR_NOT_EXECUTED : HR_MAYBE_EXECUTED);
        }
    }
}

static void an_abort_after_the_refund_is_marked_if_a_charge_may_be_late(void **state)
{
    (void)state;
    static struct fixture fixture;
    const struct hr_counter counter = open_quota(&fixture);
    const struct hr_counters part = {&counter, 1};
    struct hr_taken taken;
    uint32_t count;
    assert_int_equal(hr_limiter_take_part(fixture.limiter, &(struct hr_request){.cost = 40}, part, fixture.now,
                                          &fixture.decision, &taken, &count),
                     HR_OK);
    assert_int_equal(hr_limiter_adjust_part(fixture.limiter, &(struct hr_request){.cost = 80},
                                            (struct hr_adjustment){.kind = HR_ADJUST_REFUND}, part, fixture.now),
                     HR_OK);
    (void)hr_limiter_give_back(fixture.limiter, &taken, fixture.now);
    struct hr_estimates *estimates = hr_limiter_estimates(fixture.limiter);
    assert_false(estimates->has_new);
    hr_estimates_set_unsettled(estimates, true, fixture.now.steady);
    assert_int_equal(new_mark(estimates), HR_ACCURACY_BRIEF);
    fixture_close(&fixture);
}

static void an_abort_across_a_change_of_the_quota_is_exact_or_marked(void **state)
{
    (void)state;
    static struct fixture fixture;
    for (int has_other_calendar = 0; has_other_calendar < 2; has_other_calendar++) {
        const struct hr_counter counter = open_quota(&fixture);
        const struct fixture_limit changed = {
            .name = "all", .rule = quota(200, has_other_calendar ? HR_MONTH : HR_DAY, NULL), .keep_previous = true};
        struct hr_taken taken;
        uint32_t count;
        assert_int_equal(hr_limiter_take_part(fixture.limiter, &(struct hr_request){.cost = 40},
                                              (struct hr_counters){&counter, 1}, fixture.now, &fixture.decision, &taken,
                                              &count),
                         HR_OK);
        fixture_load(&fixture, &changed, 1);
        (void)hr_limiter_give_back(fixture.limiter, &taken, fixture.now);
        assert_int_equal(new_mark(hr_limiter_estimates(fixture.limiter)) != HR_ACCURACY_EXACT, has_other_calendar);
        if (!has_other_calendar) {
            assert_usage(&fixture, "user=ann", 50, 0);
        }
        fixture_close(&fixture);
    }
}

static void a_late_refund_takes_nothing_from_the_count_after_a_reset(void **state)
{
    (void)state;
    static struct fixture fixture;
    const struct hr_journal_change change = {open_quota(&fixture), 7, 0, true};
    void *memory;
    struct hr_journal *journal = new_charges(&fixture, &memory);
    assert_true(hr_journal_add(journal, &change, fixture.now));
    fixture_pass(&fixture, SECONDS(1));
    assert_int_equal(hr_limiter_adjust_part(fixture.limiter, &(struct hr_request){.cost = 1},
                                            (struct hr_adjustment){.kind = HR_ADJUST_RESET},
                                            (struct hr_counters){&change.counter, 1}, fixture.now),
                     HR_OK);
    assert_true(fixture_take(&fixture, "user=ann", 20));
    owner = HR_PLACE_HERE;
    run(journal, &fixture);
    assert_usage(&fixture, "user=ann", 20, 0);
    assert_int_equal(hr_journal_counts(journal).entries, 0);
    free(memory);
    fixture_close(&fixture);
}

/* A rate of 10 a minute at its owner, and the journal of a node that reaches it late. */
struct rate {
    struct fixture fixture;
    struct hr_counter counter;
    struct hr_journal *journal;
    void *memory;
};

static const enum hr_algorithm rate_algorithms[] = {HR_TOKEN_BUCKET, HR_GCRA, HR_FIXED_WINDOW, HR_SLIDING_WINDOW,
                                                    HR_SLIDING_LOG};

static struct rate *open_rate(enum hr_algorithm algorithm)
{
    static struct rate rate;
    static struct hr_touches touches;
    struct fixture_limit limit = {.name = "all", .rule = any_rule(algorithm, 10)};
    limit.rule.rate = 10;
    limit.rule.period_ns = SECONDS(60);
    fixture_open_ample(&rate.fixture);
    fixture_load(&rate.fixture, &limit, 1);
    fixture_pass(&rate.fixture, SECONDS(60) - rate.fixture.now.steady % SECONDS(60));
    assert_int_equal(hr_limiter_touches(rate.fixture.limiter, &(struct hr_request){.cost = 1}, &touches), HR_OK);
    rate.counter = hr_touch_counter(&touches.at[0]);
    rate.journal = new_charges(&rate.fixture, &rate.memory);
    return &rate;
}

static void accept_change(struct rate *rate, uint64_t units, bool is_refund)
{
    const struct hr_journal_change change = {rate->counter, units, 0, is_refund};
    assert_true(hr_journal_add(rate->journal, &change, rate->fixture.now));
}

static void reset_rate(struct rate *rate)
{
    fixture_pass(&rate->fixture, HR_NS_PER_MS);
    const enum hr_err err = hr_limiter_adjust_part(rate->fixture.limiter, &(struct hr_request){.cost = 1},
                                                   (struct hr_adjustment){.kind = HR_ADJUST_RESET},
                                                   (struct hr_counters){&rate->counter, 1}, rate->fixture.now);
    assert_true(err == HR_OK || err == HR_E_NOT_FOUND);
    fixture_pass(&rate->fixture, HR_NS_PER_MS);
}

/* Delivers 3 units that another node accepted at that time. */
static void receive_change(struct rate *rate, bool is_refund, hr_ns accepted_at, hr_ns transit_ns)
{
    const hr_ns age_ns = rate->fixture.now.steady - accepted_at;
    const struct hr_journal_item item = {.verb = is_refund ? HR_JOURNAL_REFUND : HR_JOURNAL_CHARGE,
                                         .counter = rate->counter,
                                         .ticket = {2, 1 + is_refund},
                                         .units = 3,
                                         .age_ns = age_ns,
                                         .has_stamp = true,
                                         .stamp_ns = age_ns};
    uint8_t message[256];
    struct hr_le_writer out = hr_le_writer_of(message, sizeof(message));
    hr_wire_begin_calls(&out, (struct hr_wire_age){.stamp = rate->fixture.now.steady});
    hr_wire_put_journal_item(&out, &item);
    fixture_pass(&rate->fixture, transit_ns);
    owner = HR_PLACE_HERE;
    hr_journal_receive(rate->journal, 2, (struct hr_span){(const char *)message, out.used}, rate->fixture.now);
}

static void close_rate(struct rate *rate, uint64_t remaining)
{
    owner = HR_PLACE_HERE;
    run(rate->journal, &rate->fixture);
    assert_int_equal(hr_journal_counts(rate->journal).entries, 0);
    assert_int_equal(fixture_remaining(&rate->fixture, "user=ann", "all"), remaining);
    free(rate->memory);
    fixture_close(&rate->fixture);
}

static void a_reset_of_a_rate_erases_the_undo_of_an_earlier_admission(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof(rate_algorithms) / sizeof(*rate_algorithms); i++) {
        struct rate *rate = open_rate(rate_algorithms[i]);
        const struct hr_doubt doubt = {
            .ticket = {5, 1}, .member = 1, .since = rate->fixture.now.steady, .remedy = HR_REMEDY_UNDO};
        assert_true(fixture_take(&rate->fixture, "user=ann", 3));
        hr_executed_note(hr_journal_executed(rate->journal), doubt.ticket, HR_EXECUTED, doubt.since);
        assert_true(hr_journal_add_doubt(rate->journal, &(struct hr_journal_change){rate->counter, 3, 0, false}, &doubt,
                                         rate->fixture.now));
        reset_rate(rate);
        assert_true(fixture_take(&rate->fixture, "user=ann", 5));
        close_rate(rate, 5);
    }
}

/* Either arrives first, and before or after the reset. Only one is slow, so their ages disagree. */
static void a_reset_of_a_rate_erases_a_charge_and_its_refund_in_any_order(void **state)
{
    (void)state;
    for (size_t i = 0; i < 8 * sizeof(rate_algorithms) / sizeof(*rate_algorithms); i++) {
        const bool is_refund_first = (i & 1) != 0, is_first_early = (i & 2) != 0;
        const hr_ns charge_transit_ns = (i & 4) != 0 ? 400 * HR_NS_PER_MS : 0;
        struct rate *rate = open_rate(rate_algorithms[i / 8]);
        const hr_ns accepted_at = rate->fixture.now.steady;
        if (is_first_early) {
            receive_change(rate, is_refund_first, accepted_at, is_refund_first ? 0 : charge_transit_ns);
        }
        reset_rate(rate);
        assert_true(fixture_take(&rate->fixture, "user=ann", 5));
        if (!is_first_early) {
            receive_change(rate, is_refund_first, accepted_at, is_refund_first ? 0 : charge_transit_ns);
            assert_int_equal(fixture_remaining(&rate->fixture, "user=ann", "all"), 5);
        }
        receive_change(rate, !is_refund_first, accepted_at, is_refund_first ? charge_transit_ns : 0);
        close_rate(rate, 5);
    }
}

static void changes_of_a_rate_count_after_its_reset(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof(rate_algorithms) / sizeof(*rate_algorithms); i++) {
        struct rate *rate = open_rate(rate_algorithms[i]);
        reset_rate(rate);
        const hr_ns accepted_at = rate->fixture.now.steady;
        assert_true(fixture_take(&rate->fixture, "user=ann", 5));
        receive_change(rate, false, accepted_at, 0);
        assert_int_equal(fixture_remaining(&rate->fixture, "user=ann", "all"), 2);
        receive_change(rate, true, accepted_at, 400 * HR_NS_PER_MS); /* it may be older than the reset */
        accept_change(rate, 1, false);
        close_rate(rate, 4);
    }
}

/* A token takes 6 s, so the charge has drained up to a time after the reset. */
static void charges_of_a_rate_that_were_added_up_are_erased_with_the_first(void **state)
{
    (void)state;
    struct rate *rate = open_rate(HR_TOKEN_BUCKET);
    accept_change(rate, 3, false);
    accept_change(rate, 3, true);
    reset_rate(rate);
    fixture_pass(&rate->fixture, SECONDS(7));
    accept_change(rate, 1, false);
    assert_true(fixture_take(&rate->fixture, "user=ann", 5));
    close_rate(rate, 5);
}

static void a_charge_that_has_drained_does_not_date_the_next(void **state)
{
    (void)state;
    struct rate *rate = open_rate(HR_TOKEN_BUCKET);
    accept_change(rate, 1, false);
    reset_rate(rate);
    fixture_pass(&rate->fixture, SECONDS(7));
    accept_change(rate, 4, false);
    close_rate(rate, 6);
}

/* A quota of which 50 are spent, in a region where a node is away. */
struct race {
    struct fixture fixture;
    struct hr_counter counter;
    struct hr_journal *journal;
    struct hr_estimates *estimates;
    struct hr_marks marks;
    void *memory, *marks_memory;
};

static int open_race(void **state)
{
    static struct race race;
    race.counter = open_quota(&race.fixture);
    race.journal = new_charges(&race.fixture, &race.memory);
    race.marks_memory = open_marks(&race.marks);
    race.estimates = hr_limiter_estimates(race.fixture.limiter);
    race.estimates->marks = &race.marks;
    race.estimates->is_unsettled = true;
    *state = &race;
    return 0;
}

static int close_race(void **state)
{
    struct race *race = *state;
    free(race->memory);
    free(race->marks_memory);
    fixture_close(&race->fixture);
    return 0;
}

/* The member table is empty, as after a restart. */
static void a_doubt_about_an_unknown_node_ends_with_a_mark(void **state)
{
    struct race *race = *state;
    const struct hr_journal_change change = {race->counter, 7, 0, false};
    const struct hr_doubt doubt = {{5, 5}, SILENT, race->fixture.now.steady, HR_REMEDY_UNDO};
    owner = HR_PLACE_HERE;
    assert_true(hr_journal_add_doubt(race->journal, &change, &doubt, race->fixture.now));
    fixture_pass(&race->fixture, SECONDS(30));
    run(race->journal, &race->fixture);
    assert_int_equal(hr_journal_counts(race->journal).entries, 0);
    assert_usage(&race->fixture, "user=ann", 50, 0);
    assert_int_equal(new_mark(race->estimates), HR_ACCURACY_BRIEF);
}

static void commit_after(struct race *race, hr_ns span_ns)
{
    fixture_pass(&race->fixture, span_ns);
    race->estimates->wall = race->fixture.now.wall;
    hr_estimates_commit(race->estimates);
}

static void accept_charge(struct race *race, uint64_t units)
{
    const struct hr_journal_change change = {race->counter, units, 0, false};
    assert_true(hr_journal_add(race->journal, &change, race->fixture.now));
}

static enum hr_err reset_quota(struct race *race)
{
    return hr_limiter_adjust_part(race->fixture.limiter, &(struct hr_request){.cost = 1},
                                  (struct hr_adjustment){.kind = HR_ADJUST_RESET},
                                  (struct hr_counters){&race->counter, 1}, race->fixture.now);
}

/* Each of these counters was reset while a node was away, so it is `brief` afterwards. */
static void deliver(struct race *race, uint64_t used)
{
    owner = HR_PLACE_HERE;
    for (int i = 0; i < 20; i++) {
        commit_after(race, SECONDS(1) / 40);
        (void)hr_journal_tick(race->journal, race->fixture.now);
    }
    assert_int_equal(hr_journal_counts(race->journal).entries, 0);
    assert_int_equal(fixture_remaining(&race->fixture, "user=ann", "all"), 100 - used);
    race->estimates->is_unsettled = false;
    assert_int_equal(accuracy_since(race->estimates, race->counter.id, 0), HR_ACCURACY_BRIEF);
}

static void a_reset_keeps_later_charges(void **state)
{
    struct race *race = *state;
    accept_charge(race, 7);
    commit_after(race, SECONDS(3));
    assert_int_equal(reset_quota(race), HR_OK);
    commit_after(race, HR_NS_PER_MS);
    accept_charge(race, 4);
    deliver(race, 11); /* they were added up, and have the time of the last */
}

static void a_charge_between_two_resets_is_erased_by_the_second(void **state)
{
    struct race *race = *state;
    assert_int_equal(reset_quota(race), HR_OK);
    commit_after(race, HR_NS_PER_MS);
    accept_charge(race, 7);
    commit_after(race, SECONDS(3));
    assert_int_equal(reset_quota(race), HR_E_NOT_FOUND);
    deliver(race, 0);
}

/* The journal is stored now. Its machine takes 10 s to reboot, and its clock says that it took `down_ns`. */
static void reboot(struct race *race, hr_ns down_ns, bool has_reset_meanwhile)
{
    static uint8_t bytes[4096];
    struct hr_store_batch batch;
    struct hr_batch_op op;
    hr_batch_init(&batch, bytes, sizeof(bytes));
    hr_journal_save(race->journal, 0, &batch, race->fixture.now.steady);
    commit_after(race, SECONDS(4));
    assert_true(!has_reset_meanwhile || reset_quota(race) == HR_OK);
    for (int i = 0; i < 3; i++) {
        commit_after(race, SECONDS(2));
        hr_estimates_set_unsettled(race->estimates, true, race->fixture.now.steady);
    }
    free(race->memory);
    race->journal = new_charges(&race->fixture, &race->memory);
    race->journal->serial = 100;
    for (size_t offset = 0; hr_batch_next(&batch, &offset, &op);) {
        const struct hr_span payload = {op.value.at + HR_RECORD_HEAD_BYTES, op.value.bytes - HR_RECORD_HEAD_BYTES};
        struct hr_journal_head head;
        assert_int_equal(hr_journal_read_head(&(struct hr_record){HR_RECORD_JOURNAL, op.key, payload}, &head), HR_OK);
        assert_int_equal(hr_journal_restore(race->journal, &head, down_ns, race->fixture.now), HR_OK);
    }
}

static void accept_stored_charge(struct race *race, uint64_t units)
{
    race->journal->config.saves = true;
    commit_after(race, 0);
    accept_charge(race, units);
}

static void a_reset_during_a_reboot_erases_the_stored_charge(void **state)
{
    accept_stored_charge(*state, 7);
    reboot(*state, SECONDS(10), true);
    deliver(*state, 0);
}

static void a_slow_clock_after_a_reboot_does_not_hide_a_reset(void **state)
{
    accept_stored_charge(*state, 7);
    reboot(*state, 0, true);
    deliver(*state, 7);
}

static void a_charge_that_a_fast_clock_dates_before_a_reset_is_marked(void **state)
{
    struct race *race = *state;
    race->journal->config.saves = true;
    race->estimates->wall = race->fixture.now.wall;
    assert_int_equal(reset_quota(race), HR_OK);
    accept_charge(race, 7);
    reboot(race, SECONDS(60), false);
    deliver(race, 0);
}

/* The jump is longer than the steady clock has run. */
static void a_later_time_after_a_restart_does_not_hide_a_reset(void **state)
{
    struct race *race = *state;
    race->fixture.now.steady = race->fixture.limiter->now.steady = SECONDS(5);
    accept_stored_charge(race, 7);
    reboot(race, SECONDS(10), true);
    race->fixture.now.wall.ns += SECONDS(60);
    deliver(race, 0);
}

static void an_earlier_time_after_a_restart_erases_no_later_charge(void **state)
{
    struct race *race = *state;
    race->journal->config.saves = true;
    race->estimates->wall = race->fixture.now.wall;
    assert_int_equal(reset_quota(race), HR_OK);
    accept_charge(race, 7);
    reboot(race, SECONDS(10), false);
    race->fixture.now.wall.ns -= SECONDS(60);
    deliver(race, 7);
}

static void a_stalled_first_worker_erases_no_later_charge(void **state)
{
    struct race *race = *state;
    assert_int_equal(reset_quota(race), HR_OK);
    accept_charge(race, 7);
    commit_after(race, HR_NS_PER_MS);
    fixture_pass(&race->fixture, SECONDS(5));
    owner = HR_PLACE_HERE;
    run(race->journal, &race->fixture);
    deliver(race, 7);
}

static void a_reset_leaves_the_late_charge_of_the_day_before(void **state)
{
    struct race *race = *state;
    commit_after(race, SECONDS(6395));
    accept_charge(race, 7);
    commit_after(race, SECONDS(10));
    assert_int_equal(reset_quota(race), HR_E_NOT_FOUND);
    deliver(race, 0);
    assert_usage(&race->fixture, "user=ann", 0, 57);
}

static void charges_that_expire_unanswered_do_not_fill_the_journal(void **state)
{
    (void)state;
    static struct fixture fixture;
    static struct hr_touches touches;
    const struct fixture_limit limit = {
        .name = "all", .rule = {.algorithm = HR_TOKEN_BUCKET, .capacity = 100, .rate = 1, .period_ns = SECONDS(1)}};
    fixture_open_ample(&fixture);
    fixture_load(&fixture, &limit, 1);
    assert_int_equal(hr_limiter_touches(fixture.limiter, &(struct hr_request){.cost = 1}, &touches), HR_OK);
    void *memory;
    struct hr_journal *journal = new_charges(&fixture, &memory);
    const struct hr_journal_change change = {hr_touch_counter(&touches.at[0]), 1, 0, false};
    owner = HR_PLACE_AT;
    for (int i = 0; i < 20; i++) {
        assert_true(hr_journal_add(journal, &change, fixture.now));
        run(journal, &fixture);
        run(journal, &fixture);
    }
    free(memory);
    fixture_close(&fixture);
}

/* The owner has booked the charge, and its acknowledgement was lost. */
static void a_charge_that_expires_unacknowledged_leaves_no_receipt(void **state)
{
    (void)state;
    static struct fixture fixture;
    static struct hr_touches touches;
    const struct fixture_limit limit = {
        .name = "all", .rule = {.algorithm = HR_TOKEN_BUCKET, .capacity = 100, .rate = 1, .period_ns = SECONDS(1)}};
    fixture_open_ample(&fixture);
    fixture_load(&fixture, &limit, 1);
    assert_int_equal(hr_limiter_touches(fixture.limiter, &(struct hr_request){.cost = 1}, &touches), HR_OK);
    void *memory;
    struct hr_journal *journal = new_charges(&fixture, &memory);
    const struct hr_journal_entry charge = {.kind = HR_ENTRY_CHARGE,
                                            .key = hr_journal_new_ticket(journal),
                                            .counter = hr_touch_counter(&touches.at[0]),
                                            .charge = {.units = 1, .since = fixture.now.steady},
                                            .sent_to = 1};
    (void)hr_journal_add_entry(journal, &charge, fixture.now.steady);
    assert_int_equal(hr_limiter_book_charge(fixture.limiter, charge.counter, charge.key, charge.charge, fixture.now),
                     HR_OK);
    fixture_pass(&fixture, SECONDS(2));
    owner = HR_PLACE_HERE;
    run(journal, &fixture);
    fixture_sweep(&fixture);
    assert_int_equal(fixture_counters(&fixture), 0);
    assert_int_equal(hr_journal_counts(journal).entries, 0);
    free(memory);
    fixture_close(&fixture);
}

/* The units are of the last half second of a day. */
static void an_undo_at_midnight_is_marked(void **state)
{
    (void)state;
    static struct fixture fixture;
    const struct hr_journal_change change = {open_quota(&fixture), 7, 0, false};
    void *memory;
    struct hr_journal *journal = new_charges(&fixture, &memory);
    fixture_pass(&fixture, SECONDS(6400) - SECONDS(1) / 2);
    const struct hr_doubt doubt = {{5, 5}, 1, fixture.now.steady, HR_REMEDY_UNDO};
    hr_executed_note(hr_journal_executed(journal), doubt.ticket, HR_EXECUTED, fixture.now.steady);
    assert_true(hr_journal_add_doubt(journal, &change, &doubt, fixture.now));
    fixture_pass(&fixture, SECONDS(2));
    owner = HR_PLACE_HERE;
    run(journal, &fixture);
    assert_usage(&fixture, "user=ann", 0, 43);
    assert_int_equal(new_mark(hr_limiter_estimates(fixture.limiter)), HR_ACCURACY_BRIEF);
    assert_true(hr_limiter_estimates(fixture.limiter)->has_closed_change);
    free(memory);
    fixture_close(&fixture);
}

/* A batch that fails with HR_E_IO may be on the disk. The next start would book what is left there again. */
static void a_record_of_a_failed_batch_is_deleted(void **state)
{
    (void)state;
    static struct fixture fixture;
    const struct hr_journal_change change = {open_quota(&fixture), 7, 0, false};
    void *memory;
    struct hr_journal *journal = new_charges(&fixture, &memory);
    journal->config.saves = true;
    owner = HR_PLACE_HERE;
    assert_true(hr_journal_add(journal, &change, fixture.now));
    assert_int_equal(save(journal, false, fixture.now.steady), 1);
    for (int s = 0; s < 5; s++) {
        run(journal, &fixture);
    }
    assert_usage(&fixture, "user=ann", 57, 0);
    assert_int_equal(save(journal, false, fixture.now.steady), 1);
    run(journal, &fixture);
    assert_int_equal(save(journal, true, fixture.now.steady), 1);
    run(journal, &fixture);
    assert_int_equal(hr_journal_counts(journal).entries, 0);
    free(memory);
    fixture_close(&fixture);
}

/* --- records as 0.2.0 writes them --- */

/* After kind and flags: the key, a counter to be filled in, and 7 units that are 3 s old. */
#define OLD_ENTRY                                                                                      \
    "090000000000000001000000000000001111111111111111222222222222222233333333333333330007000000000000" \
    "00005ed0b200000000db4c000000000000005ed0b200000000"

static enum hr_err restore_old(struct hr_journal *journal, struct hr_counter counter, const char *hex, size_t cut,
                               uint64_t number, struct hr_now now)
{
    uint8_t bytes[256];
    const struct hr_span body = hex_bytes(hex, bytes, sizeof(bytes));
    struct hr_le_writer out = hr_le_writer_of(bytes + 18, 24);
    hr_le_write_id(&out, counter.id);
    hr_le_write_u64(&out, counter.name);
    const struct hr_journal_head head = {
        .type = HR_JOURNAL_ENTRY, .number = number, .body = {body.at, body.bytes - cut}};
    return hr_journal_restore(journal, &head, 0, now);
}

static const struct {
    const char *hex;
    uint64_t used;
    enum hr_accuracy accuracy;
} old_entries[] = {
    /* An account, with the version of a reset and a time */
    {"0119" OLD_ENTRY "0000000000000000009435770000000044444444444444440068e5cf8b010000", 57, HR_ACCURACY_EXACT},
    /* A charge that was sent to this worker */
    {"0209" OLD_ENTRY "010000000000000000943577000000000000000000000000", 57, HR_ACCURACY_EXACT},
    /* A dated undo */
    {"035f" OLD_ENTRY "0000000000000000009435770000000000000000000000000068e5cf8b010000", 43, HR_ACCURACY_EXACT},
    /* A charge that is booked */
    {"0419" OLD_ENTRY "0100000000000000009435770000000000000000000000000068e5cf8b010000", 50, HR_ACCURACY_EXACT},
    /* A doubt about a call, which was executed */
    {"0519" OLD_ENTRY "0100000000000000009435770000000000000000000000000068e5cf8b01000005000000000000000500000000000000"
     "00286bee00000000000001",
     43, HR_ACCURACY_EXACT},
    /* The same with a remedy that only 0.2.0 has */
    {"0519" OLD_ENTRY "0100000000000000009435770000000000000000000000000068e5cf8b01000005000000000000000500000000000000"
     "00286bee00000000000004",
     50, HR_ACCURACY_BRIEF},
    /* A doubt about an id, which holds back its charge */
    {"0519" OLD_ENTRY "0000000000000000009435770000000000000000000000000068e5cf8b01000005000000000000000500000000000000"
     "00286bee00000000e80300",
     57, HR_ACCURACY_BRIEF},
    /* A dated doubt about an id, with workers still to ask */
    {"059d" OLD_ENTRY "0000000000000000009435770000000000000000000000000068e5cf8b01000005000000000000000500000000000000"
     "00286bee00000000e80301000100000000000000030000000000000600000000000000",
     50, HR_ACCURACY_BRIEF},
};

static void every_entry_of_the_last_release_takes_effect_and_is_deleted(void **state)
{
    (void)state;
    static struct fixture fixture;
    for (size_t i = 0; i < COUNT(old_entries); i++) {
        const struct hr_counter counter = open_quota(&fixture);
        void *memory;
        struct hr_journal *journal = new_charges(&fixture, &memory);
        journal->config.saves = true;
        journal->serial = 100;
        hr_executed_note(hr_journal_executed(journal), (struct hr_id128){5, 5}, HR_EXECUTED, fixture.now.steady);
        for (size_t cut = 1; cut <= strlen(old_entries[i].hex) / 2; cut++) {
            assert_int_equal(restore_old(journal, counter, old_entries[i].hex, cut, 1, fixture.now), HR_E_CORRUPT);
        }
        assert_int_equal(restore_old(journal, counter, old_entries[i].hex, 0, 1, fixture.now), HR_OK);
        owner = HR_PLACE_HERE;
        for (int round = 0; round < 6; round++) {
            run(journal, &fixture);
            (void)save(journal, true, fixture.now.steady);
        }
        assert_usage(&fixture, "user=ann", old_entries[i].used, 0);
        assert_int_equal(new_mark(hr_limiter_estimates(fixture.limiter)), old_entries[i].accuracy);
        assert_int_equal(hr_journal_counts(journal).entries, 0);
        free(memory);
        fixture_close(&fixture);
    }
}

/* 0.2.0 had a table of its own for them, which is larger than the journal. */
static void restored_doubts_about_ids_leave_room_for_charges(void **state)
{
    (void)state;
    static struct fixture fixture;
    const struct hr_counter counter = open_quota(&fixture);
    void *memory;
    struct hr_journal *journal = new_charges(&fixture, &memory);
    for (uint64_t number = 1; number <= 20; number++) {
        const char *hex = old_entries[number < 20 ? COUNT(old_entries) - 1 : 0].hex;
        assert_int_equal(restore_old(journal, counter, hex, 0, number, fixture.now), HR_OK);
    }
    owner = HR_PLACE_HERE;
    run(journal, &fixture);
    assert_usage(&fixture, "user=ann", 57, 0);
    assert_int_equal(new_mark(hr_limiter_estimates(fixture.limiter)), HR_ACCURACY_BRIEF);
    assert_int_equal(hr_journal_counts(journal).dropped, 0);
    free(memory);
    fixture_close(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_doubt_about_the_own_worker_is_answered_without_a_message),
        cmocka_unit_test(an_outage_over_midnight_is_charged_to_both_days),
        cmocka_unit_test(a_slow_message_does_not_prolong_an_adopted_lease),
        cmocka_unit_test(a_slow_message_does_not_prolong_a_late_charge),
        cmocka_unit_test(a_charge_that_waited_for_its_verdict_keeps_its_age),
        cmocka_unit_test(a_doubt_about_a_rate_waits_for_a_silent_node),
        cmocka_unit_test(a_doubted_change_counts_once_or_is_marked),
        cmocka_unit_test(a_node_of_the_last_release_gets_no_verdict_on_an_id),
        cmocka_unit_test(a_node_of_the_last_release_is_not_told_to_undo_an_admission),
        cmocka_unit_test(a_call_that_was_passed_on_is_charged_and_marked),
        cmocka_unit_test(a_hanging_store_does_not_fill_the_journal),
        cmocka_unit_test(a_failing_store_keeps_only_those_ended_entries_that_it_has),
        cmocka_unit_test(a_record_of_a_failed_batch_is_deleted),
        cmocka_unit_test(restored_units_wait_for_the_store),
        cmocka_unit_test(an_undo_gives_back_no_drained_units),
        cmocka_unit_test(the_undo_of_a_rate_does_not_overtake_its_charge),
        cmocka_unit_test(an_undo_drains_while_it_waits),
        cmocka_unit_test(an_undo_drains_until_it_is_booked),
        cmocka_unit_test(an_abort_across_a_change_of_the_quota_is_exact_or_marked),
        cmocka_unit_test(an_undo_at_midnight_is_marked),
        cmocka_unit_test(a_late_refund_takes_nothing_from_the_count_after_a_reset),
        cmocka_unit_test(a_reset_of_a_rate_erases_the_undo_of_an_earlier_admission),
        cmocka_unit_test(a_reset_of_a_rate_erases_a_charge_and_its_refund_in_any_order),
        cmocka_unit_test(changes_of_a_rate_count_after_its_reset),
        cmocka_unit_test(charges_of_a_rate_that_were_added_up_are_erased_with_the_first),
        cmocka_unit_test(a_charge_that_has_drained_does_not_date_the_next),
        cmocka_unit_test_setup_teardown(a_reset_keeps_later_charges, open_race, close_race),
        cmocka_unit_test_setup_teardown(a_charge_between_two_resets_is_erased_by_the_second, open_race, close_race),
        cmocka_unit_test_setup_teardown(a_reset_during_a_reboot_erases_the_stored_charge, open_race, close_race),
        cmocka_unit_test_setup_teardown(a_slow_clock_after_a_reboot_does_not_hide_a_reset, open_race, close_race),
        cmocka_unit_test_setup_teardown(a_charge_that_a_fast_clock_dates_before_a_reset_is_marked, open_race,
                                        close_race),
        cmocka_unit_test_setup_teardown(a_later_time_after_a_restart_does_not_hide_a_reset, open_race, close_race),
        cmocka_unit_test_setup_teardown(an_earlier_time_after_a_restart_erases_no_later_charge, open_race, close_race),
        cmocka_unit_test_setup_teardown(a_stalled_first_worker_erases_no_later_charge, open_race, close_race),
        cmocka_unit_test_setup_teardown(a_reset_leaves_the_late_charge_of_the_day_before, open_race, close_race),
        cmocka_unit_test(charges_that_expire_unanswered_do_not_fill_the_journal),
        cmocka_unit_test(a_charge_that_expires_unacknowledged_leaves_no_receipt),
        cmocka_unit_test(doubts_leave_half_of_the_journal_to_charges),
        cmocka_unit_test(exactly_the_newest_tickets_are_known),
        cmocka_unit_test_setup_teardown(a_doubt_about_an_unknown_node_ends_with_a_mark, open_race, close_race),
        cmocka_unit_test(an_abort_after_the_refund_is_marked_if_a_charge_may_be_late),
        cmocka_unit_test(every_entry_of_the_last_release_takes_effect_and_is_deleted),
        cmocka_unit_test(restored_doubts_about_ids_leave_room_for_charges),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
