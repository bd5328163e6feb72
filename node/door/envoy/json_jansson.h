/* JSON: envoyproxy/ratelimit's two HTTP routes, for the HTTP codec.
 *
 *   POST /json        hr_envoy_json_begin; hr_envoy_exchange_answer until it is done; hr_envoy_json_page; free it
 *   GET /healthcheck  hr_envoy_healthcheck
 *
 * Thread: the connection's. Memory: heap during a call, bounded by the body. */
#ifndef HR_NODE_DOOR_ENVOY_JSON_JANSSON_H
#define HR_NODE_DOOR_ENVOY_JSON_JANSSON_H

#include "node/door/envoy/exchange.h"

/* Reads a RateLimitRequest in protobuf's JSON mapping and begins its exchange. NULL: *ret_page is the refusal.
 * Pages lie in the room of hr_channel_begin_call: copy them before the next call is begun. */
struct hr_envoy_exchange *hr_envoy_json_begin(struct hr_channel *channel, struct hr_span body, uint64_t first_tag,
                                              struct hr_page *ret_page);

/* For an exchange that is done: 200 or 429 with JSON, or an error in plain text. */
struct hr_page hr_envoy_json_page(struct hr_channel *channel, const struct hr_envoy_exchange *exchange);

struct hr_page hr_envoy_healthcheck(struct hr_channel *channel);

#endif
