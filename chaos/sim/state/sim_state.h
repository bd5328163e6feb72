/* Sim state: the data of a run, which all layers of the simulator share, and its queue of events. Nobody else includes
 * this. */
#ifndef HR_CHAOS_SIM_STATE_SIM_STATE_H
#define HR_CHAOS_SIM_STATE_SIM_STATE_H

#include "base/minmax.h"
#include "chaos/check/balance.h"
#include "chaos/check/bounds.h"
#include "chaos/check/exhausted.h"
#include "chaos/check/ledger.h"
#include "chaos/check/loose.h"
#include "chaos/check/policy.h"
#include "chaos/check/reserved.h"
#include "chaos/check/stored.h"
#include "chaos/sim/plan/limit_edits.h"
#include "chaos/sim/plan/load.h"
#include "chaos/sim/plan/options.h"
#include "chaos/sim/state/idle.h"
#include "chaos/sim/state/node.h"
#include "chaos/sim/state/outcome.h"
#include "chaos/sim/state/routes.h"
#include "chaos/world/clock.h"
#include "chaos/world/contacts.h"
#include "chaos/world/disk.h"
#include "chaos/world/queue.h"
#include "node/admin/limits/catalog.h"
#include "node/core/backup/step.h"
#include "node/core/placement_check.h"

/* 2026-01-01, near which a run begins unless it has a start time. Inside, `at` is the time since it began. */
#define HR_SIM_EPOCH_NS (INT64_C(1767225600) * HR_NS_PER_S)

enum hr_sim_kind {
    HR_SIM_ARRIVAL,   /* who: the region; what: the shape */
    HR_SIM_ASK,       /* what: the asker's slot */
    HR_SIM_TURN,      /* who: the node */
    HR_SIM_SYNC,      /* who: the node; what: its boot generation */
    HR_SIM_BEGIN,     /* what: the striking */
    HR_SIM_END,       /* what: the striking */
    HR_SIM_AUDIT,     /* who: the node; what: why, enum hr_check */
    HR_SIM_WATCH,     /* all nodes are looked at */
    HR_SIM_OWNERS,    /* who answers for what, while regions are struck */
    HR_SIM_MAP_ENTRY, /* an operator puts a limit */
    HR_SIM_SIGNALS,   /* what: 1 in the middle of a round */
    HR_SIM_OPERATOR,  /* the operator's turn */
    HR_SIM_BALANCE,   /* what: the number of audits of quotas so far */
    HR_SIM_OVERRIDES, /* an override is changed, or peeked at */
    HR_SIM_RETURN,    /* who: a node that returns, or has done its work, before its fault ends */
    HR_SIM_LEDGER,    /* what: the next shape of the audit after the run */
    HR_SIM_RECOVER,   /* what: the index of a fault that has taken a majority */
    HR_SIM_FLOOD,     /* who: an overloaded node */
};

/* A request of a client, from when it is made until its answer has been judged. */
struct hr_sim_query {
    uint32_t next; /* of the free ones, or of those held at a paused node; 0: none */
    uint32_t node, shape;
    uint32_t tries; /* before this one */
    bool is_booked; /* an earlier try of this adjustment has changed a counter, so its id is remembered */
    bool is_release, is_waiting, was_slowed, is_surely_there;
    bool is_turned_away; /* its node did not answer requests yet, so it cost nothing */
    bool was_answered;   /* it repeats an id that has had its decision */
    bool is_joint;       /* see hr_bounds_query */
    bool is_look;        /* an audit's, for this invariant: */
    enum hr_check check;
    bool is_usage;                   /* an audit's that asks `usage` instead of peeking */
    const struct hr_limit *whole_of; /* an audit's that is no peek: it asks for the whole of this limit */
    uint64_t id;                     /* 0: none */
    uint64_t crashes;                /* of the node, when it was asked */
    hr_ns asked_at, served_at;
    hr_ns sent_at;         /* the first time, where it has an id */
    struct hr_id128 lease; /* release: which */
    enum hr_adjust_kind adjusts;
    bool settles;                /* the charge or refund corrects an estimate */
    uint32_t max_wait_ms;        /* not 0: the charge is a check that may wait this long */
    hr_ns charged_at;            /* of a refund that names its age; else 0 */
    uint16_t status;             /* of a report */
    const struct hr_shape *part; /* NULL, or it replaces the shape, and names its limits */
    struct {
        uint32_t key, change;
        uint64_t limit; /* that the answer should have; 0: this is no peek at an override */
    } override;
};

#define HR_SIM_ANSWER_BYTES_MAX (64U << 10)

/* A client asks so often more. */
#define HR_SIM_TRIES_MAX 3

/* Answers to requests with an id are kept for 60 s. Clients give up well before, so that no answer is ever in doubt. */
#define HR_SIM_GIVES_UP_NS (30 * HR_NS_PER_S)

/* What a request with an id was answered first. */
struct hr_first_answer {
    uint64_t id, crashes;
    uint32_t node;
    hr_ns at;      /* the node's steady time; in a cluster since the run began */
    hr_ns used_at; /* since the run began: the last answer to its id */
    uint64_t hash;
    uint64_t others[HR_SIM_TRIES_MAX]; /* in a cluster that has forgotten it: hashes of those that it gave later */
    uint32_t other_count;
    bool degraded;
    bool was_admitted; /* by any answer */
};

/* Packets that have come to a node that stands still. */
#define HR_SIM_HELD_PACKETS_MAX 4096

struct hr_sim_held_packet {
    char *at;
    size_t bytes;
    uint32_t from;
};

/* What operators put while it runs: a name for each node that puts, and the latest that each node knows of them. */
#define HR_SIM_MAP_ENTRIES 4

struct hr_sim_map_entry {
    struct hr_replicated_entry_version version;
    uint64_t value;
};

/* A node's limits file. */
struct hr_sim_file {
    enum hr_edit edit;
    bool needs_restart; /* it is loaded, and rolled back, by a restart */
};

/* The phases of a clean stop, as node/worker/worker_state.h has them. */
enum hr_sim_stop { HR_SIM_SERVING, HR_SIM_LEAVING, HR_SIM_FAREWELL, HR_SIM_ANSWERING, HR_SIM_SAVING };

/* See sim_overload.c. */
struct hr_sim_speed {
    uint64_t calls_per_s; /* of all workers; 0: unlimited */
    uint64_t requests;    /* that the node has read */
    uint64_t work_done;
    hr_ns busy_until;
    bool is_flooded;
};

/* The clients' requests at a node. See sim_shedding.c. */
struct hr_sim_requests {
    uint32_t waiting; /* read, and not answered yet */
    uint32_t in_span; /* read since span_from */
    hr_ns span_from, busy_until;
};

struct hr_sim_member {
    struct hr_sim_node node;
    struct hr_sim_disk disk;
    struct hr_sim_clock clock;
    char name[HR_SIM_PLACE_BYTES_MAX];
    uint32_t region;
    bool is_paused, is_committing;
    enum hr_sim_stop stop;
    hr_ns phase_ends_at;      /* at the latest, by its steady clock */
    bool may_keep_partitions; /* it stops as the last node, or without finishing its hand-over */
    bool has_announced;       /* it is down, and has told the other regions that it stops */
    struct hr_sim_file file;
    struct hr_catalog *catalog; /* NULL: the run has no operator */
    uint32_t overruled;         /* a bit for each edit that puts or deletes have made to its limits */
    bool has_copy;              /* of its limits file: it has been ready since its store was empty */
    bool has_crashed_store;     /* it is down, and its store says that it runs */
    bool has_crashed;           /* it is down, and has not saved all */
    bool is_unchecked;          /* it runs with a file that its region must refuse */
    bool is_refused;            /* it has, so the operator has corrected that file */
    bool is_held;               /* the operator has stopped it */
    bool is_isolated;           /* its seeds are late: it reaches no other node */
    bool needs_restart, needs_wipe;
    hr_ns reconnected_at; /* when its isolation ended */
    uint64_t crashes;
    hr_ns started_at;
    struct hr_sim_traffic traffic;
    hr_ns relayed_at;    /* when it last sent a packet to a relay, or as one */
    struct hr_idle idle; /* since the end of the run */
    uint64_t inherited;  /* partitions that came unasked, in former boots */
    uint64_t uncopied;   /* ... and without a complete copy */
    uint64_t wipes;
    uint64_t merges;        /* changes from one cluster id to another */
    hr_ns stepped_until;    /* its peers may remember a stepped clock until then */
    uint64_t informed_boot; /* the last in which it served beside another node, and so had the region's time */
    uint64_t cluster_id;    /* of its partition map, when it was last seen */
    struct hr_sim_held_packet *packets; /* that it will read when it goes on */
    uint32_t packet_count;
    hr_ns paused_at;
    struct hr_sim_map_entry map_entries[HR_SIM_MAP_ENTRIES]; /* as its disk has them */
    hr_ns slow_ns;
    struct hr_sim_speed speed;
    struct hr_sim_requests requests;
    int64_t stepped_ns; /* the wall clock, by faults */
    hr_ns turn_at;      /* the earliest turn that is queued; INT64_MAX: none is */
    hr_ns planned_for;  /* the node's deadline that it is for */
    uint32_t held_first, held_last, held_count;
    hr_ns built_at;     /* steady time of the batch that is in flight */
    hr_ns whole_from;   /* batches built before this do not show that all before them is durable */
    uint64_t up_serial; /* requests that waited there */
};

/* Requests that are under way at once, at most: clients that many requests behind would be a finding of their own. */
#define HR_SIM_ASK_CHUNKS 1024
#define HR_SIM_ASK_CHUNK 4096

/* In a cluster clients fall silent so long before the end: what is under way must come to its end. */
#define HR_SIM_QUIET_NS (4 * HR_NS_PER_S)
#define HR_SIM_AUDITED_QUIET_NS                                                          \
    (9 * HR_NS_PER_S) /* with an operator: loose caps have reported all before the audit \
                       */

struct hr_sim_loose {
    struct hr_loose_checker *checker; /* NULL: no loose cap is shared between regions */
    struct hr_loose_condition condition;
    struct hr_contacts contacts;
    uint32_t cuts;           /* between whole regions */
    hr_ns cut_at;            /* when the latest of them began */
    bool may_have_cut_relay; /* one was in use then */
    hr_ns relayed_until;     /* a relay may have carried recent reports until then */
    hr_ns disturbed_at;      /* when anything else could last hold up a report */
    hr_ns outage_at;         /* when the links last were not HR_LOOSE_CONNECTED */
    hr_ns step_ns;           /* every region's time has followed a step of at least this */
    hr_ns step_at;           /* since when all clocks have shown a greater one to regions that are connected */
    struct hr_sim_loose_region {
        struct hr_bounds_marks marks;
        uint32_t faults;
        bool had_fault, is_wide; /* in this outage: a fault; faults of several nodes */
    } regions[HR_SIM_REGIONS_MAX];
};

/* A node remembers another's clock for this long (region/ownership/clocks.c), with the time between two looks. */
#define HR_SIM_CLOCK_REMEMBERED_NS (5 * HR_NS_PER_S)

#define HR_SIM_RECENT_STEPS_MAX 32 /* with more, a region's time counts as lost */

/* Steps of wall clocks. A range includes 0. */
struct hr_sim_steps {
    struct hr_sim_step_range {
        hr_ns min_ns, max_ns;
    } all;                             /* so far */
    struct hr_sim_step_range followed; /* those that some region's time may have followed */
    struct hr_sim_step_set {
        uint32_t count;
        hr_ns ns[HR_SIM_RECENT_STEPS_MAX];
    } recent[HR_SIM_REGIONS_MAX]; /* since no clock of the region was remembered as stepped */
    bool was_alone;               /* only one region ran, so that no other could confirm a step */
    bool is_time_lost;            /* a region could not tell the time, and may follow any step */
};

struct hr_sim_reboot {
    bool is_on;         /* all nodes were down, and not all have returned */
    hr_ns down_at;      /* when all were last seen to be down */
    uint64_t failovers; /* grows while only some have returned */
};

/* What the ledger has been told of the cluster. */
struct hr_sim_ledger {
    struct hr_sim_reboot reboots[HR_SIM_REGIONS_MAX];
    struct hr_ledger *book;
    struct hr_ledger_clocks clocks; /* at the start */
    struct hr_ledger_condition conditions[HR_SIM_REGIONS_MAX + 1];
    uint64_t foundings[HR_SIM_REGIONS_MAX], wipes[HR_SIM_REGIONS_MAX];
    bool has_lost_majority[HR_SIM_REGIONS_MAX]; /* ever: the store of a node that was a majority alone */
    hr_ns disturbed_at;                         /* when something worse than a clean stop last went on; 0: never */
    struct hr_sim_lag {                         /* how far a region's time may be behind, and until when */
        hr_ns ns, until;
    } lags[HR_SIM_REGIONS_MAX];
    struct hr_sim_transit {             /* partitions that their source had unpinned when it ended */
        uint32_t epochs[HR_PARTITIONS]; /* of each one's move, until a node holds it again; else 0 */
        uint32_t count;
        uint64_t uncopied; /* the region's mark at the last look */
        bool was_lost;     /* ever: one was taken over without a copy */
    } *transits;           /* of each region */
    struct hr_sim_map {
        uint64_t cluster_id; /* the last one that the node had */
        uint32_t last_boot;  /* of its last run that the region may know of, as of that run's end */
        uint32_t last_epoch; /* the newest of the partitions that it held at that time */
        bool is_wiped;
    } *maps;            /* of each node */
    bool *was_asked;    /* of each shape */
    uint8_t *billed_in; /* of each counter: a bit for each region whose `usage` was judged */
    bool *is_audited;   /* of each counter */
};

struct hr_sim_stored {
    struct hr_stored_checker *checker;
    hr_ns round_from;
    bool is_at_rest; /* the audit after the run has begun */
};

struct hr_sim_backup {
    enum hr_backup_op op;
    uint64_t id; /* of the last request */
    struct hr_backup_parts left;
    char *records; /* heap */
    size_t bytes;
    uint8_t chunk[HR_BACKUP_DATA_BYTES_MAX], request[HR_BACKUP_STEP_BYTES_MAX];
};

/* What the workers of a region should show. */
struct hr_sim_signals {
    bool is_open;
    int64_t gauge; /* 0: absent */
};

struct hr_sim {
    const struct hr_sim_options *options;
    struct hr_schedule *schedule;               /* the run's own copy, which sim_triggers.c changes */
    hr_ns crashed_at[HR_SIM_REGIONS_MAX];       /* the last crash of a node of each region */
    hr_ns overloaded_until[HR_SIM_REGIONS_MAX]; /* 0: it has never been */
    hr_ns flooded_until[HR_SIM_REGIONS_MAX];    /* likewise, by the fault `overload` */
    struct hr_sim_phases phases;
    hr_ns at, ends_at; /* the latter is after `lasts_ns` while the ledger is audited */
    uint64_t trace;
    uint32_t node_count;
    struct hr_sim_member *members;
    struct hr_key_space *universe;
    struct hr_sim_loose loose;
    struct hr_sim_ledger ledger;
    struct hr_sim_steps steps;
    struct hr_sim_stored stored;
    struct hr_sim_operator *ops;                  /* NULL: the run has no operator */
    struct hr_balance *balance;                   /* NULL: likewise, or a fault may have lost counts */
    struct hr_id128 *quota_ids;                   /* of each counter, if it is a strict quota's; NULL: not known yet */
    hr_ns apart_at;                               /* when regions last could not reach each other */
    struct hr_edited_limits files[HR_EDIT_COUNT]; /* with an operator */
    struct hr_sim_hot_counter *hot_counters;      /* of each counter and region */
    uint64_t *in_blocks;                          /* see hr_bounds_query */
    struct hr_policy_checker *policy;
    struct hr_reserved_checker *reserved;
    struct hr_exhausted_checker *exhausted; /* NULL: the run has no overload */
    struct hr_central *central;
    struct hr_checker *checker;
    struct hr_bounds *bounds; /* NULL: each node is alone, and the checker knows exactly */
    char (*names)[HR_SIM_PLACE_BYTES_MAX];
    struct hr_sim_map_entry map_entries[HR_SIM_MAP_ENTRIES]; /* the latest that anybody put */
    hr_ns struck_at;                                         /* when last a fault began or ended */
    struct hr_net *net;
    struct hr_sim_link *links;  /* as they are when nothing strikes */
    struct hr_queue queue;      /* a few for each node */
    struct hr_queue asks_later; /* HR_SIM_ASK: of these there may be thousands, so they have a queue of their own */
    struct hr_sim_load load;
    struct hr_rng rng;        /* of the clients */
    struct hr_rng routes_rng; /* which of them route */
    struct hr_routes routes;
    struct hr_random_waits waits;
    uint32_t *active, active_count;               /* indices of what strikes now */
    struct hr_sim_query *asks[HR_SIM_ASK_CHUNKS]; /* in chunks, which never move; slot 0 is not used */
    uint32_t ask_count, ask_free, waiting_count;
    struct hr_shape *parts; /* of each shape, its counters of each role (sim_adjust.c) */
    hr_ns adjust_from;
    struct hr_sim_signals signals[HR_SIM_REGIONS_MAX];
    hr_ns signals_sent_at;
    struct hr_sim_overrides *overrides; /* heap; NULL: the run sets none */
    uint64_t last_id;
    uint64_t id_room; /* the entries of `ids`: a power of two */
    struct hr_first_answer *ids;
    uint16_t *watch; /* of each shape, the timelines that it is on */
    hr_ns slot_ns;   /* of a timeline */
    char *answer;    /* the last one */
    struct hr_response_decision told;
    struct hr_params params;
    struct hr_sim_outcome *outcome;
    enum hr_err err; /* anything but HR_OK ends the run */
};

static inline struct hr_sim_query *hr_sim_ask_at(const struct hr_sim *sim, uint32_t slot)
{
    return &sim->asks[slot / HR_SIM_ASK_CHUNK][slot % HR_SIM_ASK_CHUNK];
}

static inline void hr_sim_fold(struct hr_sim *sim, uint64_t value)
{
    uint64_t mixed = (sim->trace ^ value) * UINT64_C(0x9e3779b97f4a7c15);
    sim->trace = mixed ^ mixed >> 29;
}

/* A run without a start time begins as a year does. With an operator it begins later, so that no node's clock is still
 * in the previous period of a quota. Half of the other generated runs with right clocks have the new year after a third
 * of their time. */
static inline hr_ns hr_sim_epoch(const struct hr_sim *sim)
{
    const struct hr_sim_options *options = sim->options;
    if (options->start_ns != 0) {
        return options->start_ns;
    }
    if (options->has_operator) {
        return HR_SIM_EPOCH_NS + 60 * HR_NS_PER_S;
    }
    bool is_earlier = options->has_right_clocks && options->traffic == NULL && (options->seed & 2) != 0;
    return HR_SIM_EPOCH_NS - (is_earlier ? options->lasts_ns / 3 : 0);
}

static inline struct hr_now hr_sim_now(const struct hr_sim *sim, const struct hr_sim_member *member)
{
    return hr_sim_clock_read(&member->clock, sim->at);
}

/* What the node's wall clock would show without its steps. */
static inline hr_ns hr_sim_unstepped_wall(const struct hr_sim *sim, const struct hr_sim_member *member)
{
    return hr_sim_now(sim, member).wall.ns - member->stepped_ns;
}

/* A node whose wall clock is stepped goes by its region's time. It has that from messages, so it may be behind the true
 * time by this much (docs/internals/bounds.md#clocks). */
static inline hr_ns hr_sim_stepped_lag_ns(const struct hr_sim *sim, const struct hr_sim_member *member)
{
    return sim->bounds != NULL && member->stepped_ns != 0 ? HR_WALLS_APART_NS : 0;
}

/* The node's present step, as far as a region's time may have followed it. */
static inline hr_ns hr_sim_followed_step(const struct hr_sim *sim, const struct hr_sim_member *member)
{
    return hr_min(hr_max(member->stepped_ns, sim->steps.followed.min_ns), sim->steps.followed.max_ns);
}

static inline bool hr_sim_is_serving(const struct hr_sim_member *member)
{
    return hr_sim_node_is_up(&member->node) && hr_core_wait_reason(member->node.core) == HR_WAIT_NONE;
}

/* Which nodes' counters are one to the checker; in a cluster, what the bounds are told goes by regions. */
static inline uint32_t hr_sim_domain(const struct hr_sim *sim, uint32_t node)
{
    (void)sim;
    return node;
}

void hr_sim_put(struct hr_sim *sim, hr_ns at, enum hr_sim_kind kind, uint32_t who, uint64_t what);
bool hr_sim_takes_calls(const struct hr_sim_member *member); /* it runs, is not paused, and has not closed its doors */

#endif
