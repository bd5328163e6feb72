/* Estimates: which counters may differ from what callers were told
 * (docs/internals/adr/0054-usage-is-exact-or-marked.md).
 *
 * A mark says that usage may have been lost or added until some time: for one counter, for a partition, or for all of
 * a region. `usage` shows `estimate` for every period that began before then. Marks are kept in the node's table of
 * marks (limiter/signal/marks.h), which reaches all nodes of all regions. Any worker may note a mark; the first worker
 * later commits them to the table.
 *
 * The table also has five kinds of cases, which are opened by a fault and closed when its effects are known:
 *
 *   a failover        of a partition. Its former owner may have spent what the copy lacks
 *   an absence        of a node. It may hold journal entries for any counter
 *   an open journal   of a node whose store does not respond. It has such entries only in memory
 *   a lost witness    of a node. Another has crashed, and may have been the only one to know of its open journal
 *   a forgotten node  An operator has said that it will not return, so no absence waits for it
 *
 * Thread: the limiter's. Functions that write the table need the node's other workers to be paused. Pure. Memory: the
 * struct, zero-filled. */
#ifndef HR_LIMITER_MEMORY_ESTIMATES_H
#define HR_LIMITER_MEMORY_ESTIMATES_H

#include "base/units.h"
#include "limiter/decide/part.h"
#include "limiter/signal/marks.h"

#define HR_ESTIMATE_PARTITIONS 4096U
#define HR_ALL_PARTITIONS HR_ESTIMATE_PARTITIONS

/* Counters share this many marks, by hash. That bounds the table, and marks few others by mistake. */
#define HR_ESTIMATE_BUCKETS 65536U

/* Buckets share this many times of their last reset. A later time only marks more. */
#define HR_ESTIMATE_RESET_TIMES 1024U

/* A worker has room for this many versions of resets between two commits. Further ones order nothing. */
#define HR_ESTIMATE_NEW_VERSIONS 64U

/* A change is known to precede a reset if it is this much older: wall clocks may differ by 2 s, and jump by less than
 * half a second unnoticed. */
#define HR_ESTIMATE_PRECEDES_NS (2500 * HR_NS_PER_MS)

/* What a fault may have lost. Each includes those before it. Stored: never renumbered. */
enum hr_loss {
    HR_LOSS_NONE,
    HR_LOSS_MEMORY,    /* counters with `durability: memory` */
    HR_LOSS_UNFLUSHED, /* the last changes. A regional `reserved` counter has its own flag for that: HR_CELL_ASSUMED */
    HR_LOSS_ANY,
};

/* Takes over the part of a refund that exceeds its counter. False: it cannot. */
typedef bool hr_refund_deferrer(void *user, struct hr_counter counter, uint64_t units, hr_ns age_ns, struct hr_now now);

struct hr_estimates {
    struct hr_marks *marks; /* the node's; NULL: it has none */
    uint64_t region;        /* a hash of its name */

    /* The first worker sets these. */
    bool has_crashed;     /* the last run did not stop cleanly, and the node has not been part of a majority since */
    struct hr_wall wall;  /* the time of what is written to the table */
    bool is_in_cluster;   /* so changes may be late */
    bool has_majority;    /* so the table reaches other nodes */
    bool is_journal_open; /* in the table, and a majority knows */
    bool may_have_failed; /* the table has changed within the longest ttl of an id */
    bool may_doubt_ids;   /* that, or this worker has yielded an id to another within that time */
    bool is_unsettled;    /* a node of the region is away, or has something to deliver */
    bool awaits_charges;  /* and that may raise a counter */
    bool delays_resets;   /* a late change may be too young to be ordered against a reset */
    hr_refund_deferrer *defer_refund;
    void *user;

    /* Marks that are not committed yet. */
    bool has_new;
    bool has_new_marks;                             /* that other nodes cannot make themselves */
    uint8_t new_losses[HR_ESTIMATE_PARTITIONS + 1]; /* enum hr_loss */
    uint8_t new_buckets[HR_ESTIMATE_BUCKETS / 8];
    uint8_t new_resets[HR_ESTIMATE_BUCKETS / 8];

    /* Versions of resets that are not committed yet. */
    uint32_t new_version_count;
    struct hr_reset_version {
        uint32_t slot;
        uint64_t value;
    } new_versions[HR_ESTIMATE_NEW_VERSIONS];
    uint8_t lost_versions[HR_ESTIMATE_BUCKETS / 8]; /* slots of those that found no room */

    /* Resets of the last seconds, in two generations. */
    struct hr_reset_buckets {
        bool has_any;
        uint8_t buckets[HR_ESTIMATE_BUCKETS / 8];
        uint8_t partitions[HR_ESTIMATE_PARTITIONS / 8];
        uint8_t inherited[HR_ESTIMATE_PARTITIONS / 8]; /* the former owner had resets, of unknown counters */
    } recent_resets[2];
    hr_ns rotate_at;
    uint8_t reset_seconds[HR_ESTIMATE_RESET_TIMES]; /* the low byte of the Unix second, by bucket */

    /* How far `wall` was ahead of the steady clock after its last jump. */
    bool has_watched;
    int64_t ahead_ns;
};

/* Call on one worker after `wall` is set, if that is the region's time. Writes its jumps to the table, because the ages
 * of changes are measured by steady clocks, and compared with the table's times. */
void hr_estimates_watch_time(struct hr_estimates *estimates, hr_ns now);

/* --- marks --- */

void hr_estimates_mark_counter(struct hr_estimates *estimates, struct hr_id128 counter);

/* The same for the counter of any region, given as in hr_estimates.region. */
uint64_t hr_estimates_region_of(struct hr_span name);
void hr_estimates_mark_counter_in(struct hr_estimates *estimates, uint64_t region, struct hr_id128 counter);
/* `partition` may be HR_ALL_PARTITIONS. */
void hr_estimates_mark_partition(struct hr_estimates *estimates, uint32_t partition, enum hr_loss loss);

/* Call on every tick. A node learns of a fault up to half a second late, so this also covers the last resets. */
void hr_estimates_set_unsettled(struct hr_estimates *estimates, bool is_unsettled, hr_ns now);

/* Call while the node is cut off: the next owner books late changes before it can learn of the last resets. */
void hr_estimates_mark_recent_resets(struct hr_estimates *estimates);
bool hr_estimates_has_recent_resets(const struct hr_estimates *estimates, uint32_t partition);

/* A reset, or a refund that exceeds its counter, cannot tell which changes are still on their way. So it is noted while
 * the region is unsettled, and a late change that may be older marks the counter. `period` is the one that the changed
 * count will have once it is closed (previous.h); for a refund, HR_ANY_PERIOD. */
#define HR_ANY_PERIOD INT64_MIN
#define HR_OWN_MONTH (INT64_MIN + 1) /* the period under an anchor day, which may renumber it */
void hr_estimates_note_reset(struct hr_estimates *estimates, struct hr_id128 counter, int64_t period,
                             struct hr_wall at);

/* Each reset of a quota also puts a *version* into the table, which has its time. A change whose node had that version
 * when it accepted the change is later than the reset, whatever the clocks say. `period` is as above. `at` is 0 while
 * the node lacks the region's time. */
void hr_estimates_add_version(struct hr_estimates *estimates, struct hr_id128 counter, int64_t period,
                              struct hr_wall at);
/* That of the last reset; 0: there is none, or a reset of another counter has taken its slot. */
uint64_t hr_estimates_version(const struct hr_estimates *estimates, struct hr_id128 counter, int64_t period);
/* True while the table may lack the version of the last reset. Late changes have to wait. */
bool hr_estimates_awaits_version(const struct hr_estimates *estimates, struct hr_id128 counter, int64_t period);
/* True while a reset of this quota has to wait. */
bool hr_estimates_delays_reset(const struct hr_estimates *estimates, struct hr_id128 counter);

/* The Unix second of the version's reset, if that is certainly younger than `age_ns`; else 0. */
int64_t hr_estimates_reset_within(const struct hr_estimates *estimates, uint64_t version, hr_ns age_ns);

/* `period` is that of the change as above, or HR_AFTER_RESETS if it has the version of the last reset. */
#define HR_AFTER_RESETS (INT64_MIN + 2)
void hr_estimates_note_late_change(struct hr_estimates *estimates, struct hr_id128 counter, int64_t period,
                                   hr_ns age_ns);

/* For a hand-over. True if the partition has recent resets. These then go to the table, and until they arrive, the next
 * owner books no late change of a quota in that partition. */
bool hr_estimates_give_resets(struct hr_estimates *estimates, uint32_t partition);
void hr_estimates_inherit_resets(struct hr_estimates *estimates, uint32_t partition);

/* For a hand-over or a merge: passes on the new marks that may cover the partition, since the table lacks them. Encoded
 * as nothing if there are none; else as the loss 1, and new_buckets if a counter may be marked. */
void hr_estimates_write_new(const struct hr_estimates *estimates, uint32_t partition, struct hr_le_writer *out);
void hr_estimates_read_new(struct hr_estimates *estimates, uint32_t partition, struct hr_le_reader *in);

/* A returning owner has changed the counter. It knew of every reset before the failover. For a closed count, only
 * resets of its own `closed_period` matter; any other counter has HR_ANY_PERIOD. */
void hr_estimates_note_merge(struct hr_estimates *estimates, struct hr_id128 counter, int64_t closed_period);

/* Makes the table's marks of all regions hold for this one, after its name has changed. A counter's mark cannot be
 * traced to its counter, so it then covers all. */
void hr_estimates_adopt_marks(struct hr_estimates *estimates);

/* Writes a mark for all loose counters to the table. */
void hr_estimates_mark_loose(struct hr_estimates *estimates);

/* Call note_lone when a node finds that no running node of its region knows another region. Call note_met while a
 * node of the region with that tag is heard. */
void hr_estimates_note_lone(struct hr_estimates *estimates, uint64_t region);
void hr_estimates_note_met(struct hr_estimates *estimates, uint32_t tag);

/* The Unix second at which this region was last alone, if it had met the other one by then; otherwise 0. */
int64_t hr_estimates_retired_at(const struct hr_estimates *estimates, uint32_t tag);

/* Writes the new marks to the table. */
void hr_estimates_commit(struct hr_estimates *estimates);

/* The Unix second until which the counter's usage may be wrong; 0 if it never was, INT64_MAX while it still may change.
 * `least` is the smallest loss that affects it. */
int64_t hr_estimates_marked_until(const struct hr_estimates *estimates, struct hr_id128 counter, bool is_loose,
                                  enum hr_loss least);

/* The Unix second of the latest HR_LOSS_MEMORY in any partition; 0 if there was none. It needs a table. */
int64_t hr_estimates_memory_lost_at(const struct hr_estimates *estimates, bool is_loose);

/* --- cases --- */

/* Its value in the table is at_s 32 bits, version 31, is_closed 1. So a later case replaces an earlier one. */
struct hr_case {
    int64_t at_s;     /* 0: there is none */
    uint32_t version; /* of a failover, the former owner's epoch; of an absence, the partition map's version */
    bool is_open;
};

/* Failovers of one partition nest, and are merged from the latest to the first (region/transfer/recovery.h). Returns
 * the latest that is open, or else the latest of all. */
struct hr_case hr_estimates_failover(const struct hr_estimates *estimates, uint32_t partition);

/* What the owner that was replaced in some epoch has to send next. */
struct hr_merge_turn {
    enum hr_merge_step {
        HR_MERGE_NONE,   /* that failover is not open */
        HR_MERGE_ONLY,   /* its counts, which close it */
        HR_MERGE_COUNT,  /* its counts; an earlier failover is open too */
        HR_MERGE_CHANGE, /* then its changes since that earlier one */
    } step;
    uint32_t ahead;      /* the steps of later owners that come first */
    uint32_t last_epoch; /* of the latest failover, open or not */
    bool is_midway;      /* a later owner is between its two steps */
};

struct hr_merge_turn hr_estimates_turn(const struct hr_estimates *estimates, uint32_t partition, uint32_t epoch);

/* True while a failover of the counter's partition is open. */
bool hr_estimates_awaits_merge(const struct hr_estimates *estimates, struct hr_id128 counter);
/* True if the counter may have been reset since the first failover that is open. */
bool hr_estimates_is_reset_since_failover(const struct hr_estimates *estimates, struct hr_id128 counter);
/* True if the counter awaits a merge, and may have got a mark of its own since the failover. */
bool hr_estimates_is_marked_since_failover(const struct hr_estimates *estimates, struct hr_id128 counter);

/* If it cannot nest in those that are open, they are closed with a mark. */
void hr_estimates_open_failover(struct hr_estimates *estimates, uint32_t partition, uint32_t epoch);
/* Closes the latest that is open, or all for HR_LOSS_ANY. Marks the partition for `loss`, as of the failover. */
void hr_estimates_close_failover(struct hr_estimates *estimates, uint32_t partition, enum hr_loss loss);
/* HR_MERGE_COUNT of the latest open failover is done. */
void hr_estimates_note_counted(struct hr_estimates *estimates, uint32_t partition);
/* The first of several is merged into the counters of the second. */
void hr_estimates_close_first(struct hr_estimates *estimates, uint32_t partition);
/* Closes the open failovers with a mark, except for the latest if its counts are still to come. */
void hr_estimates_give_up_earlier(struct hr_estimates *estimates, uint32_t partition);

/* True if the counter's partition has failed over within that time. */
bool hr_estimates_has_failed_over(const struct hr_estimates *estimates, struct hr_id128 counter, hr_ns span_ns);

/* True if the counter's owner has crashed or was replaced within that time, and so may lack the answers to ids. A
 * complete merge brings those of a replaced owner. */
bool hr_estimates_has_failed(const struct hr_estimates *estimates, struct hr_id128 counter, uint16_t span_ms);

struct hr_absence {
    uint64_t member;
    bool is_of_region;
    struct hr_case state;
};

void hr_estimates_open_absence(struct hr_estimates *estimates, uint64_t member, uint32_t version);

/* Finds the next open absence, of any region. *cursor is 0 at first. False: there is none. */
bool hr_estimates_next_absence(const struct hr_estimates *estimates, uint32_t *cursor, struct hr_absence *ret_absence);

/* Closes the absence that was found last. is_lost: the node's journal is gone, so all of its region is marked. */
void hr_estimates_close_absence(struct hr_estimates *estimates, uint32_t cursor, bool is_lost);

/* Marks all of the member's region. The case stays open unless the member runs again, and closes it. */
void hr_estimates_open_forgotten(struct hr_estimates *estimates, uint64_t region, uint64_t member);
bool hr_estimates_is_forgotten(const struct hr_estimates *estimates, uint64_t member);
void hr_estimates_close_forgotten(struct hr_estimates *estimates, uint64_t member);

bool hr_estimates_has_open_journal(const struct hr_estimates *estimates, uint64_t member);
void hr_estimates_open_journal(struct hr_estimates *estimates, uint64_t member);
/* is_lost: the node has crashed since, so all of its region is marked. */
void hr_estimates_close_journal(struct hr_estimates *estimates, uint64_t member, bool is_lost);

/* A node that is back from a crash opens this case for every other node of its region. */
void hr_estimates_open_lost_witness(struct hr_estimates *estimates, uint64_t member);
/* The member closes its own case, if that is open. back_at: when it came back from a crash; 0 if its run did not begin
 * so. Of two nodes that were down together, the later one finds a case from before then, and marks the region. */
void hr_estimates_close_lost_witness(struct hr_estimates *estimates, uint64_t member, struct hr_wall back_at);

/* The boot generation of the member's last run that had a majority; 0 if none is known. A run that begins from an
 * outdated table does not hide those that it has missed: their entry replaces its own. */
uint32_t hr_estimates_last_boot(const struct hr_estimates *estimates, uint64_t member);
void hr_estimates_note_boot(struct hr_estimates *estimates, uint64_t member, uint32_t boot);

/* Whether the member's last known run has left the region. The member table tells that only until a restart. */
bool hr_estimates_has_left(const struct hr_estimates *estimates, uint64_t member);
void hr_estimates_note_left(struct hr_estimates *estimates, uint64_t member, uint32_t boot);

/* If the other regions know another id of this region's partition map, it has lost its stores, and all of it is marked.
 * may_lose: tells them this id. */
void hr_estimates_note_cluster(struct hr_estimates *estimates, uint64_t cluster_id, bool may_lose);

#endif
