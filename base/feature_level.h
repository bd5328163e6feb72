/* Feature levels: the first protocol level (gossip/message/protocol_level.h) of each feature that code tests for.
 *
 * The comment of a row says what happens while a node is below its level. A released row never changes. Once no
 * supported release is below a level, its rows can be deleted, with the code for older nodes that uses them.
 *
 * Messages, parameters, limit fields and algorithms have their level in a column of their own tables.
 *
 * Pure. */
#ifndef HR_BASE_FEATURE_LEVEL_H
#define HR_BASE_FEATURE_LEVEL_H

enum {
    HR_LEVEL_POLICY = 1,         /* the policy language, and the methods for lists and signals, are refused */
    HR_LEVEL_LOOSE_CAPS = 1,     /* the node's region shares no usage */
    HR_LEVEL_PEER_TLS = 1,       /* requests to and from the node are forwarded in clear */
    HR_LEVEL_REQUEST_FORMS = 1,  /* requests are forwarded only with the methods, keys and spellings of level 0 */
    HR_LEVEL_TERMS = 1,          /* holds carry no terms, and their rows no reason, warning or earnings */
    HR_LEVEL_DENIED_OUTCOME = 1, /* a denial over several owners is a plain abort, and is not counted */
    HR_LEVEL_RECOVERY = 1,       /* the node is sent no counters to merge, and no epoch of a failover */
    HR_LEVEL_START_FLAGS = 1,    /* heartbeats to the node do not say that the sender is recovering or discovering */
    HR_LEVEL_CAP_SPREAD = 1,     /* a small strict limit is not spread over the regions */
    HR_LEVEL_CAP_FLOORS = 1,     /* strict buckets are handed over as shares */
    HR_LEVEL_CAP_ZONE_NAMES = 1, /* a strict quota is numbered by its zone file (limiter/strict/cap_alias.h) */

    HR_LEVEL_AUDIT_RULES = 2, /* a rule with `audit` is refused */

    HR_LEVEL_AMOUNT = 3,             /* holds carry no amount of a counter's own */
    HR_LEVEL_MAX_WAIT = 3,           /* holds carry no longest wait, and no options of terms */
    HR_LEVEL_PARTITION_OBSERVED = 3, /* `on_partition: observed` is refused */
    HR_LEVEL_LIMIT_REVERT = 3,       /* limits.revert is refused */
    HR_LEVEL_USAGE = 3,              /* `usage` is not forwarded */
    HR_LEVEL_THROTTLE_ID = 3,        /* a throttle with an id is not forwarded */
    HR_LEVEL_KEYED_ANCHOR = 3,       /* the anchor is always the first counter */
    HR_LEVEL_HINTS = 3,              /* hints for the node are dropped */
    HR_LEVEL_COMPACT = 3,            /* answers are sent in full: the compact form of level 2 lacks flags of a row */
    HR_LEVEL_DEFERRED = 3,           /* no commit is deferred: the node would make requests wait without a query */
    HR_LEVEL_HELD_UP_ROWS = 3,       /* RETRY and BUSY answers have no rows: the node would treat them as final */
    HR_LEVEL_DORMANT = 3,            /* a dormant counter is handed to the node as a live one */
    HR_LEVEL_RESEND = 3,             /* the node is not asked to resend a copy that its standby has shed */
    HR_LEVEL_LOOSE_ADDITIONS = 3,    /* usage records are written without the additions of limiter/loose/codec.h */
    HR_LEVEL_LAST_REPORTS = 3,       /* a stopping node does not mark its last reports of usage */
    HR_LEVEL_CAP_AGREEMENT = 3,      /* nodes go by their own files' weights, and snapshots do not name the regions */
    HR_LEVEL_RELOAD_PARSED = 3,      /* the reload barrier compares limits as written, not as parsed */
    HR_LEVEL_TABLE_MORE = 3,         /* a table exchange whose kind of message is older never sends MORE */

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
};

#endif
