/* View: what this node knows of its region: the current partition map, the peers, and what each of them last reported.
 * Ownership and transfer both work from it, and keep their own state for a peer in arrays indexed by its slot.
 *
 * Thread: the owner's. Pure. */
#ifndef HR_REGION_VIEW_VIEW_H
#define HR_REGION_VIEW_VIEW_H

#include "base/units.h"
#include "gossip/message/outbox.h"
#include "gossip/message/protocol_level.h"
#include "region/layout.h"
#include "region/place.h"
#include "region/view/partition_map.h"

#define HR_PEER_NONE UINT8_MAX

/* Whether others may rely on a node's store (docs/internals/adr/0067). On the wire: never renumbered. */
enum hr_store_state {
    HR_STORE_CURRENT,
    HR_STORE_BEHIND,  /* it has yet to take the map, or counters that were handed over or merged */
    HR_STORE_FAILING, /* it has refused a write, and still lacks that */
};

/* Another node of the region. */
struct hr_peer {
    uint64_t id;
    uint32_t member;  /* index in the member table */
    uint8_t slot;     /* index in hr_view.peers */
    uint8_t node;     /* index in the current map, or HR_NODE_NONE */
    bool has_left;    /* its state in the member table is LEFT */
    bool is_gone;     /* it left while in contact and without a newer map: majorities do not count it */
    bool is_lost;     /* batches do not wait for it: it will get full copies */
    bool is_departed; /* it left of its own accord, and has long been silent: nothing is sent to it */
    hr_ns heard_at;   /* its last heartbeat; negative: never */
    hr_ns met_at;     /* its first heartbeat after a silence or a restart */
    hr_ns contact_at; /* its last heartbeat that said that it hears this node; negative: never */
    hr_ns contact_since;
    hr_ns own_pause_ns;          /* how long this node itself was paused between contact_at and its last tick */
    hr_ns heartbeat_at, push_at; /* when it may next be sent a heartbeat, and the map */
    /* from its last heartbeat (struct hr_heartbeat) */
    uint64_t cluster_id, version;
    uint64_t boot;
    struct hr_heard clock; /* the best recent sample of that boot's steady clock */
    hr_node_set hears;
    bool is_leaving, is_stuck, is_mute, has_lease, has_held, is_recovering, is_waiting, is_discovering, offers_relay;
    enum hr_layout wanted_layout;
    enum hr_store_state store;
    bool has_granted; /* a lease to this boot of this node, so its heartbeats allow for the restart */
    uint8_t backlog;
    bool owes_farewell; /* it may serve outside the map, and has neither left nor been recorded as absent */
    uint8_t held[HR_PARTITION_SET_BYTES];
};

struct hr_view {
    const struct hr_members *members;
    struct hr_outbox *outbox;
    uint64_t self_id;
    uint8_t self; /* index in the map, or HR_NODE_NONE */
    bool is_leaving;
    bool is_stopping;                     /* see hr_ownership_stop */
    enum hr_layout wanted_layout, layout; /* that it agrees to, and in force */
    uint8_t backlog;                      /* for its heartbeats */
    uint64_t first_version;               /* of the first map that it has adopted in this run; 0: none */
    bool has_lost_store; /* the map names it as a holder of counters that it does not have (adoption.c) */
    bool is_behind;      /* see hr_ownership_set_behind */
    /* It has crashed, and does not decide until its standbys have merged what its store may lack (recovery.h). */
    bool awaits_copies;
    /* It is a member without its store, and may have agreed to a later map. It neither votes nor grants leases. */
    bool is_unconfirmed;
    /* It must not decide. It has no lease, and its heartbeats say that it hears nobody, so that its peers give it no
     * partition and may evict it. It still votes, grants leases and takes copies. */
    bool is_withdrawn;
    bool is_any_moving;          /* a partition of the map has a source */
    bool has_new_owners;         /* some of those move to an owner; a next standby may wait for room indefinitely */
    hr_node_set owners, sources; /* the nodes with that role in any partition */
    hr_node_set gone;            /* the nodes whose peers have is_gone */
    hr_ns started_at, adopted_at;
    hr_ns remade_at;    /* when a map with different members was adopted */
    hr_ns silent_until; /* the node lost its store, and acts dead until then (adoption.c); 0: it did not */
    uint64_t malformed; /* messages */
    uint32_t peer_count, peers_max;
    uint8_t slot_of[HR_REGION_NODES_MAX]; /* by node; HR_PEER_NONE: this node, or one that is not a peer */
    struct hr_peer peers[HR_REGION_NODES_MAX];
    struct hr_partition_map map;
};

/* Gives the member a slot if it is a peer: in this region, and live or in the map. Returns the peer if it is new. */
struct hr_peer *hr_view_add_peer(struct hr_view *view, uint32_t member);

/* Takes from the member table which peers have left. */
void hr_view_note_left(struct hr_view *view, hr_ns now);

/* Updates which peers have departed. One that returns sends a heartbeat, or gossip reports it as live. A peer that was
 * forgotten does not count: it may still serve behind a cut, where only heartbeats can reach it again. */
void hr_view_note_departed(struct hr_view *view, hr_ns now);

/* Finds this node and the peers in the map. Call it after either has changed. */
void hr_view_locate(struct hr_view *view);

/* Updates the layout in force. It changes only when all live nodes want the other one. */
void hr_view_choose_layout(struct hr_view *view);

/* This node and the nodes that it is in contact with. */
hr_node_set hr_view_contacts(const struct hr_view *view, hr_ns now);

/* Makes a heartbeat to every peer due at once. */
void hr_view_hurry_heartbeats(struct hr_view *view);

/* The message is lost if the outbox is full or the peer has departed. */
void hr_view_send(const struct hr_view *view, const struct hr_peer *peer, enum hr_peer_message_kind kind,
                  const uint8_t *body, size_t bytes);

/* The slot of the peer with that member id, or HR_PEER_NONE. */
static inline uint8_t hr_view_find(const struct hr_view *view, uint64_t id)
{
    for (uint32_t i = 0; i < view->peer_count; i++) {
        if (view->peers[i].id == id) {
            return (uint8_t)i;
        }
    }
    return HR_PEER_NONE;
}

/* The peer that is that node of the map, or NULL. */
static inline const struct hr_peer *hr_view_peer(const struct hr_view *view, uint8_t node)
{
    return node == HR_NODE_NONE || view->slot_of[node] == HR_PEER_NONE ? NULL : &view->peers[view->slot_of[node]];
}

static inline const struct hr_member *hr_view_member(const struct hr_view *view, const struct hr_peer *peer)
{
    return &view->members->all[peer->member];
}

static inline uint32_t hr_view_level(const struct hr_view *view, const struct hr_peer *peer)
{
    return hr_member_level(hr_view_member(view, peer));
}

/* True if the peer has reported the current map. */
static inline bool hr_view_is_shared(const struct hr_view *view, const struct hr_peer *peer)
{
    return peer->cluster_id == view->map.cluster_id && peer->version == view->map.version;
}

static inline bool hr_view_is_majority(const struct hr_view *view, hr_node_set nodes)
{
    return hr_partition_map_is_majority(&view->map, nodes, view->gone);
}

static inline bool hr_peer_is_heard(const struct hr_peer *peer, hr_ns within_ns, hr_ns now)
{
    return peer->heard_at >= 0 && now - peer->heard_at <= within_ns;
}

/* True if this node and the peer hear each other. */
static inline bool hr_peer_is_in_contact(const struct hr_peer *peer, hr_ns now)
{
    return peer->contact_at >= 0 && now - peer->contact_at <= HR_HEARD_NS;
}

#endif
