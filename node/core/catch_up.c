#include "node/core/catch_up.h"

#include <string.h>

#include "base/feature_level.h"
#include "base/hash.h"
#include "base/le.h"
#include "gossip/message/protocol_level.h"
#include "node/core/core_state.h"

#define MESSAGE_BYTES_MAX 13
#define FLAG_ASKS 1U
#define FLAG_CURRENT 2U
#define FLAG_SERVED 4U
#define FLAG_ANSWERS 8U

#define ASK_NS (100 * HR_NS_PER_MS)
/* A repair is started again after this long without a change. */
#define REPAIR_NS (250 * HR_NS_PER_MS)
/* How long a node waits for silent members once it equals one that has served. It may be needed for a majority. */
#define SILENT_NS HR_NS_PER_S
/* A member may be dead, or have entries that do not fit here. So the wait ends after the first of these times without a
 * change, and after the second in any case. */
#define STALLED_NS (5 * HR_NS_PER_S)
#define WAIT_NS_MAX (60 * HR_NS_PER_S)

/* The caps agree on their entries of the replicated map by themselves. A limit counts once the driver has loaded it. */
static uint64_t own_sum(const struct hr_node_state *node)
{
    const struct hr_replicated_map *map = &node->replicated_map;
    uint64_t sum = hr_table_exchange_sum(&node->list_exchange) + hr_table_exchange_sum(&node->override_exchange);
    for (uint32_t i = 0; i < map->count; i++) {
        struct hr_span name, value;
        const struct hr_replicated_entry_version version = hr_replicated_map_at(map, i, &name, &value);
        if (name.at[0] != HR_CAP_MAP_ENTRY_MARK && !map->all[i].is_changed) {
            sum += hr_plain_hash(name.at, name.bytes, version.time ^ version.writer);
        }
    }
    return sum;
}

static void send_sum(struct hr_node_state *node, const struct hr_member *to, uint32_t flags, uint64_t sum)
{
    uint8_t body[MESSAGE_BYTES_MAX];
    struct hr_le_writer out = hr_le_writer_of(body, sizeof(body));
    hr_le_write_u8(&out, (uint8_t)(flags | (node->catch_up.is_current ? FLAG_CURRENT : 0) |
                                   (node->catch_up.has_served ? FLAG_SERVED : 0)));
    hr_le_write_u64(&out, sum);
    if (hr_member_level(to) >= HR_LEVEL_LAST_BOOT) {
        hr_le_write_u32(&out, hr_estimates_last_boot(node->estimates, to->id));
    }
    struct hr_peer_message message =
        hr_peer_message_of(HR_PEER_MESSAGE_CATCH_UP, to->id, (struct hr_span){(const char *)body, out.used});
    message.channel = hr_member_is_near(node->members, to) ? HR_CHANNEL_PEER : HR_CHANNEL_GOSSIP;
    (void)hr_outbox_put(node->outbox, &message); /* the question is repeated */
}

static void start_repair(struct hr_node_state *node, uint64_t with, hr_ns now)
{
    node->catch_up.round.repair_at = now + REPAIR_NS;
    hr_replicated_map_compare(&node->replicated_map, with, node->outbox);
    hr_table_exchange_compare(&node->list_exchange, with);
    hr_table_exchange_compare(&node->override_exchange, with);
}

/* Asks the members that are not known to be equal, and repairs with one of them. True: there are such members. */
static bool poll_members(struct hr_node_state *node, hr_ns now)
{
    struct hr_catch_up_round *round = &node->catch_up.round;
    uint64_t source = 0, sources = 0;
    bool has_others = false;
    for (uint32_t i = 0; i < node->members->count; i++) {
        const struct hr_member *member = &node->members->all[i];
        struct hr_catch_up_member *known = &round->members[i];
        bool is_live =
            hr_member_is_live(member) || hr_ownership_is_in_contact(node->ownership, member->id, SILENT_NS, now);
        bool is_silent = known->flags == 0 && round->equals_server && now - round->waits_since >= SILENT_NS;
        if (i == node->members->self || !is_live || is_silent ||
            !hr_member_understands(member, HR_PEER_MESSAGE_CATCH_UP)) {
            continue;
        }
        if (known->flags != 0 && known->sum == round->sum) {
            round->is_done |= (known->flags & FLAG_CURRENT) != 0;
            round->equals_server |= (known->flags & FLAG_SERVED) != 0;
            continue;
        }
        has_others = true;
        round->is_behind |= !node->catch_up.has_served || (known->flags & FLAG_CURRENT) != 0;
        if (known->flags != 0 && hr_rng_below(&node->replicated_map.rng, ++sources) == 0) {
            source = member->id;
        }
        if (now >= known->ask_at) {
            known->ask_at = now + ASK_NS;
            send_sum(node, member, FLAG_ASKS, round->sum);
        }
    }
    if (source != 0 && now >= round->repair_at) {
        start_repair(node, source, now);
    }
    return has_others;
}

/* True: the node has caught up. */
static bool run_round(struct hr_node_state *node, bool serves, hr_ns now)
{
    struct hr_catch_up_round *round = &node->catch_up.round;
    uint64_t sum = own_sum(node);
    if (round->progress_at == 0 || (!round->is_behind && !serves)) {
        round->waits_since = round->progress_at = now;
    } else if (sum != round->sum) {
        round->progress_at = now;
        round->repair_at = now + REPAIR_NS;
    }
    round->sum = sum;
    round->is_done |= now - round->progress_at >= STALLED_NS || now - round->waits_since >= WAIT_NS_MAX;
    round->is_behind = false;
    bool has_others = !round->is_done && poll_members(node, now);
    round->is_behind &= !round->is_done;
    return round->is_done || !has_others;
}

void hr_catch_up_tick(struct hr_node_state *node, hr_ns now)
{
    struct hr_catch_up *catch_up = &node->catch_up;
    bool serves = hr_ownership_wait_state(node->ownership).reason == HR_WAIT_NONE &&
                  hr_ownership_has_majority(node->ownership, now);
    catch_up->is_current &= serves;
    if (!catch_up->is_current && run_round(node, serves, now) && serves) {
        catch_up->is_current = catch_up->has_served = true;
        memset(&catch_up->round, 0, sizeof(catch_up->round));
    }
    enum hr_wait_reason reason = catch_up->round.is_behind ? HR_WAIT_CATCH_UP : HR_WAIT_NONE;
    hr_ownership_set_behind(node->ownership, hr_placement_check_tick(node, now) ? HR_WAIT_LIMITS : reason);
}

void hr_catch_up_receive(struct hr_node_state *node, uint32_t member, struct hr_span body)
{
    struct hr_le_reader in = hr_le_reader_of(body);
    const uint8_t flags = hr_le_read_u8(&in);
    const uint64_t sum = hr_le_read_u64(&in);
    const uint32_t last_boot = in.used < in.bytes ? hr_le_read_u32(&in) : 0;
    if (in.failed || in.used != in.bytes) {
        return;
    }
    struct hr_catch_up_member *known = &node->catch_up.round.members[member];
    hr_node_check_last_boot(node, last_boot);
    if (flags & FLAG_ASKS) {
        send_sum(node, &node->members->all[member], FLAG_ANSWERS, own_sum(node));
    }
    if (!node->catch_up.is_current && known->flags == 0) { /* marks change too often to wait until they are equal */
        hr_table_exchange_compare(&node->mark_exchange, node->members->all[member].id);
    }
    if (!node->catch_up.is_current) {
        known->flags = flags;
        known->sum = sum;
        node->is_nudged = true;
    }
}
