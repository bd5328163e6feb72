#include "region/ownership/discovery.h"

#include "region/ownership/ownership_state.h"

/* Requests wait this long after the start or a new peer. The router fails a request that has waited for 500 ms
 * (HR_CALL_KEPT_NS), so a wait is extended to less than that, and the next one leaves time to answer those requests. */
#define WAIT_NS (400 * HR_NS_PER_MS)
#define WAIT_NS_MAX (450 * HR_NS_PER_MS)
#define WAIT_GAP_NS (40 * HR_NS_PER_MS)

/* After an extension not even a complete group founds the region for this long: more than the time between turns. */
#define HOLD_NS (500 * HR_NS_PER_MS)

static hr_ns later(hr_ns a, hr_ns b)
{
    return a > b ? a : b;
}

void hr_discovery_begin(struct hr_ownership *tenure, hr_ns now)
{
    tenure->discovery.found_peer_at = tenure->discovery.wait_from = now;
    tenure->discovery.wait_until = tenure->config.has_seeds ? now + WAIT_NS : now;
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

void hr_discovery_note_peer(struct hr_ownership *tenure, hr_ns now)
{
    if (tenure->current.lineage == 0) {
        tenure->discovery.found_peer_at = now;
        let_requests_wait(&tenure->discovery, now);
    }
}

void hr_ownership_extend_discovery(struct hr_ownership *tenure, hr_ns now)
{
    tenure->discovery.extended_at = now;
    tenure->discovery.held_until = now + HOLD_NS;
}

void hr_ownership_note_seeds(struct hr_ownership *tenure, bool has_silent_seed)
{
    tenure->discovery.has_silent_seed = has_silent_seed;
}

static bool is_live(const struct hr_ownership *tenure, const struct hr_peer *peer)
{
    return peer->id != 0 && hr_member_is_live(&tenure->config.members->all[peer->member]);
}

struct survey {
    bool has_peer, has_silent_peer, has_discovering_peer;
    bool is_outranked; /* a peer has a map, or a lesser id */
};

static struct survey survey_peers(const struct hr_ownership *tenure, hr_ns now)
{
    struct survey survey = {.has_peer = false};
    for (uint32_t i = 0; i < tenure->peer_count; i++) {
        const struct hr_peer *peer = &tenure->peers[i];
        if (peer->id != 0 && hr_ownership_is_in_contact(peer, now)) {
            survey.has_peer = true;
            survey.has_discovering_peer |= peer->is_discovering;
            survey.is_outranked |= peer->lineage != 0 || peer->id < tenure->self_id;
        } else {
            survey.has_silent_peer |= is_live(tenure, peer);
        }
    }
    return survey;
}

static void set_incomplete(struct hr_ownership *tenure, bool is_incomplete)
{
    for (uint32_t i = 0; i < tenure->peer_count && tenure->discovery.is_incomplete != is_incomplete; i++) {
        tenure->peers[i].pulse_at = 0; /* the founder may be waiting for this */
    }
    tenure->discovery.is_incomplete = is_incomplete;
}

bool hr_discovery_tick(struct hr_ownership *tenure, hr_ns now)
{
    struct hr_discovery *discovery = &tenure->discovery;
    if (tenure->current.lineage != 0) {
        discovery->is_incomplete = false;
        return false;
    }
    const struct survey peers = survey_peers(tenure, now);
    set_incomplete(tenure, discovery->has_silent_seed || peers.has_silent_peer);
    let_requests_wait(discovery, now);
    if (tenure->is_leaving || now < tenure->bereft_until || now < discovery->held_until) {
        return false;
    }
    hr_ns quiet_since = later(later(discovery->found_peer_at, discovery->extended_at), tenure->bereft_until);
    bool is_complete = peers.has_peer && !peers.has_discovering_peer && !discovery->is_incomplete;
    return !tenure->config.has_seeds ||
           (!peers.is_outranked && (is_complete || now - quiet_since >= HR_OWNERSHIP_ALONE_NS));
}

bool hr_ownership_has_joined(const struct hr_ownership *tenure, hr_ns now)
{
    hr_node_set in_contact = hr_node_bit(tenure->self);
    for (uint32_t i = 0; i < tenure->peer_count; i++) {
        const struct hr_peer *peer = &tenure->peers[i];
        bool answers = peer->id != 0 && hr_ownership_is_in_contact(peer, now);
        if (answers && peer->node == HR_NODE_NONE && !peer->is_leaving) {
            return false;
        }
        in_contact |= answers ? hr_node_bit(peer->node) : 0;
    }
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        if (!hr_ownership_holds(tenure, p) && !(in_contact & hr_node_bit(tenure->holders[p]))) {
            return false;
        }
    }
    return now < tenure->lease_until && tenure->counts.held > 0;
}
