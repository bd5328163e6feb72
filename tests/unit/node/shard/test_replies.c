/* Replies: against a naive model in random runs, with bytes that tell whose they are; and the edges of room and time.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/rng.h"
#include "node/shard/replies.h"

#define IDS 40
#define SPARE_COUNT 2
#define START (HR_NS_PER_S * 1000)

struct opened {
    struct hr_replies replies;
    void *memory;
};

static void open_replies(struct opened *opened, uint32_t count_max, uint64_t bytes_max)
{
    struct hr_replies_sizes sizes = {count_max, bytes_max, SPARE_COUNT};
    struct hr_bump measure = {.at = NULL};
    hr_replies_init(&opened->replies, &sizes, &measure);
    opened->memory = calloc(1, measure.taken);
    assert_non_null(opened->memory);
    struct hr_bump bump = {.at = opened->memory};
    hr_replies_init(&opened->replies, &sizes, &bump);
    assert_int_equal(bump.taken, measure.taken);
}

static struct hr_id128 id_of(uint64_t number)
{
    return (struct hr_id128){number, number % 3 == 0 ? 5 : number};
}

struct model_id {
    enum hr_reply_state state; /* HR_REPLY_NEW: nothing is known of it */
    uint32_t bytes, salt;
    hr_ns expires_at;
    uint64_t order; /* in which the answers were stored */
};

struct model {
    struct model_id ids[IDS];
    uint32_t count_max;
    uint64_t bytes_max;
    hr_ns now;
    uint64_t finished, evicted;
};

static void fill(char *answer, uint32_t bytes, uint32_t salt)
{
    for (uint32_t i = 0; i < bytes; i++) {
        answer[i] = (char)(salt * 31 + i * 7);
    }
}

static void expect_answer(const struct hr_span *reply, uint32_t bytes, uint32_t salt)
{
    static char expected[HR_REPLY_BYTES_MAX];
    fill(expected, bytes, salt);
    assert_int_equal(reply->bytes, bytes);
    assert_memory_equal(reply->at, expected, reply->bytes);
}

static void model_expire(struct model *model)
{
    for (size_t i = 0; i < IDS; i++) {
        if (model->ids[i].state == HR_REPLY_KNOWN && model->ids[i].expires_at <= model->now) {
            model->ids[i].state = HR_REPLY_NEW;
        }
    }
}

struct sums {
    uint64_t pending, known, bytes;
};

static struct sums sums_of(const struct model *model)
{
    struct sums sums = {0};
    for (size_t i = 0; i < IDS; i++) {
        sums.pending += model->ids[i].state == HR_REPLY_PENDING;
        sums.known += model->ids[i].state == HR_REPLY_KNOWN;
        sums.bytes += model->ids[i].state == HR_REPLY_KNOWN ? model->ids[i].bytes : 0;
    }
    return sums;
}

static void model_evict(struct model *model)
{
    size_t oldest = 0;
    for (size_t i = 1; i < IDS; i++) {
        bool is_older = model->ids[oldest].state != HR_REPLY_KNOWN || model->ids[i].order < model->ids[oldest].order;
        if (model->ids[i].state == HR_REPLY_KNOWN && is_older) {
            oldest = i;
        }
    }
    model->ids[oldest].state = HR_REPLY_NEW;
    model->evicted++;
}

static void begin_both(struct opened *opened, struct model *model, uint64_t number)
{
    struct model_id *expected = &model->ids[number];
    enum hr_reply_state state = HR_REPLY_NEW;
    struct hr_span reply;
    const struct sums sums = sums_of(model);
    enum hr_err err = hr_replies_begin(&opened->replies, id_of(number), model->now, &state, &reply);
    if (expected->state == HR_REPLY_NEW && sums.pending + sums.known == model->count_max + SPARE_COUNT) {
        if (sums.known == 0) {
            assert_int_equal(err, HR_E_FULL);
            return;
        }
        model_evict(model);
    }
    assert_int_equal(err, HR_OK);
    assert_int_equal(state, expected->state);
    if (state == HR_REPLY_KNOWN) {
        expect_answer(&reply, expected->bytes, expected->salt);
    } else if (state == HR_REPLY_NEW) {
        expected->state = HR_REPLY_PENDING;
    }
}

static void finish_both(struct opened *opened, struct model *model, uint64_t number, struct hr_rng *rng)
{
    static char answer[HR_REPLY_BYTES_MAX];
    struct model_id *expected = &model->ids[number];
    if (expected->state != HR_REPLY_PENDING) {
        return;
    }
    if (hr_rng_chance(rng, 1, 6)) {
        hr_replies_abandon(&opened->replies, id_of(number));
        expected->state = HR_REPLY_NEW;
        return;
    }
    uint32_t bytes = (uint32_t)hr_rng_below(rng, (hr_rng_chance(rng, 1, 4) ? HR_REPLY_BYTES_MAX : 600) + 1);
    uint16_t ttl_ms = (uint16_t)(1000 * (1 + hr_rng_below(rng, 60)));
    while (sums_of(model).known == model->count_max || sums_of(model).bytes + bytes > model->bytes_max) {
        model_evict(model);
    }
    *expected = (struct model_id){HR_REPLY_KNOWN, bytes, (uint32_t)hr_rng_next(rng), model->now + ttl_ms * HR_NS_PER_MS,
                                  model->finished++};
    fill(answer, bytes, expected->salt);
    hr_replies_finish(&opened->replies, id_of(number), ttl_ms, (struct hr_span){answer, bytes}, model->now);
}

static void expect_sums(const struct hr_replies *replies, struct model *model)
{
    model_expire(model);
    const struct sums sums = sums_of(model);
    assert_int_equal(replies->pending_count, sums.pending);
    assert_int_equal(replies->known_count, sums.known);
    assert_int_equal(replies->known_bytes, sums.bytes);
    assert_int_equal(replies->evicted_count, model->evicted);
}

static void run_against_model(uint64_t seed)
{
    struct hr_rng rng = {seed};
    struct opened opened;
    struct model model = {.now = START};
    model.count_max = (uint32_t)(1 + hr_rng_below(&rng, IDS + 5));
    model.bytes_max = HR_REPLY_BYTES_MAX + hr_rng_below(&rng, 3 * HR_REPLY_BYTES_MAX);
    open_replies(&opened, model.count_max, model.bytes_max);
    for (int step = 0; step < 2000; step++) {
        uint64_t number = hr_rng_below(&rng, IDS);
        if (hr_rng_chance(&rng, 1, 2)) {
            begin_both(&opened, &model, number);
        } else {
            finish_both(&opened, &model, number, &rng);
        }
        model.now += (hr_ns)hr_rng_below(&rng, 4) * HR_NS_PER_S;
        hr_replies_expire(&opened.replies, model.now);
        expect_sums(&opened.replies, &model);
    }
    free(opened.memory);
}

static void replies_agree_with_a_naive_model(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 60; seed++) {
        print_message("seed %lu\n", (unsigned long)seed);
        run_against_model(seed);
    }
}

static enum hr_reply_state state_of(struct hr_replies *replies, uint64_t number, hr_ns now)
{
    enum hr_reply_state state = HR_REPLY_NEW;
    struct hr_span reply;
    assert_int_equal(hr_replies_begin(replies, id_of(number), now, &state, &reply), HR_OK);
    return state;
}

static void an_answer_is_known_for_sixty_seconds_from_its_end(void **state)
{
    (void)state;
    struct opened opened;
    open_replies(&opened, 2, HR_REPLY_BYTES_MAX);
    assert_int_equal(state_of(&opened.replies, 1, START), HR_REPLY_NEW);
    hr_ns finished = START + 5 * HR_REPLY_KEPT_NS;
    assert_int_equal(state_of(&opened.replies, 1, finished), HR_REPLY_PENDING);
    hr_replies_finish(&opened.replies, id_of(1), HR_ID_TTL_MS_MAX, HR_SPAN("yes"), finished);
    assert_int_equal(state_of(&opened.replies, 1, finished + HR_REPLY_KEPT_NS - 1), HR_REPLY_KNOWN);
    assert_int_equal(state_of(&opened.replies, 1, finished + HR_REPLY_KEPT_NS), HR_REPLY_NEW);
    free(opened.memory);
}

static void only_the_memory_of_the_most_ids_at_one_time_is_touched(void **state)
{
    (void)state;
    struct opened opened;
    struct hr_rng rng = {1};
    open_replies(&opened, 256000, UINT64_C(64) << 20);
    for (hr_ns i = 0; i < 100000; i++) {
        uint64_t number = hr_rng_next(&rng) / 3 * 3 + 1;
        hr_ns now = START + i * HR_NS_PER_MS;
        assert_int_equal(state_of(&opened.replies, number, now), HR_REPLY_NEW);
        hr_replies_finish(&opened.replies, id_of(number), 1000, HR_SPAN("yes"), now);
    }
    assert_in_range(opened.replies.fresh, 1000, 1021);
    assert_in_range(opened.replies.fresh_chunk, 1000, 1021);
    assert_in_range(opened.replies.bucket_count, 1000, 1021);
    free(opened.memory);
}

static void a_shorter_ttl_is_exact(void **state)
{
    (void)state;
    struct opened opened;
    open_replies(&opened, 2, HR_REPLY_BYTES_MAX);
    assert_int_equal(state_of(&opened.replies, 1, START), HR_REPLY_NEW);
    hr_replies_finish(&opened.replies, id_of(1), 7, HR_SPAN("yes"), START);
    assert_int_equal(state_of(&opened.replies, 1, START + 7 * HR_NS_PER_MS - 1), HR_REPLY_KNOWN);
    assert_int_equal(state_of(&opened.replies, 1, START + 7 * HR_NS_PER_MS), HR_REPLY_NEW);
    free(opened.memory);
}

/* One in a hundred keeps the default ttl, and must not hold on to the memory of the others. */
static void fifty_thousand_a_second_at_two_seconds_fit_the_default_pool(void **state)
{
    (void)state;
    static const char answer[400];
    struct opened opened;
    struct hr_rng rng = {1};
    open_replies(&opened, 256000, UINT64_C(64) << 20);
    for (hr_ns i = 0; i < 65 * INT64_C(50000); i++) {
        enum hr_reply_state found;
        struct hr_span reply;
        const struct hr_id128 id = {hr_rng_next(&rng), hr_rng_next(&rng)};
        hr_ns now = START + i * (HR_NS_PER_S / 50000);
        uint16_t ttl_ms = i % 100 == 0 ? HR_ID_TTL_MS_MAX : 2000;
        assert_int_equal(hr_replies_begin(&opened.replies, id, now, &found, &reply), HR_OK);
        hr_replies_finish(&opened.replies, id, ttl_ms, (struct hr_span){answer, sizeof(answer)}, now);
    }
    assert_in_range(opened.replies.known_count, 129000, 130000);
    assert_int_equal(opened.replies.evicted_count, 0);
    free(opened.memory);
}

static const struct hr_span admission = {"\x81\xa7"
                                         "allowed\xc3",
                                         10};
static const struct hr_span denial = {"\x81\xa7"
                                      "allowed\xc2",
                                      10};

/* The ids from `first` until before `end` get this answer. */
static void answer_all(struct opened *opened, uint64_t first, uint64_t end, struct hr_span answer)
{
    for (uint64_t i = first; i < end; i++) {
        enum hr_reply_state found;
        struct hr_span reply;
        assert_int_equal(hr_replies_begin(&opened->replies, id_of(i), START + (hr_ns)i, &found, &reply), HR_OK);
        assert_int_equal(found, HR_REPLY_NEW);
        hr_replies_finish(&opened->replies, id_of(i), HR_ID_TTL_MS_MAX, answer, START + (hr_ns)i);
    }
}

static uint64_t count_known(struct opened *opened, uint64_t first, uint64_t end)
{
    uint64_t count = 0;
    for (uint64_t i = first; i < end; i++) {
        struct hr_span reply;
        count += hr_replies_find(&opened->replies, id_of(i), START + HR_NS_PER_S, &reply) == HR_OK;
    }
    return count;
}

/* The pool has room for 7,000 answers: by its slots, and then by its bytes. */
static void a_flood_of_denials_leaves_half_of_the_pool_to_admissions(void **state)
{
    (void)state;
    for (int is_by_bytes = 0; is_by_bytes <= 1; is_by_bytes++) {
        struct opened opened;
        open_replies(&opened, is_by_bytes ? 100000 : 7000, is_by_bytes ? 70000 : 1000000);
        answer_all(&opened, 0, 7000, admission);
        answer_all(&opened, 7000, 30000, denial);
        assert_int_equal(count_known(&opened, 3501, 7000), 3499);
        assert_int_equal(count_known(&opened, 26499, 30000), 3501);
        assert_int_equal(opened.replies.evicted_before, START + 26498); /* the store does not grow with the flood */

        answer_all(&opened, 30000, 37000, admission);
        assert_int_equal(count_known(&opened, 30000, 37000), 7000);
        answer_all(&opened, 37000, 37010, denial);
        assert_int_equal(count_known(&opened, 37000, 37010), 10);
        free(opened.memory);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(replies_agree_with_a_naive_model),
        cmocka_unit_test(a_shorter_ttl_is_exact),
        cmocka_unit_test(a_flood_of_denials_leaves_half_of_the_pool_to_admissions),
        cmocka_unit_test(fifty_thousand_a_second_at_two_seconds_fit_the_default_pool),
        cmocka_unit_test(an_answer_is_known_for_sixty_seconds_from_its_end),
        cmocka_unit_test(only_the_memory_of_the_most_ids_at_one_time_is_touched),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
