#include "node/admin/dashboard/exchange.h"

#include <assert.h>
#include <stdlib.h>

#include "rpc/msgpack/unpack.h"

enum { REQUEST, RESPONSE };
enum { REQUEST_FIELDS = 3, RESPONSE_FIELDS = 7, SAMPLE_FIELDS = 2 };

/* An array's head, and the age. */
#define SAMPLE_HEAD_BYTES 10

static_assert(HR_SAMPLE_BYTES_MAX + SAMPLE_HEAD_BYTES <= HR_EXCHANGE_SAMPLES_BYTES_MAX, "any sample fits a response");

/* What both kinds of message begin with. */
struct head {
    uint64_t kind, run, cursor;
};

struct response {
    uint64_t next;
    bool has_more;
    struct hr_span status;
    uint32_t sample_count;
    struct hr_unpacker samples;
};

static struct hr_packer begin_message(struct hr_exchange *exchange, struct head head)
{
    struct hr_packer out = {exchange->message, sizeof(exchange->message), 0};
    hr_pack_array(&out, head.kind == REQUEST ? REQUEST_FIELDS : RESPONSE_FIELDS);
    hr_pack_whole(&out, head.kind);
    hr_pack_whole(&out, head.run);
    hr_pack_whole(&out, head.cursor);
    return out;
}

static void send_message(const struct hr_exchange *exchange, uint64_t to, const struct hr_packer *message)
{
    if (hr_packer_fits(message)) {
        exchange->config.send(exchange->config.user, to, hr_packer_bytes(message));
    }
}

/* --- asking --- */

static void ask(struct hr_exchange *exchange, struct hr_exchange_peer *peer, hr_ns now)
{
    const struct hr_packer request = begin_message(exchange, (struct head){REQUEST, peer->run, peer->cursor});
    if (!peer->is_awaited) {
        peer->is_awaited = true;
        peer->asked_at = now;
    }
    send_message(exchange, peer->id, &request);
}

static bool can_be_asked(const struct hr_members *members, uint32_t index)
{
    const struct hr_member *member = &members->all[index];
    return index != members->self && hr_member_is_live(member) &&
           strcmp(member->region, members->all[members->self].region) == 0;
}

void hr_exchange_watch(struct hr_exchange *exchange, hr_ns now)
{
    if (now >= exchange->watched_until) {
        for (uint32_t i = 0; i < HR_MEMBERS_MAX; i++) {
            exchange->peers[i].is_current = exchange->peers[i].is_awaited = false;
        }
    }
    exchange->watched_until = now + HR_EXCHANGE_WATCH_NS;
}

void hr_exchange_tick(struct hr_exchange *exchange, hr_ns now)
{
    const struct hr_members *members = exchange->config.members;
    if (now >= exchange->watched_until || now < exchange->ask_at) {
        return;
    }
    exchange->ask_at = now + HR_EXCHANGE_INTERVAL_NS;
    for (uint32_t i = 0; i < members->count; i++) {
        struct hr_exchange_peer *peer = &exchange->peers[i];
        if (!can_be_asked(members, i)) {
            peer->is_current = peer->is_awaited = false;
            continue;
        }
        if (peer->id != members->all[i].id) {
            free(peer->status);
            *peer = (struct hr_exchange_peer){.id = members->all[i].id};
        }
        ask(exchange, peer, now);
    }
}

/* --- answering --- */

/* Packs this node's samples from *cursor on, as many as a response holds. Returns how many. */
static uint32_t pack_samples(const struct hr_exchange *exchange, uint64_t *cursor, hr_ns now, struct hr_packer *out)
{
    const struct hr_members *members = exchange->config.members;
    size_t end = out->wanted + HR_EXCHANGE_SAMPLES_BYTES_MAX;
    uint32_t count = 0;
    const struct hr_activity_sample *sample;
    while ((sample = hr_history_next(exchange->config.history, cursor)) != NULL) {
        if (sample->node != members->all[members->self].id) {
            continue;
        }
        if (out->wanted + SAMPLE_HEAD_BYTES + sample->body.bytes > end) {
            --*cursor;
            break;
        }
        hr_pack_array(out, SAMPLE_FIELDS);
        hr_pack_whole(out, now > sample->ended_at ? (uint64_t)((now - sample->ended_at) / HR_NS_PER_MS) : 0);
        hr_pack_raw(out, sample->body.at, sample->body.bytes);
        count++;
    }
    return count;
}

static void respond(struct hr_exchange *exchange, uint64_t to, struct head request, hr_ns now)
{
    const struct hr_exchange_config *config = &exchange->config;
    uint64_t cursor = request.run == config->run ? request.cursor : 0, next = cursor;
    uint32_t count = pack_samples(exchange, &next, now, &(struct hr_packer){0});
    struct hr_packer out = begin_message(exchange, (struct head){RESPONSE, config->run, cursor});
    hr_pack_whole(&out, next);
    hr_pack_bool(&out, next < config->history->next);
    config->pack_status(config->user, &out);
    hr_pack_array(&out, count);
    (void)pack_samples(exchange, &cursor, now, &out);
    send_message(exchange, to, &out);
}

/* --- taking a response --- */

static bool read_sample(struct hr_unpacker *in, hr_ns now, struct hr_activity_sample *sample)
{
    uint32_t fields = 0;
    uint64_t age_ms = 0;
    if (hr_unpack_array(in, &fields) != HR_OK || fields != SAMPLE_FIELDS || hr_unpack_whole(in, &age_ms) != HR_OK ||
        age_ms > UINT32_MAX || hr_unpack_skip(in, &sample->body) != HR_OK) {
        return false;
    }
    sample->ended_at = now - (hr_ns)age_ms * HR_NS_PER_MS;
    return true;
}

static bool read_response(struct hr_unpacker *in, struct response *response)
{
    if (hr_unpack_whole(in, &response->next) != HR_OK || hr_unpack_bool(in, &response->has_more) != HR_OK ||
        hr_unpack_skip(in, &response->status) != HR_OK || response->status.bytes > HR_EXCHANGE_STATUS_BYTES_MAX ||
        hr_unpack_array(in, &response->sample_count) != HR_OK) {
        return false;
    }
    response->samples = *in;
    for (uint32_t i = 0; i < response->sample_count; i++) {
        if (!read_sample(in, 0, &(struct hr_activity_sample){0})) {
            return false;
        }
    }
    return true;
}

static void keep_status(struct hr_exchange_peer *peer, struct hr_span status)
{
    char *copy = realloc(peer->status, status.bytes);
    if (copy != NULL) {
        memcpy(copy, status.at, status.bytes);
        peer->status = copy;
        peer->status_bytes = status.bytes;
    }
}

static void take_response(struct hr_exchange *exchange, struct hr_exchange_peer *peer, struct head head,
                          struct hr_unpacker *in, hr_ns now)
{
    struct response response;
    struct hr_activity_sample sample = {.node = peer->id};
    if (head.cursor != (head.run == peer->run ? peer->cursor : 0) || !read_response(in, &response)) {
        return;
    }
    for (uint32_t i = 0; i < response.sample_count && read_sample(&response.samples, now, &sample); i++) {
        (void)hr_history_add(exchange->config.history, &sample); /* a sample that is lost shows as a gap */
    }
    keep_status(peer, response.status);
    peer->run = head.run;
    peer->cursor = response.next;
    peer->is_awaited = false;
    peer->is_current |= !response.has_more;
    if (response.has_more && response.next > head.cursor) {
        ask(exchange, peer, now);
    }
}

void hr_exchange_receive(struct hr_exchange *exchange, uint64_t from, struct hr_span message, hr_ns now)
{
    struct hr_unpacker in = {message};
    struct head head;
    uint32_t fields = 0, member = hr_members_find(exchange->config.members, from);
    if (member == HR_MEMBER_NONE || hr_unpack_array(&in, &fields) != HR_OK || fields < REQUEST_FIELDS ||
        hr_unpack_whole(&in, &head.kind) != HR_OK || hr_unpack_whole(&in, &head.run) != HR_OK ||
        hr_unpack_whole(&in, &head.cursor) != HR_OK) {
        return;
    }
    if (head.kind == REQUEST) {
        respond(exchange, from, head, now);
    } else if (head.kind == RESPONSE && fields >= RESPONSE_FIELDS && exchange->peers[member].id == from) {
        take_response(exchange, &exchange->peers[member], head, &in, now);
    }
}

const struct hr_exchange_peer *hr_exchange_peer(const struct hr_exchange *exchange, uint32_t member)
{
    const struct hr_exchange_peer *peer = &exchange->peers[member];
    return peer->id == exchange->config.members->all[member].id ? peer : NULL;
}

void hr_exchange_deinit(struct hr_exchange *exchange)
{
    for (uint32_t i = 0; i < HR_MEMBERS_MAX; i++) {
        free(exchange->peers[i].status);
    }
}
