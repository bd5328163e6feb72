/* What `goes-idle` takes for work, and what it leaves to an idle node. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "chaos/sim/state/idle.h"
#include "gossip/message/envelope.h"
#include "region/fallback/journal.h"
#include "region/global/loose/wire.h"
#include "region/transfer/handover_message.h"

#define KIND_AT 52
#define BODY_BYTES_MAX 200

static bool is_work(enum hr_peer_message_kind kind, const uint8_t *body, size_t bytes)
{
    struct hr_idle idle = {0};
    char packet[HR_ENVELOPE_BYTES + BODY_BYTES_MAX] = {[KIND_AT] = (char)kind};
    memcpy(packet + HR_ENVELOPE_HEAD_BYTES, body, bytes);
    hr_idle_note_packet(&idle, (struct hr_span){packet, HR_ENVELOPE_BYTES + bytes}, HR_NS_PER_S);
    return idle.work != NULL;
}

static void a_usage_message_is_work_if_it_has_reports(void **state)
{
    (void)state;
    for (uint64_t ticket = 0; ticket < 2; ticket++) {
        uint8_t body[BODY_BYTES_MAX];
        struct hr_le_writer out = hr_le_writer_of(body, sizeof(body));
        hr_loose_write_head(&out, &(struct hr_loose_head){.number = 1, .sent_at = 1, .ticket = ticket});
        assert_int_equal(is_work(HR_PEER_MESSAGE_USAGE, body, out.used), ticket != 0);
    }
}

static void a_stream_is_work_unless_it_only_copies_commits(void **state)
{
    (void)state;
    const uint8_t body[] = {[HR_STREAM_HEAD_BYTES] = 1, 0, 0, 0, HR_HAND_COPY, 1, 0, 0, 0, HR_HAND_SNAPSHOTS};
    assert_false(is_work(HR_PEER_MESSAGE_STREAM, body, HR_STREAM_HEAD_BYTES));
    assert_false(is_work(HR_PEER_MESSAGE_STREAM, body, HR_STREAM_HEAD_BYTES + 5));
    assert_true(is_work(HR_PEER_MESSAGE_STREAM, body, sizeof(body)));
}

static void deletes_and_the_usual_run_records_are_no_work(void **state)
{
    (void)state;
    uint8_t memory[1024];
    struct hr_store_batch batch;
    struct hr_idle idle = {0};
    const struct hr_store_key run = hr_store_key_of_id(HR_RECORD_JOURNAL, (struct hr_id128){HR_JOURNAL_RUN, 0});
    const struct hr_store_key lease = hr_store_key_of_id(HR_RECORD_LEASE, (struct hr_id128){1, 2});
    hr_batch_init(&batch, memory, sizeof(memory));
    assert_int_equal(hr_batch_put(&batch, &run, HR_SPAN("run")), HR_OK);
    assert_int_equal(hr_batch_delete(&batch, &lease), HR_OK);
    hr_idle_note_batch(&idle, &batch, 20 * HR_NS_PER_S);
    hr_idle_note_batch(&idle, &batch, 25 * HR_NS_PER_S);
    assert_null(idle.work);
    hr_idle_note_batch(&idle, &batch, 26 * HR_NS_PER_S);
    assert_int_equal(idle.worked_at, 26 * HR_NS_PER_S);

    assert_int_equal(hr_batch_put(&batch, &lease, HR_SPAN("lease")), HR_OK);
    hr_idle_note_batch(&idle, &batch, 31 * HR_NS_PER_S);
    assert_int_equal(idle.worked_at, 31 * HR_NS_PER_S);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_usage_message_is_work_if_it_has_reports),
        cmocka_unit_test(a_stream_is_work_unless_it_only_copies_commits),
        cmocka_unit_test(deletes_and_the_usual_run_records_are_no_work),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
