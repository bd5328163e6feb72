/* Check: the invariants of a simulated cluster, and the checker that holds every answer against them. It sees what
 * clients see (answers), what operators know (which node crashed when, what its disk acknowledged), and nothing from
 * inside a node.
 *
 * A domain is a set of nodes whose counters are one: a region, or a node that is alone. Each domain has a model of
 * every counter (model.h), kept in the time of the node that decided.
 *
 * A crash may make a node forget, so from then on a model is only a bound, until its counter is surely untouched again;
 * else it is exact, and an answer may differ from it neither way: that is what finds a request that was charged twice.
 *
 * Thread: one at a time. Memory: heap. */
#ifndef HR_CHAOS_CHECK_CHECK_H
#define HR_CHAOS_CHECK_CHECK_H

#include <stdint.h>

#include "base/err.h"
#include "base/hash.h"
#include "base/units.h"
#include "chaos/check/excuses.h"
#include "chaos/check/key_space.h"
#include "limiter/adjust/adjust.h"
#include "rpc/api/response.h"

/* HR_CHECK_ before it in C, name, what must hold */
#define HR_CHECK_LIST(X)                                                                                            \
    X(ADMITS, "admits-no-more", "a counter never admits more than its limit, in any interval")                      \
    X(DENIES, "denies-no-less", "a counter that has room admits: nothing is charged twice, lost, or held back")     \
    X(DURABLE, "crash-forgets-no-more", "after a crash a counter has forgotten no more than its durability allows") \
    X(CLOCKS, "clocks-mint-nothing", "no step of a wall clock and no drift makes a counter admit more")             \
    X(LEASES, "slots-held-once", "no more slots are held than there are, and none beyond its ttl")                  \
    X(ONCE, "charged-once", "a retry with an id, and what the fallback admitted, are charged once")                 \
    X(ANSWERS, "every-request-answered", "a running node answers every request within its deadline")                \
    X(QUEUES, "queues-bounded", "no queue of a node grows beyond its bound")                                        \
    X(DEGRADED, "alone-no-more", "without an owner, nodes admit no more than the bound of the fallback")            \
    X(OWNER, "one-owner", "a partition never has two owners at once")                                               \
    X(VIEWS, "views-agree", "after the faults, nodes agree on members and owners in time")                          \
    X(HOLDS, "holds-end", "after the faults, every hold is committed or aborted")                                   \
    X(BLOCKS, "blocks-covered", "the owner of a hot counter accounts for every block that may still be spent")      \
    X(MAP_ENTRIES, "facts-agree", "replicated entries never revert, and reach every node after the faults")         \
    X(CAP, "cap-holds", "all regions together never exceed a strict cap, in any interval")                          \
    X(RESERVE, "reserve-serves", "a healthy region can always use its reserve of a strict cap")                     \
    X(HEALS, "heals", "after the faults, every node answers and every counter matches its model")                   \
    X(LOOSE_BOUND, "loose-bounded", "a loose cap is exceeded by no more than its stated bound: no usage is lost")   \
    X(LOOSE_SERVES, "loose-serves", "a loose cap that has room admits: no usage is counted twice")                  \
    X(POLICY, "policy-holds", "every node follows the rules, and a block is neither early nor forgotten")           \
    X(COUNTS_KEPT, "counts-kept", "an operator's actions lose nothing that was spent of a quota")                   \
    X(QUOTA_SERVES, "quota-serves", "an operator's actions leave every customer the rest of a quota")               \
    X(ADJUSTS, "adjustments-hold", "a charge, refund or reset changes its counters by what it says, once")          \
    X(OVERRIDES, "overrides-hold", "the latest change of an override reaches every node, stays, and is applied")    \
    X(SIGNALS, "signals-agree", "all workers of a region follow its reports and its latest gauge")                  \
    X(USAGE, "usage-exact", "after the faults, a quota's usage is as accurate as its class says")                   \
    X(SPENT, "spent-stays-spent", "no overload reopens a limit, and a reserved quota with deny loses no charge")    \
    X(STORED, "stored-counts-kept", "at rest a quota has all that was stored of it, unless a store was wiped")      \
    X(IDLE, "goes-idle", "after the faults and the last request, nodes stop writing and sending counters")          \
    X(SHEDS, "no-false-overload", "a region without an overload refuses nothing for overload")                      \
    X(ANSWERS_RECOVER, "answers-recover", "after the faults, no answer is an error, degraded or presumed")          \
    X(SHARES_RECOVER, "shares-recover", "after the faults, every region has its usual share of the global caps")    \
    X(CLOCKS_RECOVER, "clocks-recover", "after the faults, no step is held, and each region goes by its clocks")    \
    X(ROUTES_RECOVER, "routes-recover", "after the faults, no packet takes a detour")                               \
    X(PROBLEMS_END, "problems-end", "after the faults, the status of a node lists no problem")                      \
    X(CENTRAL, "matches-central", "after the faults, a counter that is known exactly decides as a central limiter")

enum hr_check {
#define X(check, name, text) HR_CHECK_##check,
    HR_CHECK_LIST(X)
#undef X
        HR_CHECK_COUNT,
};

struct hr_check_form {
    const char *name, *text;
};
extern const struct hr_check_form hr_check_forms[HR_CHECK_COUNT];

#define HR_VIOLATION_BYTES_MAX 256

struct hr_verdict {
    uint64_t checked, violated;
    uint64_t skipped; /* cases that were excused (excuses.h) */
    hr_ns first_at;   /* since the run began; where violated */
    char first[HR_VIOLATION_BYTES_MAX];
};

/* The row of a limit in a decision, or NULL; and the lease in that row, or zeros. */
const struct hr_response_row *hr_decision_row(const struct hr_response_decision *told, struct hr_span name);
struct hr_id128 hr_decision_lease(const struct hr_response_decision *told, const struct hr_limit *limit);

struct hr_checker;

struct hr_checker_config {
    const struct hr_key_space *universe; /* borrowed */
    uint32_t domains;
    hr_ns flush_interval_ns; /* the bound of what a crash forgets: this, and the commit's time */
};

/* NULL: no memory. */
struct hr_checker *hr_checker_new(const struct hr_checker_config *config);
void hr_checker_free(struct hr_checker *checker);

struct hr_decided {
    uint32_t domain;
    const struct hr_shape *shape;
    struct hr_now now; /* of the node that decided */
    hr_ns at;          /* since the run began: for the reader of a violation */
    int64_t delay_ms;  /* of a check that has waited for one bucket, and counts as a charge */
};

/* A decision. The answer's rows are looked at where the shape holds leases. *ret_is_judged is false if it depends on a
 * counter that has no exact model. HR_E_MEMORY. */
HR_MUST enum hr_err hr_checker_decide(struct hr_checker *checker, const struct hr_decided *decided,
                                      const struct hr_response_decision *told, bool *ret_is_judged);

/* A charge, refund or reset of all the shape's counters. HR_E_MEMORY. */
HR_MUST enum hr_err hr_checker_adjust(struct hr_checker *checker, const struct hr_decided *decided,
                                      enum hr_adjust_kind kind);

/* An answer like the first, with a crash in between: it was kept, or the request was charged anew. */
void hr_checker_doubt(struct hr_checker *checker, const struct hr_decided *decided);

/* A decision of a peek, with all its rows: what is left is held against the models. */
void hr_checker_audit(struct hr_checker *checker, const struct hr_decided *decided,
                      const struct hr_response_decision *told, enum hr_check check);

/* A lease was given back. was_there: the node still had it. */
void hr_checker_release(struct hr_checker *checker, const struct hr_decided *decided, struct hr_id128 lease,
                        bool was_there);

/* The disk has acknowledged all that changed before this steady time of the domain's node. */
void hr_checker_durable(struct hr_checker *checker, uint32_t domain, hr_ns until);

/* The node of the domain of this index died, or has stopped cleanly. */
void hr_checker_crash(struct hr_checker *checker, uint32_t index, bool is_clean, struct hr_now now);

/* It is there again. has_crashed: it did not save a last state, so the reserved units on its disk count as spent now.
 */
void hr_checker_restart(struct hr_checker *checker, uint32_t index, bool has_crashed, struct hr_now now);

/* The domain's wall clock is stepped, or its steady clock changes its speed: called before, and after. */
void hr_checker_stepped(struct hr_checker *checker, uint32_t domain, struct hr_now now);

/* Whatever else is checked: counts, and where it does not hold notes the text. Only then are its values looked at. */
#define hr_checker_note(checker, check, holds, at, ...)             \
    do {                                                            \
        if (!hr_checker_count((checker), (check), (holds))) {       \
            hr_checker_tell((checker), (check), (at), __VA_ARGS__); \
        }                                                           \
    } while (0)

/* False: it is violated for the first time, and is to be told. */
bool hr_checker_count(struct hr_checker *checker, enum hr_check check, bool holds);
__attribute__((format(printf, 4, 5))) void hr_checker_tell(struct hr_checker *checker, enum hr_check check, hr_ns at,
                                                           const char *format, ...);

/* A check is left out, and counts as skipped for its invariant. False, and nothing is counted: the excuse is NONE. */
bool hr_checker_skip(struct hr_checker *checker, enum hr_check check, enum hr_excuse excuse);

/* Likewise, but only the excuse counts it: the invariants' figures of skipped cases are released, and keep their
 * meaning. Use it also where a check is made in part, or by another judge. */
bool hr_checker_waive(struct hr_checker *checker, enum hr_excuse excuse);

/* A bound is moved by an amount, which is returned. Nothing is counted for 0, or if `checker` is NULL. */
uint64_t hr_checker_widen(struct hr_checker *checker, enum hr_excuse excuse, uint64_t amount);

const struct hr_excused *hr_checker_excused(const struct hr_checker *checker); /* by enum hr_excuse */

const struct hr_verdict *hr_checker_verdicts(const struct hr_checker *checker);

/* The invariant that was violated first; HR_CHECK_COUNT: none was. */
enum hr_check hr_checker_first(const struct hr_checker *checker);

#endif
