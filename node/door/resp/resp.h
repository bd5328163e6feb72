/* The parts of the Redis codec (codec.h): requests, replies, the state of a connection, and the commands. Private to
 * the codec.
 *
 * Thread: the connection's worker, unless a section differs. */
#ifndef HR_NODE_DOOR_RESP_RESP_H
#define HR_NODE_DOOR_RESP_RESP_H

#include <stdint.h>

#include "base/span.h"
#include "node/net/answer_queue.h"
#include "rpc/api/fault.h"
#include "rpc/api/response.h"
#include "rpc/msgpack/pack_msgpack.h"

/* --- reply.c ---
 * Reply: writes values of the Redis protocol. The packer only serves as a bounded buffer.
 * Thread: any. Pure. */

enum hr_resp_type { HR_RESP_INTEGER = ':', HR_RESP_BULK = '$', HR_RESP_ARRAY = '*', HR_RESP_MAP = '%' };

/* A number in decimal, and nothing else. */
void hr_resp_put_digits(struct hr_packer *out, int64_t number);

/* An integer, or the length of what follows. */
void hr_resp_put_head(struct hr_packer *out, enum hr_resp_type type, int64_t number);

void hr_resp_put_bulk(struct hr_packer *out, struct hr_span bytes);

/* With the prefix by which clients choose an exception: NOAUTH, NOPERM or ERR. */
void hr_resp_put_fault(struct hr_packer *out, const struct hr_fault *fault);

/* --- request.c ---
 * Request: reads one command of the Redis protocol. That is an array of bulk strings or, as typed into a terminal, a
 * line of words.
 * Thread: any. Pure. Memory: none; arguments are borrowed from the input. */

#define HR_RESP_ARGUMENTS_MAX 1024U /* with the command's name */
#define HR_RESP_REQUEST_BYTES_MAX (1U << 20)
#define HR_RESP_LINE_BYTES_MAX 4096U

struct hr_resp_request {
    size_t bytes;      /* of the input */
    const char *error; /* of HR_RESP_BROKEN */
    uint32_t count;    /* 0: an empty command, which gets no reply */
    struct hr_span arguments[HR_RESP_ARGUMENTS_MAX];
};

enum hr_resp_status { HR_RESP_WHOLE, HR_RESP_PARTIAL, HR_RESP_BROKEN };

/* Reads the command that `input` begins with. A length beyond the bounds is broken as soon as it is announced. */
enum hr_resp_status hr_resp_read(struct hr_span input, struct hr_resp_request *ret_request);

/* A decimal integer, with an optional minus. False: it is none, or does not fit. */
bool hr_resp_integer(struct hr_span text, int64_t *ret_integer);

/* True if the argument is this word, in any letter case. `word` is in capitals. */
bool hr_resp_is(struct hr_span argument, const char *word);

/* --- session.c ---
 * Session: the state of one Redis connection, and how its commands reply.
 *
 * Each command takes a ticket, which orders its reply and tags its calls. It replies exactly once. */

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
            int64_t burst, count, period_s;
            bool is_refund;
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

/* Denies a request that was refused for overload, because Redis clients take an error for an outage. */
void hr_resp_reply_overloaded(struct hr_resp_session *session, uint32_t ticket, int64_t limit);

/* `more`: so many further elements of the array follow. */
void hr_resp_put_verdict(struct hr_packer *out, const struct hr_resp_verdict *verdict, uint32_t more);
void hr_resp_reply_verdict(struct hr_resp_session *session, uint32_t ticket, const struct hr_resp_verdict *verdict);

/* Replies with an error, in our own words. */
void hr_resp_refuse(const struct hr_resp_command *command, const char *words);

/* --- check.c ---
 * Check: HR.CHECK, a request against the limits file.
 *
 * The reply has CL.THROTTLE's five numbers, of the limit that denies or else of the one with the least left, and then
 * the leases that were granted. To hold it back for a leaky bucket's delay, the command takes two tickets: the reply
 * goes into the second at once, and the first gets an empty one when the delay is over. */

void hr_resp_check(const struct hr_resp_command *command);
void hr_resp_check_answer(struct hr_resp_session *session, uint32_t ticket,
                          const struct hr_response_decision *decision);
void hr_resp_check_fault(struct hr_resp_session *session, uint32_t ticket, const struct hr_fault *fault);

/* Ends the delays that are over, or all while the node drains, and sets the timer for the next. */
void hr_resp_check_wake(struct hr_resp_session *session);

/* --- eval.c ---
 * Eval: EVAL, EVALSHA and SCRIPT, for the scripts that script.c recognizes. */

void hr_resp_eval(const struct hr_resp_command *command);
void hr_resp_evalsha(const struct hr_resp_command *command);
void hr_resp_script(const struct hr_resp_command *command);

/* --- handshake.c ---
 * Handshake: the commands that Redis clients send to set up and watch a connection. None of them reaches the core, and
 * none needs a token. Private to the codec, which has checked the number of arguments. */

void hr_resp_auth(const struct hr_resp_command *command);
void hr_resp_client(const struct hr_resp_command *command);
void hr_resp_command(const struct hr_resp_command *command);
void hr_resp_config(const struct hr_resp_command *command);
void hr_resp_hello(const struct hr_resp_command *command);
void hr_resp_info(const struct hr_resp_command *command);
void hr_resp_ping(const struct hr_resp_command *command); /* and ECHO */
void hr_resp_quit(const struct hr_resp_command *command);
void hr_resp_select(const struct hr_resp_command *command);

/* --- key_sodium.c ---
 * Key: turns a Redis key, which is any bytes in a numbered database, into the key of a `throttle` call.
 * Thread: any. Pure. */

struct hr_resp_key_room {
    char text[1 + 2 * 32 + 1];
};

/* A key of database 0 that `throttle` accepts stays as it is, so that all doors share its counter. Any other becomes
 * a digest, in `room`. Stored counters depend on this mapping: it must not change. */
struct hr_span hr_resp_key(struct hr_span key, uint32_t database, struct hr_resp_key_room *room);

/* --- remove.c ---
 * Remove: DEL and HR.RELEASE, which make one call for each argument and reply with how many found something. */

void hr_resp_del(const struct hr_resp_command *command);
void hr_resp_release(const struct hr_resp_command *command);
void hr_resp_remove_answer(struct hr_resp_session *session, uint32_t ticket, const struct hr_call_answer *answer);

/* --- script.c ---
 * Script: recognizes the Lua scripts that only pass their arguments to CL.THROTTLE. It runs no Lua.
 *
 *   script = { "local" NAME "=" value [";"] } "return" "redis" "." ("call" | "pcall")
 *            "(" "'CL.THROTTLE'" { "," value } ["," "unpack" "(" "ARGV" ")"] ")" [";"]
 *   value  = ("KEYS" | "ARGV") "[" INTEGER "]" | INTEGER | NAME | "tonumber" "(" value ")"
 *
 * Spaces and line comments may stand between tokens. The command's name may have any letter case and either quote.
 * Thread: any. Pure. */

#define HR_THROTTLE_ARGUMENTS_MIN 4U
#define HR_THROTTLE_ARGUMENTS_MAX 5U

enum hr_script_source { HR_SCRIPT_KEYS, HR_SCRIPT_ARGV, HR_SCRIPT_INTEGER };

struct hr_script_value {
    enum hr_script_source source;
    int64_t number; /* the index, from 1; or the integer itself */
};

/* The arguments that a script gives CL.THROTTLE. */
struct hr_script {
    uint32_t count;
    bool unpacks_argv; /* all of ARGV follows the values */
    struct hr_script_value values[HR_THROTTLE_ARGUMENTS_MAX];
};

/* False: the text does anything else. */
bool hr_script_read(struct hr_span text, struct hr_script *ret_script);

/* --- script_cache_openssl.c ---
 * Script cache: the scripts that EVALSHA can name, by the SHA-1 of their text. As in Redis, it is lost at a restart.
 * Thread: any; one cache serves all workers, because a client loads a script on one connection and runs it on others.
 * Memory: static, for HR_SCRIPTS_MAX scripts. */

#define HR_SCRIPTS_MAX 1024U

/* A SHA-1 in lower-case hexadecimal digits, without a terminator. */
struct hr_script_name {
    char hex[40];
};

struct hr_script_name hr_script_name_of(struct hr_span text);

/* In a full cache, the script replaces the oldest if may_replace, and is dropped otherwise. */
void hr_script_cache_put(const struct hr_script_name *name, const struct hr_script *script, bool may_replace);

/* `hex` may be anything, in any letter case. */
bool hr_script_cache_find(struct hr_span hex, struct hr_script *ret_script);

/* --- throttle.c ---
 * Throttle: CL.THROTTLE with redis-cell's arguments and reply, as a `throttle` call. */

void hr_resp_throttle(const struct hr_resp_command *command);
void hr_resp_throttle_answer(struct hr_resp_session *session, uint32_t ticket,
                             const struct hr_response_decision *decision);
void hr_resp_throttle_fault(struct hr_resp_session *session, uint32_t ticket, const struct hr_fault *fault);

#endif
