/* Estimates: which counters may differ from what callers were told, and by how much
 * (docs/internals/adr/0072-incidents.md).
 *
 * A loss leaves a mark on one counter, a partition or a region. It applies to every period that began before it. A
 * brief fault applies only to the periods that its incident (incidents.h) overlaps: for all counters of the region, or
 * for those that have a mark. Marks and incidents are kept in the node's table of marks (limiter/signal/marks.h), which
 * reaches all nodes of all regions. Any worker may note them; the first worker later commits them to the table.
 *
 * The table also has three kinds of cases, which are opened by a fault and closed when its effects are known:
 *
 *   a failover        of a partition. Its former owner may have spent what the copy lacks
 *   an absence        of a node. It may hold journal entries for any counter
 *   a forgotten node  An operator has said that it will not return, so no absence waits for it
 *
 * A node that will not return is written off. The failover's incident bounds what it takes with it, if its absence is
 * bounded and its partitions were taken over with complete copies (docs/internals/adr/0088-a-lost-node-is-brief.md).
 * Both are recorded when they hold, so a missing record means a loss.
 *
 * Thread: the limiter's. Functions that write the table need the node's other workers to be paused. Pure. Memory: the
 * struct, zero-filled. */
#ifndef HR_LIMITER_MEMORY_ESTIMATES_H
#define HR_LIMITER_MEMORY_ESTIMATES_H

#include "base/units.h"
#include "limiter/decide/part.h"
#include "limiter/memory/incidents.h"

#define HR_ESTIMATE_PARTITIONS 4096U
#define HR_ALL_PARTITIONS HR_ESTIMATE_PARTITIONS

/* Counters share this many marks, by hash. That bounds the table, and marks few others by mistake. */
#define HR_ESTIMATE_BUCKETS 65536U

/* What a partition may have lost. Each includes those before it. Stored: never renumbered. */
enum hr_loss {
    HR_LOSS_NONE,
    HR_LOSS_MEMORY,    /* counters with `durability: memory` */
    HR_LOSS_UNFLUSHED, /* the last changes before a crash, as 0.2.0 marks them */
    HR_LOSS_ANY,
};

/* Takes over the part of a refund that exceeds its counter. False: it cannot. */
typedef bool hr_refund_deferrer(void *user, struct hr_counter counter, uint64_t units, hr_ns age_ns, struct hr_now now);

/* A set of counters, as one bit for each bucket. */
struct hr_buckets {
    bool has_any;
    uint8_t bits[HR_ESTIMATE_BUCKETS / 8];
};

struct hr_estimates {
    struct hr_marks *marks; /* the node's; NULL: it has none */
    uint64_t region;        /* a hash of its name */
    uint64_t member;        /* the node's id */

    /* The first worker sets these. */
    struct hr_wall wall; /* the time of what is written to the table */
    int64_t since_s;     /* until then the region was settled, and the store has all. A brief incident begins there */
    bool has_crashed;    /* the last run did not stop cleanly, and the node has not been part of a majority since */
    bool has_majority;   /* so the table reaches other nodes */
    bool is_unsettled;   /* a node of the region is away, or has something to deliver */
    bool awaits_charges; /* and that may raise a counter */
    bool is_replacement; /* it has joined with an empty store as a member, and that is not marked or written off yet */
    /* A node of 0.2.0 reads no incidents, so a brief fault is also marked as a loss where such a node may look. */
    bool has_old_member, has_old_member_here;
    hr_refund_deferrer *defer_refund;
    void *user;

    /* What is not committed yet. */
    bool has_new;
    bool has_closed_change;                         /* see hr_estimates_note_closed_change */
    uint32_t new_causes;                            /* a bit for each */
    uint8_t new_losses[HR_ESTIMATE_PARTITIONS + 1]; /* enum hr_loss */
    struct hr_buckets new_lost, new_brief;

    /* Resets of the last seconds, in two generations. */
    struct hr_buckets recent_resets[2];
    hr_ns rotate_at;
};

/* --- marks --- */

/* Notes an incident of this node, and marks the counter according to the class of its cause. */
void hr_estimates_mark_counter(struct hr_estimates *estimates, struct hr_id128 counter, enum hr_cause cause);

/* The same for the counter of any region, given as in hr_estimates.region. */
uint64_t hr_estimates_region_of(struct hr_span name);
void hr_estimates_mark_counter_in(struct hr_estimates *estimates, uint64_t region, struct hr_id128 counter,
                                  enum hr_cause cause);

/* The same for all counters of a partition, which may be HR_ALL_PARTITIONS. A brief cause applies to all of them. */
void hr_estimates_mark_partition(struct hr_estimates *estimates, uint32_t partition, enum hr_cause cause);

/* The partition's counters with `durability: memory` are lost. That is an incident only if there is such a quota. */
void hr_estimates_mark_memory(struct hr_estimates *estimates, uint32_t partition);

/* Takes back the marks of HR_CAUSE_FULL_MEMORY since the last commit, unless there are marks of another cause. */
void hr_estimates_unmark_full_memory(struct hr_estimates *estimates);

/* Call on every tick. A node learns of a fault up to half a second late, so this also marks the last resets. */
void hr_estimates_set_unsettled(struct hr_estimates *estimates, bool is_unsettled, hr_ns now);

/* A reset, or a refund that exceeds its counter, cannot tell which changes are still on their way. So it marks the
 * counter if the region is unsettled. */
void hr_estimates_note_reset(struct hr_estimates *estimates, struct hr_id128 counter);

/* A period that is over is being changed. A brief incident at this time applies to the last period too. */
void hr_estimates_note_closed_change(struct hr_estimates *estimates);

/* The functions from here to hr_estimates_commit write to the table. */

/* Adds an incident of a member (0: of none in particular). It marks no counter. */
void hr_estimates_add_incident(struct hr_estimates *estimates, enum hr_cause cause, uint64_t member);

/* Adds an incident of HR_CAUSE_CLOCK_STEP. */
void hr_estimates_add_clock_step(struct hr_estimates *estimates, struct hr_wall from, struct hr_wall until);

/* Makes the marks and incidents of all regions hold for this one, after its name has changed. A counter's mark cannot
 * be traced to its counter, so it then covers all. */
void hr_estimates_adopt_marks(struct hr_estimates *estimates);

/* Marks all loose counters, because a region was removed. */
void hr_estimates_mark_loose(struct hr_estimates *estimates);

/* Call note_lone when a node finds that no running node of its region knows another region. Call note_met while a
 * node of the region with that tag is heard. */
void hr_estimates_note_lone(struct hr_estimates *estimates, uint64_t region);
void hr_estimates_note_met(struct hr_estimates *estimates, uint32_t tag);

void hr_estimates_commit(struct hr_estimates *estimates);

/* The Unix second at which this region was last alone, if it had met the other one by then; otherwise 0. */
int64_t hr_estimates_retired_at(const struct hr_estimates *estimates, uint32_t tag);

/* What a counter has spent from one Unix second until just before another, which is INT64_MAX for the present. */
struct hr_figure {
    struct hr_id128 counter;
    bool is_loose;
    enum hr_loss least; /* the smallest loss that affects it */
    int64_t from_s, until_s;
};

enum hr_accuracy hr_estimates_accuracy(const struct hr_estimates *estimates, const struct hr_figure *figure);

/* The Unix second of the latest HR_LOSS_MEMORY in any partition; 0 if there was none. It needs a table. */
int64_t hr_estimates_memory_lost_at(const struct hr_estimates *estimates, bool is_loose);

/* --- cases --- */

/* Its value in the table is at_s 32 bits, version 31, is_closed 1. So a later case replaces an earlier one. */
struct hr_case {
    int64_t at_s;     /* 0: there is none */
    uint32_t version; /* of a failover, the former owner's epoch; of an absence, the partition map's version */
    bool is_open;
    bool is_mixed; /* a failover: the counters may have units that its former owner never had */
};

/* The partition's latest failover. */
struct hr_case hr_estimates_failover(const struct hr_estimates *estimates, uint32_t partition);

/* True while a failover of the counter's partition is open. */
bool hr_estimates_awaits_merge(const struct hr_estimates *estimates, struct hr_id128 counter);

/* True if the counter's partition has failed over within that time. */
bool hr_estimates_has_failed_over(const struct hr_estimates *estimates, struct hr_id128 counter, hr_ns span_ns);

/* It replaces a failover that is still open, and is then mixed. */
void hr_estimates_open_failover(struct hr_estimates *estimates, uint32_t partition, uint32_t epoch);
/* Does nothing unless one is open. */
void hr_estimates_mix_failover(struct hr_estimates *estimates, uint32_t partition);
void hr_estimates_close_failover(struct hr_estimates *estimates, uint32_t partition);

/* Records that the open failover began with a complete copy: one that lacks at most the former owner's last second. */
void hr_estimates_note_copy(struct hr_estimates *estimates, uint32_t partition);

/* True if a failover of the partition is open, and has no such record. */
bool hr_estimates_lacks_copy(const struct hr_estimates *estimates, uint32_t partition);

/* The Unix second of the region's last write-off; 0: there was none. */
int64_t hr_estimates_written_off_at(const struct hr_estimates *estimates);

/* Marks the partition as a loss if its open failover began without a complete copy, and may await a node that was
 * written off. Only the partition's holder is sure to have the records for that. */
void hr_estimates_judge_failover(struct hr_estimates *estimates, uint32_t partition);

struct hr_absence {
    uint64_t member;
    bool is_of_region;
    struct hr_case state;
    bool is_bounded; /* see hr_estimates_bound_absence */
};

void hr_estimates_open_absence(struct hr_estimates *estimates, uint64_t member, uint32_t version);

/* Records that the member's absence of that version is bounded: all of its journal dates from the incident. */
void hr_estimates_bound_absence(struct hr_estimates *estimates, uint64_t member, uint32_t version);

/* Finds the next open absence, of any region. *cursor is 0 at first. False: there is none. */
bool hr_estimates_next_absence(const struct hr_estimates *estimates, uint32_t *cursor, struct hr_absence *ret_absence);

/* Closes the absence that was found last. is_lost: the node's journal is gone, so all of its region is marked. */
void hr_estimates_close_absence(struct hr_estimates *estimates, uint32_t cursor, bool is_lost);

/* Closes the absence that was found last, of a node whose store is gone. Unless the absence is bounded, all of its
 * region is marked. */
void hr_estimates_write_off_absence(struct hr_estimates *estimates, uint32_t cursor);

/* Marks all of the member's region, unless its absence was written off. The case stays open unless the member runs
 * again, and closes it. */
void hr_estimates_open_forgotten(struct hr_estimates *estimates, uint64_t region, uint64_t member, bool is_written_off);
bool hr_estimates_is_forgotten(const struct hr_estimates *estimates, uint64_t member);
void hr_estimates_close_forgotten(struct hr_estimates *estimates, uint64_t member);

/* The boot generation of the member's last run that had a majority; 0 if none is known. A run that begins from an
 * outdated table does not hide those of a lower generation that it has missed: their entry replaces its own. */
uint32_t hr_estimates_last_boot(const struct hr_estimates *estimates, uint64_t member);
void hr_estimates_note_boot(struct hr_estimates *estimates, uint64_t member, uint32_t boot);

/* If the other regions know another id of this region's partition map, it has lost its stores, and all of it is marked.
 * may_lose: tells them this id. */
void hr_estimates_note_cluster(struct hr_estimates *estimates, uint64_t cluster_id, bool may_lose);

#endif
