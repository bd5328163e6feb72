/* Answers: decodes what a node sends. Every input is one whole value, as frame.h finds it. Unknown keys are ignored.
 *
 * Memory: an arena holds what was decoded last; each function that takes one clears it first. */
#ifndef HR_CLIENTS_C_ANSWER_MSGPACK_H
#define HR_CLIENTS_C_ANSWER_MSGPACK_H

#include <stdint.h>

#include "clients/c/error.h"
#include "clients/c/headroom.h"
#include "clients/c/placement.h"

struct msgpack_zone;

/* NULL: no memory. */
struct msgpack_zone *hrc_arena_new(void);
void hrc_arena_free(struct msgpack_zone *arena);

enum hrc_message {
    HRC_MESSAGE_RESULT,  /* *ret_result is a part of the message */
    HRC_MESSAGE_REFUSAL, /* *ret_error is the node's */
    HRC_MESSAGE_OTHER,   /* valid, but not the response to `msgid` */
    HRC_MESSAGE_INVALID,
};

enum hrc_message hrc_decode_message(struct msgpack_zone *arena, struct headroom_bytes message, uint32_t msgid,
                                    struct headroom_bytes *ret_result, struct hrc_error *ret_error);

/* False: the result is not of that kind. A decision points only into the arena. */
bool hrc_decode_decision(struct msgpack_zone *arena, struct headroom_bytes result,
                         struct headroom_decision *ret_decision);
bool hrc_decode_flag(struct msgpack_zone *arena, struct headroom_bytes result, const char *key, bool *ret_flag);
bool hrc_decode_usage(struct msgpack_zone *arena, struct headroom_bytes result,
                      const struct headroom_limit_usage *const **ret_limits, size_t *ret_count);

/* A denial that came `age_ms` ago, with its waits counted down. */
bool hrc_decode_remembered(struct msgpack_zone *arena, struct headroom_bytes result, int64_t age_ms,
                           struct headroom_decision *ret_decision);

/* 0: the decision has none. */
int64_t hrc_decode_remember_ms(struct msgpack_zone *arena, struct headroom_bytes result);

/* False: there is none, and *ret_placement must not be used. It points only into the arena. */
bool hrc_decode_placement(struct msgpack_zone *arena, struct headroom_bytes result,
                          struct hrc_placement *ret_placement);

/* 0: the lease was not renewed. */
bool hrc_decode_renewal(struct msgpack_zone *arena, struct headroom_bytes result, int64_t *ret_ttl_ms);

#endif
