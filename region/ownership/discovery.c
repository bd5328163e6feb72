#include "region/ownership/discovery.h"

#include "base/minmax.h"
#include "region/ownership/ownership.h"

/* Requests wait this long after the start or a new peer. The router fails a request that has waited for 500 ms
 * (HR_CALL_DEFER_NS), so a wait is extended to less than that, and the next one leaves time to answer those requests.
 */
#define WAIT_NS (400 * HR_NS_PER_MS)
#define WAIT_NS_MAX (450 * HR_NS_PER_MS)
#define WAIT_GAP_NS (40 * HR_NS_PER_MS)
/* After an extension, even a complete group waits this long before founding: longer than the time between turns. */
#define HOLD_NS (500 * HR_NS_PER_MS)

void hr_discovery_begin(struct hr_discovery *discovery, hr_ns now)
{
    discovery->found_peer_at = discovery->wait_from = now;
    discovery->wait_until = discovery->has_seeds ? now + WAIT_NS : now;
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

void hr_discovery_note_peer(struct hr_discovery *discovery, hr_ns now)
{
    if (discovery->view->map.cluster_id == 0) {
        discovery->found_peer_at = now;
        let_requests_wait(discovery, now);
    }
}

void hr_discovery_extend(struct hr_discovery *discovery, hr_ns now)
{
    discovery->extended_at = now;
    discovery->held_until = now + HOLD_NS;
}

struct survey {
    bool has_peer, has_silent_peer, has_discovering_peer;
    bool is_outranked; /* a peer has a map, or a lower id */
};

static struct survey survey_peers(const struct hr_view *view, hr_ns now)
{
    struct survey survey = {.has_peer = false};
    for (uint32_t i = 0; i < view->peer_count; i++) {
        const struct hr_peer *peer = &view->peers[i];
        if (hr_peer_is_in_contact(peer, now)) {
            survey.has_peer = true;
            survey.has_discovering_peer |= peer->is_discovering;
            survey.is_outranked |= peer->cluster_id != 0 || peer->id < view->self_id;
        } else {
            survey.has_silent_peer |= hr_member_is_live(hr_view_member(view, peer));
        }
    }
    return survey;
}

bool hr_discovery_tick(struct hr_discovery *discovery, hr_ns now)
{
    struct hr_view *view = discovery->view;
    if (view->map.cluster_id != 0) {
        discovery->is_incomplete = false;
        return false;
    }
    const struct survey peers = survey_peers(view, now);
    bool is_incomplete = discovery->has_silent_seed || peers.has_silent_peer;
    if (is_incomplete != discovery->is_incomplete) {
        discovery->is_incomplete = is_incomplete;
        hr_view_hurry_heartbeats(view); /* the founder may be waiting for this */
    }
    let_requests_wait(discovery, now);
    if (view->is_leaving || now < view->silent_until || now < discovery->held_until) {
        return false;
    }
    hr_ns quiet_since = hr_max(hr_max(discovery->found_peer_at, discovery->extended_at), view->silent_until);
    bool is_complete = peers.has_peer && !peers.has_discovering_peer && !is_incomplete;
    return !discovery->has_seeds ||
           (!peers.is_outranked && (is_complete || now - quiet_since >= HR_OWNERSHIP_ALONE_NS));
}
