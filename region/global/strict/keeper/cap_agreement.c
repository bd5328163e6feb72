/* Each node publishes hashes of its configuration in the replicated map, and compares them with those of all others.
 * That shows who disagrees, and when all nodes have the same new weights (docs/internals/adr/0035).
 *
 *    .node.ID   the fields of struct digest, 8 bytes each
 *    .weights   those of the newest epoch: struct hr_cap_weights
 *    .adopted   the same of the newest adopted epoch
 *    .dormant.N the same of the epoch in which limit N lost its rules, while it has counts; else empty. N is its cap
 *               number, or its name id if the counts are still in the cells of a lone region */
#include <string.h>

#include "base/defect.h"
#include "gossip/message/generation.h"
#include "gossip/message/protocol_level.h"
#include "limiter/loose/convert.h"
#include "limiter/strict/lone.h"
#include "region/global/strict/keeper/cap_keeper_state.h"

#define MAP_ENTRY_NODE ".node."
#define MAP_ENTRY_WEIGHTS HR_SPAN(".weights")
#define MAP_ENTRY_ADOPTED HR_SPAN(".adopted")
#define MAP_ENTRY_DORMANT ".dormant."
#define NAME_BYTES_MAX (sizeof(MAP_ENTRY_DORMANT) - 1 + 16)

#define REVIEW_NS (200 * HR_NS_PER_MS)

/* The first fields are the hashes of the topics. Nodes below level 7 omit those from HOLDS_WEIGHTS on. */
enum {
    GENERATION = HR_CAP_TOPICS,
    RULES_HASH,
    EPOCH,
    ADOPTED_EPOCH,
    HAS_OWN_WEIGHTS,
    HOLDS_WEIGHTS,
    HEARD_EPOCH, /* that of the entry .weights, whether or not the node has begun it */
    FIELDS,
};
struct digest {
    uint64_t of[FIELDS];
};

const char *hr_cap_topic_name(enum hr_cap_topic topic)
{
    static const char *const names[HR_CAP_TOPICS] = {"strict", "loose", "regions"};
    return names[topic];
}

struct hr_cap_dissent hr_cap_keeper_dissent(const struct hr_cap_keeper *keeper, enum hr_cap_topic topic)
{
    hr_cap_lock(keeper);
    struct hr_cap_dissent dissent = keeper->agreement.dissent[topic];
    hr_cap_unlock(keeper);
    return dissent;
}

/* --- this node --- */

/* A later run of a node is a greater writer. While the map's versions are ahead of the clock, a restarted node may
 * repeat the time of an entry of its earlier run, and of two values with one version neither would replace the other.
 */
enum hr_err hr_cap_publish(struct hr_cap_keeper *keeper, struct hr_span name, const struct hr_le_writer *value)
{
    struct hr_replicated_map *replicated_map = keeper->config.replicated_map;
    const struct hr_members *members = keeper->config.members;
    struct hr_replicated_entry_version version = hr_replicated_map_next_version(replicated_map, keeper->now);
    version.writer += hr_generation_of(members->all[members->self].incarnation);
    return hr_replicated_map_write(replicated_map, name, (struct hr_span){(const char *)value->at, value->used},
                                   version, members, keeper->config.outbox);
}

static uint64_t hash_rule(const struct hr_rule *rule, uint64_t seed)
{
    const uint64_t values[] = {rule->capacity, rule->rate, rule->period_ns};
    return hr_plain_hash(values, sizeof(values), seed);
}

/* The hashes of limits are added, so that their order does not matter. */
void hr_cap_agreement_load(struct hr_cap_keeper *keeper, const struct hr_limit_set *set)
{
    struct hr_cap_agreement *agreement = &keeper->agreement;
    agreement->strict_hash = agreement->loose_hash = 0;
    agreement->has_same_rules = false;
    agreement->review_at = keeper->now.steady;
    for (uint32_t i = 0; i < keeper->local.rules.count; i++) {
        const struct hr_cap_rule *rule = &keeper->local.rules.at[i];
        const uint64_t values[] = {rule->total, rule->rate, rule->reserve_permille, rule->slack_permille,
                                   rule->has_log};
        agreement->strict_hash += hr_plain_hash(values, sizeof(values), rule->number);
    }
    for (const struct hr_limit *limit = set->limits; limit < set->limits + set->limit_count; limit++) {
        uint64_t number = hr_usage_strict_number(keeper->config.limiters[0], (uint32_t)(limit - set->limits));
        uint64_t hash = hash_rule(&limit->rule, number << 16 | (uint64_t)limit->anchor_day << 8 | limit->on_partition);
        for (uint32_t k = 0; k < limit->override_count; k++) {
            hash = hash_rule(&limit->overrides[k].rule, hash);
        }
        agreement->loose_hash += number != 0 ? hash : 0;
    }
}

/* The weights of the node file, with 0 for lost regions. If none is left, the other regions share alike. */
static void wanted_weights(const struct hr_cap_keeper *keeper, uint32_t ret_weights[HR_REGIONS_MAX])
{
    const struct hr_cap_regions *regions = &keeper->config.regions;
    uint32_t any = 0;
    for (uint32_t k = 0; k < HR_REGIONS_MAX; k++) {
        any |= ret_weights[k] = (keeper->peers.stopped >> k & 1) != 0 ? 0 : regions->weights[k];
    }
    for (uint32_t k = 0; k < regions->count && any == 0; k++) {
        ret_weights[k] = (keeper->peers.stopped >> k & 1) == 0;
    }
}

static struct hr_cap_weights read_weights(const struct hr_cap_keeper *keeper, struct hr_span name)
{
    struct hr_span value = HR_SPAN("");
    (void)hr_replicated_map_find(keeper->config.replicated_map, name, &value);
    return hr_cap_weights_decode(value, &keeper->peers.tags);
}

static struct digest own_digest(const struct hr_cap_keeper *keeper)
{
    const struct hr_members *members = keeper->config.members;
    uint32_t weights[HR_REGIONS_MAX];
    wanted_weights(keeper, weights);
    /* No node, of any level, proposes new weights while one reports no adopted epoch. */
    const bool holds_weights = hr_cap_must_hold_weights(keeper, weights);
    bool is_adopted = !holds_weights && keeper->epochs.adopted.number == keeper->epochs.current.number &&
                      keeper->epochs.current.hash == keeper->local.hash;
    return (struct digest){{
        [HR_CAP_TOPIC_STRICT] = keeper->agreement.strict_hash,
        [HR_CAP_TOPIC_LOOSE] = keeper->agreement.loose_hash,
        [HR_CAP_TOPIC_REGIONS] = hr_plain_hash(weights, sizeof(weights), keeper->local.rules.names),
        [GENERATION] = hr_generation_of(members->all[members->self].incarnation),
        [RULES_HASH] = keeper->local.hash,
        [EPOCH] = keeper->epochs.current.number,
        [ADOPTED_EPOCH] = is_adopted ? keeper->epochs.current.number : 0,
        [HAS_OWN_WEIGHTS] = memcmp(weights, keeper->epochs.adopted.rules.weights, sizeof(weights)) == 0,
        [HOLDS_WEIGHTS] = holds_weights,
        [HEARD_EPOCH] = read_weights(keeper, MAP_ENTRY_WEIGHTS).epoch,
    }};
}

/* --- the other nodes --- */

static struct hr_span name_of(struct hr_span kind, uint64_t id, char text[NAME_BYTES_MAX])
{
    memcpy(text, kind.at, kind.bytes);
    for (size_t i = 0; i < 16; i++) {
        text[kind.bytes + 15 - i] = "0123456789abcdef"[id >> (4 * i) & 15];
    }
    return (struct hr_span){text, kind.bytes + 16};
}

/* False if the member has published nothing since it started. Later versions may append fields. */
static bool read_digest(const struct hr_replicated_map *map, const struct hr_member *member, struct digest *ret_digest)
{
    char text[NAME_BYTES_MAX];
    struct hr_span value = HR_SPAN("");
    (void)hr_replicated_map_find(map, name_of(HR_SPAN(MAP_ENTRY_NODE), member->id, text), &value);
    struct hr_le_reader reader = hr_le_reader_of(value);
    for (size_t i = 0; i < FIELDS; i++) {
        ret_digest->of[i] = hr_le_read_u64(&reader);
    }
    return value.bytes >= HOLDS_WEIGHTS * sizeof(uint64_t) &&
           ret_digest->of[GENERATION] == hr_generation_of(member->incarnation);
}

bool hr_cap_member_has_keeper(const struct hr_replicated_map *map, const struct hr_member *member)
{
    struct digest digest;
    return read_digest(map, member, &digest);
}

static void publish_digest(struct hr_cap_keeper *keeper, const struct digest *digest)
{
    const struct hr_member *self = &keeper->config.members->all[keeper->config.members->self];
    char text[NAME_BYTES_MAX];
    uint8_t bytes[sizeof(*digest)];
    struct hr_le_writer writer = hr_le_writer_of(bytes, sizeof(bytes));
    struct digest published;
    if (read_digest(keeper->config.replicated_map, self, &published) &&
        memcmp(&published, digest, sizeof(published)) == 0) {
        return;
    }
    for (size_t i = 0; i < FIELDS; i++) {
        hr_le_write_u64(&writer, digest->of[i]);
    }
    (void)hr_cap_publish(keeper, name_of(HR_SPAN(MAP_ENTRY_NODE), self->id, text), &writer);
}

/* What holds for all members so far. */
struct poll {
    struct hr_cap_agreement result;
    bool is_steady;
    uint32_t running; /* a bit for each region */
};

/* A dead member may only be cut off, so it can prevent a change. Only running ones are reported. */
static void poll_member(const struct hr_cap_keeper *keeper, const struct digest *own, uint32_t index, struct poll *poll)
{
    const struct hr_member *member = &keeper->config.members->all[index];
    struct hr_span name = hr_span_of(member->region);
    uint32_t region = hr_cap_tags_find(&keeper->peers.tags, hr_cap_tag_of(name));
    struct digest other;
    if (member->state == HR_MEMBER_LEFT || (keeper->peers.stopped >> region & 1) != 0) {
        return;
    }
    bool is_known = read_digest(keeper->config.replicated_map, member, &other), is_live = hr_member_is_live(member);
    bool has_same_regions = is_known && other.of[HR_CAP_TOPIC_REGIONS] == own->of[HR_CAP_TOPIC_REGIONS];
    poll->running |= is_live ? UINT32_C(1) << region : 0;
    poll->is_steady &= has_same_regions && other.of[ADOPTED_EPOCH] == own->of[ADOPTED_EPOCH] &&
                       (is_live || region == keeper->config.regions.self);
    poll->result.has_same_rules &= is_known && other.of[RULES_HASH] == own->of[RULES_HASH];
    poll->result.newest_epoch = hr_max(poll->result.newest_epoch, is_known ? other.of[EPOCH] : 0);
    poll->result.heard_epoch = hr_min(poll->result.heard_epoch, is_known ? other.of[HEARD_EPOCH] : 0);
    poll->result.all_want_weights &= has_same_regions && other.of[HAS_OWN_WEIGHTS] == 0;
    poll->result.has_same_weights &= !is_live || (has_same_regions && other.of[HAS_OWN_WEIGHTS] != 0);
    poll->result.holds_weights |= is_known && other.of[HOLDS_WEIGHTS] != 0;
    poll->result.has_lone_member |= !is_known && region == keeper->config.regions.self;
    for (uint32_t topic = 0; topic < HR_CAP_TOPICS && is_live; topic++) {
        /* A node that publishes nothing knows no other region. */
        bool is_lone = topic == HR_CAP_TOPIC_REGIONS && !hr_member_is_too_old(member);
        if (is_known ? other.of[topic] != own->of[topic] : is_lone) {
            poll->result.dissent[topic].count++;
            poll->result.dissent[topic].member = index;
        }
    }
}

/* True if every region that has or wants a weight is running. Otherwise an epoch could not be adopted. */
static bool are_regions_running(const struct hr_cap_keeper *keeper, uint32_t running)
{
    bool are = true;
    for (uint32_t k = 0; k < keeper->config.regions.count; k++) {
        bool is_needed = keeper->config.regions.weights[k] > 0 || keeper->epochs.current.rules.weights[k] > 0;
        are &= !is_needed || ((running | keeper->peers.stopped) >> k & 1) != 0;
    }
    return are;
}

void hr_cap_agreement_tick(struct hr_cap_keeper *keeper)
{
    struct hr_cap_agreement *agreement = &keeper->agreement;
    hr_ns now = keeper->now.steady;
    if (keeper->epochs.phase == HR_CAP_PHASE_UNLOADED || now < agreement->review_at) {
        return;
    }
    const struct digest own = own_digest(keeper);
    struct poll poll = {
        .result = {agreement->strict_hash, agreement->loose_hash, now + REVIEW_NS, .heard_epoch = own.of[HEARD_EPOCH],
                   .has_same_rules = true, .has_same_weights = true, .all_want_weights = true},
        .is_steady = own.of[ADOPTED_EPOCH] != 0,
    };
    publish_digest(keeper, &own);
    for (uint32_t i = 0; i < keeper->config.members->count; i++) {
        poll_member(keeper, &own, i, &poll);
    }
    /* A node that has just started does not know all members. */
    bool knows_all = now - keeper->started_at > keeper->lease_void && are_regions_running(keeper, poll.running);
    poll.result.has_same_rules &= knows_all;
    poll.result.has_lone_member |= now - keeper->started_at <= keeper->lease_void;
    poll.is_steady &= are_regions_running(keeper, poll.running);
    poll.result.steady_since = poll.is_steady ? hr_min(agreement->steady_since, now) : INT64_MAX;
    for (uint32_t topic = 0; topic < HR_CAP_TOPICS; topic++) {
        poll.result.dissent[topic].since = agreement->dissent[topic].count > 0 ? agreement->dissent[topic].since : now;
    }
    *agreement = poll.result;
}

/* --- weights --- */

static void publish_weights_of(struct hr_cap_keeper *keeper, struct hr_span name, const struct hr_cap_epoch *epoch)
{
    uint8_t bytes[5 + 8 * HR_REGIONS_MAX];
    struct hr_le_writer writer = hr_le_writer_of(bytes, sizeof(bytes));
    if (read_weights(keeper, name).epoch >= epoch->number) {
        return;
    }
    hr_le_write_u32(&writer, epoch->number);
    hr_le_write_u8(&writer, epoch->rules.skips_weightless);
    for (uint32_t k = 0; k < keeper->peers.tags.count; k++) {
        hr_le_write_u32(&writer, keeper->peers.tags.of[k]);
        hr_le_write_u32(&writer, epoch->rules.weights[k]);
    }
    (void)hr_cap_publish(keeper, name, &writer);
}

static void withdraw(struct hr_cap_keeper *keeper, struct hr_span name)
{
    uint8_t none = 0;
    (void)hr_cap_publish(keeper, name, &(struct hr_le_writer){.at = &none});
}

/* True from the first epoch of a region that was alone until another region gets a weight. */
static bool has_lone_weights(const struct hr_cap_keeper *keeper)
{
    bool has = keeper->past.was_lone;
    for (uint32_t k = 0; k < keeper->config.regions.count; k++) {
        has &= k == keeper->config.regions.self || keeper->epochs.adopted.rules.weights[k] == 0;
    }
    return has;
}

/* The counts of a cap that is missing when a second region is added have no ledger entries, by which
 * hr_cap_note_dormant_weights would find them. */
static void publish_lone_weights(struct hr_cap_keeper *keeper)
{
    char text[NAME_BYTES_MAX];
    struct hr_lone_dormant dormant;
    for (uint32_t worker = 0; worker < keeper->config.worker_count; worker++) {
        for (uint32_t cursor = 0; hr_lone_next_dormant(keeper->config.limiters[worker], &cursor, &dormant);) {
            if (!dormant.is_waking) {
                publish_weights_of(keeper, name_of(HR_SPAN(MAP_ENTRY_DORMANT), dormant.name_id, text),
                                   &keeper->epochs.adopted);
            }
        }
    }
}

static struct hr_span lone_name_of(const struct hr_cap_keeper *keeper, uint32_t number, char text[NAME_BYTES_MAX])
{
    return name_of(HR_SPAN(MAP_ENTRY_DORMANT), hr_lone_name_id(keeper->config.limiters[0], number), text);
}

void hr_cap_withdraw_lone_weights(struct hr_cap_keeper *keeper)
{
    const struct hr_cap_epoch *adopted = &keeper->epochs.adopted;
    char text[NAME_BYTES_MAX];
    for (uint32_t i = 0; i < adopted->rules.count; i++) {
        const struct hr_span name = lone_name_of(keeper, adopted->rules.at[i].number, text);
        const uint32_t published = read_weights(keeper, name).epoch;
        if (published != 0 && adopted->number > published) {
            withdraw(keeper, name);
        }
    }
}

void hr_cap_publish_weights(struct hr_cap_keeper *keeper)
{
    if (has_lone_weights(keeper)) {
        publish_lone_weights(keeper);
    }
    publish_weights_of(keeper, MAP_ENTRY_ADOPTED, &keeper->epochs.adopted);
    publish_weights_of(keeper, MAP_ENTRY_WEIGHTS, &keeper->epochs.current);
}

/* A node that has just started publishes nothing, since it may not have received the replicated map yet. A limit that
 * is removed while the weights change counts as dormant under the adopted weights, although the adopted epoch still has
 * it: the change does not rebalance its counts. */
void hr_cap_note_dormant_weights(struct hr_cap_keeper *keeper, uint32_t number, bool is_dormant)
{
    char text[NAME_BYTES_MAX];
    const struct hr_span name = name_of(HR_SPAN(MAP_ENTRY_DORMANT), number, text);
    const struct hr_cap_rules *adopted = &keeper->epochs.adopted.rules;
    const uint32_t published = read_weights(keeper, name).epoch;
    bool is_adopted = hr_cap_rules_find(adopted, number) != NULL;
    if (published != 0 && is_adopted && keeper->epochs.adopted.number > published &&
        keeper->epochs.adopted.number == keeper->epochs.current.number) {
        withdraw(keeper, name);
    } else if (published == 0 && is_dormant && keeper->now.steady - keeper->started_at > keeper->lease_void &&
               (!is_adopted || !hr_cap_rules_have_same_weights(adopted, &keeper->epochs.current.rules))) {
        publish_weights_of(keeper, name, &keeper->epochs.adopted);
    }
}

bool hr_cap_fill_as_dormant(const struct hr_cap_keeper *keeper, const struct hr_cap_rules *rules,
                            const struct hr_cap_rule *rule, struct hr_cap_limit *ret_limit)
{
    char text[NAME_BYTES_MAX];
    struct hr_cap_weights weights = read_weights(keeper, name_of(HR_SPAN(MAP_ENTRY_DORMANT), rule->number, text));
    if (weights.epoch == 0) {
        weights = read_weights(keeper, lone_name_of(keeper, rule->number, text));
    }
    if (!weights.are_usable || rule->kind != HR_CAP_COVER_WINDOWS || hr_defect(NEW_LIMIT_GAINS)) {
        return false;
    }
    struct hr_cap_rules then = {.region_count = rules->region_count};
    hr_cap_rules_set_weights(&then, weights.of, weights.skips_weightless);
    /* The regions that are left had only their part of the total. */
    struct hr_cap_rule part = *rule;
    int64_t known = 0;
    for (uint32_t k = 0; k < then.region_count; k++) {
        known += then.weights[k];
    }
    part.total = (uint64_t)hr_mul_div((int64_t)rule->total, known, known + weights.of_unknown);
    hr_cap_rule_fill_under(&then, part, ret_limit);
    return weights.of_unknown > 0 || !hr_cap_rules_have_same_weights(&then, rules);
}

/* A node takes the weights of the newest epoch whatever its file says, so that a change that has begun also ends. It
 * proposes those of its file only after all nodes have agreed for `lease_void`, during which a node that has just
 * restarted adopts no epoch. A node without an epoch takes the adopted weights, since its first epoch is in force at
 * once. */
bool hr_cap_choose_weights(struct hr_cap_keeper *keeper)
{
    const struct hr_cap_epoch *own =
        keeper->epochs.phase == HR_CAP_PHASE_STORING ? &keeper->epochs.next : &keeper->epochs.current;
    const struct hr_cap_weights published =
        read_weights(keeper, own->number == 0 && !hr_defect(JOINS_ADOPTED) ? MAP_ENTRY_ADOPTED : MAP_ENTRY_WEIGHTS);
    uint32_t weights[HR_REGIONS_MAX] = {0}, self = keeper->config.regions.self;
    if (published.are_usable && published.of_unknown == 0 && published.epoch > own->number) {
        hr_cap_rules_set_weights(&keeper->local.rules, published.of, published.skips_weightless);
        return false;
    }
    if (own->number != 0 && keeper->agreement.steady_since >= keeper->now.steady - keeper->lease_void) {
        hr_cap_rules_set_weights(&keeper->local.rules, own->rules.weights, own->rules.skips_weightless);
        return false;
    }
    if (own->number == 0 && keeper->past.was_lone) {
        weights[self] = hr_max(1U, keeper->config.regions.weights[self]);
    } else {
        wanted_weights(keeper, weights);
    }
    hr_cap_rules_set_weights(&keeper->local.rules, weights, true);
    return true;
}
