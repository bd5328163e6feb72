/* Replay: runs recorded requests and test cases through a limits file without a node, and reports the results. For
 * `headroom replay` and `headroom test`, and for commands that read the same files.
 *
 * Thread: one at a time for each object. */
#ifndef HR_CLI_REPLAY_REPLAY_H
#define HR_CLI_REPLAY_REPLAY_H

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "base/err.h"
#include "base/span.h"
#include "cli/replay/op.h"
#include "limiter/decision.h"
#include "limiter/limiter.h"
#include "limiter/policy/limit.h"
#include "limiter/policy/stage.h"
#include "node/config/limits/limits_yaml.h"
#include "node/text/problem.h"
#include "rpc/api/response.h"
#include "rpc/msgpack/pack_msgpack.h"

/* --- replay.c ---
 * Replay: the engine of a node under a virtual clock, in one process, with counters of its own: for `headroom replay`
 * and `headroom test`. The same requests always get the same answers.
 * Thread: one. Memory: address space for all counters is mapped at the start, 60 bytes each, and a page becomes real
 * when a counter in it is first used. Counters stand in random order and pages are not given back: many keys in a row,
 * however short-lived, make all of it real. */

#define HR_REPLAY_COUNTERS_DEFAULT 4000000
#define HR_REPLAY_COUNTERS_MAX 1000000000

struct hr_replay;

/* The limits are borrowed. counters_max: 1 to HR_REPLAY_COUNTERS_MAX; leases and blocks of sliding logs get a sixteenth
 * of it each. NULL on failure, with ret_problem's what filled in. */
struct hr_replay *hr_replay_open(const struct hr_limits_file *limits, uint32_t counters_max,
                                 struct hr_problem *ret_problem);

/* NULL is allowed. */
void hr_replay_close(struct hr_replay *replay);

struct hr_replay_outcome {
    const struct hr_decision *decision; /* of a check, borrowed until the next call; else NULL */
    const struct hr_decision *reading;  /* of a usage, likewise */
    bool is_done;                       /* the answer of any other op */
};

/* Runs the op at its instant of Unix time (0 to HR_TIME_NS_MAX / 1000), or at the latest instant seen if that is later.
 * An op with an id that was seen in the last minute gets the same outcome and changes nothing.
 *
 * On an error ret_problem's what is filled in. HR_E_TOO_MANY. HR_E_INVALID, also for a limit, list or signal that the
 * file does not have. HR_E_FULL, also if so little room is left that each request would need a sweep of the table. */
HR_MUST enum hr_err hr_replay_run(struct hr_replay *replay, const struct hr_op *op,
                                  struct hr_replay_outcome *ret_outcome, struct hr_problem *ret_problem);

/* For a caller that has its own clocks, and runs no op. */
struct hr_limiter *hr_replay_limiter(struct hr_replay *replay);

/* The request's attributes as the policy sees them at the latest instant. Borrowed until the next call. */
const struct hr_staged *hr_replay_stage(struct hr_replay *replay, const struct hr_request *request);

/* --- access_log.c ---
 * Access log: one line of an access log as a request. Its format is told from the line: the common or combined format,
 * Envoy's or Istio's default, HAProxy's httplog, or the JSON of Caddy or Traefik (access_log_jansson.c).
 *
 *     [HOST[:PORT]] CLIENT IDENT USER [TIME] "REQUEST" STATUS BYTES ["REFERER" "USER-AGENT"] [more fields]
 *     [TIME] "REQUEST" STATUS ... "X-FORWARDED-FOR" "USER-AGENT" "REQUEST-ID" "HOST" "UPSTREAM"
 *     [syslog's head] CLIENT:PORT [TIME] FRONTEND BACKEND TIMERS STATUS ... [{CAPTURED|HEADERS}] "REQUEST"
 *
 * CLIENT may be a forwarded-for list, whose last public address counts. Its port is dropped.
 *
 * The attributes are those of forward auth (ip, method, path, host), and user, referer and user_agent. A field that was
 * logged as `-` is absent. A request line that is not HTTP still gives a request, without method and path.
 * Thread: any. Memory: the caller's. */

#define HR_ACCESS_LINE_BYTES_MAX ((size_t)256 * 1024)
#define HR_ACCESS_ATTRIBUTES_MAX 7
#define HR_ACCESS_FIELD_LAST UINT32_MAX

/* A line cut into fields. The spans point into the line, where they are still escaped, or into the parser's room. */
struct hr_access_line {
    int64_t at_us;     /* Unix time */
    bool has_fraction; /* the log tells the time more exactly than to the second */
    bool lacks_zone;   /* the time was taken for UTC */
    char escape;       /* what begins an escape in the fields: a backslash, '#', or 0 for nothing */
    uint32_t status;   /* 100 to 599, or 0: none was logged */
    struct hr_span host, client, user, request, referer, user_agent;
    struct hr_span forwarded; /* the client according to X-Forwarded-For, or to what may be that field */
    bool has_address;         /* the client is an address */
    bool is_forwarded;        /* no field was named, and `forwarded` is another address, as behind a load balancer */
};

/* NULL, or why this is not a line of an access log. ip_field: the number of the field that has the client, from 1, or
 * HR_ACCESS_FIELD_LAST; 0: CLIENT. In formats other than common and combined, any but 0 names `forwarded`. */
const char *hr_access_line_parse(struct hr_span text, uint32_t ip_field, char room[HR_ACCESS_LINE_BYTES_MAX],
                                 struct hr_access_line *ret_line);

/* For hr_access_line_parse: the fields of a line of JSON. `client` and `forwarded` may be lists. Memory: heap. */
const char *hr_access_json_parse(struct hr_span text, char room[HR_ACCESS_LINE_BYTES_MAX], struct hr_access_line *line);

/* The attributes of a line, all valid, and the room for their values. */
struct hr_access_request {
    uint32_t attribute_count; /* 1 or more */
    struct hr_attribute attributes[HR_ACCESS_ATTRIBUTES_MAX];
    char values[HR_ACCESS_ATTRIBUTES_MAX][HR_ATTRIBUTE_VALUE_BYTES_MAX];
    char unescaped[HR_ACCESS_LINE_BYTES_MAX];
};

void hr_access_request_read(const struct hr_access_line *line, struct hr_access_request *ret_request);

/* --- answer.c ---
 * Answer: a decision as the one line of compact JSON that users and scripts read (docs/reference/rpc.md, without node
 * and region).
 * Thread: any. Memory: the caller's. */

/* Room for any answer and its end of line: HR_TOUCHED_MAX rows of at most 384 bytes, and the decision around them. */
#define HR_ANSWER_BYTES_MAX ((size_t)HR_TOUCHED_MAX * 384 + 512)

/* Write the answer and '\n' at ret_line, which has HR_ANSWER_BYTES_MAX bytes of room. How many bytes were written. No
 * NUL follows. */
size_t hr_answer_decision(const struct hr_decision *decision, char *ret_line);
size_t hr_answer_flag(const char *key, bool value, char *ret_line);
size_t hr_answer_usage(const struct hr_decision *reading, char *ret_line);

/* A decision that begins with the key "line": for input whose lines are answered in another order than they came. */
size_t hr_answer_numbered(const struct hr_decision *decision, uint64_t line, char *ret_line);

/* The line of `headroom check --json`. A node chose its texts, so it may need more than HR_ANSWER_BYTES_MAX. */
void hr_answer_checked(const struct hr_response_decision *decision, struct hr_packer *out);

const char *hr_action_name(enum hr_action action);
const char *hr_mode_name(enum hr_mode mode);

/* --- diff.c ---
 * Diff: how the decisions of a new limits file differ from those of an old one for the same requests, and who is newly
 * denied, by limit or rule and by key.
 * Thread: one. Memory: heap, one record for each key that is newly denied, up to keys_max. */

/* The limit or rule that denied a request, and the attributes by which it tells clients apart. */
struct hr_denier {
    struct hr_span name; /* borrowed for as long as the diff exists, like the names in the key */
    bool is_rule;
    uint32_t key_count;
    struct hr_attribute key[HR_ATTRIBUTES_MAX];
};

/* For a denied request. A limit's key is its own; a rule's is the attributes of its conditions. */
void hr_denier_find(const struct hr_decision *decision, const struct hr_staged *staged, struct hr_denier *ret_denier);

struct hr_diff;

/* Denials of keys beyond keys_max are counted, but not listed. NULL: no memory. Free accepts NULL. */
struct hr_diff *hr_diff_new(uint32_t keys_max);
void hr_diff_free(struct hr_diff *diff);

/* Counts the request of a line. denier is NULL if the new file allows it. False: no memory. */
HR_MUST bool hr_diff_count(struct hr_diff *diff, bool was_allowed, const struct hr_denier *denier, uint64_t line);

/* By limit, and the most denied key first. Whether all could be written is for the caller to ask of `out`. */
void hr_diff_print(struct hr_diff *diff, FILE *out);
void hr_diff_print_json(struct hr_diff *diff, FILE *out);

/* --- log_order.c ---
 * Log order: puts the lines of an access log into the order of their times.
 *
 * A server writes a line when the request ends, and its workers buffer, so times run slightly out of order. Each line
 * is held until the log has moved HR_LOG_ORDER_WINDOW_US past it. Lines with equal times keep their order.
 *
 * Most logs tell whole seconds. If all requests of a second came at one instant, a limit with a small burst would deny
 * clients that were steady. So the n lines of such a second are spread evenly over it.
 * Thread: one. Memory: heap, about HR_LOG_ORDER_BYTES_MAX at most; beyond that, lines leave early. */

#define HR_LOG_ORDER_WINDOW_US (INT64_C(300) * 1000000)
#define HR_LOG_ORDER_BYTES_MAX ((size_t)256 * 1024 * 1024)

struct hr_log_entry {
    int64_t at_us;
    bool is_whole_second;
    uint64_t number; /* of the line; rises with each put */
    struct hr_span text;
};

struct hr_log_order;

/* NULL: no memory. Free accepts NULL. */
struct hr_log_order *hr_log_order_new(void);
void hr_log_order_free(struct hr_log_order *order);

/* Copies the text. False: no memory. */
HR_MUST bool hr_log_order_put(struct hr_log_order *order, const struct hr_log_entry *entry);

/* True if a line with a later time has been taken already. */
bool hr_log_order_is_late(const struct hr_log_order *order, int64_t at_us);

/* Takes the next line that is due; once the log has ended, all are. Its text is valid until the next take. */
bool hr_log_order_take(struct hr_log_order *order, bool has_ended, struct hr_log_entry *ret_entry);

/* --- overrides_file.c ---
 * Overrides file: JSON lines with the parameters of overrides.set, for `headroom override import` and
 * `headroom replay --overrides`. Thread: one. Memory: heap, during the call. */

/* The op is borrowed, and its request's serial is the line's number. False ends the reading. */
typedef bool hr_overrides_visit(void *user, const struct hr_op *op, struct hr_problem *ret_problem);

/* Visits each line that is not blank. "-" is standard input. False: *ret_problem says what failed, and at which line.
 */
HR_MUST bool hr_overrides_file_read(const char *path, hr_overrides_visit *visit, void *user,
                                    struct hr_problem *ret_problem);

/* --- requests_jansson.c ---
 * Requests: one line of a requests file (docs/reference/replay.md) to an op. An unknown or repeated key, a
 * wrong type or a value out of its bounds is a problem in words; nothing half-read is ever returned.
 * Thread: each decoder belongs to one. Memory: one block from the heap at the start, then none: whatever a line holds
 * is decoded inside that block, which is larger than any valid line needs. Reads no file. */

#define HR_REQUEST_LINE_BYTES_MAX ((size_t)1024 * 1024)

struct hr_request_decoder;

/* NULL: the heap is exhausted. Free accepts NULL. */
struct hr_request_decoder *hr_request_decoder_new(void);
void hr_request_decoder_free(struct hr_request_decoder *decoder);

/* From now on a line may lack its time, which is then 0. One without `op` is of default_kind. */
void hr_request_decoder_make_time_optional(struct hr_request_decoder *decoder, enum hr_op_kind default_kind);

/* Decodes the line of that number (1 or more), with or without its end of line. The number becomes the
 * request's serial. Spans live until the next decode. HR_E_INVALID: ret_problem says what is wrong, but not where: the
 * caller knows the file. */
HR_MUST enum hr_err hr_request_decode(struct hr_request_decoder *decoder, struct hr_span line, uint64_t number,
                                      struct hr_op *ret_op, struct hr_problem *ret_problem);

/* --- summary.c ---
 * Summary: what a replay came to, limit by limit, for people; or the same as one JSON object.
 *
 * A limit's row counts as the engine's own tally does (limiter.h): asked, the requests that touched it; admitted, those
 * that were admitted and that it had room for, which it was charged for; denied, those that it denied itself. What is
 * left of the asked was denied by others. The total counts decisions. Peeks consume nothing and are counted apart.
 * A rule's row counts the requests that it decided.
 * Thread: one. Memory: heap, one row for each limit and rule. */

struct hr_summary;

/* The limits are borrowed. NULL: the heap is exhausted. Free accepts NULL. */
struct hr_summary *hr_summary_new(const struct hr_limits_file *limits);
void hr_summary_free(struct hr_summary *summary);

void hr_summary_count(struct hr_summary *summary, const struct hr_decision *decision, bool peek);
void hr_summary_count_op(struct hr_summary *summary, enum hr_op_kind kind); /* any but a check */

/* Whether all could be written is for the caller to ask of `out`. */
void hr_summary_print(const struct hr_summary *summary, FILE *out);
void hr_summary_print_json(const struct hr_summary *summary, FILE *out);

/* --- unused_notes.c ---
 * Unused notes: names the limits that have applied to none of a replay's requests, and the attributes that they missed.
 * Thread: one. Memory: the struct, zero-filled at first. */

#define HR_SEEN_NAMES_MAX 256U

struct hr_seen_requests {
    uint64_t check_count;
    uint32_t name_count; /* of distinct attribute names; at HR_SEEN_NAMES_MAX, there may have been more */
    struct hr_span names[HR_SEEN_NAMES_MAX];
    char texts[HR_SEEN_NAMES_MAX][HR_ATTRIBUTE_NAME_BYTES_MAX];
};

void hr_seen_requests_add(struct hr_seen_requests *seen, const struct hr_request *check);

/* A line for each, but none before HR_UNUSED_REQUESTS_MIN checks. The limiter is that of the replay. */
void hr_unused_notes_print(const struct hr_seen_requests *seen, const struct hr_limiter *limiter, FILE *out);

#endif
