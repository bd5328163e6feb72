/* Dissemination. Changes (news) are piggybacked on other messages, the least sent first, each a bounded number of
 * times.
 *
 * Sends to near and far members are counted separately. Messages to near members are far more frequent, and would
 * otherwise use up the bound before any far member got the news. */
#include <string.h>

#include "base/assert.h"
#include "gossip/swim/swim_state.h"

#define RUMORS_MAX 8 /* piggybacked on one message */

void hr_swim_spread(struct hr_swim *swim, uint32_t index)
{
    struct hr_swim_peer *peer = &swim->peers[index];
    for (unsigned near = 0; near < 2; near++) {
        swim->news_count[near] += peer->is_news[near] ? 0 : 1;
        peer->is_news[near] = true;
        peer->sends[near] = 0;
    }
}

uint32_t hr_swim_live_count(const struct hr_swim *swim, bool near_only)
{
    uint32_t live = 0;
    for (uint32_t i = 0; i < swim->members.count; i++) {
        bool counts = !near_only || swim->peers[i].is_near;
        live += counts && hr_member_is_live(&swim->members.all[i]) ? 1 : 0;
    }
    return live;
}

uint32_t hr_swim_pick_live(struct hr_swim *swim, bool near_only, uint32_t but)
{
    uint32_t picked = HR_MEMBER_NONE, seen = 0;
    for (uint32_t i = 0; i < swim->members.count; i++) {
        if (i == but || i == swim->members.self || !hr_member_is_live(&swim->members.all[i]) ||
            (near_only && !swim->peers[i].is_near)) {
            continue;
        }
        if (hr_rng_below(&swim->rng, ++seen) == 0) {
            picked = i;
        }
    }
    return picked;
}

/* A rumor reaches all members in about log2 n rounds; three times that misses almost none (SWIM, section 4.1). */
static uint8_t sends_max(const struct hr_swim *swim)
{
    uint8_t bits = 1;
    for (uint32_t n = swim->members.count; n > 1; n >>= 1) {
        bits++;
    }
    return (uint8_t)(3 * bits);
}

/* Selects up to RUMORS_MAX news for near (1) or far (0) members, the least sent first. */
static uint32_t choose(const struct hr_swim *swim, unsigned near, uint32_t but, uint32_t chosen[RUMORS_MAX])
{
    uint32_t count = 0, left = swim->news_count[near];
    for (uint32_t i = 0; i < swim->members.count && left > 0; i++) {
        if (!swim->peers[i].is_news[near]) {
            continue;
        }
        left--;
        uint32_t place = count;
        while (place > 0 && swim->peers[chosen[place - 1]].sends[near] > swim->peers[i].sends[near]) {
            place--;
        }
        if (i == but || place == RUMORS_MAX) {
            continue;
        }
        count += count < RUMORS_MAX ? 1 : 0;
        memmove(&chosen[place + 1], &chosen[place], (count - 1 - place) * sizeof(*chosen));
        chosen[place] = i;
    }
    return count;
}

bool hr_swim_append_rumor(struct hr_le_writer *writer, const struct hr_rumor *rumor, uint16_t count)
{
    struct hr_le_writer after = *writer;
    hr_rumor_write(&after, rumor);
    if (after.failed || after.bytes_max - after.used < hr_swim_levels_bytes((size_t)count + 1)) {
        return false;
    }
    *writer = after;
    return true;
}

void hr_swim_append_levels(struct hr_swim *swim, struct hr_le_writer *writer, const uint32_t *members, uint16_t count)
{
    if (!hr_swim_states_levels(swim)) {
        return;
    }
    hr_le_write_u16(writer, (uint16_t)(count + 1));
    hr_stated_level_write(writer, hr_swim_self(swim));
    for (uint16_t i = 0; i < count; i++) {
        hr_stated_level_write(writer, &swim->members.all[members[i]]);
    }
    hr_assert(!writer->failed);
}

static bool write_rumor(struct hr_swim *swim, struct hr_le_writer *writer, uint32_t index, bool with_meta,
                        uint16_t count)
{
    const struct hr_member *member = &swim->members.all[index];
    const struct hr_swim_peer *peer = &swim->peers[index];
    uint64_t accuser = peer->accuser_count > 0 ? peer->accusers[peer->accuser_count - 1] : 0;
    struct hr_rumor rumor = hr_rumor_of(member, accuser, with_meta || member->state == HR_MEMBER_ALIVE);
    return hr_swim_append_rumor(writer, &rumor, count);
}

static void note_sent(struct hr_swim *swim, unsigned near, uint32_t index)
{
    struct hr_swim_peer *peer = &swim->peers[index];
    if (peer->is_news[near] && ++peer->sends[near] >= sends_max(swim)) {
        peer->is_news[near] = false;
        hr_assert(swim->news_count[near] > 0);
        swim->news_count[near]--;
    }
}

static void write_news(struct hr_swim *swim, struct hr_le_writer *writer, unsigned near, uint32_t about)
{
    uint32_t chosen[RUMORS_MAX], written[2 + RUMORS_MAX];
    uint32_t chosen_count = choose(swim, near, about, chosen);
    struct hr_le_writer count_writer = {writer->at, writer->used + 2, writer->used, false};
    uint16_t count = 0;
    hr_le_write_u16(writer, 0);
    if (about != HR_MEMBER_NONE && write_rumor(swim, writer, about, true, count)) {
        note_sent(swim, near, about);
        written[count++] = about;
    }
    if (about != HR_MEMBER_NONE && about != swim->members.self &&
        write_rumor(swim, writer, swim->members.self, true, count)) {
        written[count++] = swim->members.self; /* the receiver may have restarted, and not know this node */
    }
    for (uint32_t i = 0; i < chosen_count && write_rumor(swim, writer, chosen[i], false, count); i++) {
        note_sent(swim, near, chosen[i]);
        written[count++] = chosen[i];
    }
    hr_le_write_u16(&count_writer, count);
    hr_swim_append_levels(swim, writer, written, count);
}

static void put(struct hr_swim *swim, uint64_t to, struct hr_span address, enum hr_peer_channel channel, size_t bytes)
{
    struct hr_peer_message message = {
        .to = to,
        .channel = channel,
        .kind = HR_PEER_MESSAGE_SWIM,
        .address = address,
        .body = {(const char *)swim->message, bytes},
    };
    (void)hr_outbox_put(swim->outbox, &message); /* a full outbox is treated as message loss */
}

void hr_swim_put_both(struct hr_swim *swim, uint32_t to, size_t bytes)
{
    uint64_t id = swim->members.all[to].id;
    put(swim, id, (struct hr_span){"", 0}, HR_CHANNEL_GOSSIP, bytes);
    if (swim->peers[to].is_near) {
        put(swim, id, (struct hr_span){"", 0}, HR_CHANNEL_PEER, bytes);
    }
}

static size_t write_message(struct hr_swim *swim, const struct hr_swim_head *head, unsigned near, uint32_t about)
{
    struct hr_le_writer writer = hr_le_writer_of(swim->message, HR_SWIM_PROBE_BYTES_MAX);
    hr_swim_write_head(&writer, head);
    write_news(swim, &writer, near, about);
    return writer.used;
}

void hr_swim_send(struct hr_swim *swim, uint32_t to, const struct hr_swim_head *head, uint32_t about)
{
    size_t bytes = write_message(swim, head, swim->peers[to].is_near ? 1 : 0, about);
    put(swim, swim->members.all[to].id, (struct hr_span){"", 0}, HR_CHANNEL_GOSSIP, bytes);
}

void hr_swim_send_to_address(struct hr_swim *swim, struct hr_span address, const struct hr_swim_head *head,
                             uint32_t about)
{
    put(swim, 0, address, HR_CHANNEL_GOSSIP, write_message(swim, head, 0, about));
}

void hr_swim_ping(struct hr_swim *swim, uint32_t to, uint32_t seq)
{
    struct hr_swim_head head = {.type = HR_SWIM_PING, .seq = seq};
    bool is_live_and_well = swim->members.all[to].state == HR_MEMBER_ALIVE;
    hr_swim_send(swim, to, &head, is_live_and_well ? HR_MEMBER_NONE : to); /* a suspect is notified first */
}
