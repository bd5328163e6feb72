/* Cross-shard requests between the workers of a node: each comes back once, to whom asked, within the room that there
 * is. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "node/core/cross_shard.h"

#define WORKERS 3U

struct rig {
    struct hr_cross_shard cross_shard;
    void *memory;
};

static void open_rig(struct rig *rig)
{
    struct hr_bump bump = {0};
    hr_cross_shard_init(&rig->cross_shard, WORKERS, &bump);
    rig->memory = aligned_alloc(64, (bump.taken + 63) / 64 * 64);
    assert_non_null(rig->memory);
    memset(rig->memory, 0, bump.taken);
    bump = (struct hr_bump){.at = rig->memory};
    hr_cross_shard_init(&rig->cross_shard, WORKERS, &bump);
}

static bool ask(struct rig *rig, uint32_t worker, uint64_t msgid, struct hr_span params)
{
    struct hr_cross_request_asker *asker = hr_cross_shard_draft(&rig->cross_shard);
    if (asker == NULL) {
        return false;
    }
    *asker = (struct hr_cross_request_asker){.worker = HR_CROSS_REQUEST_OF_CLIENT,
                                             .connection = msgid + 1,
                                             .msgid = msgid,
                                             .cost = (uint32_t)msgid,
                                             .count = 1,
                                             .detail = msgid % 2 == 0,
                                             .counters = {{.id = {msgid, 7}, .name = 9}}};
    return hr_cross_shard_ask(&rig->cross_shard, worker, params);
}

/* As another worker would: every third is decided. Returns how many were asked. */
static uint32_t answer_all(struct rig *rig)
{
    static struct hr_cross_request_answer answers[HR_CROSS_SHARD_MAX];
    uint32_t worker, asked = 0;
    enum hr_peer_message_kind kind;
    struct hr_span body;
    struct hr_cross_request request;
    while (hr_cross_shard_next_message(&rig->cross_shard, &worker, &kind, &body)) {
        assert_int_equal(kind, HR_PEER_MESSAGE_CROSS_SHARD);
        assert_true(body.bytes <= 96U << 10);
        for (size_t at = 0; at < body.bytes; at += sizeof(request), asked++) {
            memcpy(&request, body.at + at, sizeof(request));
            answers[asked] = (struct hr_cross_request_answer){
                .slot = request.slot, .is_decided = request.cost % 3 == 0, .remaining = request.counter.hi};
        }
    }
    hr_cross_shard_take_answers(&rig->cross_shard, (struct hr_span){(const char *)answers, asked * sizeof(*answers)});
    return asked;
}

static void each_cross_request_comes_back_once_with_its_request(void **state)
{
    (void)state;
    struct rig rig;
    struct hr_cross_request_done done;
    open_rig(&rig);
    for (uint64_t round = 0; round < 5; round++) { /* places are used again */
        for (uint64_t i = 0; i < HR_CROSS_SHARD_MAX; i++) {
            assert_true(ask(&rig, (uint32_t)(i % WORKERS), i, HR_SPAN("params")));
        }
        assert_false(ask(&rig, 0, 0, HR_SPAN("one too many")));
        assert_int_equal(answer_all(&rig), HR_CROSS_SHARD_MAX);
        static bool has_come[HR_CROSS_SHARD_MAX];
        memset(has_come, 0, sizeof(has_come));
        for (uint32_t i = 0; i < HR_CROSS_SHARD_MAX; i++) {
            assert_true(hr_cross_shard_next_done(&rig.cross_shard, &done));
            uint64_t msgid = done.asker->msgid;
            assert_false(has_come[msgid]);
            has_come[msgid] = true;
            assert_int_equal(done.asker->connection, msgid + 1);
            assert_int_equal(done.is_decided, msgid % 3 == 0);
            assert_int_equal(done.asker->rows[0].remaining, msgid);
            assert_int_equal(done.asker->counters[0].id.hi, msgid);
            assert_int_equal(done.asker->detail, msgid % 2 == 0);
            assert_true(hr_span_equal(done.params, HR_SPAN("params")));
        }
        assert_false(hr_cross_shard_next_done(&rig.cross_shard, &done));
    }
    free(rig.memory);
}

static void a_long_request_is_no_cross_request(void **state)
{
    (void)state;
    static const char text[HR_CROSS_REQUEST_PARAMS_BYTES_MAX + 1];
    struct rig rig;
    open_rig(&rig);
    assert_true(ask(&rig, 1, 1, (struct hr_span){text, sizeof(text) - 1}));
    assert_false(ask(&rig, 1, 2, (struct hr_span){text, sizeof(text)}));
    free(rig.memory);
}

static void answers_go_to_the_worker_that_asked(void **state)
{
    (void)state;
    struct rig rig;
    uint32_t worker;
    enum hr_peer_message_kind kind;
    struct hr_span body;
    const struct hr_cross_request_answer answers[] = {{.slot = 5, .is_decided = true}, {.slot = 6}};
    open_rig(&rig);
    memcpy(hr_cross_shard_answer(&rig.cross_shard, 2, 1), &answers[0], sizeof(*answers));
    memcpy(hr_cross_shard_answer(&rig.cross_shard, 2, 1), &answers[1], sizeof(*answers));
    assert_true(hr_cross_shard_next_message(&rig.cross_shard, &worker, &kind, &body));
    assert_int_equal(worker, 2);
    assert_int_equal(kind, HR_PEER_MESSAGE_CROSS_SHARD_DONE);
    assert_int_equal(body.bytes, sizeof(answers));
    assert_memory_equal(body.at, answers, sizeof(answers));
    assert_false(hr_cross_shard_next_message(&rig.cross_shard, &worker, &kind, &body));
    free(rig.memory);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_cross_request_comes_back_once_with_its_request),
        cmocka_unit_test(a_long_request_is_no_cross_request),
        cmocka_unit_test(answers_go_to_the_worker_that_asked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
