/* Params: the table of RPC parameters, and the codec for a request's map of them.
 *
 * One struct serves all methods; method.h lists the keys that each takes. An unknown or repeated key, or a value out of
 * bounds, is a fault that names the key. A null value counts as absent.
 *
 * Thread: any. Pure. Memory: the struct alone. Spans point into the frame or into the struct, so do not copy it. */
#ifndef HR_RPC_API_PARAMS_H
#define HR_RPC_API_PARAMS_H

#include <stdint.h>

#include "base/hash.h"
#include "base/span.h"
#include "limiter/adjust/adjust.h"
#include "limiter/override/override_table.h"
#include "limiter/policy/limit.h"
#include "rpc/api/fault.h"
#include "rpc/api/method.h"
#include "rpc/msgpack/pack_msgpack.h"
#include "rpc/msgpack/scalar.h"
#include "rpc/msgpack/template.h"

/* Bounds of docs/reference/rpc.md. */
#define HR_REQUESTS_MAX 1000      /* in one check_many */
#define HR_SELECTED_MAX 32        /* names in `limits` */
#define HR_VALUES_MAX 1000        /* `values` or `items` of one call, and a page of overrides.list */
#define HR_TEXT_BYTES_MAX 1000000 /* the limits file of one limits.diff */
#define HR_TOKEN_BYTES_MAX 512
#define HR_REASON_BYTES_MAX 200                         /* in invalid_attributes */
#define HR_AGE_MS_MAX (HR_PERIOD_NS_MAX / HR_NS_PER_MS) /* a greater age_ms means the same */

/* Bounds of this implementation. */
#define HR_ID_BYTES_MAX 128
#define HR_ID_TTL_MS_MAX 60000
#define HR_DATA_BYTES_MAX (256U << 10)
#define HR_RATE_BYTES_MAX 64
#define HR_LIMIT_KEYS_MAX 32                               /* of a limit as a map */
#define HR_OFFSET_MS_MAX (HR_PERIOD_NS_MAX / HR_NS_PER_MS) /* of a clock, either way */

/* The requests of a check_many, for hr_requests_next. */
struct hr_requests {
    struct hr_span values; /* not read yet */
    uint32_t count;        /* of those */
};

/* The `values` of a list method, for hr_values_next. To encode some, pack them one after another. */
struct hr_values {
    struct hr_span packed; /* not read yet */
    uint32_t count;        /* of those */
    struct hr_digits digits;
};

#define HR_NO_REQUESTS ((struct hr_requests){.values = {"", 0}})
#define HR_NO_VALUES ((struct hr_values){.packed = {"", 0}})

/* The types of parameters, with the C type of their field. params.c has read_TYPE and write_TYPE for each. */
#define HR_PARAM_TYPE_flag bool
#define HR_PARAM_TYPE_whole uint64_t       /* min to max */
#define HR_PARAM_TYPE_whole16 uint16_t     /* likewise */
#define HR_PARAM_TYPE_amount uint64_t      /* likewise, or a text such as "10k" */
#define HR_PARAM_TYPE_age uint64_t         /* a value above max is read as max */
#define HR_PARAM_TYPE_offset int64_t       /* -max to max */
#define HR_PARAM_TYPE_millionths int64_t   /* a decimal of at most HR_DECIMAL_MAX either way */
#define HR_PARAM_TYPE_period uint64_t      /* nanoseconds, sent as a text such as "10m" */
#define HR_PARAM_TYPE_status uint16_t      /* 0 to 999, or HR_STATUS_TIMEOUT */
#define HR_PARAM_TYPE_text struct hr_span  /* min to max bytes */
#define HR_PARAM_TYPE_bytes struct hr_span /* likewise, and written as bin */
#define HR_PARAM_TYPE_rate struct hr_span  /* likewise: a text such as "50/s", not parsed yet */
#define HR_PARAM_TYPE_key struct hr_span   /* a valid attribute value */
#define HR_PARAM_TYPE_path struct hr_span  /* likewise, but not empty */
#define HR_PARAM_TYPE_name struct hr_span  /* a valid limit name */
#define HR_PARAM_TYPE_lease struct hr_id128
#define HR_PARAM_TYPE_algorithm enum hr_algorithm /* one that has a rate */
#define HR_PARAM_TYPE_scope enum hr_scope
#define HR_PARAM_TYPE_cap enum hr_cap_mode
#define HR_PARAM_TYPE_on_partition enum hr_on_partition
#define HR_PARAM_TYPE_starts enum hr_window_start
#define HR_PARAM_TYPE_durability enum hr_durability
#define HR_PARAM_TYPE_attributes uint32_t         /* the length of hr_params.attributes; min to max were sent */
#define HR_PARAM_TYPE_limits uint32_t             /* the length of hr_params.limits: min to max */
#define HR_PARAM_TYPE_key_costs uint32_t          /* the length of hr_params.key_costs: min to max */
#define HR_PARAM_TYPE_actuals uint32_t            /* the length of hr_params.actuals: min to max */
#define HR_PARAM_TYPE_invalid uint32_t            /* the length of hr_params.invalid: min to max */
#define HR_PARAM_TYPE_values struct hr_values     /* min to max valid attribute values */
#define HR_PARAM_TYPE_maps struct hr_values       /* min to max maps, whose contents are not checked */
#define HR_PARAM_TYPE_requests struct hr_requests /* min to max valid checks */

enum hr_param_trait {
    /* A node below the parameter's level gets the request without it. Without this trait, such a request is refused
     * unless the parameter has its default. */
    HR_HINT = 1,
    /* A check with this parameter may take the shard's fast path. */
    HR_FAST = 2,
};

/* All parameters, in the order in which they are written. The level is the first protocol level that reads the key.
 *
 *    name, key, field of hr_params, type, (min, max) if the type takes them, default, level, traits */
#define HR_PARAM_LIST(X)                                                                                      \
    X(ATTRIBUTES, "attributes", attribute_count, attributes, (1, HR_ATTRIBUTES_MAX), 0, 0, HR_FAST)           \
    X(COST, "cost", cost, whole, (0, HR_COST_MAX), 1, 0, HR_FAST)                                             \
    X(ID, "id", id, bytes, (1, HR_ID_BYTES_MAX), HR_SPAN(""), 0, 0)                                           \
    X(ID_TTL_MS, "id_ttl_ms", id_ttl_ms, whole16, (1, HR_ID_TTL_MS_MAX), HR_ID_TTL_MS_MAX, 1, HR_HINT)        \
    X(PEEK, "peek", peek, flag, (), false, 0, HR_FAST)                                                        \
    X(DETAIL, "detail", detail, flag, (), true, 0, HR_FAST)                                                   \
    X(REQUESTS, "requests", requests, requests, (0, HR_REQUESTS_MAX), HR_NO_REQUESTS, 0, 0)                   \
    X(KEY, "key", key, key, (), HR_SPAN(""), 0, 0)                                                            \
    X(RATE, "rate", rate, rate, (1, HR_RATE_BYTES_MAX), HR_SPAN(""), 0, 0)                                    \
    X(BURST, "burst", burst, whole, (1, HR_COST_MAX), 0, 0, 0)                                                \
    X(ALGORITHM, "algorithm", algorithm, algorithm, (), HR_TOKEN_BUCKET, 0, 0)                                \
    X(SCOPE, "scope", scope, scope, (), HR_SCOPE_REGION, 0, 0)                                                \
    X(CAP, "cap", cap, cap, (), HR_CAP_STRICT, 1, 0)                                                          \
    X(ON_PARTITION, "on_partition", on_partition, on_partition, (), HR_PARTITION_SHARE, 1, 0)                 \
    X(LEASE, "lease", lease, lease, (), (struct hr_id128){0}, 0, 0)                                           \
    X(NAME, "name", name, name, (), HR_SPAN(""), 0, 0)                                                        \
    X(PARTITIONS, "partitions", partitions, flag, (), false, 0, 0)                                            \
    X(STEADY_OFFSET_MS, "steady_offset_ms", steady_offset_ms, offset, (0, HR_OFFSET_MS_MAX), 0, 0, 0)         \
    X(WALL_OFFSET_MS, "wall_offset_ms", wall_offset_ms, offset, (0, HR_OFFSET_MS_MAX), 0, 0, 0)               \
    X(LIMITS, "limits", limit_count, limits, (1, HR_SELECTED_MAX), 0, 1, HR_FAST)                             \
    X(AGE_MS, "age_ms", age_ms, age, (0, HR_AGE_MS_MAX), 0, 1, 0)                                             \
    X(STATUS, "status", status, status, (), 0, 1, 0)                                                          \
    X(VALUE, "value", value_millionths, millionths, (), 0, 1, 0)                                              \
    X(VALUES, "values", values, values, (1, HR_VALUES_MAX), HR_NO_VALUES, 1, 0)                               \
    X(TTL, "ttl", ttl_ns, period, (), 0, 1, 0)                                                                \
    X(TOKEN, "token", token, text, (1, HR_TOKEN_BYTES_MAX), HR_SPAN(""), 1, 0)                                \
    X(COUNT_DENIED, "count_denied", count_denied, flag, (), false, 1, 0)                                      \
    X(DURABILITY, "durability", durability, durability, (), HR_PERIODIC, 1, 0)                                \
    X(WINDOWS, "windows", windows, flag, (), false, 1, HR_HINT | HR_FAST)                                     \
    X(ANY_PERIOD, "any_period", any_period, flag, (), false, 1, HR_HINT)                                      \
    X(MAX_WAIT_MS, "max_wait_ms", max_wait_ms, age, (0, UINT32_MAX), UINT32_MAX, 3, HR_HINT | HR_FAST)        \
    X(MAX_DELAY_MS, "max_delay_ms", max_delay_ms, age, (0, UINT32_MAX), UINT32_MAX, 3, HR_HINT | HR_FAST)     \
    X(ITEMS, "items", items, maps, (1, HR_VALUES_MAX), HR_NO_VALUES, 3, 0)                                    \
    X(TEXT, "text", text, text, (1, HR_TEXT_BYTES_MAX), HR_SPAN(""), 3, 0)                                    \
    X(LISTS_DIGEST, "lists_digest", lists_digest, whole, (0, HR_COST_MAX), 0, 3, 0)                           \
    X(KEY_COSTS, "key_costs", key_cost_count, key_costs, (0, HR_ATTRIBUTES_MAX), 0, 3, HR_HINT)               \
    X(DATA, "data", data, bytes, (1, HR_DATA_BYTES_MAX), HR_SPAN(""), 3, 0)                                   \
    X(LIMIT, "limit", limit_name, name, (), HR_SPAN(""), 3, 0)                                                \
    X(AMOUNT, "amount", amount, amount, (0, HR_COST_MAX), 0, 3, 0)                                            \
    X(NOTE, "note", note, text, (0, HR_OVERRIDE_NOTE_BYTES_MAX), HR_SPAN(""), 3, 0)                           \
    X(AFTER, "after", after, lease, (), (struct hr_id128){0}, 3, 0)                                           \
    X(COUNT_MAX, "count", count_max, whole16, (1, HR_VALUES_MAX), 100, 3, 0)                                  \
    X(SETTLE, "settle", settle, flag, (), false, 3, 0)                                                        \
    X(COST_FROM, "cost_from", cost_from, name, (), HR_SPAN(""), 3, 0)                                         \
    X(OTHER_PATH, "other_path", other_path, text, (1, HR_ATTRIBUTE_VALUE_BYTES_MAX), HR_SPAN(""), 3, HR_HINT) \
    X(FULL_PATH, "full_path", full_path, path, (), HR_SPAN(""), 4, HR_HINT)                                   \
    X(OTHER_FULL_PATH, "other_full_path", other_full_path, path, (), HR_SPAN(""), 4, HR_HINT)                 \
    X(INVALID, "invalid_attributes", invalid_count, invalid, (0, HR_ATTRIBUTES_MAX), 0, 4, HR_HINT)           \
    X(ACTUAL, "actual", actual_count, actuals, (1, HR_ATTRIBUTES_MAX), 0, 4, 0)                               \
    X(DELAY_LEFT_MS, "delay_left_ms", delay_left_ms, age, (0, UINT32_MAX), 0, 4, HR_HINT)                     \
    X(KEEP_SHARES, "keep_shares", keep_shares, flag, (), false, 4, 0)                                         \
    X(STARTS, "starts", starts, starts, (), HR_STARTS_CLOCK, 5, 0)                                            \
    X(WRITTEN_PATH, "written_path", written_path, path, (), HR_SPAN(""), 6, HR_HINT)                          \
    X(WRITTEN_FULL_PATH, "written_full_path", written_full_path, path, (), HR_SPAN(""), 6, HR_HINT)

#define HR_PARAM_ENUM(name, ...) HR_PARAM_##name,
enum hr_param { HR_PARAM_LIST(HR_PARAM_ENUM) HR_PARAM_COUNT };

/* A set of parameters is a uint64_t with these bits. */
#define HR_PARAM_BIT(param) (UINT64_C(1) << (param))
static_assert(HR_PARAM_COUNT <= 64, "a set of parameters needs a wider type");

#define HR_PARAM_FIELD(name, key, field, type, ...) HR_PARAM_TYPE_##type field;

struct hr_params {
    uint64_t present;  /* the keys that the map had; the other fields have their defaults */
    bool is_converted; /* a value was null, or of another type than the parameter's own */
    uint64_t names;    /* as in a request (limit.h) */
    HR_PARAM_LIST(HR_PARAM_FIELD)
    struct hr_span limit; /* of limits.put: a map of unique text keys, for hr_pairs_begin; else empty */
    struct hr_attribute attributes[HR_ATTRIBUTES_MAX]; /* valid, with unique names */
    struct hr_span limits[HR_SELECTED_MAX];            /* valid limit names; none: all limits */
    struct hr_key_cost key_costs[HR_ATTRIBUTES_MAX], actuals[HR_ATTRIBUTES_MAX];
    struct hr_attribute invalid[HR_ATTRIBUTES_MAX]; /* the values are the reasons */
    struct hr_digits digits[HR_ATTRIBUTES_MAX];     /* the texts of attributes that came as numbers */
};

/* The parameters that have a trait, and those that a node of this protocol level cannot read. */
static inline uint64_t hr_params_with(enum hr_param_trait trait)
{
#define X(name, key, field, type, bounds, preset, level, traits) \
    | ((trait & (traits)) != 0 ? HR_PARAM_BIT(HR_PARAM_##name) : 0)
    return 0 HR_PARAM_LIST(X);
#undef X
}

static inline uint64_t hr_params_above(uint32_t node_level)
{
#define X(name, key, field, type, bounds, preset, level, traits) \
    | ((int)node_level < (level) ? HR_PARAM_BIT(HR_PARAM_##name) : 0)
    return 0 HR_PARAM_LIST(X);
#undef X
}

/* True if the parameters allow a check to take the shard's fast path. */
static inline bool hr_params_are_simple(const struct hr_params *params)
{
    return (params->present & ~hr_params_with(HR_FAST)) == 0 && !params->peek;
}

/* The parameters that are present with another value than their default. */
uint64_t hr_params_changed(const struct hr_params *params);

/* A parameter's key on the wire. */
struct hr_span hr_param_key(enum hr_param param);

/* Decodes the params of a request for this method. False: *ret_fault says why, and *ret_params must not be used. All
 * requests of a check_many are validated here, so that none is executed if one is invalid. */
HR_MUST bool hr_params_decode(enum hr_method method, struct hr_span map, struct hr_params *ret_params,
                              struct hr_fault *ret_fault);

/* The layout of a recent check, which the next one probably shares except for its attributes' values and its id.
 * Zero-filled: none. Each sequence of checks needs its own. */
struct hr_alike {
    struct hr_template template;
    uint32_t name_bytes[HR_TEMPLATE_TEXTS_MAX]; /* of the attribute that each text is the value of; 0: it is the id */
    uint32_t others;                            /* counts the checks that did not match */
    uint64_t present;
    HR_PARAM_LIST(HR_PARAM_FIELD)
};

/* hr_params_decode for a check, with the same results, but quicker if it matches the parse template. `fit` is the
 * result of that comparison, if known. Only the fields of a check's parameters are valid in *ret_params. */
HR_MUST bool hr_params_decode_alike(struct hr_alike *alike, struct hr_span map, hr_fit fit,
                                    struct hr_params *ret_params, struct hr_fault *ret_fault);

/* Decodes the next request of a check_many that hr_params_decode has accepted. False: there are no more. */
bool hr_requests_next(struct hr_requests *requests, struct hr_params *ret_params);

/* The next of `values`, valid until the next call. False: there are no more. */
bool hr_values_next(struct hr_values *values, struct hr_span *ret_value);

/* Writes the keys that are present. `requests` and `limit` are copied as they are. */
void hr_params_encode(const struct hr_params *params, struct hr_packer *packer);

/* A check or an adjustment as the limiter takes it. It borrows the attributes. */
struct hr_request hr_params_request(const struct hr_params *params, uint64_t serial);
struct hr_adjustment hr_method_adjustment(enum hr_method method, uint16_t status);

#endif
