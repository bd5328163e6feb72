/* Shard state: what the shard's own files share. Nobody else includes this.
 *
 * shard.c lays it out and does what comes with time; shard_serve.c takes requests, and keeps those that must wait;
 * shard_methods.c and shard_adjust.c carry them out;
 * shard_store.c is about what the store is to know, and knew at the start. */
#ifndef HR_NODE_SHARD_SHARD_STATE_H
#define HR_NODE_SHARD_SHARD_STATE_H

#include "node/shard/shard.h"

/* What a request asks, and what has been found out beforehand. */
struct hr_shard_asked {
    struct hr_prepared prepared; /* zero-filled: nothing */
    struct hr_params params;
};

struct hr_shard {
    struct hr_limiter *limiter;
    const struct hr_limit *limits; /* of the set in force */
    uint32_t limit_count;
    struct hr_origin origin;
    char admitted[sizeof(struct hr_origin) + HR_ROW_BYTES_MAX]; /* the decision that most requests get, packed */
    size_t admitted_bytes;
    struct hr_hash_key id_secret, refund_secret, charge_secret; /* hr_shard_reply_key */
    uint64_t serial;
    struct hr_shard_counts counts;
    struct hr_replies replies;
    struct hr_topk hot_keys;
    struct hr_decision decision;
    struct hr_alike alike;                               /* of checks that were decoded */
    struct hr_shard_asked asked, one;                    /* of the request at hand, and of one of a check_many */
    struct hr_shard_asked together[HR_TOGETHER_MAX + 1]; /* the last is of one by itself */

    struct hr_waiting waiting;
    char *waiting_params; /* of the one that is tried again: HR_FRAME_BYTES_MAX */
    hr_shard_is_here *is_here;
    void *is_here_user;

    bool saves;
    bool has_regions; /* there are others, which global caps hold over as well */
    struct hr_counter_log *log;
    struct hr_reply_log *reply_log;
    bool spares_replies;         /* a batch has failed: the next goes without answers, for counters matter more */
    bool batch_ends_fold;        /* the batch holds all that there was to be saved, and the refresh has ended */
    struct hr_store_batch batch; /* on its way where in_flight */
    bool in_flight;
    uint64_t ticket;
    uint32_t doublings; /* of what a batch of this flush takes of the table */
    hr_ns given_at;     /* when the store was given the batch on its way */
    hr_ns flush_interval_ns, flush_at, debts_at, raises_at, store_pause_until;
    hr_ns changed_since,
        sent_since; /* the oldest change that is not in a batch yet, and in the one on its way; 0: none */
    hr_ns tick_at;
    struct hr_observers observers;
    struct hr_meter meter;
};

/* What was found out about a call; of one that was not prepared, what has been decoded last. */
static inline const struct hr_shard_asked *hr_shard_asked_by(const struct hr_shard *shard, const struct hr_call *call)
{
    return call->prepared == 0 ? &shard->asked : &shard->together[call->prepared - 1];
}

/* --- shard_methods.c --- */

/* Carries out what was asked. What is packed before stays: the answers of a check_many that were there already.
 * HR_E_PENDING: it must wait for the store, or for the first request of its id; `progress` says how far it has come. */
enum hr_err hr_shard_carry_out(struct hr_shard *shard, const struct hr_call *call, struct hr_now now,
                               struct hr_progress *progress, bool may_wait, struct hr_packer *out);

/* A request that must wait and cannot. Of a check_many those that need not wait are decided all the same. */
enum hr_err hr_shard_give_up(struct hr_shard *shard, const struct hr_call *call, struct hr_now now,
                             struct hr_progress *progress, struct hr_packer *out);

/* It is not decided here: the next request of its id is the first again. */
void hr_shard_abandon_claim(struct hr_shard *shard, const struct hr_params *params, struct hr_progress *progress);

/* Its answer is why it was not carried out, instead of whatever of an answer was begun. */
void hr_shard_refuse(uint64_t msgid, const struct hr_fault *fault, struct hr_packer *out);
void hr_shard_refuse_for(const struct hr_shard *shard, const struct hr_call *call, enum hr_err err,
                         struct hr_packer *out);

/* The limit that a request with a key describes. False: it is not valid here, and that is packed as its answer. */
bool hr_shard_throttle_limit(const struct hr_shard *shard, uint64_t msgid, struct hr_limit *ret_limit,
                             struct hr_packer *out);

/* --- shard_adjust.c --- */

/* Carries out the refund, charge, reset or report in shard->asked, and packs its answer. Errors as for carry_out. */
enum hr_err hr_shard_adjust(struct hr_shard *shard, const struct hr_call *call, struct hr_now now,
                            struct hr_packer *out);

#endif
