/* Session: the state of one Redis connection, and how its commands reply. Private to the codec.
 *
 * Each command takes a ticket, which orders its reply and tags its calls. It replies exactly once. */
#ifndef HR_NODE_DOOR_RESP_SESSION_H
#define HR_NODE_DOOR_RESP_SESSION_H

#include "node/door/resp/reply.h"
#include "node/door/resp/request.h"
#include "node/net/answer_queue.h"

#define HR_RESP_NAME_BYTES_MAX 256

/* Any reply but those of ECHO and HR.CHECK fits. */
#define HR_RESP_REPLY_BYTES_MAX 512

/* The five numbers with which CL.THROTTLE and HR.CHECK reply. */
struct hr_resp_verdict {
    int64_t denied, limit, remaining, retry_s, reset_s;
};

enum hr_resp_wait { HR_RESP_DONE, HR_RESP_THROTTLE, HR_RESP_CHECK, HR_RESP_DELAY, HR_RESP_REMOVE };

/* A command that waits for answers of the core, or for a leaky bucket. */
struct hr_resp_pending {
    enum hr_resp_wait wait;
    union {
        struct {
            int64_t count, period_s;
        } throttle;
        hr_ns delayed_until;
        struct {
            const char *flag;     /* the key of the answers' boolean */
            uint32_t open, found; /* calls */
            bool has_failed;
        } remove;
    };
};

struct hr_resp_session {
    struct hr_channel *channel;
    struct hr_answer_queue queue;
    bool is_resp3;
    bool is_ending; /* nothing more is read; the connection ends after the last reply */
    bool is_draining;
    uint32_t database;
    uint32_t name_bytes;
    char name[HR_RESP_NAME_BYTES_MAX];
    struct hr_fault remove_fault; /* the last that any call of DEL or HR.RELEASE met */
    struct hr_resp_pending pending[HR_ANSWER_QUEUE_MAX];
};

/* One command that is being carried out. */
struct hr_resp_command {
    struct hr_resp_session *session;
    uint32_t ticket;
    uint32_t count;                  /* of the arguments */
    const struct hr_span *arguments; /* behind its name */
};

static inline struct hr_resp_pending *hr_resp_pending(struct hr_resp_session *session, uint32_t ticket)
{
    return &session->pending[ticket % HR_ANSWER_QUEUE_MAX];
}

/* `reply` is in the protocol already. */
void hr_resp_reply(struct hr_resp_session *session, uint32_t ticket, struct hr_span reply);

void hr_resp_reply_integer(struct hr_resp_session *session, uint32_t ticket, int64_t integer);
void hr_resp_reply_bulk(struct hr_resp_session *session, uint32_t ticket, struct hr_span bytes);
void hr_resp_reply_fault(struct hr_resp_session *session, uint32_t ticket, const struct hr_fault *fault);

/* `more`: so many further elements of the array follow. */
void hr_resp_put_verdict(struct hr_packer *out, const struct hr_resp_verdict *verdict, uint32_t more);
void hr_resp_reply_verdict(struct hr_resp_session *session, uint32_t ticket, const struct hr_resp_verdict *verdict);

/* Replies with an error, in our own words. */
void hr_resp_refuse(const struct hr_resp_command *command, const char *words);

#endif
