/* Envoy's rate limit service, apart from its transport: turns a request into calls, and their answers into a
 * response. For the gRPC and HTTP codecs.
 *
 * Thread: the connection's worker, unless a section differs. */
#ifndef HR_NODE_DOOR_ENVOY_ENVOY_H
#define HR_NODE_DOOR_ENVOY_ENVOY_H

#include "base/hash.h"
#include "node/config/doc/doc_yaml.h"
#include "node/config/node/node.h"
#include "node/door/envoy/config/tree.h"
#include "node/door/envoy/message.h"
#include "node/net/codec.h"
#include "rpc/api/method.h"
#include "rpc/api/response.h"
#include "rpc/msgpack/pack_msgpack.h"

/* --- charge.c ---
 * Charge: the call that counts one descriptor against its limit, and what its answer means. It is a `throttle` with a
 * fixed window that counts denied hits; for a strict cap, a `check` of that cap alone.
 * Thread: any. Pure. */

struct hr_envoy_charge {
    struct hr_envoy_rate rate;
    struct hr_envoy_placement placement;
    struct hr_period window; /* the current one */
    bool is_on_calendar;
    uint64_t cost; /* 0 only looks */
    bool is_refund, is_strict;
};

/* Packs the params and returns the method. cap_name: of a strict cap. */
enum hr_method hr_envoy_charge_pack(const struct hr_envoy_charge *charge, struct hr_span key, struct hr_span cap_name,
                                    struct hr_packer *params);

/* Sets is_over, remaining and reset_s. False: the result is no decision. */
bool hr_envoy_charge_read(const struct hr_envoy_charge *charge, struct hr_span result, hr_ns now,
                          struct hr_envoy_status *status);

/* --- counter_key.c ---
 * Counter key: names the counter of a descriptor, as in envoy|shop|user=ann|route=pay.
 * Thread: any. Pure. */

/* A valid throttle key in `room`, and another for each domain and list of entries: %, |, = and all but printable ASCII
 * are written as %XX, and what is too long ends in a hash of the whole. `node` is what the descriptor reached, whose
 * shared wildcards stand in for their values; or NULL. */
struct hr_span hr_envoy_counter_key(struct hr_span domain, const struct hr_envoy_descriptor *descriptor,
                                    const struct hr_envoy_node *node, char room[HR_ATTRIBUTE_VALUE_BYTES_MAX]);

/* Folds a text into a hash that is the same on all nodes. */
struct hr_id128 hr_envoy_hash_more(struct hr_id128 hash, struct hr_span text);

/* --- exchange.c ---
 * Exchange: one request to Envoy's rate limit service, from its calls to the core until the response is complete.
 * Thread: the connection's. Memory: heap, reported to the channel. It keeps nothing of the request or of
 * the config folder, so both may go once it has begun. */

/* An exchange tags its calls from first_tag to first_tag + HR_ENVOY_TAGS - 1. */
#define HR_ENVOY_TAGS HR_ENVOY_DESCRIPTORS_MAX

struct hr_envoy_exchange;

/* Submits all of its calls; without any it is done at once. NULL: *ret_fault says why, and nothing was charged. */
struct hr_envoy_exchange *hr_envoy_exchange_new(struct hr_channel *channel, const struct hr_envoy_request *request,
                                                uint64_t first_tag, struct hr_fault *ret_fault);

/* NULL is allowed. Before it is done only if its answers will be dropped. */
void hr_envoy_exchange_free(struct hr_envoy_exchange *exchange);

/* Takes the answer to one of its calls. It may submit more. */
void hr_envoy_exchange_answer(struct hr_envoy_exchange *exchange, const struct hr_call_answer *answer);

bool hr_envoy_exchange_is_done(const struct hr_envoy_exchange *exchange);

/* Once it is done: returns why there is no response, or NULL with *ret_response set. Both are borrowed. A fault that an
 * end user can cause becomes a denial (hr_fault_kind_of). */
const struct hr_fault *hr_envoy_exchange_result(const struct hr_envoy_exchange *exchange,
                                                struct hr_envoy_response *ret_response);

/* --- headers.c ---
 * Headers: those that envoyproxy/ratelimit has Envoy add to a response or a request, if its switches say so.
 * Thread: any. Memory: the caller's; names are borrowed from the config. */

/* Adds them to a response that has its statuses. */
void hr_envoy_headers_add(const struct hr_envoy_switches *switches, struct hr_envoy_response *response);

/* --- json_jansson.c ---
 * JSON: envoyproxy/ratelimit's two HTTP routes, for the HTTP codec.
 *
 *   POST /json        hr_envoy_json_begin; hr_envoy_exchange_answer until it is done; hr_envoy_json_page; free it
 *   GET /healthcheck  hr_envoy_healthcheck
 * Thread: the connection's. Memory: heap during a call, bounded by the body. */

/* Reads a RateLimitRequest in protobuf's JSON mapping and begins its exchange. NULL: *ret_page is the refusal.
 * Pages lie in the room of hr_channel_begin_call: copy them before the next call is begun. */
struct hr_envoy_exchange *hr_envoy_json_begin(struct hr_channel *channel, struct hr_span body, uint64_t first_tag,
                                              struct hr_page *ret_page);

/* For an exchange that is done: 200 or 429 with JSON, or an error in plain text. */
struct hr_page hr_envoy_json_page(struct hr_channel *channel, const struct hr_envoy_exchange *exchange);

struct hr_page hr_envoy_healthcheck(struct hr_channel *channel);

/* --- metadata_jansson.c ---
 * Metadata: the dynamic metadata of a response, which Envoy shows to its later filters, its routes and its logs.
 * Thread: any; many may read one value. Memory: heap, counted by references. NULL stands for none, and without memory
 * a part may be missing. */

/* Each returns a reference for hr_envoy_metadata_free. */
struct json_t *hr_envoy_metadata_of_doc(const struct hr_doc *doc, hr_doc_node node);
struct json_t *hr_envoy_metadata_of_request(const struct hr_envoy_request *request);
struct json_t *hr_envoy_metadata_share(struct json_t *metadata);
void hr_envoy_metadata_free(struct json_t *metadata);

/* Sets a key, and returns the metadata, which is new if it was NULL. */
struct json_t *hr_envoy_metadata_with(struct json_t *metadata, const char *key, struct hr_span text);

/* An estimate of the heap that hr_envoy_metadata_of_request takes. */
size_t hr_envoy_metadata_bytes(const struct hr_envoy_request *request);

/* Merges a descriptor's metadata into a response's, under the key `metadata`. It replaces values that are there. */
void hr_envoy_metadata_merge(struct json_t *response, const struct json_t *descriptor);

/* Appends it to a protobuf message, as a google.protobuf.Struct with this field number, which is below 16. */
void hr_envoy_metadata_pack(struct json_t *metadata, uint8_t field, struct hr_packer *out);

/* --- metrics.c ---
 * Metrics of the config folder's limits, in Prometheus' text format. With USE_PROMETHEUS they include those
 * of envoyproxy/ratelimit.
 * Thread: any. Memory: heap. */

/* The series of each limit that has had hits since the tree was loaded, for the caller to free. NULL: no memory. */
char *hr_envoy_metrics(const struct hr_envoy_tree *tree);

/* --- native.c ---
 * Native domains: a request of Envoy as calls against the limits file, and a decision as a status.
 * Thread: any. Pure. */

/* In dynamic metadata and in a descriptor's entry: the slot leases of a request, one after another. */
#define HR_ENVOY_LEASES_KEY "headroom_leases"

/* Likewise: the time of a check that a report may refund, in milliseconds since 1970. */
#define HR_ENVOY_REFUND_KEY "headroom_refundable"

/* In dynamic metadata: the status of a refusal. The protocol has no field for it, so the recipes map this one. */
#define HR_ENVOY_STATUS_KEY "headroom_status"

/* True if the request asks for this call: check, charge, refund or report. One that asks for any of the last three, or
 * has leases, comes after the work and is no check. */
bool hr_envoy_native_wants(const struct hr_envoy_request *request, enum hr_method method);

/* The leases to release; empty: none. */
struct hr_span hr_envoy_native_leases(const struct hr_envoy_request *request);

/* For a call that the request wants. The attributes are `domain` and all entries; of entries with one name, the first.
 * The params are a map of fewer than 8 keys. False: the entries have too many names, or the path is unclear. */
bool hr_envoy_native_pack(const struct hr_envoy_request *request, enum hr_method method, struct hr_packer *params,
                          struct hr_fault *ret_fault);

/* The refund, with the reported status, of the descriptor that has HR_ENVOY_REFUND_KEY. False: there is none. */
bool hr_envoy_native_pack_refund(const struct hr_envoy_request *request, struct hr_wall now, struct hr_packer *params);

/* The check with the literal path (common/path.c). False: that is the same path. */
bool hr_envoy_native_pack_literal(const struct hr_envoy_request *request, struct hr_packer *params);

/* The status of the limit that denied, or else has the least left; its name lies in `room`. */
struct hr_envoy_status hr_envoy_native_status(const struct hr_response_decision *decision,
                                              char room[HR_LIMIT_NAME_BYTES_MAX]);

#endif
