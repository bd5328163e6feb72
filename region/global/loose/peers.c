#include "region/global/loose/peers.h"

#include <assert.h>

#include "base/assert.h"
#include "base/defect.h"
#include "base/feature_level.h"
#include "base/minmax.h"
#include "gossip/message/generation.h"
#include "gossip/message/protocol_level.h"

static_assert(HR_REGIONS_MAX <= HR_USAGE_REGIONS_MAX, "a record has totals for every region");

struct hr_usage_regions hr_loose_regions(const struct hr_cap_regions *regions)
{
    struct hr_usage_regions named = {.count = regions->count, .self = regions->self};
    const struct hr_cap_tags tags = hr_cap_tags_of(regions);
    named.may_be_absorbed = regions->count == 2 && regions->weights[regions->self] == 0;
    memcpy(named.tags, tags.of, sizeof(tags.of));
    return named;
}

void hr_loose_note_levels(struct hr_usage_pool *pool, const struct hr_members *members)
{
    const uint32_t level = hr_cluster_level(members);
    pool->may_lose_apart = level < HR_LEVEL_JOURNAL;
    pool->may_absorb = level < HR_LEVEL_LONE_TOTALS;
}

void hr_loose_peers_start(struct hr_loose_peers *peers, hr_ns now)
{
    hr_assert(peers->members != NULL);
    hr_assert(peers->config.self < peers->config.count);
    peers->tags = hr_cap_tags_of(&peers->config);
    for (uint32_t region = 0; region < peers->config.count; region++) {
        peers->regions[region].contact_until = peers->regions[region].owners_until = now + HR_LOOSE_OWNERLESS_NS;
        peers->regions[region].heard_at = now;
    }
}

/* --- members --- */

/* A member that has left stays a peer, since it still sends its last reports. */
static struct hr_loose_peer peer_of(const struct hr_loose_peers *peers, const struct hr_member *member)
{
    for (uint32_t region = 0; region < peers->config.count; region++) {
        if (region != peers->config.self && hr_span_equal(peers->config.names[region], hr_span_of(member->region))) {
            return (struct hr_loose_peer){
                .id = member->id, .generation = hr_generation_of(member->incarnation), .region = region};
        }
    }
    return (struct hr_loose_peer){.id = 0};
}

/* Call before a route goes down. The wait counts from the last contact with its owner. */
static void await_owner(const struct hr_loose_peers *peers, struct hr_loose_region *region, uint32_t partition)
{
    const struct hr_loose_route route = region->routes[partition];
    if (route.is_up) {
        const hr_ns contact_at = peers->all[route.member].up_until - HR_LOOSE_SILENCE_NS;
        region->awaited_until[partition] = contact_at + HR_LOOSE_OWNERLESS_NS;
    }
}

static void drop_routes(struct hr_loose_peers *peers, uint32_t member)
{
    struct hr_loose_region *region = &peers->regions[peers->all[member].region];
    for (uint32_t partition = 0; partition < HR_PARTITIONS; partition++) {
        if (region->routes[partition].member == member) {
            await_owner(peers, region, partition);
            region->routes[partition] = (struct hr_loose_route){.is_up = false};
        }
    }
    region->is_stale = true;
}

void hr_loose_peers_sync(struct hr_loose_peers *peers)
{
    if (peers->view == peers->members->view) {
        return;
    }
    peers->view = peers->members->view;
    for (uint32_t member = 0; member < peers->members->count; member++) {
        struct hr_loose_peer current = peer_of(peers, &peers->members->all[member]), *known = &peers->all[member];
        if (known->id != current.id || known->generation != current.generation) {
            drop_routes(peers, member);
            *known = current;
        }
    }
}

/* --- routes --- */

/* If two nodes claim a partition, the one with the newer map has taken it over. */
static struct hr_loose_route find_owner(const struct hr_loose_peers *peers, const uint16_t *members, uint32_t count,
                                        uint32_t partition)
{
    struct hr_loose_route route = {.is_up = false};
    for (uint32_t i = 0; i < count; i++) {
        uint8_t claim = peers->maps[members[i]][partition];
        if (claim != 0 && (!route.is_up || peers->all[members[i]].map_at > peers->all[route.member].map_at)) {
            route = (struct hr_loose_route){members[i], claim, true};
        }
    }
    return route;
}

static void update_routes(struct hr_loose_peers *peers, uint32_t number)
{
    struct hr_loose_region *region = &peers->regions[number];
    uint16_t members[HR_MEMBERS_MAX];
    uint32_t count = 0;
    hr_ns routes_until = INT64_MAX;
    if (!region->is_stale) {
        return;
    }
    for (uint32_t member = 0; member < peers->members->count; member++) {
        const struct hr_loose_peer *peer = &peers->all[member];
        if (peer->is_up && peer->region == number && peer->map_version != 0) {
            members[count++] = (uint16_t)member;
        }
    }
    region->is_stale = false;
    region->has_owners = region->owners_have_stopped = true;
    for (uint32_t partition = 0; partition < HR_PARTITIONS; partition++) {
        struct hr_loose_route found = find_owner(peers, members, count, partition), *route = &region->routes[partition];
        if (!found.is_up) {
            await_owner(peers, region, partition);
            routes_until = hr_min(routes_until, region->awaited_until[partition]);
        } else if (found.member != route->member || found.claim != route->claim) {
            peers->resync[partition] |= (uint8_t)(1U << number);
            *route = found;
        }
        route->is_up = found.is_up;
        region->has_owners &= found.is_up;
        region->owners_have_stopped &= route->claim != 0 && peers->all[route->member].has_stopped;
    }
    region->routes_until = region->has_owners ? 0 : routes_until;
}

static void update_contact(struct hr_loose_peers *peers, struct hr_loose_peer *peer, hr_ns now)
{
    struct hr_loose_region *region = &peers->regions[peer->region];
    hr_ns until = peer->contact_at + peer->queued_ns + HR_LOOSE_SILENCE_NS;
    bool is_up = peer->contact_at != 0 && now < until && !peer->has_stopped;
    region->is_stale |= is_up != peer->is_up;
    peer->is_up = is_up;
    if (is_up) {
        peer->up_until = until;
    }
    if (is_up && (until > region->contact_until || region->contact_until > now + HR_LOOSE_SILENCE_NS)) {
        region->contact_until = until; /* the first contact also ends the longer wait after a start */
    }
}

/* --- messages --- */

static hr_ns clamp(hr_ns value, hr_ns max)
{
    return value < 0 ? 0 : value > max ? max : value;
}

static void note_round_trip(struct hr_loose_peer *peer, hr_ns round_trip_ns, hr_ns now)
{
    if (peer->shortest_at == 0 || round_trip_ns <= peer->shortest_ns || now - peer->shortest_at > HR_LOOSE_PATH_NS) {
        peer->shortest_ns = round_trip_ns;
        peer->shortest_at = now;
    }
    peer->queued_ns = hr_min(round_trip_ns - peer->shortest_ns, HR_LOOSE_QUEUED_NS_MAX);
}

struct hr_usage_origin hr_loose_peers_receive(struct hr_loose_peers *peers, uint32_t member,
                                              const struct hr_loose_head *head, hr_ns now)
{
    struct hr_loose_peer *peer = &peers->all[member];
    struct hr_loose_region *region = &peers->regions[peer->region];
    bool is_reordered = head->number <= peer->number, has_echo = head->echo != 0 && head->echo <= now;
    hr_ns round_trip_ns = has_echo ? clamp(now - head->echo - head->held_ns, HR_PERIOD_NS_MAX) : 0;
    /* The message took at most one round trip. The rest of its apparent delay is clock skew. */
    hr_ns delay_ns = now - head->sent_at, skew_ns = delay_ns - clamp(delay_ns, round_trip_ns);
    if (!is_reordered) {
        peer->number = head->number;
        peer->stamp = head->sent_at;
        peer->side = head->side;
        peer->known_map = head->known_map;
        peer->is_caught_up = head->is_caught_up;
        peer->late_ns = head->late_ns;
        peer->heard_at = now;
        if (has_echo && head->echo != peer->contact_at) {
            note_round_trip(peer, round_trip_ns, now);
        }
        peer->contact_at = has_echo ? head->echo : 0;
        peer->round_trip_ns = round_trip_ns;
        peer->skew_ns = skew_ns;
    }
    region->is_stale |= head->is_last && !peer->has_stopped;
    peer->has_stopped |= head->is_last;
    if (head->map != NULL && head->map_version > peer->map_version) {
        memcpy(peers->maps[member], head->map, HR_PARTITIONS);
        peer->map_version = head->map_version;
        peer->map_at = now;
        region->is_stale = true;
    }
    update_contact(peers, peer, now);
    update_routes(peers, peer->region);
    if (region->has_owners) {
        region->heard_at = now;
    }
    return (struct hr_usage_origin){
        .region = peer->region,
        .age_ns = head->span_ns + round_trip_ns,
        .skew_ns = skew_ns,
        .silence_ns = now < region->healing_until ? region->silence_ns : 0,
        .echo = has_echo ? head->echo : 0,
        .is_reordered = is_reordered,
        .is_weightless = peers->config.weights[peer->region] == 0,
    };
}

bool hr_loose_peers_are_aligned(const struct hr_loose_peers *peers, uint32_t partition, hr_ns window_ns)
{
    hr_assert(partition < HR_PARTITIONS && window_ns > 0);
    for (uint32_t region = 0; region < peers->config.count; region++) {
        const struct hr_loose_route route = peers->regions[region].routes[partition];
        hr_ns offset_ns = route.claim == 0 ? 0 : peers->all[route.member].skew_ns % window_ns;
        if (offset_ns < 0) {
            offset_ns = -offset_ns;
        }
        if (hr_min(offset_ns, window_ns - offset_ns) > (window_ns - 1) / 4) {
            return false;
        }
    }
    return true;
}

/* --- sides --- */

static void update_region(struct hr_loose_peers *peers, uint32_t number, hr_ns now)
{
    struct hr_loose_region *region = &peers->regions[number];
    uint8_t bit = (uint8_t)(1U << number);
    update_routes(peers, number);
    if ((region->owners_have_stopped || (peers->announced & bit) != 0) && (peers->running & bit) == 0) {
        peers->stopped |= bit;
        region->contact_until = region->owners_until = now + HR_LOOSE_OWNERLESS_NS; /* time for it to start again */
    } else if (region->has_owners) {
        region->owners_until = hr_max(region->owners_until, now + HR_LOOSE_OWNERLESS_NS - HR_LOOSE_SILENCE_NS);
    }
    const hr_ns owners_until = hr_max(region->owners_until, region->routes_until);
    const hr_ns silent_at = hr_min(region->contact_until, owners_until);
    const bool stays_silent = hr_defect(SILENCE_STAYS) && region->silence_ns != 0;
    if (number == peers->config.self || (now < silent_at && !stays_silent)) {
        peers->in_contact |= bit;
    } else {
        region->healing_until = now + HR_LOOSE_HEALING_NS;
        region->silence_ns = now - silent_at + HR_LOOSE_SILENCE_NS;
    }
}

static uint32_t hash_side(const struct hr_loose_peers *peers, uint32_t regions)
{
    uint32_t hash = 0;
    for (uint32_t region = 0; region < peers->config.count; region++) {
        hash += (regions >> region & 1) != 0 ? peers->tags.of[region] : 0;
    }
    return hash;
}

/* A side's hash covers only the regions that have a weight. Nodes switch to new weights at different moments, so a peer
 * may or may not count a region whose weight is changing to or from 0. */
static bool is_same_side(const struct hr_loose_peers *peers, uint32_t steady, uint32_t hash)
{
    uint32_t optional = hr_defect(WEIGHT_SPLITS) ? 0 : peers->in_contact & ~steady, some = optional;
    while (some != 0 && hash != hash_side(peers, (peers->in_contact & steady) | some)) {
        some = (some - 1) & optional;
    }
    return some != 0 || hash == peers->side_hash || hash == hash_side(peers, peers->in_contact & steady);
}

/* A side is the regions that report the same contacts. The contacts alone may overlap, so that their weights would add
 * up to more than the whole. Returns the regions none of whose nodes reports those of this node. */
static uint32_t with_other_contacts(const struct hr_loose_peers *peers, const struct hr_cap_standing *standing)
{
    uint32_t heard = 0, agreed = 0;
    for (uint32_t member = 0; member < peers->members->count; member++) {
        const struct hr_loose_peer *peer = &peers->all[member];
        uint32_t bit = peer->is_up && standing->weights[peer->region] > 0 ? 1U << peer->region : 0;
        heard |= bit;
        agreed |= bit != 0 && is_same_side(peers, standing->steady, peer->side) ? bit : 0;
    }
    return hr_defect(SIDES_ALONE) && peers->in_contact + 1U != 1U << peers->config.count ? heard : heard & ~agreed;
}

void hr_loose_peers_tick(struct hr_loose_peers *peers, const struct hr_cap_standing *standing, hr_ns now)
{
    uint32_t weighted = 0;
    peers->running = (uint8_t)(1U << peers->config.self);
    peers->in_contact = peers->stopped = 0;
    for (uint32_t member = 0; member < peers->members->count; member++) {
        struct hr_loose_peer *peer = &peers->all[member];
        update_contact(peers, peer, now);
        peers->running |= (uint8_t)(peer->is_up ? 1U << peer->region : 0);
    }
    for (uint32_t region = 0; region < peers->config.count; region++) {
        update_region(peers, region, now);
        weighted |= standing->weights[region] > 0 ? 1U << region : 0;
    }
    peers->in_contact &= (uint8_t)(~standing->lost | peers->running); /* the wait after a start is not for these */
    peers->side_hash = hash_side(peers, peers->in_contact & weighted);
    const uint32_t left_out = peers->stopped | with_other_contacts(peers, standing);
    struct hr_usage_side side = {.regions = (uint8_t)(peers->in_contact & ~left_out)};
    for (uint32_t region = 0; region < peers->config.count; region++) {
        if ((side.regions >> region & 1) != 0) {
            side.weight += standing->weights[region];
        } else if (((standing->lost | peers->stopped) >> region & 1) == 0) {
            side.silent_weight += standing->weights[region];
            side.silent |= (uint8_t)(weighted & 1U << region);
        }
    }
    hr_assert((side.regions >> peers->config.self & 1) != 0);
    peers->side = side;
}

bool hr_loose_peers_are_caught_up(const struct hr_loose_peers *peers)
{
    bool are = true;
    for (uint32_t member = 0; member < peers->members->count; member++) {
        const struct hr_loose_peer *peer = &peers->all[member];
        are &= !peer->is_up || peer->is_caught_up || (peers->side.silent >> peer->region & 1) != 0;
    }
    return are;
}

bool hr_loose_peers_know_map(const struct hr_loose_peers *peers, uint32_t version)
{
    for (uint32_t member = 0; member < peers->members->count; member++) {
        if (peers->all[member].is_up && peers->all[member].known_map != version) {
            return false;
        }
    }
    return true;
}

hr_ns hr_loose_peers_late_ns(const struct hr_loose_peers *peers, uint32_t region)
{
    hr_ns late_ns = 0;
    for (uint32_t member = 0; member < peers->members->count; member++) {
        const struct hr_loose_peer *peer = &peers->all[member];
        if (peer->is_up && peer->region == region) {
            late_ns = hr_max(late_ns, peer->late_ns);
        }
    }
    return late_ns;
}
