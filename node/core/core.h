/* Core: one node of a region as a state machine: a shard, and all protocols with other nodes around it.
 *
 * Events go in: a request (serve), a packet of another node (receive), a result of the store (persisted), a new limit
 * set (load), time (tick). Effects come out as data: answers, packets to send, batches for the store, when to come
 * back. It knows no socket, file, clock or thread; worker_uv drives it in production and chaos/ under virtual time.
 *
 * A node that is alone in its region has no message to write, and a request goes straight to its shard.
 *
 * Several cores may be one node, each a slice of it (region/slice.h) on a thread of its own, which write messages to
 * each other. What the node is to others, and knows of them, the first core has for all: members, ownership, facts,
 * caps. The others only look at it. So while the first one changes it, the driver has them stand still: see
 * tick_region.
 *
 * Thread: one at a time. Memory: handed in, hr_core_bytes(); no heap. Time: supplied. */
#ifndef HR_NODE_CORE_CORE_H
#define HR_NODE_CORE_CORE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/hash.h"
#include "base/span.h"
#include "base/units.h"
#include "gossip/message/envelope.h"
#include "gossip/message/outbox.h"
#include "gossip/swim/member.h"
#include "gossip/swim/swim.h"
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
#define HR_CORE_HOT_MAX 4096U /* counters of global caps that something goes on with between regions */

struct hr_core_config {
    struct hr_shard_config shard;
    struct hr_hash_key secret; /* the cluster's */
    struct hr_span cluster;    /* its name; this and all spans below are borrowed for init only */
    struct hr_member self;     /* incarnation: the number of this life (gossip/message/generation.h) */
    bool is_alone;             /* no gossip: one node for ever */
    struct hr_core *first; /* shard.slice says with which other cores it is one node: the first of them, which is made
                              first; NULL for that one itself */
    struct hr_cap_guard guard; /* of a node of several cores, where there are other regions */
    uint32_t seed_count;
    struct hr_span seeds[HR_SEEDS_MAX]; /* gossip addresses */
    uint64_t rng_seed;                  /* jitter and choice of peers */
    hr_ns call_deadline_ns;             /* for a request at another node; 0: 20 ms */
    hr_ns healthy_deadline_ns;          /* the same while all nodes' heartbeats arrive, if it is longer */
    uint32_t calls_max;                 /* requests on their way to and from other nodes; 0: HR_CORE_CALLS_MAX */
    uint32_t map_entries_max;           /* limits put or deleted at run time; 0: HR_CORE_MAP_ENTRIES_MAX */
    size_t map_entry_bytes;             /* of all their names and texts; 0: HR_CORE_MAP_ENTRY_BYTES */
    uint32_t hot_max;                   /* counters of global limits in use at a time; 0: HR_CORE_HOT_MAX */
    uint32_t region_count; /* every region, this one too, in the order of their names: those that share global caps, and
                              whose nodes are taken for members. 0: any node's region is */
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

/* As hr_shard_prepare, for requests that came together: holds while nothing but hr_core_admit and
 * hr_core_serve is called. */
void hr_core_prepare(struct hr_core *core, struct hr_call *calls, uint32_t count);

const struct hr_template *hr_core_template(const struct hr_core *core); /* as hr_shard_template */

uint32_t hr_core_admit(struct hr_core *core, const struct hr_call *calls, uint32_t count, struct hr_now now,
                       struct hr_packer *out); /* as hr_shard_admit */

/* As hr_shard_serve. HR_SERVED_WAITING also where another node is asked. UINT64_MAX is no connection's name. */
enum hr_served hr_core_serve(struct hr_core *core, const struct hr_call *call, struct hr_now now,
                             struct hr_packer *out);

/* May next_answer have anything, and next_packet, and without force next_batch? After most events they have not, nor
 * next_map_entry: then the core is quiet. */
bool hr_core_has_answer(const struct hr_core *core);
bool hr_core_has_packet(const struct hr_core *core);
bool hr_core_has_batch(const struct hr_core *core, struct hr_now now);
bool hr_core_is_quiet(const struct hr_core *core, struct hr_now now);

/* The next answer of a request that waited; ask for them after each event, until there is none. */
bool hr_core_next_answer(struct hr_core *core, struct hr_now now, struct hr_packer *out, struct hr_call *ret_call);

/* One sealed packet, as it came. What is wrong with it is counted, never believed. Returns the index of the member that
 * wrote it; HR_MEMBER_NONE: it is not known, or the packet was refused. */
uint32_t hr_core_receive(struct hr_core *core, struct hr_span packet, struct hr_now now);

struct hr_packet {
    bool is_inside;                 /* to another core of this node: a message, unsealed */
    enum hr_peer_message_kind kind; /* of the message */
    enum hr_peer_channel channel;
    uint32_t member;        /* index of the receiver, or that core's slice; HR_MEMBER_NONE: to `address` */
    struct hr_span address; /* where it goes: the member's gossip or rpc address by channel, or a seed */
    struct hr_span bytes;   /* sealed, or the message's body */
};

/* The next packet to send; its spans are good until the next call on the core. Between the cores of one node none may
 * be lost, and all must arrive in order: so ask only where there is room for one of HR_CORE_MESSAGE_BYTES_MAX. */
#define HR_CORE_MESSAGE_BYTES_MAX (96U << 10)
bool hr_core_next_packet(struct hr_core *core, struct hr_now now, struct hr_packet *ret_packet);

/* For which core of this node a packet is, by what it says itself. *ret_is_common: it is for the node as a whole, and
 * so for the first, while the others stand still. */
uint32_t hr_core_worker_for(const struct hr_core *core, struct hr_span packet, bool *ret_is_common);

/* A message of the core of that slice. What is to be done then is done with the next answers. */
void hr_core_receive_message(struct hr_core *core, uint32_t from, enum hr_peer_message_kind kind, struct hr_span body,
                             struct hr_now now);

/* The next core of this node, from *worker on, that is asked for no more than a decision (cross_shard.h). */
bool hr_core_has_cross_request(const struct hr_core *core, uint32_t *worker);

/* Such a core need not be written to while it is not at work, and its driver's lock held: this one has it decide at
 * once, and takes what it has for this one, too. The answers are among the next ones. Returns whether the other has
 * something to do now. */
bool hr_core_visit(struct hr_core *core, uint32_t worker, struct hr_now now);

/* As the shard's. A core's tickets are below 2^48, so that those of several cores can be told apart by what is above.
 */
#define HR_CORE_TICKET_BITS 48
const struct hr_store_batch *hr_core_next_batch(struct hr_core *core, struct hr_now now, bool force,
                                                uint64_t *ret_ticket);
void hr_core_persisted(struct hr_core *core, uint64_t ticket, enum hr_err err, struct hr_now now);
hr_ns hr_core_deadline(const struct hr_core *core);

void hr_core_tick(struct hr_core *core, struct hr_now now);

/* Before it: what the first core does for all of its node, when that is due. All others must stand still meanwhile.
 * So they must while it is told of the store's answer or of a packet for the node as a whole (hr_core_worker_for), in
 * hr_core_leave, and in whatever operators ask for; and, for any core, from hr_core_drain on, but for ticks. */
bool hr_core_is_region_due(const struct hr_core *core, struct hr_now now);
void hr_core_tick_region(struct hr_core *core, struct hr_now now);

/* A clean stop begins: partitions are handed over, then the node says that it left. True from then on where all that is
 * done or time is up: the driver may drain the core and stop. Whose name is another's has nobody to hand over to. */
bool hr_core_leave(struct hr_core *core, struct hr_now now);

/* As hr_shard_drain: no request will come any more, and the store has answered every ticket. Whatever this node still
 * holds is then known to its store alone: the standbys, which may have stopped before, are not waited for. */
void hr_core_drain(struct hr_core *core, struct hr_now now);

/* At start, before the first tick: each record of the kind HR_RECORD_OWNERSHIP. HR_E_CORRUPT: not such a record. */
HR_MUST enum hr_err hr_core_restore_ownership(struct hr_core *core, const struct hr_record *record, struct hr_now now);

/* The same for the kind HR_RECORD_CAP, in the order of the keys. */
HR_MUST enum hr_err hr_core_restore_cap(struct hr_core *core, const struct hr_record *record);

/* Limits that were put or deleted at run time, as every node of the cluster comes to hold them
 * (gossip/sync/replicated_map.h): what is put here is told to the others, what others put comes out of next_map_entry.
 */
struct hr_replicated_entry_version hr_core_next_version(const struct hr_core *core, struct hr_now now);
bool hr_core_has_map_entry_room(const struct hr_core *core, struct hr_span name, size_t value_bytes);
HR_MUST enum hr_err hr_core_write_map_entry(struct hr_core *core, struct hr_span name, struct hr_span value,
                                            struct hr_replicated_entry_version version);
HR_MUST enum hr_err hr_core_restore_map_entry(struct hr_core *core, struct hr_span name, struct hr_span value,
                                              struct hr_replicated_entry_version version);
bool hr_core_find_map_entry(const struct hr_core *core, struct hr_span name, struct hr_span *ret_value);
bool hr_core_has_map_entry(const struct hr_core *core); /* may next_map_entry have one? */
bool hr_core_next_map_entry(struct hr_core *core, struct hr_span *ret_name, struct hr_span *ret_value,
                            struct hr_replicated_entry_version *ret_version);

/* This core's signals, and the node's list edits. What is changed in the edits goes to the other nodes by itself. */
struct hr_live *hr_core_live(struct hr_core *core);

/* Sets a gauge (signals.h) on all cores of the node, and has the region told. */
void hr_core_set_gauge(struct hr_core *first, uint32_t gauge, int64_t value, struct hr_now now);

/* The reports in a breaker's window, of the whole region. */
struct hr_report_counts hr_core_breaker_counts(const struct hr_core *first, uint32_t breaker, hr_ns now);

/* The dashboard's messages within a region (HR_PEER_MESSAGE_ACTIVITY), which the first core only carries. `from` and
 * `to` are member ids. The handler runs within hr_core_receive, and may send. Any message may be lost. */
typedef void hr_core_activity_handler(void *user, uint64_t from, struct hr_span body, struct hr_now now);
void hr_core_set_activity_handler(struct hr_core *first, hr_core_activity_handler *handler, void *user);
void hr_core_send_activity(struct hr_core *first, uint64_t to, struct hr_span body);

/* hr_reload_barrier_set and hr_reload_barrier_poll (gossip/sync/reload_barrier.h) of the node's barrier. */
void hr_core_set_newest_limits(struct hr_core *first, uint64_t digest, hr_ns now);
const struct hr_member *hr_core_await_limits(struct hr_core *first, hr_ns now);

/* Seeds are still being looked up: see hr_ownership_extend_discovery. For the first core of a node in a region. */
void hr_core_extend_discovery(struct hr_core *core, hr_ns now);

/* The operator says that a dead member will not return: see hr_swim_forget. */
HR_MUST enum hr_err hr_core_forget(struct hr_core *core, struct hr_span region, struct hr_span name, struct hr_now now);

/* The operator says that a region is gone: see hr_cap_keeper_remove_region. HR_E_NOT_FOUND also where there are no
 * other regions. */
HR_MUST enum hr_err hr_core_remove_region(struct hr_core *core, struct hr_span region, struct hr_now now);

/* The parts, for status and metrics; NULL, all but the shard, where the node is alone (router and holds: and one core);
 * the keeper of caps also where there is one region. */
struct hr_shard *hr_core_shard(struct hr_core *core);
const struct hr_members *hr_core_members(const struct hr_core *core);
struct hr_swim *hr_core_swim(struct hr_core *core);
const struct hr_ownership *hr_core_ownership(const struct hr_core *core);
const struct hr_router *hr_core_router(const struct hr_core *core);
const struct hr_holds *hr_core_holds(const struct hr_core *core);
const struct hr_hot *hr_core_hot(const struct hr_core *core);
struct hr_hot_counts hr_core_hot_counts(const struct hr_core *core); /* zeros where the node is alone */

/* How many packets were refused for that reason: the first core's count is all cores', as they stood still last. */
uint64_t hr_core_refused(const struct hr_core *core, enum hr_refusal reason);
struct hr_cap_keeper *hr_core_caps(const struct hr_core *core);
const struct hr_loose *hr_core_loose(const struct hr_core *core);

#endif
