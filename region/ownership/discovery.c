#include "region/ownership/discovery.h"

#include "region/ownership/ownership_state.h"

/* Requests wait this long after the start or a new peer. The router fails a request that has waited for 500 ms
 * (HR_CALL_DEFER_NS), so a wait is extended to less than that, and the next one leaves time to answer those requests.
 */
#define WAIT_NS (400 * HR_NS_PER_MS)
#define WAIT_NS_MAX (450 * HR_NS_PER_MS)
#define WAIT_GAP_NS (40 * HR_NS_PER_MS)

/* After an extension, even a complete group waits this long before founding: longer than the time between turns. */
#define HOLD_NS (500 * HR_NS_PER_MS)

static hr_ns later(hr_ns a, hr_ns b)
{
    return a > b ? a : b;
}

void hr_discovery_begin(struct hr_ownership *ownership, hr_ns now)
{
    ownership->discovery.found_peer_at = ownership->discovery.wait_from = now;
    ownership->discovery.wait_until = ownership->config.has_seeds ? now + WAIT_NS : now;
}

static void let_requests_wait(struct hr_discovery *discovery, hr_ns now)
{
    hr_ns until = discovery->found_peer_at + WAIT_NS;
    if (now >= until) {
        return;
    }
    if (now >= discovery->wait_until + WAIT_GAP_NS) {
        discovery->wait_from = now;
    }
    discovery->wait_until = until < discovery->wait_from + WAIT_NS_MAX ? until : discovery->wait_from + WAIT_NS_MAX;
}

void hr_discovery_note_peer(struct hr_ownership *ownership, hr_ns now)
{
    if (ownership->current.cluster_id == 0) {
        ownership->discovery.found_peer_at = now;
        let_requests_wait(&ownership->discovery, now);
    }
}

void hr_ownership_extend_discovery(struct hr_ownership *ownership, hr_ns now)
{
    ownership->discovery.extended_at = now;
    ownership->discovery.held_until = now + HOLD_NS;
}

void hr_ownership_note_seeds(struct hr_ownership *ownership, bool has_silent_seed)
{
    ownership->discovery.has_silent_seed = has_silent_seed;
}

static bool is_live(const struct hr_ownership *ownership, const struct hr_peer *peer)
{
    return peer->id != 0 && hr_member_is_live(&ownership->config.members->all[peer->member]);
}

struct survey {
    bool has_peer, has_silent_peer, has_discovering_peer;
    bool is_outranked; /* a peer has a map, or a lower id */
};

static struct survey survey_peers(const struct hr_ownership *ownership, hr_ns now)
{
    struct survey survey = {.has_peer = false};
    for (uint32_t i = 0; i < ownership->peer_count; i++) {
        const struct hr_peer *peer = &ownership->peers[i];
        if (peer->id != 0 && hr_ownership_is_in_contact(peer, now)) {
            survey.has_peer = true;
            survey.has_discovering_peer |= peer->is_discovering;
            survey.is_outranked |= peer->cluster_id != 0 || peer->id < ownership->self_id;
        } else {
            survey.has_silent_peer |= is_live(ownership, peer);
        }
    }
    return survey;
}

static void set_incomplete(struct hr_ownership *ownership, bool is_incomplete)
{
    for (uint32_t i = 0; i < ownership->peer_count && ownership->discovery.is_incomplete != is_incomplete; i++) {
        ownership->peers[i].heartbeat_at = 0; /* the founder may be waiting for this */
    }
    ownership->discovery.is_incomplete = is_incomplete;
}

bool hr_discovery_tick(struct hr_ownership *ownership, hr_ns now)
{
    struct hr_discovery *discovery = &ownership->discovery;
    if (ownership->current.cluster_id != 0) {
        discovery->is_incomplete = false;
        return false;
    }
    const struct survey peers = survey_peers(ownership, now);
    set_incomplete(ownership, discovery->has_silent_seed || peers.has_silent_peer);
    let_requests_wait(discovery, now);
    if (ownership->is_leaving || now < ownership->store_lost_until || now < discovery->held_until) {
        return false;
    }
    hr_ns quiet_since = later(later(discovery->found_peer_at, discovery->extended_at), ownership->store_lost_until);
    bool is_complete = peers.has_peer && !peers.has_discovering_peer && !discovery->is_incomplete;
    return !ownership->config.has_seeds ||
           (!peers.is_outranked && (is_complete || now - quiet_since >= HR_OWNERSHIP_ALONE_NS));
}

bool hr_ownership_has_joined(const struct hr_ownership *ownership, hr_ns now)
{
    hr_node_set in_contact = hr_node_bit(ownership->self);
    for (uint32_t i = 0; i < ownership->peer_count; i++) {
        const struct hr_peer *peer = &ownership->peers[i];
        bool answers = peer->id != 0 && hr_ownership_is_in_contact(peer, now);
        if (answers && peer->node == HR_NODE_NONE && !peer->is_leaving) {
            return false;
        }
        in_contact |= answers ? hr_node_bit(peer->node) : 0;
    }
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        if (!hr_ownership_holds(ownership, p) && !(in_contact & hr_node_bit(ownership->holders[p]))) {
            return false;
        }
    }
    return now < ownership->lease_until && ownership->counts.held > 0;
}
