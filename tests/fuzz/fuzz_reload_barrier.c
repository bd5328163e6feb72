/* Feeds arbitrary messages to a reload barrier. It must wait for exactly the members whose last valid message had
 * another digest, until the wait times out, and answer exactly the valid questions.
 *
 * The input is a sequence of steps, each a selector byte, a length byte and that many bytes. */
#include <stdlib.h>

#include "base/le.h"
#include "gossip/message/protocol_level.h"
#include "gossip/sync/reload_barrier.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { MEMBERS = 3, BODY_BYTES = 9 };

/* Member 0 is the barrier's own node. The selector of a step that is no message is 0 modulo MEMBERS. */
struct world {
    struct hr_member all[MEMBERS];
    struct hr_members members;
    struct hr_reload_barrier barrier;
    struct hr_outbox outbox;
    uint8_t ring[1024];

    /* The expected state. */
    bool is_watching, agrees[MEMBERS];
    uint64_t digest;
    hr_ns since;
};

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

static void require_sent(struct world *world, uint32_t to, bool is_question, uint64_t digest)
{
    struct hr_peer_message message;
    require(hr_outbox_next(&world->outbox, &message));
    require(message.kind == HR_PEER_MESSAGE_RELOAD && message.to == world->all[to].id);
    require(message.body.bytes == BODY_BYTES && message.body.at[0] == is_question);
    require(hr_load64(message.body.at + 1) == digest);
}

static void set(struct world *world, uint64_t digest, hr_ns now)
{
    hr_reload_barrier_set(&world->barrier, digest, now);
    if (!world->is_watching || digest != world->digest) {
        world->is_watching = true;
        world->agrees[1] = world->agrees[2] = false;
        world->digest = digest;
        world->since = now;
    }
}

static void receive(struct world *world, uint32_t from, struct hr_span body)
{
    hr_reload_barrier_receive(&world->barrier, &world->members, &world->outbox, from, body);
    if (body.bytes == BODY_BYTES) {
        uint64_t digest = hr_load64(body.at + 1);
        world->agrees[from] = digest == world->digest;
        if (body.at[0] != 0) {
            require_sent(world, from, false, world->is_watching ? world->digest : digest);
        }
    }
}

static void poll_barrier(struct world *world, hr_ns now)
{
    const struct hr_member *awaited = hr_reload_barrier_poll(&world->barrier, &world->members, &world->outbox, now);
    bool is_over = !world->is_watching || now - world->since >= HR_RELOAD_WAIT_NS_MAX;
    require((awaited == NULL) == (is_over || (world->agrees[1] && world->agrees[2])));
    require(awaited == NULL || (awaited != world->all && !world->agrees[awaited - world->all]));
    for (uint32_t i = 1; i < MEMBERS && world->outbox.count > 0 && !is_over; i++) {
        if (!world->agrees[i]) {
            require_sent(world, i, true, world->digest);
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct world world = {.members = {.all = world.all, .count = MEMBERS},
                          .outbox = {.ring = world.ring, .bytes_max = sizeof(world.ring)}};
    struct hr_le_reader in = hr_le_reader_of((struct hr_span){(const char *)data, size});
    for (uint32_t i = 0; i < MEMBERS; i++) {
        world.all[i] = (struct hr_member){
            .id = i + 1, .incarnation = hr_first_incarnation(1, HR_PROTOCOL_LEVEL), .level = HR_PROTOCOL_LEVEL};
    }
    for (hr_ns now = HR_NS_PER_S; in.used < in.bytes && !in.failed;) {
        uint8_t selector = hr_le_read_u8(&in);
        struct hr_span body = hr_le_read_bytes(&in, hr_le_read_u8(&in));
        now += selector / MEMBERS * HR_NS_PER_S;
        if (selector % MEMBERS == 0) {
            set(&world, body.bytes, now);
        } else {
            receive(&world, selector % MEMBERS, body);
        }
        require(world.outbox.count == 0);
        poll_barrier(&world, now);
        require(world.outbox.count == 0);
    }
    return 0;
}
