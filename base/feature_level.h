/* Feature levels: the first protocol level (gossip/message/protocol_level.h) of each feature that code tests for.
 *
 * The comment of a row says what happens while a node is below its level. A released row never changes. Once no
 * supported release is below a level, its rows can be deleted, with the code for older nodes that uses them.
 *
 * Messages and parameters have their level in a column of their own tables.
 *
 * Pure. */
#ifndef HR_BASE_FEATURE_LEVEL_H
#define HR_BASE_FEATURE_LEVEL_H

enum {
    HR_LEVEL_JOURNAL = 4, /* the node keeps no marks, merges only by maximum, and can vouch only for admitted calls */
    HR_LEVEL_COMMON_WALL = 4,     /* the node is told its peers' wall clocks, but not the time that they go by */
    HR_LEVEL_CAP_RETURN = 4,      /* a failed owner does not send the node its strict counters, so a forfeit stays */
    HR_LEVEL_LOOSE_PARTS = 4,     /* loose usage is not divided for good before new weights apply to a strict cap */
    HR_LEVEL_LIMITS_COMPARED = 4, /* a new node compares only the shard_by of its quotas with the node's */
    HR_LEVEL_LAYOUT = 4,          /* all regions keep the spread layout */
    HR_LEVEL_CORRECTIONS = 4,     /* holds do not say that a charge corrects an estimate */
    HR_LEVEL_BLOCK_TERMS = 4,     /* no hot block is for a tier, an anchor day or a shared quota */
    HR_LEVEL_LONE_TOTALS = 4,     /* in a lone region, the node takes the loose usage of removed ones for its own */
    HR_LEVEL_CAUGHT_UP = 4,       /* the node says that its reports are complete before it knows all their owners */

    HR_LEVEL_COST_SUM = 4, /* a `cost` with `sum` is refused */

    HR_LEVEL_STORE_STATE = 5,  /* heartbeats to and from the node do not say whether the store is behind or failing */
    HR_LEVEL_LATE_REPORTS = 5, /* the node is not told that its reports are late, and so does not mark its usage */
    HR_LEVEL_COMPACT_REPORTS = 5, /* reports to the node have the long form */
    HR_LEVEL_INCIDENTS = 5,       /* the node reads no incidents, so every mark is written as a loss */
    HR_LEVEL_MORE_AFTER = 5,      /* the rows of holds do not say when a sliding limit has its next unit */
    HR_LEVEL_LAST_BOOT = 5,       /* only gossip tells the node that its store has missed a run */

    HR_LEVEL_LIFETIME = 5,    /* a quota per lifetime is refused */
    HR_LEVEL_WEEKDAY = 5,     /* anchor_day is refused for a quota per week */
    HR_LEVEL_WARN_LEVELS = 5, /* warn_at with several levels is refused, and holds say only whether a row warns */
    HR_LEVEL_PATH_MATCH = 5,  /* an attribute with `match` is refused */
    HR_LEVEL_FIRST_USE = 5,   /* `starts: first_use` is refused */
    HR_LEVEL_REFUND_ON = 5,   /* refund_on is refused */

    HR_LEVEL_WRITTEN_PATH = 6,   /* all nodes ignore written_path and written_full_path */
    HR_LEVEL_INTEGER = 6,        /* an attribute with `type: integer` is refused */
    HR_LEVEL_WARN_LEFT = 6,      /* warn_left is refused */
    HR_LEVEL_WARN_IN_SHADOW = 6, /* warn_in_shadow is refused */

    HR_LEVEL_LIST_EVICTION = 6, /* tombstones count towards the limit of list edits, since the node evicts none */
    HR_LEVEL_WRITE_OFF = 6,     /* heartbeats do not say whether copies lag, so a lost node is a loss for its region */

    HR_LEVEL_DROPPED_REPORTS = 6, /* the node is not told that a report was dropped, and takes it to be booked */

    HR_LEVEL_CUSTODY = 7, /* the node gives no receipts, and drops what it has handed over without one */

    HR_LEVEL_FILE_VERSION = 7, /* a node that returns does not compare its limits file with the node's */
    HR_LEVEL_TIMED_PROBES = 7, /* the node returns no probe's time, so a slow link to it gets no detour */
};

#endif
