/* Core state: what the core's own files share. Nobody else includes this.
 *
 * core.c puts the parts together. Events come in by core_request.c (a client's requests), core_messages.c (packets, and
 * messages of the node's other cores), core_store.c (its answers) and core_time.c. All of these may leave something to
 * be done here: core_local.c does it. core_partition.c knows who answers for a counter. */
#ifndef HR_NODE_CORE_CORE_STATE_H
#define HR_NODE_CORE_CORE_STATE_H

#include "gossip/sync/list_exchange.h"
#include "gossip/sync/reload_barrier.h"
#include "gossip/sync/signal_exchange.h"
#include "node/core/core.h"
#include "node/core/cross_shard.h"
#include "region/global/loose/exchange.h"

/* The connection of calls that the shard carries out for the router: no driver's. */
#define HR_CORE_ROUTED UINT64_MAX

/* The shard's answer to one call, and its head. */
#define HR_CORE_ANSWER_BYTES (HR_CALL_ANSWER_BYTES_MAX + 64)

/* What is to be stored, and how far it has come. The ownership's and the caps' are the first core's. */
struct hr_core_store {
    struct hr_store_batch batch; /* the ownership's */
    struct hr_store_batch caps_batch;
    bool has_caps_batch;
    bool is_caps_turn; /* they and the shard take turns */
    uint64_t ticket;   /* of the batch on its way; 0: none is */
    uint64_t ownership_mark, ownership_tickets;
    const struct hr_store_batch *lent; /* what the standbys are to have too, */
    bool is_lending;                   /* ... and of which the ownership has not heard yet */
    bool is_stored;                    /* the shard's batch is; its standbys may not have it yet */
    bool is_ending;  /* nothing is spent any more: no standby is waited for, and all that changed is due */
    enum hr_err err; /* what the store said of it */
};

/* Members whose places are remembered. */
#define HR_CORE_FOUND_MAX 64U

struct hr_core {
    struct hr_shard *shard;
    struct hr_shard_parts parts;
    bool is_alone, saves;
    struct hr_replicated_map replicated_map;
    struct hr_outbox outbox;
    struct hr_envelope envelope;
    struct hr_slice slice;
    uint64_t node, self; /* ids by which it is written to: the node's, and this core's */
    struct hr_core *first;
    struct hr_core *all[HR_WORKERS_MAX]; /* of the node; this and the next are the first one's */
    struct hr_limiter *limiters[HR_WORKERS_MAX];
    uint64_t refused[HR_REFUSALS]; /* packets, by the other cores */
    bool is_nudged;                /* there is something to be done for the region */
    struct hr_member alone;        /* who is there, where nobody else is */
    struct hr_members workers;
    struct hr_swim *swim; /* the first core's, as all that is the region's: of the others nobody changes it */
    const struct hr_members *members;  /* NULL: the node is alone */
    uint32_t found[HR_CORE_FOUND_MAX]; /* where in them some were found last, by id */
    uint64_t view;                     /* of the members that the ownership knows */
    struct hr_ownership *ownership;
    struct hr_holds *holds;
    struct hr_hot *hot; /* NULL: the node is alone */
    hr_ns healthy_deadline_ns;
    struct hr_router *router;          /* NULL, and no holds: every counter is this core's */
    struct hr_cross_shard cross_shard; /* to the other cores of the node; worker_count is 0 where there are none */
    struct hr_cap_keeper *caps;        /* NULL: there is no other region */
    struct hr_loose *loose;            /* likewise; only the first core has it */
    struct hr_live *live;              /* the limiter's */
    struct hr_list_edits list_edits;   /* this and their exchange are the first core's */
    struct hr_list_exchange lists;
    struct hr_signal_exchange signals;          /* runs where there is a router */
    hr_core_activity_handler *activity_handler; /* may be NULL */
    void *activity_user;
    struct hr_reload_barrier reload_barrier;
    struct hr_core_store store;
    bool has_left;
    hr_ns now;               /* of the event at hand */
    struct hr_params params; /* scratch */
    struct hr_now now_both;  /* ... by both clocks */
    uint8_t reply[HR_REPLY_MOVED_BYTES_MAX];
    char answer[HR_CORE_ANSWER_BYTES];
    uint8_t packet[HR_PACKET_BYTES_MAX];
};

static inline void hr_core_begin_event(struct hr_core *core, struct hr_now now)
{
    core->now = now.steady;
    core->now_both = now;
}

/* --- core_partition.c --- */

/* Who answers for a partition: of the cores of this node, or of all in the region. core: NULL while it is only
 * measured. */
struct hr_places hr_core_places(const struct hr_core *core, bool is_worker_pool);

/* What moves with a partition besides its counters (ownership.h): answers that are kept, and what the caps know. */
struct hr_ownership_replies hr_core_ownership_replies(struct hr_core *core);

/* Who answers for this counter? */
struct hr_place hr_core_place_for(const struct hr_core *core, struct hr_id128 counter, struct hr_now now);

/* Is it this core's? And are they all? */
bool hr_core_is_own(const struct hr_core *core, struct hr_id128 counter, struct hr_now now);

bool hr_core_are_own(const struct hr_core *core, const struct hr_prepared *known, struct hr_now now);

/* Would a request be denied that asks so much of these counters, but perhaps not without what others hold of them and
 * may give back? What is admitted is so whatever becomes of that. */
bool hr_core_is_held_up(struct hr_core *core, const struct hr_prepared *known, uint64_t cost, struct hr_now now);

/* The ownership is to know who has come or gone. */
void hr_core_note_members(struct hr_core *core, hr_ns now);

/* --- core_local.c --- */

/* Does all that is to be done here for the router, the holds and the caps, until nothing is. */
void hr_core_do_local(struct hr_core *core, struct hr_now now);

/* hr_shard_serve with blocks for some counters (hr_limiter_use_blocks). `plan` may be NULL. */
enum hr_served hr_core_serve_shard(struct hr_core *core, const struct hr_call *call, const struct hr_hot_plan *plan,
                                   struct hr_now now, struct hr_packer *out);

/* Requests that waited for a recall of blocks are tried again. */
void hr_core_resume_recalled(struct hr_core *core, struct hr_now now);

/* What the shard has read of a call, for the router. NULL: it was not prepared, or touches too much. */
const struct hr_known *hr_core_known_of(const struct hr_core *core, const struct hr_call *call, struct hr_known *known);

/* The shard's answer to a call of HR_CORE_ROUTED, a whole response, becomes the router's. */
void hr_core_answer_routed(struct hr_core *core, uint64_t job, struct hr_span response);

/* For hr_shard_set_is_here, of a request that has waited for the store. The node, or the core, that asked may have gone
 * on without it; its partition may have moved meanwhile; or others hold what it lacks, and may give it back. */
bool hr_core_is_here(void *user, const struct hr_call *call, bool has_begun, struct hr_now now);

/* --- core_cross_shard.c --- */

/* Asks other cores of this node, where that is all that the call needs (cross_shard.h). False: nothing was done. */
bool hr_core_send_cross_request(struct hr_core *core, const struct hr_call *call, struct hr_now now);

/* Does what another core has asked, or has it done. */
void hr_core_run_cross_shard(struct hr_core *core, uint32_t from, struct hr_span message, struct hr_now now);

/* The next client's call whose cross-shard request is done, and its answer; without one it was not decided, and nothing
 * was charged. False: there is none. */
bool hr_core_next_cross_request(struct hr_core *core, struct hr_now now, struct hr_packer *out,
                                struct hr_call *ret_call);

/* --- core_store.c --- */

/* Batches of all cores on their way to the standbys: the ownership hears of new ones before it looks at any, and each
 * core of its own that they have got. The first core's. */
void hr_core_share_copies(struct hr_core *core, struct hr_now now);

/* Takes out what the caps want stored. Looks at counters of all cores: so it needs them to stand still. */
void hr_core_fill_caps_batch(struct hr_core *core, struct hr_now now);

/* The shard hears of its batch when the store and the standbys have it: what it then spends outlives either. */
void hr_core_settle_batch(struct hr_core *core, struct hr_now now);

#endif
