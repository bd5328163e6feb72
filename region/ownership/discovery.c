#include "region/ownership/discovery.h"

#include <string.h>

#include "base/defect.h"
#include "base/minmax.h"
#include "region/ownership/ownership.h"

/* Requests wait this long after the start or a new peer. The router fails a request after 500 ms (HR_CALL_DEFER_NS), so
 * a wait is extended to WAIT_NS_MAX at most, and a gap before the next wait lets the waiting requests be answered. */
#define WAIT_NS (400 * HR_NS_PER_MS)
#define WAIT_NS_MAX (450 * HR_NS_PER_MS)
#define WAIT_GAP_NS (40 * HR_NS_PER_MS)
/* After an extension, even a complete group waits this long before founding: longer than the time between turns. */
#define HOLD_NS (500 * HR_NS_PER_MS)
/* A running cluster contacts a silent seed every 3 s. */
#define REFUSED_NS (7 * HR_NS_PER_S)
/* A silent owner is normally replaced within this time, also in a region of two. */
#define OWNERS_NS (HR_OWNERSHIP_SEEKS_NS + 2 * HR_NS_PER_S)

static void set_reason(struct hr_discovery *discovery, enum hr_wait_reason reason, hr_ns now)
{
    if (reason != discovery->reason) {
        discovery->reason_at = now;
    }
    discovery->reason = reason;
    discovery->has_served = reason == HR_WAIT_NONE || (discovery->has_served && reason != HR_WAIT_STORE_LOST);
}

void hr_discovery_begin(struct hr_discovery *discovery, hr_ns now)
{
    set_reason(discovery, HR_WAIT_DISCOVERY, now);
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

void hr_discovery_note_seeds(struct hr_discovery *discovery, struct hr_swim_seeds seeds, uint64_t refusals, hr_ns now)
{
    discovery->seeds = seeds;
    if (refusals > discovery->refusals) {
        discovery->refused_until = now + REFUSED_NS;
    }
    discovery->refusals = refusals;
}

void hr_discovery_extend(struct hr_discovery *discovery, hr_ns now)
{
    discovery->extended_at = now;
    discovery->held_until = now + HOLD_NS;
}

struct survey {
    uint32_t met;       /* nodes of the region that are in contact, and this one */
    uint32_t known;     /* nodes of the region that have not left, and this one */
    uint32_t elsewhere; /* live members of other regions */
    bool has_silent_peer, has_discovering_peer, has_map, has_lower_id;
};

static struct survey survey_nodes(const struct hr_view *view, hr_ns now)
{
    const struct hr_members *members = view->members;
    struct survey survey = {.met = 1};
    for (uint32_t i = 0; i < view->peer_count; i++) {
        const struct hr_peer *peer = &view->peers[i];
        if (hr_peer_is_in_contact(peer, now)) {
            survey.met++;
            survey.has_discovering_peer |= peer->is_discovering;
            survey.has_map |= peer->cluster_id != 0;
            survey.has_lower_id |= peer->id < view->self_id;
        } else {
            survey.has_silent_peer |= hr_member_is_live(hr_view_member(view, peer));
        }
    }
    for (const struct hr_member *member = members->all; member < members->all + members->count; member++) {
        bool is_near = strcmp(member->region, members->all[members->self].region) == 0;
        survey.known += is_near && member->state != HR_MEMBER_LEFT;
        survey.elsewhere += !is_near && hr_member_is_live(member);
    }
    return survey;
}

/* Why these nodes may not found a region; HR_WAIT_DISCOVERY if they may. Nodes are counted instead of seeds, because a
 * seed's address need not be the one that it advertises. */
static enum hr_wait_reason judge_evidence(const struct hr_discovery *discovery, const struct survey *nodes, hr_ns now)
{
    const struct hr_swim_seeds *seeds = &discovery->seeds;
    uint32_t met = nodes->met + nodes->elsewhere;
    if (now < discovery->view->silent_until) {
        return HR_WAIT_STORE_LOST;
    }
    if (discovery->behind_reason == HR_WAIT_LIMITS) {
        return HR_WAIT_LIMITS;
    }
    if (hr_defect(FOUNDS_ALONE)) {
        return HR_WAIT_DISCOVERY;
    }
    if (met == 1 && now < discovery->refused_until && discovery->bootstrap_expect != 1) {
        return HR_WAIT_REFUSED;
    }
    if (nodes->met < discovery->bootstrap_expect) {
        return HR_WAIT_EXPECTED;
    }
    bool has_met_seeds = seeds->is_first_self || seeds->has_first || (met > 1 && met > seeds->count / 2);
    if (discovery->bootstrap_expect == 0 && !has_met_seeds) {
        return HR_WAIT_SEEDS;
    }
    bool may_know_too_few = nodes->elsewhere > 0 && seeds->is_unanswered; /* a seed has yet to send its members */
    if (nodes->met <= nodes->known / 2 || may_know_too_few) {
        return HR_WAIT_MEMBERS;
    }
    return discovery->view->is_behind ? HR_WAIT_CATCH_UP : HR_WAIT_DISCOVERY;
}

bool hr_discovery_tick(struct hr_discovery *discovery, hr_ns now)
{
    struct hr_view *view = discovery->view;
    if (view->map.cluster_id != 0) {
        discovery->is_incomplete = false;
        return false;
    }
    const struct survey nodes = survey_nodes(view, now);
    bool is_incomplete = discovery->seeds.has_silent || nodes.has_silent_peer;
    if (is_incomplete != discovery->is_incomplete) {
        discovery->is_incomplete = is_incomplete;
        hr_view_hurry_heartbeats(view); /* the founder may be waiting for this */
    }
    let_requests_wait(discovery, now);
    set_reason(discovery, judge_evidence(discovery, &nodes, now), now);
    if (view->is_leaving || now < view->silent_until || now < discovery->held_until) {
        return false;
    }
    if (!discovery->has_seeds && discovery->bootstrap_expect <= 1) {
        return true;
    }
    hr_ns quiet_ns = now - hr_max(hr_max(discovery->found_peer_at, discovery->extended_at), discovery->reason_at);
    bool is_complete = nodes.met > 1 && !nodes.has_discovering_peer && !is_incomplete;
    /* The first seed yields to a lower id only for a while: that node may not recognize it, and so never found. */
    bool yields = nodes.has_lower_id && !(discovery->seeds.is_first_self && quiet_ns >= 2 * HR_OWNERSHIP_ALONE_NS);
    return discovery->reason == HR_WAIT_DISCOVERY && !nodes.has_map && !yields &&
           (is_complete || quiet_ns >= HR_OWNERSHIP_ALONE_NS);
}

void hr_discovery_note_region(struct hr_discovery *discovery, bool has_majority, bool reaches_holders, hr_ns now)
{
    bool is_overdue = discovery->reason == HR_WAIT_OWNERS && now - discovery->reason_at >= OWNERS_NS;
    if (discovery->view->has_lost_store) {
        set_reason(discovery, HR_WAIT_STORE_LOST, now);
    } else if (discovery->view->is_behind || discovery->has_served) {
        set_reason(discovery, discovery->behind_reason, now);
    } else if (!has_majority && !hr_defect(SERVES_ALONE)) {
        set_reason(discovery, HR_WAIT_MAJORITY, now);
    } else {
        set_reason(discovery, reaches_holders || is_overdue ? HR_WAIT_NONE : HR_WAIT_OWNERS, now);
    }
}
