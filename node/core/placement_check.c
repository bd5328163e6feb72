#include "node/core/placement_check.h"

#include <string.h>

#include "base/defect.h"
#include "base/feature_level.h"
#include "base/le.h"
#include "gossip/message/protocol_level.h"
#include "limiter/persist/backup.h"
#include "limiter/policy/placement.h"
#include "node/core/core_state.h"
#include "node/core/limit_map.h"

#define ROW_BYTES_MAX (21 + HR_LIMIT_NAME_BYTES_MAX)
#define FILE_BYTES 19
#define ASK_NS (100 * HR_NS_PER_MS)
#define LASTING_NS (5 * HR_NS_PER_S)
#define FORGOTTEN_NS (5 * HR_PLACEMENT_ANNOUNCE_NS)

enum { FORM_PLACEMENTS = 0, FORM_NUMBERS = 1, FORM_DIGEST = 2, FORM_FILE = 3 };

static uint32_t hash_of_names(const struct hr_span *names, uint32_t count)
{
    uint64_t hash = 0;
    for (uint32_t i = 0; i < count; i++) {
        hash = hr_plain_hash(names[i].bytes > 0 ? names[i].at : "", names[i].bytes, hash);
    }
    return (uint32_t)hash;
}

static uint32_t hash_of_placement(const struct hr_limit *limit)
{
    const struct hr_span names[] = {limit->shard_by, limit->shard_with};
    return hash_of_names(names, hr_placement_is_by_key(limit) ? 0 : 2);
}

static uint32_t hash_of_numbers(const struct hr_limit *limit)
{
    const struct hr_rule *rule = &limit->rule;
    const uint64_t numbers[] = {hr_algorithm_canonical(rule->algorithm),
                                rule->unit,
                                rule->capacity,
                                rule->rate,
                                rule->period_ns,
                                limit->mode,
                                limit->scope};
    uint8_t bytes[sizeof(numbers)];
    struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        hr_le_write_u64(&out, numbers[i]);
    }
    return (uint32_t)hr_plain_hash(bytes, sizeof(bytes), 0);
}

/* A limit that was put reaches every node, and says nothing about the files. */
static bool is_of_file(const struct hr_node_state *node, struct hr_span name)
{
    struct hr_span json;
    return !hr_replicated_map_find(&node->replicated_map, name, &json) || hr_span_equal(json, HR_LIMIT_REVERTED);
}

static bool is_open(struct hr_node_state *node)
{
    return node->placement_check.is_open &= hr_ownership_wait_state(node->ownership).reason != HR_WAIT_NONE;
}

static void answer(struct hr_node_state *node, uint32_t member)
{
    struct hr_le_writer out = hr_le_writer_of(node->first->packet, HR_PEER_MESSAGE_BYTES_MAX);
    struct hr_limit_keys keys;
    const bool has_numbers = !is_open(node) && hr_member_level(&node->members->all[member]) >= HR_LEVEL_LIMITS_COMPARED;
    hr_le_write_u8(&out, has_numbers ? FORM_NUMBERS : FORM_PLACEMENTS);
    for (uint32_t i = 0; !is_open(node) && hr_limiter_limit_keys(node->first->limiter, i, &keys); i++) {
        const struct hr_limit *limit = hr_limiter_limit_of_id(node->first->limiter, keys.id);
        if (!hr_placement_is_guarded(limit) || !is_of_file(node, limit->name) ||
            out.used + ROW_BYTES_MAX > HR_PEER_MESSAGE_BYTES_MAX) {
            continue;
        }
        hr_le_write_u64(&out, keys.id);
        hr_le_write_u32(&out, hash_of_names(limit->key, limit->key_count));
        hr_le_write_u32(&out, hash_of_placement(limit));
        if (has_numbers) {
            hr_le_write_u32(&out, hash_of_numbers(limit));
            hr_le_write_u8(&out, (uint8_t)limit->name.bytes);
            hr_le_write_bytes(&out, limit->name.at, limit->name.bytes);
        }
    }
    hr_outbox_send(node->outbox, HR_PEER_MESSAGE_PLACEMENT, node->members->all[member].id,
                   (struct hr_span){(const char *)node->first->packet, out.used});
}

static void answer_file(struct hr_node_state *node, uint32_t member, hr_ns now)
{
    const struct hr_file_version version = node->placement_check.file.own;
    if (version.accepted_at.ns == 0) {
        return;
    }
    uint8_t body[FILE_BYTES];
    struct hr_le_writer out = hr_le_writer_of(body, sizeof(body));
    hr_le_write_u8(&out, FORM_FILE);
    hr_le_write_u8(&out, HR_PROTOCOL_LEVEL);
    hr_le_write_u8(&out, (uint8_t)hr_file_check_standing(node, now));
    hr_le_write_u64(&out, version.digest);
    hr_le_write_u64(&out, (uint64_t)version.accepted_at.ns);
    hr_outbox_send(node->outbox, HR_PEER_MESSAGE_PLACEMENT, node->members->all[member].id,
                   (struct hr_span){(const char *)body, out.used});
}

/* Another release may write the same limits differently. */
static void note_file(struct hr_node_state *node, uint32_t member, struct hr_le_reader in)
{
    const bool is_comparable = hr_le_read_u8(&in) == HR_PROTOCOL_LEVEL;
    const uint8_t standing = hr_le_read_u8(&in);
    struct hr_file_version version = {0};
    if (is_comparable) {
        version.digest = hr_le_read_u64(&in);
        version.accepted_at.ns = (int64_t)hr_le_read_u64(&in);
    }
    hr_file_check_note(node, member, version, standing <= HR_FILE_WITHDRAWN ? standing : HR_FILE_UNCONFIRMED);
}

/* The level alone does not tell, because a member reads as level 6 until its own is heard. */
static bool names_no_file(const struct hr_node_state *node, uint32_t member)
{
    return !node->placement_check.file.answers[member].is_known &&
           hr_member_level(&node->members->all[member]) < HR_LEVEL_FILE_VERSION;
}

static struct hr_placement_conflict conflict_of(uint32_t member, struct hr_span name)
{
    struct hr_placement_conflict conflict = {.member = member};
    memcpy(conflict.limit, name.at, name.bytes);
    return conflict;
}

static void compare(struct hr_node_state *node, uint32_t member, struct hr_le_reader in, bool has_numbers)
{
    struct hr_placement_check *check = &node->placement_check;
    struct hr_span other = {"", 0};
    while (!hr_le_is_at_end(&in)) {
        const struct hr_limit *limit = hr_limiter_limit_of_id(node->first->limiter, hr_le_read_u64(&in));
        uint32_t key = hr_le_read_u32(&in), placement = hr_le_read_u32(&in);
        uint32_t numbers = has_numbers ? hr_le_read_u32(&in) : 0;
        struct hr_span name = hr_le_read_bytes(&in, has_numbers ? hr_le_read_u8(&in) : 0);
        if (in.failed || name.bytes > HR_LIMIT_NAME_BYTES_MAX) {
            return;
        }
        bool has_key = limit != NULL && key == hash_of_names(limit->key, limit->key_count);
        if (has_key && placement != hash_of_placement(limit) && is_of_file(node, limit->name) &&
            !hr_defect(PEERS_UNHEARD)) {
            check->conflict = conflict_of(member, limit->name);
            return;
        }
        if (has_numbers && (!has_key || numbers != hash_of_numbers(limit)) && is_of_file(node, name)) {
            other = name;
        }
    }
    check->agrees[member] = true;
    check->is_confirmed |= has_numbers && other.bytes == 0;
    if (other.bytes > 0 && check->compares_numbers) {
        check->difference = conflict_of(member, other);
    }
}

static void note_digest(struct hr_node_state *node, uint32_t member, uint64_t digest, hr_ns now)
{
    struct hr_placement_digest *known = &node->placement_check.digests[member];
    const uint64_t id = node->members->all[member].id;
    bool goes_on = known->member == id && now - known->heard_at < FORGOTTEN_NS && known->digest == digest &&
                   digest != node->placement_check.digest;
    *known = (struct hr_placement_digest){id, digest, now, goes_on ? known->differs_since : now};
}

void hr_placement_check_receive(struct hr_node_state *node, uint32_t member, struct hr_span body, hr_ns now)
{
    struct hr_le_reader in = hr_le_reader_of(body);
    const uint8_t form = hr_le_read_u8(&in);
    if (body.bytes == 0) {
        answer_file(node, member, now);
        answer(node, member);
    } else if (form == FORM_FILE && body.bytes >= FILE_BYTES) {
        note_file(node, member, in);
    } else if (form == FORM_DIGEST && body.bytes == 1 + sizeof(uint64_t)) {
        note_digest(node, member, hr_le_read_u64(&in), now);
    } else if (form <= FORM_NUMBERS && node->placement_check.is_open) {
        compare(node, member, in, form == FORM_NUMBERS);
    } else if (form <= FORM_NUMBERS && names_no_file(node, member)) {
        hr_file_check_note(node, member, (struct hr_file_version){0}, HR_FILE_UNCONFIRMED);
    }
}

/* Members that are known to agree are told one at a time. Another release may write the same limits differently. */
void hr_placement_check_announce(struct hr_core *first, uint64_t digest)
{
    const struct hr_members *members = first->members;
    const struct hr_member *self = &members->all[members->self];
    uint8_t body[1 + sizeof(digest)];
    struct hr_le_writer out = hr_le_writer_of(body, sizeof(body));
    hr_le_write_u8(&out, FORM_DIGEST);
    hr_le_write_u64(&out, digest);
    struct hr_placement_check *check = &hr_node_to_change(first)->placement_check;
    bool is_turn = true;
    for (uint32_t step = 1, last = check->turn; step <= members->count; step++) {
        const uint32_t i = (last + step) % members->count;
        const struct hr_member *to = &members->all[i];
        if (to == self || !hr_member_is_live(to) || !hr_member_is_near(members, to) ||
            !hr_members_share_digests(to, self)) {
            continue;
        }
        if (is_turn || digest != check->digest || digest != check->digests[i].digest) {
            hr_outbox_send(&first->outbox, HR_PEER_MESSAGE_PLACEMENT, to->id,
                           (struct hr_span){(const char *)body, sizeof(body)});
        }
        if (is_turn) {
            check->turn = i;
        }
        is_turn = false;
    }
    check->digest = digest;
}

bool hr_placement_check_differs(const struct hr_core *first, uint32_t member, hr_ns now)
{
    const struct hr_node_state *node = hr_node_of(first);
    const struct hr_placement_digest *known = &node->placement_check.digests[member];
    return known->member == first->members->all[member].id && known->digest != node->placement_check.digest &&
           now - known->heard_at < FORGOTTEN_NS && known->heard_at - known->differs_since >= LASTING_NS;
}

const struct hr_placement_conflict *hr_placement_check_difference(const struct hr_core *first)
{
    const struct hr_placement_check *check = &hr_node_of(first)->placement_check;
    return check->is_open && !check->is_confirmed && check->difference.limit[0] != '\0' ? &check->difference : NULL;
}

static void ask(struct hr_node_state *node, uint32_t member)
{
    hr_outbox_send(node->outbox, HR_PEER_MESSAGE_PLACEMENT, node->members->all[member].id, HR_SPAN(""));
}

bool hr_placement_check_admits(struct hr_node_state *node, uint32_t member)
{
    const bool agrees =
        !is_open(node) || (node->placement_check.agrees[member] && hr_placement_check_difference(node->first) == NULL);
    if (agrees && hr_file_check_admits(node, member)) {
        return true;
    }
    ask(node, member);
    return false;
}

/* Asks ahead of the members' heartbeats, so that an ordinary restart need not ignore any. */
static void ask_for_files(struct hr_node_state *node, hr_ns now)
{
    const struct hr_members *members = node->members;
    for (uint32_t i = 0; i < members->count; i++) {
        const struct hr_member *member = &members->all[i];
        if (i != members->self && hr_member_is_live(member) && hr_member_is_near(members, member) &&
            hr_file_check_must_ask(node, i)) {
            node->placement_check.ask_at = now + ASK_NS;
            ask(node, i);
        }
    }
}

bool hr_placement_check_tick(struct hr_node_state *node, hr_ns now)
{
    struct hr_placement_check *check = &node->placement_check;
    hr_file_check_tick(node, now);
    if (check->file.is_open && now >= check->ask_at) {
        ask_for_files(node, now);
    }
    return hr_placement_check_difference(node->first) != NULL || hr_file_check_newer(node->first) != HR_MEMBER_NONE;
}

void hr_placement_check_open(struct hr_core *first, bool compares_numbers)
{
    struct hr_node_state *node = hr_node_to_change(first);
    node->placement_check.is_open = true;
    node->placement_check.compares_numbers = compares_numbers;
}

const struct hr_placement_conflict *hr_placement_check_conflict(const struct hr_core *first)
{
    const struct hr_node_state *node = hr_node_of(first);
    return node->placement_check.conflict.limit[0] == '\0' ? NULL : &node->placement_check.conflict;
}
