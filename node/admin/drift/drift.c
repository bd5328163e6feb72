#include "node/admin/drift/drift.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/le.h"
#include "gossip/message/protocol_level.h"

/* Asking in turn finds what lost or reordered messages have hidden from both sides. */
#define TURN_NS (10 * HR_NS_PER_S)

#define LIMITS_HEAD_BYTES (1 + 4 * sizeof(uint64_t))
#define ROW_HEAD_BYTES (2 * sizeof(uint64_t) + 1)

/* --- members --- */

static bool is_peer(const struct hr_members *members, uint32_t index)
{
    const struct hr_member *member = &members->all[index];
    return index != members->self && hr_member_is_live(member) &&
           hr_members_share_digests(member, &members->all[members->self]) &&
           hr_member_understands(member, HR_PEER_MESSAGE_DRIFT);
}

static bool has_reported(const struct hr_drift *drift, uint32_t index)
{
    const struct hr_members *members = drift->config.members;
    return is_peer(members, index) &&
           drift->peers[index].generation == hr_generation_of(members->all[index].incarnation);
}

static bool is_compared(const struct hr_drift *drift, uint32_t index, enum hr_drift_topic topic)
{
    const struct hr_members *members = drift->config.members;
    if (!has_reported(drift, index) || drift->own.of[topic] == 0 || drift->peers[index].digests.of[topic] == 0) {
        return false;
    }
    const bool is_of_region = strcmp(members->all[index].region, members->all[members->self].region) == 0;
    return topic != (is_of_region ? HR_DRIFT_GLOBAL_LIMITS : HR_DRIFT_API);
}

/* A difference goes on while either side changes, so a node that misses all updates of a list is found too. Returns
 * true if there is any. */
static bool compare_digests(struct hr_drift *drift, uint32_t index, hr_ns now)
{
    struct hr_drift_peer *peer = &drift->peers[index];
    bool has_difference = false;
    for (enum hr_drift_topic topic = 0; topic < HR_DRIFT_TOPICS; topic++) {
        const bool differs = is_compared(drift, index, topic) && peer->digests.of[topic] != drift->own.of[topic];
        if (differs && !peer->differs[topic]) {
            peer->differs_since[topic] = now;
        }
        peer->differs[topic] = differs;
        has_difference |= differs;
    }
    if (!peer->differs[HR_DRIFT_GLOBAL_LIMITS]) {
        peer->names = (struct hr_drift_names){0};
    }
    return has_difference;
}

/* The member must have confirmed the difference after that time, so silence alone makes none last. */
static bool has_lasted(const struct hr_drift *drift, uint32_t index, enum hr_drift_topic topic)
{
    const struct hr_drift_peer *peer = &drift->peers[index];
    const hr_ns lasting_ns = topic == HR_DRIFT_GLOBAL_LIMITS ? HR_DRIFT_LIMITS_NS : HR_DRIFT_FILES_NS;
    return has_reported(drift, index) && peer->differs[topic] &&
           peer->heard_at - peer->differs_since[topic] >= lasting_ns;
}

/* --- this node --- */

void hr_drift_deinit(struct hr_drift *drift)
{
    free(drift->limits);
}

static int compare_ids(const void *left, const void *right)
{
    const struct hr_drift_limit *a = left, *b = right;
    return (a->id > b->id) - (a->id < b->id);
}

void hr_drift_set_limits(struct hr_drift *drift, struct hr_drift_limit *limits, uint32_t count)
{
    qsort(limits, count, sizeof(*limits), compare_ids);
    free(drift->limits);
    drift->limits = limits;
    drift->limit_count = count;

    uint64_t sum = 1; /* a node without global limits takes part too */
    for (uint32_t i = 0; i < count; i++) {
        sum += limits[i].digest;
    }
    drift->own.of[HR_DRIFT_GLOBAL_LIMITS] = sum;
}

void hr_drift_set_digest(struct hr_drift *drift, enum hr_drift_topic topic, uint64_t digest)
{
    hr_assert(topic < HR_DRIFT_GLOBAL_LIMITS);
    drift->own.of[topic] = digest;
}

static uint32_t bucket_of(uint64_t id)
{
    return (uint32_t)(id / (UINT64_MAX / HR_DRIFT_BUCKETS + 1));
}

static bool is_in(uint64_t buckets, uint64_t id)
{
    return (buckets >> bucket_of(id) & 1) != 0;
}

struct buckets {
    uint64_t sums[HR_DRIFT_BUCKETS];
    size_t bytes[HR_DRIFT_BUCKETS]; /* of their rows in a message */
};

static struct buckets buckets_of(const struct hr_drift *drift)
{
    struct buckets buckets = {0};
    for (uint32_t i = 0; i < drift->limit_count; i++) {
        const struct hr_drift_limit *limit = &drift->limits[i];
        buckets.sums[bucket_of(limit->id)] += limit->digest;
        buckets.bytes[bucket_of(limit->id)] += ROW_HEAD_BYTES + strlen(limit->name);
    }
    return buckets;
}

/* --- sending --- */

static struct hr_le_writer begin_message(struct hr_drift *drift, enum hr_drift_form form)
{
    struct hr_le_writer out = hr_le_writer_of(drift->message, sizeof(drift->message));
    hr_le_write_u8(&out, (uint8_t)form);
    return out;
}

static void send_message(const struct hr_drift *drift, uint32_t index, const struct hr_le_writer *out)
{
    drift->config.send(drift->config.user, drift->config.members->all[index].id,
                       (struct hr_span){(const char *)out->at, out->used});
}

static void send_digests(struct hr_drift *drift, uint32_t index, enum hr_drift_form form)
{
    struct hr_le_writer out = begin_message(drift, form);
    for (enum hr_drift_topic topic = 0; topic < HR_DRIFT_TOPICS; topic++) {
        hr_le_write_u64(&out, drift->own.of[topic]);
    }
    send_message(drift, index, &out);
}

static void ask_for_limits(struct hr_drift *drift, uint32_t index)
{
    const struct buckets own = buckets_of(drift);
    struct hr_le_writer out = begin_message(drift, HR_DRIFT_ASK_LIMITS);
    hr_le_write_u64(&out, drift->own.of[HR_DRIFT_GLOBAL_LIMITS]);
    for (uint32_t bucket = 0; bucket < HR_DRIFT_BUCKETS; bucket++) {
        hr_le_write_u64(&out, own.sums[bucket]);
    }
    send_message(drift, index, &out);
}

static bool lacks_names(const struct hr_drift *drift, uint32_t index)
{
    const struct hr_drift_peer *peer = &drift->peers[index];
    return has_lasted(drift, index, HR_DRIFT_GLOBAL_LIMITS) &&
           (peer->names.own_digest != drift->own.of[HR_DRIFT_GLOBAL_LIMITS] ||
            peer->names.member_digest != peer->digests.of[HR_DRIFT_GLOBAL_LIMITS]);
}

void hr_drift_tick(struct hr_drift *drift, hr_ns now)
{
    const struct hr_members *members = drift->config.members;
    for (uint32_t step = 1, last = drift->turn; step <= members->count; step++) {
        const uint32_t index = (last + step) % members->count;
        if (!is_peer(members, index)) {
            continue;
        }
        const bool has_turn = now >= drift->turn_at;
        if (has_turn) {
            drift->turn = index;
            drift->turn_at = now + TURN_NS;
        }
        if (compare_digests(drift, index, now) || !has_reported(drift, index) || has_turn) {
            send_digests(drift, index, HR_DRIFT_ASK_DIGESTS);
        }
        if (lacks_names(drift, index)) {
            ask_for_limits(drift, index);
        }
    }
}

/* --- receiving --- */

/* False: the message is malformed. */
static bool take_digests(struct hr_drift *drift, uint32_t index, struct hr_le_reader *in, hr_ns now)
{
    struct hr_drift_digests digests;
    for (enum hr_drift_topic topic = 0; topic < HR_DRIFT_TOPICS; topic++) {
        digests.of[topic] = hr_le_read_u64(in);
    }
    if (!hr_le_is_at_end(in)) {
        return false;
    }

    struct hr_drift_peer *peer = &drift->peers[index];
    if (!has_reported(drift, index)) {
        *peer = (struct hr_drift_peer){.generation = hr_generation_of(drift->config.members->all[index].incarnation)};
    }
    peer->digests = digests;
    peer->heard_at = now;
    (void)compare_digests(drift, index, now);
    return true;
}

static void write_rows(const struct hr_drift *drift, uint64_t listed, struct hr_le_writer *out)
{
    for (uint32_t i = 0; i < drift->limit_count; i++) {
        const struct hr_drift_limit *limit = &drift->limits[i];
        if (is_in(listed, limit->id)) {
            hr_le_write_u64(out, limit->id);
            hr_le_write_u64(out, limit->digest);
            hr_le_write_u8(out, (uint8_t)strlen(limit->name));
            hr_le_write_bytes(out, limit->name, strlen(limit->name));
        }
    }
}

/* Lists as many of the differing buckets as fit. */
static void answer_with_limits(struct hr_drift *drift, uint32_t index, struct hr_le_reader *in)
{
    const struct buckets own = buckets_of(drift);
    const uint64_t member_digest = hr_le_read_u64(in);
    uint64_t differing = 0, listed = 0;
    size_t room = HR_DRIFT_MESSAGE_BYTES_MAX - LIMITS_HEAD_BYTES;
    for (uint32_t bucket = 0; bucket < HR_DRIFT_BUCKETS; bucket++) {
        if (hr_le_read_u64(in) == own.sums[bucket]) {
            continue;
        }
        differing |= UINT64_C(1) << bucket;
        if (own.bytes[bucket] <= room) {
            listed |= UINT64_C(1) << bucket;
            room -= own.bytes[bucket];
        }
    }
    if (!hr_le_is_at_end(in)) {
        return;
    }

    struct hr_le_writer out = begin_message(drift, HR_DRIFT_LIMITS);
    hr_le_write_u64(&out, member_digest);
    hr_le_write_u64(&out, drift->own.of[HR_DRIFT_GLOBAL_LIMITS]);
    hr_le_write_u64(&out, differing);
    hr_le_write_u64(&out, listed);
    write_rows(drift, listed, &out);
    send_message(drift, index, &out);
}

/* False at the end of the message, and for a malformed row. */
static bool read_row(struct hr_le_reader *in, struct hr_drift_limit *ret_row)
{
    if (hr_le_is_at_end(in)) {
        return false;
    }
    struct hr_drift_limit row = {.id = hr_le_read_u64(in)};
    row.digest = hr_le_read_u64(in);
    const struct hr_span name = hr_le_read_bytes(in, hr_le_read_u8(in));
    if (in->failed || !hr_limit_name_is_valid(name)) {
        in->failed = true;
        return false;
    }
    memcpy(row.name, name.at, name.bytes);
    *ret_row = row;
    return true;
}

static void add_name(struct hr_drift_names *names, const struct hr_drift_limit *limit)
{
    if (names->count == HR_DRIFT_NAMES_MAX) {
        names->has_more = true;
        return;
    }
    memcpy(names->at[names->count++], limit->name, sizeof(limit->name));
}

/* Merges the member's rows with this node's limits in the listed buckets. Both are in the order of their ids. */
static void compare_rows(const struct hr_drift *drift, uint64_t listed, struct hr_le_reader *in,
                         struct hr_drift_names *names)
{
    struct hr_drift_limit row = {0};
    bool has_row = read_row(in, &row);
    for (uint32_t i = 0; i < drift->limit_count; i++) {
        const struct hr_drift_limit *own = &drift->limits[i];
        for (; has_row && row.id < own->id; has_row = read_row(in, &row)) {
            add_name(names, &row);
        }
        const bool is_shared = has_row && row.id == own->id;
        if (is_in(listed, own->id) && !(is_shared && row.digest == own->digest)) {
            add_name(names, own);
        }
        if (is_shared) {
            has_row = read_row(in, &row);
        }
    }
    for (; has_row; has_row = read_row(in, &row)) {
        add_name(names, &row);
    }
}

static void take_limits(struct hr_drift *drift, uint32_t index, struct hr_le_reader *in)
{
    struct hr_drift_peer *peer = &drift->peers[index];
    struct hr_drift_names names = {.own_digest = hr_le_read_u64(in)};
    names.member_digest = hr_le_read_u64(in);
    const uint64_t differing = hr_le_read_u64(in);
    const uint64_t listed = hr_le_read_u64(in);
    names.has_more = listed != differing;
    compare_rows(drift, listed, in, &names);

    const bool is_current = names.own_digest == drift->own.of[HR_DRIFT_GLOBAL_LIMITS] &&
                            names.member_digest == peer->digests.of[HR_DRIFT_GLOBAL_LIMITS];
    if (!in->failed && is_current) {
        peer->names = names;
    }
}

void hr_drift_receive(struct hr_drift *drift, uint64_t from, struct hr_span message, hr_ns now)
{
    const uint32_t index = hr_members_find(drift->config.members, from);
    if (index == HR_MEMBER_NONE || !is_peer(drift->config.members, index)) {
        return;
    }
    struct hr_le_reader in = hr_le_reader_of(message);
    const uint8_t form = hr_le_read_u8(&in);
    if (form == HR_DRIFT_ASK_DIGESTS || form == HR_DRIFT_DIGESTS) {
        if (take_digests(drift, index, &in, now) && form == HR_DRIFT_ASK_DIGESTS) {
            send_digests(drift, index, HR_DRIFT_DIGESTS);
        }
    } else if (form == HR_DRIFT_ASK_LIMITS) {
        answer_with_limits(drift, index, &in);
    } else if (form == HR_DRIFT_LIMITS) {
        take_limits(drift, index, &in);
    }
}

/* --- results --- */

/* 0: the member, which may be this node, takes no part. */
static uint64_t digest_of(const struct hr_drift *drift, uint32_t index, enum hr_drift_topic topic)
{
    if (index == drift->config.members->self) {
        return drift->own.of[topic];
    }
    return is_compared(drift, index, topic) ? drift->peers[index].digests.of[topic] : 0;
}

/* The digest that more than half of the compared nodes have, or 0: the majority vote of Boyer and Moore. */
static uint64_t majority_digest(const struct hr_drift *drift, enum hr_drift_topic topic)
{
    const uint32_t member_count = drift->config.members->count;
    uint64_t candidate = 0;
    uint32_t lead = 0, voters = 0, votes = 0;
    for (uint32_t i = 0; i < member_count; i++) {
        const uint64_t digest = digest_of(drift, i, topic);
        if (digest == 0) {
            continue;
        }
        if (lead == 0) {
            candidate = digest;
        }
        lead = digest == candidate ? lead + 1 : lead - 1;
        voters++;
    }
    for (uint32_t i = 0; i < member_count; i++) {
        votes += digest_of(drift, i, topic) == candidate;
    }
    return 2 * votes > voters ? candidate : 0;
}

void hr_drift_find_outliers(const struct hr_drift *drift, enum hr_drift_topic topic,
                            struct hr_drift_outliers *ret_outliers)
{
    hr_assert(topic < HR_DRIFT_GLOBAL_LIMITS);
    const uint32_t member_count = drift->config.members->count;
    const uint64_t majority = majority_digest(drift, topic);
    bool has_left_majority = false; /* this node has, and for long */
    for (uint32_t i = 0; i < member_count; i++) {
        has_left_majority |= has_lasted(drift, i, topic) && digest_of(drift, i, topic) == majority;
    }

    ret_outliers->has_majority = majority != 0;
    ret_outliers->count = 0;
    for (uint32_t i = 0; i < member_count; i++) {
        const uint64_t digest = digest_of(drift, i, topic);
        const bool is_lasting = has_lasted(drift, i, topic) || (has_left_majority && digest == drift->own.of[topic]);
        if (is_lasting && digest != majority) {
            ret_outliers->members[ret_outliers->count++] = i;
        }
    }
}

const struct hr_drift_names *hr_drift_differing_limits(const struct hr_drift *drift, uint32_t member)
{
    const struct hr_drift_names *names = &drift->peers[member].names;
    return has_lasted(drift, member, HR_DRIFT_GLOBAL_LIMITS) && names->count > 0 ? names : NULL;
}
