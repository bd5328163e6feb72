/* Core: one node of a region as a state machine. It is a shard plus all protocols with other nodes.
 *
 * Inputs are events: a request (serve), a packet from another node (receive), a store result (persisted), a new limit
 * set (load) and time (tick). Outputs are data: answers, packets to send, store batches and the next deadline. The
 * core has no socket, file, clock or thread. node/worker drives it in production, and chaos/ under virtual time.
 *
 * A standalone node sends no messages to other nodes. With one worker, its requests go straight to the shard.
 *
 * A node may consist of several cores, one per worker thread. Each owns a slice of the node's partitions
 * (region/slice.h), and they exchange messages. They share the node's state (node_state.h): members, ownership, the
 * replicated map and caps. The first core does the node-wide work. The others only read that state, so the driver
 * pauses them while the first core changes it. See hr_core_tick_region.
 *
 * Thread: one at a time. Memory: handed in, hr_core_bytes(); no heap. Time: supplied. */
#ifndef HR_NODE_CORE_CORE_H
#define HR_NODE_CORE_CORE_H

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/hash.h"
#include "base/span.h"
#include "base/units.h"
#include "gossip/message/auth_keys.h"
#include "gossip/message/detour.h"
#include "gossip/message/envelope.h"
#include "gossip/swim/member.h"
#include "gossip/swim/swim.h"
#include "gossip/sync/reload_barrier.h"
#include "gossip/sync/replicated_map.h"
#include "limiter/signal/live.h"
#include "node/shard/shard.h"
#include "region/commit/holds.h"
#include "region/global/strict/keeper/cap_keeper.h"
#include "region/ownership/ownership.h"
#include "region/routing/router.h"

#define HR_SEEDS_MAX 64

#define HR_CORE_CALLS_MAX 4096
#define HR_CORE_MAP_ENTRIES_MAX HR_LIMITS_MAX
#define HR_CORE_MAP_ENTRY_BYTES (16U << 20)
#define HR_CORE_HOT_MAX 4096U /* counters of global caps with activity between regions */

struct hr_core_config {
    struct hr_shard_config shard;
    struct hr_hash_key secret; /* the cluster's secret */
    struct hr_auth_keys auth;
    struct hr_span cluster;    /* the cluster's name; this and all spans below are borrowed during init only */
    struct hr_member self;     /* `incarnation` is the boot generation (gossip/message/generation.h) */
    bool is_alone;             /* standalone: no gossip, and never a second node */
    bool hides_placement;      /* the method `placement` answers with an empty map */
    struct hr_core *first;     /* the node's first core, which must be initialized first; NULL for that core itself */
    struct hr_cap_guard guard; /* needed by a node with several cores when there are other regions */
    uint32_t seed_count;
    struct hr_span seeds[HR_SEEDS_MAX]; /* gossip addresses */
    uint32_t bootstrap_expect;          /* see hr_ownership_config */
    enum hr_layout layout;              /* likewise */
    uint64_t rng_seed;                  /* jitter and choice of peers */
    hr_ns call_deadline_ns;             /* for a request forwarded to another node; 0: 20 ms */
    hr_ns healthy_deadline_ns;          /* replaces it, if longer, while all nodes' heartbeats arrive */
    uint32_t calls_max;                 /* requests in flight to and from other nodes; 0: HR_CORE_CALLS_MAX */
    uint32_t journal_max;               /* entries; 0: one for every 16 counters of the table */
    uint32_t map_entries_max;           /* limits put or deleted at run time; 0: HR_CORE_MAP_ENTRIES_MAX */
    size_t map_entry_bytes;             /* total of their names and texts; 0: HR_CORE_MAP_ENTRY_BYTES */
    uint32_t hot_max;                   /* counters of global limits in use at a time; 0: HR_CORE_HOT_MAX */
    /* All regions, including this one, sorted by name. They share the global caps, and only their nodes are accepted as
     * members. 0: any region is accepted. */
    uint32_t region_count;
    struct {
        struct hr_span name;
        uint32_t weight;
    } regions[64];
};

struct hr_core;

size_t hr_core_bytes(const struct hr_core_config *config);
HR_MUST struct hr_core *hr_core_init(const struct hr_core_config *config, struct hr_now now, void *memory,
                                     size_t memory_bytes);
HR_MUST enum hr_err hr_core_load(struct hr_core *core, const struct hr_limit_set *set, struct hr_now now);

/* Like hr_shard_prepare, for requests that arrived together. The result stays valid while only hr_core_admit and
 * hr_core_serve are called. */
void hr_core_prepare(struct hr_core *core, struct hr_call *calls, uint32_t count);

const struct hr_template *hr_core_template(const struct hr_core *core); /* as hr_shard_template */

uint32_t hr_core_admit(struct hr_core *core, const struct hr_call *calls, uint32_t count, struct hr_now now,
                       struct hr_packer *out); /* as hr_shard_admit */

/* Like hr_shard_serve. Also returns HR_SERVED_WAITING for a forwarded request, and answers UNAVAILABLE while the node
 * has a reason to wait (region/ownership/discovery.h). The connection UINT64_MAX is reserved. */
enum hr_served hr_core_serve(struct hr_core *core, const struct hr_call *call, struct hr_now now,
                             struct hr_packer *out);

/* How long requests now wait before they are read. If that is too long, checks are refused. */
void hr_core_set_read_wait(struct hr_core *core, hr_ns wait_ns);

/* Packets of the last so many nanoseconds may be unread at the next tick, as after a stall. A call times out only once
 * everything that arrived before its deadline has been read. */
void hr_core_set_unread_time(struct hr_core *core, hr_ns unread_ns);

/* Cheap tests of whether next_answer, next_packet and an unforced next_batch may return anything. The core is quiet if
 * all three and has_map_entry are false, as they are after most events. */
bool hr_core_has_answer(const struct hr_core *core);
bool hr_core_has_packet(const struct hr_core *core);
bool hr_core_has_batch(const struct hr_core *core, struct hr_now now);
bool hr_core_is_quiet(const struct hr_core *core, struct hr_now now);

/* Returns the next answer to a request that had to wait. Call it after each event until it returns false. */
bool hr_core_next_answer(struct hr_core *core, struct hr_now now, struct hr_packer *out, struct hr_call *ret_call);

/* Handles one sealed packet. An invalid packet is counted and dropped. Returns the sender's member index, or
 * HR_MEMBER_NONE if the sender is unknown or the packet was refused. After a detour, the sender is the relay. */
uint32_t hr_core_receive(struct hr_core *core, struct hr_span packet, struct hr_now now);

struct hr_packet {
    bool is_inside; /* an unsealed message to another core of this node */
    enum hr_peer_message_kind kind;
    enum hr_peer_channel channel;
    uint32_t member;        /* the receiver's member index or worker number; HR_MEMBER_NONE: use `address` */
    struct hr_span address; /* the member's gossip or rpc address, depending on the channel, or a seed */
    struct hr_span bytes;   /* the sealed packet, or the body if is_inside */
};

/* Returns the next packet to send. Its spans are valid until the next call on the core. Messages between the cores of
 * one node must all arrive, in order, so call this only when there is room for HR_CORE_MESSAGE_BYTES_MAX bytes. */
#define HR_CORE_MESSAGE_BYTES_MAX (96U << 10)
bool hr_core_next_packet(struct hr_core *core, struct hr_now now, struct hr_packet *ret_packet);

/* Returns the worker that a packet's unverified header names. *ret_is_node_wide: the packet is for the whole node, so
 * the first core must handle it while the others are paused. */
uint32_t hr_core_worker_for(const struct hr_core *core, struct hr_span packet, bool *ret_is_node_wide);

/* True if a node of this cluster sealed the packet. Any worker's core can tell, and it changes nothing. */
bool hr_core_is_sealed(const struct hr_core *core, struct hr_span packet);

/* Handles a message from worker `from`. The resulting work is done in hr_core_next_answer. */
void hr_core_receive_message(struct hr_core *core, uint32_t from, enum hr_peer_message_kind kind, struct hr_span body,
                             struct hr_now now);

/* Finds the next worker, from *worker on, for which cross-shard requests are queued (cross_shard.h). */
bool hr_core_has_cross_request(const struct hr_core *core, uint32_t *worker);

/* Shortcut for an idle worker whose driver lock the caller holds: exchanges the queued cross-shard requests and answers
 * with it directly, on this thread. The results come out of hr_core_next_answer. Returns true if the visited core has
 * work to do afterwards. */
bool hr_core_visit(struct hr_core *core, uint32_t worker, struct hr_now now);

/* Like the shard's batch functions. Tickets are below 2^48, so that the upper bits can identify the core. */
#define HR_CORE_TICKET_BITS 48
const struct hr_store_batch *hr_core_next_batch(struct hr_core *core, struct hr_now now, bool force,
                                                uint64_t *ret_ticket);
void hr_core_persisted(struct hr_core *core, uint64_t ticket, enum hr_err err, struct hr_now now);
hr_ns hr_core_deadline(const struct hr_core *core);

void hr_core_tick(struct hr_core *core, struct hr_now now);

/* The node-wide work of the first core. When it is due, call hr_core_tick_region before hr_core_tick, with all other
 * cores paused. They must also be paused while the first core handles a store result, a node-wide packet
 * (hr_core_worker_for), hr_core_leave or an operator command; and for any core's calls from hr_core_drain on, except
 * ticks. */
bool hr_core_is_region_due(const struct hr_core *core, struct hr_now now);
void hr_core_tick_region(struct hr_core *core, struct hr_now now);

/* After hr_core_leave a clustered node serves this long, so that the other nodes learn that it left. */
#define HR_FAREWELL_NS (300 * HR_NS_PER_MS)

/* Its driver then takes at most this long to answer and save, and as long again to flush. */
#define HR_DRAIN_NS_MAX (2 * HR_NS_PER_S)

/* Drives a clean stop: hands over the partitions, then announces that the node has left. Returns true once that is
 * done; the driver may then drain the core and stop. A node whose name another node has taken returns true at once. */
bool hr_core_leave(struct hr_core *core, struct hr_now now);

/* Call it whenever hr_core_leave returns false. True if no partition has been handed over or received for 10 s: the
 * driver should drain the core and stop all the same. */
bool hr_core_is_leave_stalled(struct hr_core *core, hr_ns now);

/* Like hr_shard_drain. Call it when no more requests will come and the store has answered every ticket. Later batches
 * do not wait for the standbys, which may already have stopped, so only the local store has them. */
void hr_core_drain(struct hr_core *core, struct hr_now now);

/* At start, on the first core, before any counter: for each record of the kinds HR_RECORD_MARK and HR_RECORD_JOURNAL,
 * in order. elapsed_ns: time since the saved_at of its head. HR_E_CORRUPT: it is malformed. */
HR_MUST enum hr_err hr_core_restore_marks(struct hr_core *core, const struct hr_record *record, struct hr_now now);
HR_MUST enum hr_err hr_core_restore_journal(struct hr_core *core, const struct hr_journal_head *head,
                                            int64_t elapsed_ns, struct hr_now now);

/* Call on the first core when all records are restored. is_damaged: some were lost. */
void hr_core_end_restore(struct hr_core *core, bool is_damaged, struct hr_now now);

/* The batch that records how the run has gone, or NULL. hr_core_next_batch gives it too; a driver needs these two only
 * to store the first before it serves. is_last: all counters are stored, so a node that drains can record its stop. */
const struct hr_store_batch *hr_core_next_run_batch(struct hr_core *core, bool is_last, hr_ns now,
                                                    uint64_t *ret_ticket);
void hr_core_run_saved(struct hr_core *core, bool is_stored, hr_ns now);

/* True while the store still says that the node has stopped cleanly. It must not serve then: usage that it lost would
 * not be marked. */
bool hr_core_would_hide_crash(const struct hr_core *first);

/* True if the records that were restored did not fit because memory.counters was lowered, and the region may have them
 * nowhere else. The node must not start then. */
bool hr_core_would_lose_counters(const struct hr_core *first);

/* True once other nodes have told of a run of this node that its store has missed. Its region's usage is marked. */
bool hr_core_has_outdated_store(const struct hr_core *first);

/* Call before the first tick for each HR_RECORD_OWNERSHIP, then for HR_RECORD_CUSTODY. HR_E_CORRUPT: malformed. */
HR_MUST enum hr_err hr_core_restore_ownership(struct hr_core *core, const struct hr_record *record, struct hr_now now);

/* Likewise for each HR_RECORD_CAP record, in key order. */
HR_MUST enum hr_err hr_core_restore_cap(struct hr_core *core, const struct hr_record *record, struct hr_now now);

/* Limits put or deleted at run time, replicated to every node (gossip/sync/replicated_map.h). Local writes are sent to
 * the other nodes; their writes come out of hr_core_next_map_entry. All but has_map_entry are for the first core. */
struct hr_replicated_entry_version hr_core_next_version(const struct hr_core *core, struct hr_now now);
const struct hr_replicated_map *hr_core_map(const struct hr_core *core);
HR_MUST enum hr_err hr_core_write_map_entry(struct hr_core *core, struct hr_span name, struct hr_span value,
                                            struct hr_replicated_entry_version version);
HR_MUST enum hr_err hr_core_restore_map_entry(struct hr_core *core, struct hr_span name, struct hr_span value,
                                              struct hr_replicated_entry_version version);
bool hr_core_find_map_entry(const struct hr_core *core, struct hr_span name, struct hr_span *ret_value);
bool hr_core_has_map_entry(const struct hr_core *core); /* false: next_map_entry has none */
bool hr_core_next_map_entry(struct hr_core *core, struct hr_span *ret_name, struct hr_span *ret_value,
                            struct hr_replicated_entry_version *ret_version);

/* The region's time (region/ownership/clocks.h). Use it, not now.wall, for whatever begins or expires. */
struct hr_wall hr_core_wall(const struct hr_core *core, struct hr_now now);

/* The time by which stored and received entries are dropped: the same, but 0 while a starting node awaits it. */
struct hr_wall hr_core_expiry_time(const struct hr_core *core, struct hr_now now);

/* For the first core: as hr_ownership_announce_clock_step and its sibling. A standalone node has nobody to tell. */
void hr_core_announce_clock_step(struct hr_core *first);
bool hr_core_is_announcing_clock_step(const struct hr_core *first);

/* This core's signals and the node's list edits. Changes to the edits are sent to the other nodes automatically. */
struct hr_live *hr_core_live(struct hr_core *core);

/* The node's run-time overrides. Change them only while the other workers are paused, and then call the second. */
struct hr_override_table *hr_core_overrides(struct hr_core *core);
void hr_core_note_overrides(struct hr_core *core);

/* Sets a gauge (signals.h) on all cores of the node and sends it to the region. */
void hr_core_set_gauge(struct hr_core *first, uint32_t gauge, int64_t value, struct hr_now now);

/* Counts the whole region's reports in a breaker's window. */
struct hr_report_counts hr_core_breaker_counts(const struct hr_core *first, uint32_t breaker, hr_ns now);

/* Messages between the drivers of two nodes: HR_PEER_MESSAGE_ACTIVITY, _SEARCH, _UNUSED and _DRIFT. The first core
 * carries them without reading them. `from` and `to` are member ids. The handler runs inside hr_core_receive and may
 * send. Any message may be lost. */
typedef void hr_core_handler(void *user, uint64_t from, struct hr_span body, struct hr_now now);
void hr_core_set_handler(struct hr_core *first, enum hr_peer_message_kind kind, hr_core_handler *handler, void *user);
void hr_core_send_for_driver(struct hr_core *first, enum hr_peer_message_kind kind, uint64_t to, struct hr_span body);

/* Call hr_reload_barrier_set and hr_reload_barrier_poll (gossip/sync/reload_barrier.h) on the node's barrier. */
void hr_core_set_newest_limits(struct hr_core *first, uint64_t digest, hr_ns now);
const struct hr_member *hr_core_await_limits(struct hr_core *first, hr_ns now);

/* Call on the first core of a clustered node while seeds are still being resolved. See
 * hr_ownership_extend_discovery. */
void hr_core_extend_discovery(struct hr_core *core, hr_ns now);

/* What only the driver knows about the search for other nodes. Optional; call it on the first core. */
struct hr_core_search {
    uint32_t seed_count;           /* replaces the number of seed addresses unless 0, since one seed may have several */
    bool has_first, is_first_self; /* as in hr_swim_seeds, by the first seed's other addresses */
    uint64_t tls_failures;         /* gossip connections that failed because of the other side's TLS setting */
};
void hr_core_note_search(struct hr_core *core, struct hr_core_search search);

/* Why the node does not answer requests yet. HR_WAIT_NONE on a standalone node. */
enum hr_wait_reason hr_core_wait_reason(const struct hr_core *core);

/* Operator command: a dead member will not return. See hr_swim_forget. */
HR_MUST enum hr_err hr_core_forget(struct hr_core *core, struct hr_span region, struct hr_span name, struct hr_now now);

/* Operator command: a majority of this node's region has stopped for good. See hr_ownership_force. */
struct hr_core_recovery {
    enum hr_force_verdict verdict;
    uint32_t member;    /* for HR_FORCE_MEMBER_LIVE */
    bool has_forfeited; /* its copies may be outdated, so it has given up its shares of strict quotas */
};
struct hr_core_recovery hr_core_recover(struct hr_core *first, bool keeps_shares, struct hr_now now);

/* Operator command: a region is gone. See hr_cap_keeper_remove_region. Also returns HR_E_NOT_FOUND if there are no
 * other regions. */
HR_MUST enum hr_err hr_core_remove_region(struct hr_core *core, struct hr_span region, struct hr_now now);

/* Components, for status and metrics. On a standalone node all but the shard are NULL, except that several workers have
 * a router and holds. The cap keeper is also NULL if there is only one region. */
struct hr_shard *hr_core_shard(struct hr_core *core);
const struct hr_members *hr_core_members(const struct hr_core *core);
struct hr_swim *hr_core_swim(struct hr_core *core);
const struct hr_detours *hr_core_detours(const struct hr_core *first);
const struct hr_ownership *hr_core_ownership(const struct hr_core *core);
const struct hr_router *hr_core_router(const struct hr_core *core);
const struct hr_holds *hr_core_holds(const struct hr_core *core);
const struct hr_hot *hr_core_hot(const struct hr_core *core);
struct hr_hot_counts hr_core_hot_counts(const struct hr_core *core); /* zeros on a standalone node */

/* The journals of all workers, which must be paused. Zeros on a standalone node. */
struct hr_core_journals {
    uint64_t entries, entries_max, charged, dropped; /* as in hr_journal_counts */
    hr_ns age_ns;                                    /* of the oldest entry */
    hr_ns stuck_ns;                                  /* the part of that since a node was last away */
    uint32_t away;                                   /* nodes of the region that are away and may hold entries */
    uint32_t left;                                   /* those of them that have left the cluster */
};

struct hr_core_journals hr_core_journals(const struct hr_core *first, hr_ns now);

/* Packets refused for `reason`. The first core's count includes the other cores', as of their last pause. */
uint64_t hr_core_refused(const struct hr_core *core, enum hr_refusal reason);
struct hr_cap_keeper *hr_core_caps(const struct hr_core *core);
const struct hr_loose *hr_core_loose(const struct hr_core *core);

#endif
