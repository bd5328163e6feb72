/* Shard state, private to the files of node/shard.
 *
 * shard.c has the memory layout and periodic work. shard_serve.c accepts requests and keeps those that must wait.
 * shard_methods.c and shard_adjust.c execute them, with shard_inline_rule.c for those that have a key. shard_ids.c
 * claims and finishes ids. shard_store.c builds batches and restores from the store. */
#ifndef HR_NODE_SHARD_SHARD_STATE_H
#define HR_NODE_SHARD_SHARD_STATE_H

#include "node/shard/shard.h"

/* A decoded request and its prepared counters. */
struct hr_shard_request {
    struct hr_prepared prepared; /* zero-filled if not prepared */
    struct hr_params params;
};

struct hr_shard {
    struct hr_limiter *limiter;
    const struct hr_limit *limits; /* of the set in force */
    uint32_t limit_count;
    struct hr_origin origin;
    uint32_t remember_ms_max; /* as configured; the origin's also depends on the limits */
    /* the packed decision for an admission without detail */
    char admitted[sizeof(struct hr_origin) + HR_ROW_BYTES_MAX];
    size_t admitted_bytes;
    struct hr_hash_key id_secret, refund_secret, charge_secret, report_secret; /* hr_shard_reply_key */
    uint64_t serial;
    struct hr_shard_counts counts;
    struct hr_replies replies;
    struct hr_topk hot_keys;
    struct hr_decision decision;
    struct hr_limit inline_limit;       /* of the current throttle */
    struct hr_alike alike;              /* parse template of recent checks */
    struct hr_request last_prepared;    /* reused while the template stays the same */
    struct hr_shard_request asked, one; /* the current request, and the current item of a check_many */
    struct hr_shard_request together[HR_TOGETHER_MAX + 1]; /* the last is for hr_shard_prepare_one */

    struct hr_waiting waiting;
    char *waiting_params; /* params of the request being retried: HR_FRAME_BYTES_MAX */
    hr_shard_is_here *is_here;
    void *is_here_user;

    bool saves;
    bool has_regions; /* there are other regions, which share the global caps */
    struct hr_counter_log *log;
    struct hr_reply_log *reply_log;
    bool omits_replies;           /* a batch failed, so replies wait until the counters are stored */
    bool is_draining;             /* the node is stopping */
    bool has_failed_draining;     /* a batch has failed since, so replies alone do not hold up the stop */
    bool has_failed_without_puts; /* the last batch had only deletes, and failed */
    bool batch_ends_compaction;   /* the refresh has ended, and this batch holds all remaining changes */
    struct hr_store_batch batch;  /* the store's while in_flight */
    bool in_flight;
    uint64_t ticket;
    uint32_t doublings; /* a batch of this flush has 1 << doublings slices (shard_store.c) */
    hr_ns sent_at;      /* when the batch in flight was handed out */
    hr_ns flush_interval_ns, flush_at, debts_at, raises_at, store_pause_until;
    hr_ns changed_since, sent_since;     /* oldest change not yet in a batch, and in the batch in flight; 0: none */
    hr_ns uncopied_since, copying_since; /* likewise, but a batch that fails has still reached the standbys */
    hr_ns tick_at;
    struct hr_observers observers;
    struct hr_meter meter;
};

/* The decoded form of a call. For an unprepared call, that is the request decoded last. */
static inline const struct hr_shard_request *hr_shard_request_of(const struct hr_shard *shard,
                                                                 const struct hr_call *call)
{
    return call->prepared == 0 ? &shard->asked : &shard->together[call->prepared - 1];
}

/* Replaces any partial answer with an error. */
static inline void hr_shard_refuse(uint64_t msgid, const struct hr_fault *fault, struct hr_packer *out)
{
    out->wanted = 0;
    hr_pack_error(out, msgid, fault);
}

/* The error of a request whose id is neither claimed nor known. */
static inline enum hr_err hr_id_error(enum hr_id_state state)
{
    return state == HR_ID_PENDING ? HR_E_PENDING : HR_E_MEMORY;
}

/* --- shard_methods.c --- */

/* Executes a decoded call, appending to the partial answer of a check_many in `out`. HR_E_PENDING: it must wait for the
 * store, or for the first request with its id; `progress` records where to resume. */
enum hr_err hr_shard_execute(struct hr_shard *shard, const struct hr_call *call, const struct hr_hot_plan *plan,
                             struct hr_now now, struct hr_progress *progress, bool may_wait, struct hr_packer *out);

/* Ends a request that must wait but cannot. The items of a check_many that need not wait are still decided. */
enum hr_err hr_shard_give_up(struct hr_shard *shard, const struct hr_call *call, struct hr_now now,
                             struct hr_progress *progress, struct hr_packer *out);

/* Drops the request's claim on its id, if it has one, so that a retry counts as new. */
void hr_shard_abandon_claim(struct hr_shard *shard, const struct hr_params *params, struct hr_progress *progress);

/* hr_shard_refuse with the fault that explains `err`. */
void hr_shard_refuse_for(const struct hr_shard *shard, const struct hr_call *call, enum hr_err err,
                         struct hr_packer *out);

/* --- shard_inline_rule.c --- */

/* Builds the inline rule of a request with a key. False: it is invalid, and the error has been packed. */
bool hr_shard_throttle_limit(const struct hr_shard *shard, uint64_t msgid, struct hr_limit *ret_limit,
                             struct hr_packer *out);

/* --- shard_adjust.c --- */

/* Executes the refund, charge, reset or report in shard->asked and packs its answer. Errors as for hr_shard_execute. */
enum hr_err hr_shard_adjust(struct hr_shard *shard, const struct hr_call *call, struct hr_now now,
                            struct hr_packer *out);

#endif
