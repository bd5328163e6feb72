#include "gossip/sync/reload_barrier.h"

#include "base/assert.h"
#include "base/le.h"

#define ASK_NS (100 * HR_NS_PER_MS)
#define MESSAGE_BYTES 9

static void send_digest(struct hr_outbox *outbox, const struct hr_member *member, bool is_question, uint64_t digest)
{
    uint8_t body[MESSAGE_BYTES];
    struct hr_le_writer writer = hr_le_writer_of(body, sizeof(body));
    hr_le_write_u8(&writer, is_question);
    hr_le_write_u64(&writer, digest);
    hr_outbox_send(outbox, HR_PEER_MESSAGE_RELOAD, member->id,
                   (struct hr_span){(const char *)body, sizeof(body)}); /* the question is repeated */
}

void hr_reload_barrier_set(struct hr_reload_barrier *barrier, uint64_t digest, hr_ns now)
{
    if (!barrier->is_watching || digest != barrier->digest) {
        *barrier = (struct hr_reload_barrier){
            .is_watching = true, .digest = digest, .wait_until = now + HR_RELOAD_WAIT_NS_MAX, .ask_at = now};
    }
}

static bool takes_part(const struct hr_members *members, uint32_t index)
{
    const struct hr_member *member = &members->all[index];
    return index != members->self && hr_member_is_live(member) &&
           hr_span_equal(hr_span_of(member->region), hr_span_of(members->all[members->self].region));
}

const struct hr_member *hr_reload_barrier_poll(struct hr_reload_barrier *barrier, const struct hr_members *members,
                                               struct hr_outbox *outbox, hr_ns now)
{
    const struct hr_member *awaited = NULL;
    bool is_due = now >= barrier->ask_at;
    if (members == NULL || now >= barrier->wait_until) {
        return NULL;
    }
    if (is_due) {
        barrier->ask_at = now + ASK_NS;
    }
    for (uint32_t i = 0; i < members->count; i++) {
        if (barrier->has_it[i] || !takes_part(members, i)) {
            continue;
        }
        awaited = &members->all[i];
        if (is_due) {
            send_digest(outbox, awaited, true, barrier->digest);
        }
    }
    return awaited;
}

void hr_reload_barrier_receive(struct hr_reload_barrier *barrier, const struct hr_members *members,
                               struct hr_outbox *outbox, uint32_t from, struct hr_span body)
{
    struct hr_le_reader reader = hr_le_reader_of(body);
    bool is_question = hr_le_read_u8(&reader) != 0;
    uint64_t digest = hr_le_read_u64(&reader);
    hr_assert(from < members->count);
    if (body.bytes != MESSAGE_BYTES) {
        return;
    }
    barrier->has_it[from] = digest == barrier->digest;
    if (is_question) {
        send_digest(outbox, &members->all[from], false, barrier->is_watching ? barrier->digest : digest);
    }
}
