/* Excuses: every case in which a judge of the simulator leaves out a check, or widens a bound. A judge names its excuse
 * to hr_checker_skip, hr_checker_waive or hr_checker_widen (check.h), which count it for the run's report.
 *
 * Each excuse has one ground:
 *
 *   a page     The text is the sentence or table row of that page which allows it, without links and emphasis.
 *   JUDGE      The judge knows too little. The product is allowed nothing, but a fault of it would go unseen.
 *   UNSTATED   The judge forgives the product something that no page of guarantees allows.
 *
 * What an invariant is not about, by its own definition, needs no excuse. tests/lint/test_excuses.py checks that each
 * quoted text stands on its page, and that each excuse is used.
 *
 * Thread: any. */
#ifndef HR_CHAOS_CHECK_EXCUSES_H
#define HR_CHAOS_CHECK_EXCUSES_H

#include <stdint.h>

/* HR_GROUND_ before it in C, and the page or a name */
#define HR_GROUND_LIST(X)                               \
    X(GUARANTEES, "docs/reference/guarantees.md")       \
    X(USAGE, "docs/reference/usage.md")                 \
    X(GLOBAL_LIMITS, "docs/guides/global-limits.md")    \
    X(BOUNDS, "docs/internals/bounds.md")               \
    X(CAPS, "docs/internals/caps.md")                   \
    X(COMPATIBILITY, "docs/internals/compatibility.md") \
    X(JUDGE, "judge")                                   \
    X(UNSTATED, "unstated")

/* HR_EXCUSE_ before it in C, name, ground, text */
#define HR_EXCUSE_LIST(X)                                                                                             \
    /* a crash, a failover, a lost store */                                                                           \
    X(CRASH_FORGETS, "crash-forgets", BOUNDS,                                                                         \
      "In a crash, a `periodic` counter loses what has changed since its last finished commit began.")                \
    X(MEMORY_IN_CRASH, "memory-in-crash", GUARANTEES, "| `memory` | everything | nothing changes |")                  \
    X(PREALLOCATED, "preallocated", GUARANTEES,                                                                       \
      "After a crash, they all count as spent, so the key gets too little instead of too much.")                      \
    X(CREDIT_UNDONE, "credit-undone", BOUNDS,                                                                         \
      "They are as durable as their limit's `durability` says; under `reserved`, a `charge` waits for the disk as "   \
      "a check does, and a crash may undo a `refund` or `reset`.")                                                    \
    X(LOST_STANDBY, "lost-standby", BOUNDS,                                                                           \
      "If it is replaced before a standby has a complete copy again, what the copy lacks may be admitted again "      \
      "until that owner returns, whatever the durability.")                                                           \
    X(BOTH_COPIES, "both-copies", GUARANTEES,                                                                         \
      "Their keys can spend the same units again, until one of the two returns.")                                     \
    X(FOUNDED_TWICE, "founded-twice", BOUNDS,                                                                         \
      "unless `bootstrap_expect` prevents it, each group answers for all counters until they meet.")                  \
    X(LOST_STORE, "lost-store", GUARANTEES, "A quota's stored count is not lost while its disk survives.")            \
    X(GREATER_COUNT, "greater-count", GUARANTEES,                                                                     \
      "If a quota started from zero while its count was out of reach, the greater of the two counts may hold "        \
      "instead of their sum.")                                                                                        \
    X(ALL_STORES_LOST, "all-stores-lost", USAGE, "A cluster that loses all its stores starts from 0 without a mark.") \
    X(DURING_FAULTS, "during-faults", GUARANTEES, "Within a region, limits are exact while nothing fails.")           \
    X(CLOCK_STEP, "clock-step", BOUNDS,                                                                               \
      "A step into the next period starts that period for good, also if the clocks step back")                        \
    /* a silent owner */                                                                                              \
    X(FALLBACK, "fallback", GUARANTEES,                                                                               \
      "The limit's `on_unavailable` then decides, and the answer has `degraded: true`.")                              \
    X(DEGRADED_DENIAL, "degraded-denial", GUARANTEES,                                                                 \
      "A check that gets a degraded denial may still be charged, because the owner may have admitted it just "        \
      "before falling silent.")                                                                                       \
    X(RETRY, "retry", BOUNDS,                                                                                         \
      "A retry that meets no copy of the first answer is decided again, and may get another answer; counters with "   \
      "a reachable owner then show both charges until the id's owner is back.")                                       \
    X(BOTH_CHARGES, "both-charges", BOUNDS, "Across a failover, both charges may stay.")                              \
    X(STRAY_REFUND, "stray-refund", BOUNDS,                                                                           \
      "A refund from a journal takes effect even if its counter was lost meanwhile, and then lowers the new count.")  \
    X(DROPPED_CHARGE, "dropped-charge", BOUNDS,                                                                       \
      "A charge that waited for a silent owner when its limit left the file is lost, and its counter is marked.")     \
    X(LATE_WINDOW, "late-window", BOUNDS,                                                                             \
      "Without one it lasts a period: it opens a window as of its admission (up to 0.5 s earlier behind a slow "      \
      "link), or counts in the open one, even if that is the next")                                                   \
    /* holds and hot counters */                                                                                      \
    X(HOLDS, "holds", BOUNDS, "the units are missing from `remaining`, and a check that needs them waits.")           \
    X(HOT_LOST, "hot-lost", BOUNDS,                                                                                   \
      "If a holder or the owner crashes, or they are cut off from each other for more than 10 s or until a "          \
      "failover, the unspent part of a block stays charged, and the counter's usage is marked.")                      \
    X(HOT_UNREPORTED, "hot-unreported", BOUNDS,                                                                       \
      "A bucket begins to refill a block's units only when their spending is reported, about 100 ms later.")          \
    X(HOT_EXHAUSTED, "hot-exhausted", BOUNDS,                                                                         \
      "If the counter is exhausted, other nodes deny its requests themselves, and send the owner at most one for "    \
      "each unit that has refilled.")                                                                                 \
    X(HOT_LOOSE, "hot-loose", BOUNDS, "Other regions count a loose counter's blocks as spent until they come back.")  \
    /* global limits */                                                                                               \
    X(LOOSE_UNHEARD, "loose-unheard", CAPS,                                                                           \
      "The overshoot is therefore the usage of other regions that it has not heard of yet.")                          \
    X(LOOSE_LATE, "loose-late", CAPS, "The other algorithms may book up to E units late, so those also drain late.")  \
    X(LOOSE_RESET, "loose-reset", CAPS,                                                                               \
      "Resets are ordered by the wall clock: one may miss usage in a region whose clock is more than 10 s ahead.")    \
    X(PRESUMED, "presumed", CAPS, "It books each unit as 1 / S: the rest is presumed for the silent regions.")        \
    X(PRESUMED_EXPIRES, "presumed-expires", CAPS,                                                                     \
      "In a sliding window or log, presumed usage that has begun to expire is left to expire, and a log ignores "     \
      "the other side's usage of a split that outlasted its period.")                                                 \
    X(STRICT_LOAN, "strict-loan", CAPS,                                                                               \
      "A request that needs more is denied and makes the others lend, except for their `reserve`")                    \
    X(STRICT_SLACK, "strict-slack", GLOBAL_LIMITS,                                                                    \
      "| the limit sets `slack`, `on_unavailable: allow`, `canary` or `mode: shadow`, or a rule allows the request "  \
      "| what you chose |")                                                                                           \
    X(FORFEIT, "forfeit", CAPS,                                                                                       \
      "the region forfeits its share of the period, and can only borrow, unless it is reclaimed from a backup")       \
    X(LOST_REGION, "lost-region", CAPS,                                                                               \
      "The rest of what it admitted from that share in the current period comes on top, since nobody else knows "     \
      "it.")                                                                                                          \
    X(LOST_LOANS, "lost-loans", CAPS, "What they had lent it counts as spent until the period ends.")                 \
    /* usage, and what an operator does */                                                                            \
    X(BRIEF, "brief", USAGE,                                                                                          \
      "A `brief` figure is off by at most what that customer sent during the incidents, plus any units that were "    \
      "preallocated or in portions of a hot counter.")                                                                \
    X(PENDING, "pending", USAGE,                                                                                      \
      "| `pending` | may still change, because a node or region is away or late, so ask again |")                     \
    X(LOSS, "loss", USAGE, "| `loss` | may be off by any amount, as after a restore |")                               \
    X(DELETED, "deleted", BOUNDS,                                                                                     \
      "| shorter rates, `concurrency`, a name removed with `headroom limits delete` | not at all |")                  \
    X(SHORT_MEMORY, "short-memory", GUARANTEES, "The first and last rules assume enough memory.")                     \
    X(OLD_LEVEL, "old-level", COMPATIBILITY,                                                                          \
      "An old node deletes counters without a receipt, so a crash during a move can lose counts or undo a refund.")   \
    /* limits of the judges */                                                                                        \
    X(UNCERTAIN_COUNT, "uncertain-count", JUDGE,                                                                      \
      "The count is known only within bounds, and the answer lies between them.")                                     \
    X(UNANSWERED, "unanswered", JUDGE, "A call without an answer may have been charged or not.")                      \
    X(OVERLAP, "overlap", JUDGE, "A charge overlapped the call, so the clients cannot tell their order.")             \
    X(CREDIT, "credit", JUDGE,                                                                                        \
      "A refund or reset may have taken effect before or after the call, or has ended the count.")                    \
    X(SLOW_ANSWER, "slow-answer", JUDGE, "The answer took too long to show when it was decided.")                     \
    X(PERIOD_EDGE, "period-edge", JUDGE, "By the nodes' clocks, the call may be in either of two periods.")           \
    X(CLOCK_ERROR, "clock-error", JUDGE,                                                                              \
      "The nodes' clocks are off, so a call is placed in time only within their error.")                              \
    X(OPEN_OUTAGE, "open-outage", JUDGE, "What an outage has lost or added is known only once it has ended.")         \
    X(UNSETTLED, "unsettled", JUDGE, "A fault or a change is too recent to tell what each node must show.")           \
    X(NOT_AT_REST, "not-at-rest", JUDGE, "A fault or the operator has outlasted the run.")                            \
    X(SEEMED_DEAD, "seemed-dead", JUDGE, "A node may have seemed dead, so an admission may be the fallback's.")       \
    X(OTHER_LIMITS, "other-limits", JUDGE, "A node had other limits than the file that the models follow.")           \
    X(NO_MODEL, "no-model", JUDGE, "The request touches a counter that has no model.")                                \
    X(COARSE_MODEL, "coarse-model", JUDGE,                                                                            \
      "The model takes a window for a bucket of twice its size, and gives a bucket its refill during the slowest "    \
      "answer.")                                                                                                      \
    X(DENIES_EARLY, "denies-early", JUDGE,                                                                            \
      "The limit has a penalty, counts denials or denies all, which the model does not follow.")                      \
    X(MISSING_ROW, "missing-row", JUDGE, "The answer to a peek has no row for the limit.")                            \
    X(OTHER_DENIER, "other-denier", JUDGE, "Another limit of the request may have caused the denial or its wait.")    \
    X(OTHER_HISTORY, "other-history", JUDGE,                                                                          \
      "The central limiter had no room for something that the cluster admitted.")                                     \
    X(INVALID_REQUEST, "invalid-request", JUDGE, "A generated request may lack an attribute.")                        \
    X(SMALL_SIMULATION, "small-simulation", JUDGE, "The simulated pools are smaller than a daemon's.")                \
    /* overload, and small errors in moves and outages */                                                             \
    X(OVERLOAD, "overload", GUARANTEES,                                                                               \
      "A region that gets more checks than it can decide refuses the excess, the heaviest keys first.")               \
    X(BACKLOG, "backlog", GUARANTEES,                                                                                 \
      "A node may also refuse checks while many wait for a paused node or a slow link, although its "                 \
      "processor is idle.")                                                                                           \
    X(MEMORY_IN_STOP, "memory-in-stop", GUARANTEES,                                                                   \
      "A node that stops without handing its counters over loses those with `durability: memory`, even in a"          \
      " clean stop.")                                                                                                 \
    X(DECIDED_TWICE, "decided-twice", BOUNDS,                                                                         \
      "A check without an `id` may be charged twice if its owner answers too late, and not all of that is "           \
      "undone.")                                                                                                      \
    X(LOST_ABORT, "lost-abort", BOUNDS,                                                                               \
      "During an outage, a denied check over several owners may stay charged at the counters that had "               \
      "admitted it.")                                                                                                 \
    X(HOLD_REFILL, "hold-refill", BOUNDS,                                                                             \
      "A hold that is aborted leaves in a bucket what would have refilled meanwhile, or all of its units if"          \
      " a delayed call follows it.")                                                                                  \
    X(UNDO_ROUNDING, "undo-rounding", BOUNDS, "An undo or a merge may give a rate up to one unit too much.")          \
    X(MOVE_TRANSIT, "move-transit", BOUNDS,                                                                           \
      "A rate that moves to another node drains later by the transit time of one message.")                           \
    X(RENEWED, "renewed", BOUNDS,                                                                                     \
      "Units of a rate that had begun to drain may count as new after a message was held up or the counter "          \
      "was merged.")                                                                                                  \
    X(SHIFTED, "shifted", BOUNDS,                                                                                     \
      "A rate that moves between nodes with different clocks, or over a slow link, may forget units or "              \
      "count them in another window.")                                                                                \
    /* forgiven, although no guarantee says so */                                                                     \
    X(RESERVE_RETURNS, "reserve-returns", UNSTATED,                                                                   \
      "A region lacks its reserve of a strict cap for 12 s after any start or move, and of a quota or window for "    \
      "good after its shares have changed.")                                                                          \
    X(BLOCK_ENDS_EARLY, "block-ends-early", UNSTATED, "A penalty's block ends up to 3 s early.")

enum hr_ground {
#define X(ground, name) HR_GROUND_##ground,
    HR_GROUND_LIST(X)
#undef X
};

enum hr_excuse {
    HR_EXCUSE_NONE,
#define X(excuse, name, ground, text) HR_EXCUSE_##excuse,
    HR_EXCUSE_LIST(X)
#undef X
        HR_EXCUSE_COUNT,
};

struct hr_excuse_form {
    const char *name, *text;
    enum hr_ground ground;
};
extern const struct hr_excuse_form hr_excuse_forms[HR_EXCUSE_COUNT];

const char *hr_ground_name(enum hr_ground ground);

/* How often one excuse was used. */
struct hr_excused {
    uint64_t skipped; /* checks that were left out, and that their invariant counts as skipped */
    uint64_t waived;  /* other checks, or halves of one, that were left out */
    uint64_t widened; /* times that a bound was moved, whether or not an answer needed that */
};

static inline enum hr_excuse hr_excuse_if(bool applies, enum hr_excuse excuse)
{
    return applies ? excuse : HR_EXCUSE_NONE;
}

#endif
