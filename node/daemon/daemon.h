/* Parts of the daemon: the decision log, its searches, and calls for a reload or a clock offset. For the files that
 * assemble the node (daemon_uv.h).
 *
 * Thread: each section says which. */
#ifndef HR_NODE_DAEMON_DAEMON_H
#define HR_NODE_DAEMON_DAEMON_H

#include "node/admin/control.h"
#include "node/admin/limits/reload_uv.h"
#include "node/daemon/listeners/door_reload_uv.h"
#include "node/daemon/store/store.h"

/* --- audit_relay.c ---
 * Audit relay: passes an audit.search that names another node on to it, so that a client needs only one address.
 *
 * The body of an HR_PEER_MESSAGE_SEARCH is: 1 byte, 0 for a request and 1 for an answer; 8 bytes that pair them; 8
 * bytes of the call's msgid; then the call's params, or the whole response. Nothing is repeated: a lost message fails
 * the call.
 * Thread: one worker's, unless a function's comment differs. Memory: the struct, and the heap for answers. */

#define HR_RELAYED_MAX 8 /* calls of one worker */
#define HR_RELAY_NS_MAX (4 * HR_NS_PER_S)
#define HR_RELAY_HEAD_BYTES 17U
#define HR_RELAY_PAYLOAD_BYTES_MAX (HR_DETOUR_BODY_BYTES_MAX - HR_RELAY_HEAD_BYTES)

struct hr_relay_message {
    bool is_answer;
    uint64_t id, msgid;
    struct hr_span payload;
};

/* Zero-filled at first. */
struct hr_relay {
    uint32_t count;
    struct hr_relayed_call {
        struct hr_call call; /* without its params */
        uint64_t member, id;
        hr_ns ends_at;
        char *answer; /* NULL: none yet */
        size_t answer_bytes;
    } calls[HR_RELAYED_MAX];
};

/* False: the body is no such message. */
bool hr_relay_read(struct hr_span body, struct hr_relay_message *ret_message);

/* On the first worker, or while it is paused. A payload that is too long is lost. */
void hr_relay_send(const struct hr_control *control, uint64_t member, const struct hr_relay_message *message);

/* Passes the call to that member. False: *ret_fault says why not. Otherwise hr_relay_turn will answer. */
HR_MUST bool hr_relay_begin(struct hr_relay *relay, const struct hr_control *control, uint64_t member,
                            const struct hr_call *call, struct hr_fault *ret_fault);

/* On the first worker, while the relay's own is paused. Ignores an answer to another worker's call. */
void hr_relay_take_answer(struct hr_relay *relay, uint64_t from, const struct hr_relay_message *answer);

/* Call in each turn of the worker, and with a NULL worker after its loop has ended. */
void hr_relay_turn(struct hr_relay *relay, struct hr_worker *worker, hr_ns now);

/* --- audit_search_uv.c ---
 * Audit search: answers the method audit.search. Each call is one step through a node's own files
 * (node/audit/search.h), on a thread of libuv's pool, so that no worker waits for the disk. A call that names another
 * node goes there (audit_relay.c).
 * Thread: one worker's. Memory: heap, for at most HR_SEARCHES_MAX at a time. */

#define HR_SEARCHES_MAX 8

struct hr_search;

struct hr_searches {
    /* Set by the caller, the rest being zero. */
    const struct hr_control *control;
    uv_loop_t *loop;
    uint32_t worker;

    uint32_t count; /* running or done */
    struct hr_search *done;
    struct hr_relay relay;
};

/* HR_SERVED_WAITING: hr_searches_turn will answer. Otherwise the answer has been packed. */
enum hr_served hr_searches_begin(struct hr_searches *searches, const struct hr_call *call, struct hr_packer *out);

/* For the first worker's searches: begins one that another node has passed on. */
void hr_searches_take_request(struct hr_searches *searches, uint64_t from, const struct hr_relay_message *request);

/* Call in each turn of the worker. After its loop has ended, call it with a NULL worker to free the remaining
 * searches. */
void hr_searches_turn(struct hr_searches *searches, struct hr_worker *worker, hr_ns now);

/* --- audit_uv.c ---
 * Audit: assembles a node's decision log (node/audit/): a recorder for each worker, the entries for changes, and the
 * writer that both use.
 * Thread: as each function says. `audit` is NULL on a node without a log. Memory: heap. */

/* Call after the cores have their limits and before the workers run. Sets control->audit, unless the log is off. */
HR_MUST bool hr_audit_open(struct hr_control *control, const struct hr_data_folder *data,
                           struct hr_problem *ret_problem);

/* Call after the workers have stopped. */
void hr_audit_close(struct hr_audit *audit);

/* Call in each turn of that worker. */
void hr_audit_turn(struct hr_audit *audit, uint32_t worker, hr_ns now);

/* Call on a worker's thread. section: the part that was reloaded, such as "limits". */
void hr_audit_note_reload(struct hr_audit *audit, const char *section, bool is_loaded);

/* The log's hr_attribute_hash_key. `audit` must not be NULL. */
struct hr_hash_key hr_audit_key(const struct hr_audit *audit);

/* --- clock_calls.c ---
 * Clock calls: answers the method chaos.clock. A region holds a step until others show it (adr/0081), so the answer to
 * a step waits until the other regions have heard of it. A step of all nodes is then in force when the last call ends.
 * Thread: one worker's. Memory: the struct. */

#define HR_CLOCK_CALLS_MAX 8 /* further calls are answered at once */

struct hr_clock_calls {
    /* Set by the caller, the rest being zero. */
    const struct hr_control *control;
    uint32_t worker;

    uint32_t count;
    struct hr_call waiting[HR_CLOCK_CALLS_MAX]; /* without their params */
    hr_ns deadline;                             /* by the machine's steady clock, which no call offsets */
};

/* HR_SERVED_WAITING: hr_clock_calls_turn will answer. Otherwise the answer has been packed. */
enum hr_served hr_clock_calls_begin(struct hr_clock_calls *calls, const struct hr_call *call, struct hr_packer *out);

/* Call in each turn of the worker. */
void hr_clock_calls_turn(struct hr_clock_calls *calls, struct hr_worker *worker);

/* --- reload_calls_uv.c ---
 * Reload calls: reloads what SIGHUP does, and answers with the result. A call comes to any worker as the method
 * `reload`, or to the first on the reload socket (listeners/reload_socket.c).
 *
 * Each call draws a ticket. The first worker runs one reload for all tickets drawn so far, so a caller's result is from
 * files that were read after it asked. Memory: the structs, zero-filled at first. */

#define HR_RELOAD_CALLERS_MAX 8

/* The callers that wait at one worker. */
struct hr_reload_callers {
    struct hr_reload_calls *all;
    uint32_t worker;
    uint32_t count;
    struct hr_reload_caller {
        uint64_t ticket;
        int fd; /* -1: the call came as a method */
        struct hr_call call;
    } at[HR_RELOAD_CALLERS_MAX];
};

struct hr_reload_calls {
    /* The caller sets these three. */
    struct hr_reload *limits;
    struct hr_door_reload *doors;
    const char *data;

    _Atomic uint64_t drawn, served; /* the last ticket; the last one whose reload is over */
    uint64_t begun;                 /* the last one whose reload has begun */
    struct hr_reload_callers callers[HR_WORKERS_MAX];
    bool is_listening;
    int fd;
    uv_poll_t poll;
};

/* On the first worker's thread. Without the socket, which is logged, the node can still be reloaded in other ways. */
void hr_reload_calls_open(struct hr_reload_calls *calls);
void hr_reload_calls_close(struct hr_reload_calls *calls);

/* Returns the callbacks for that worker. The first worker's also save the accepted limits file (accepted.c), so that
 * it is on disk before a caller is answered. */
struct hr_worker_reloads hr_reload_calls_attach(struct hr_reload_calls *calls, uint32_t worker);

#endif
