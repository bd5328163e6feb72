/* Feeds arbitrary bytes to the detours, as a message of a member of another region. Whatever they send in turn goes to
 * other regions, and a packet is passed on only by the relay, once. */
#include <stdlib.h>
#include <string.h>

#include "gossip/message/detour.h"
#include "gossip/message/protocol_level.h"

#define MEMORY_BYTES (1U << 20)

enum { SELF, SENDER, THIRD, NEIGHBOUR, MEMBERS };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    const uint64_t incarnation = hr_first_incarnation(1, HR_PROTOCOL_LEVEL);
    struct hr_member all[MEMBERS] = {
        [SELF] = {.id = 1, .incarnation = incarnation, .level = HR_PROTOCOL_LEVEL, .region = "ap"},
        [SENDER] = {.id = 2, .incarnation = incarnation, .level = HR_PROTOCOL_LEVEL, .region = "eu"},
        [THIRD] = {.id = 3, .incarnation = incarnation, .level = HR_PROTOCOL_LEVEL, .region = "us"},
        [NEIGHBOUR] = {.id = 4, .incarnation = incarnation, .level = HR_PROTOCOL_LEVEL, .region = "ap"}};
    const struct hr_members members = {.all = all, .count = MEMBERS, .self = SELF};
    void *memory = calloc(1, MEMORY_BYTES);
    require(memory != NULL);
    struct hr_bump bump = {.at = memory};
    struct hr_outbox outbox;
    hr_outbox_init(&outbox, MEMORY_BYTES / 2, &bump);
    struct hr_detours *detours = hr_detours_init(&members, &outbox, 1, &bump);

    const struct hr_span packet = hr_detours_receive(detours, SENDER, (struct hr_span){(const char *)data, bytes}, 1);
    require(packet.bytes == 0 || (data[0] == HR_DETOUR_FROM_RELAY && outbox.count == 0));
    require(outbox.count <= 2);
    for (struct hr_peer_message message; hr_outbox_next(&outbox, &message);) {
        require(message.to == all[SENDER].id || message.to == all[THIRD].id);
        if (message.body.bytes > HR_DETOUR_HEAD_BYTES) {
            if (data[0] == HR_DETOUR_DIRECT) { /* a probe's stamp returns */
                require(message.to == all[SENDER].id && bytes == HR_DETOUR_HEAD_BYTES + sizeof(hr_ns));
            } else {
                require(data[0] == HR_DETOUR_TO_RELAY && message.body.at[0] == HR_DETOUR_FROM_RELAY);
                require(message.to == all[THIRD].id);
            }
            require(message.body.bytes == bytes);
            require(memcmp(message.body.at + HR_DETOUR_HEAD_BYTES, data + HR_DETOUR_HEAD_BYTES,
                           bytes - HR_DETOUR_HEAD_BYTES) == 0);
        }
    }
    free(memory);
    return 0;
}
