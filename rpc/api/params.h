/* Params: what a request says, decoded from its one map, and encoded into it for those who ask.
 *
 * One plain struct serves all methods; `present` tells which keys the map had, and a table which keys each method takes
 * and which it needs. An unknown key, a key twice, or a value out of bounds is a fault that names the key.
 *
 * Thread: any. Pure. Memory: the struct alone; spans are borrowed from the frame, or
 * point into the struct, which is therefore not to be copied. */
#ifndef HR_RPC_API_PARAMS_H
#define HR_RPC_API_PARAMS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/hash.h"
#include "base/span.h"
#include "limiter/adjust/adjust.h"
#include "limiter/policy/limit.h"
#include "rpc/api/fault.h"
#include "rpc/api/method.h"
#include "rpc/msgpack/pack_msgpack.h"
#include "rpc/msgpack/scalar.h"
#include "rpc/msgpack/template.h"
#include "rpc/msgpack/unpack.h"

/* Bounds of docs/PROTOCOL.md. */
#define HR_REQUESTS_MAX 1000 /* in one check_many */
#define HR_SELECTED_MAX 32   /* names in `limits` */
#define HR_VALUES_MAX 1000   /* in one lists.add or lists.remove */
#define HR_TOKEN_BYTES_MAX 512
#define HR_AGE_MS_MAX (HR_PERIOD_NS_MAX / HR_NS_PER_MS) /* a greater age_ms means the same */

/* Bounds of our own. */
#define HR_ID_BYTES_MAX 128
#define HR_ID_TTL_MS_MAX 60000
#define HR_RATE_BYTES_MAX 64
#define HR_LIMIT_KEYS_MAX 32                               /* of a limit as a map */
#define HR_OFFSET_MS_MAX (HR_PERIOD_NS_MAX / HR_NS_PER_MS) /* of a clock, either way */

/* The requests of a check_many, one to be decoded at a time. */
struct hr_requests {
    struct hr_span values; /* not read yet */
    uint32_t count;        /* how many that is, 0 to HR_REQUESTS_MAX */
};

/* The `values` of a list method, one to be read at a time. To encode some, pack them one after another. */
struct hr_values {
    struct hr_span packed; /* not read yet */
    uint32_t count;        /* how many that is, 0 to HR_VALUES_MAX */
    struct hr_digits digits;
};

struct hr_params {
    unsigned
        present; /* HR_PARAM_BIT of each key that the map had. Of the rest, each is as empty as the next lines say */
    uint32_t attribute_count;
    uint64_t names;     /* as in a request (limit.h) */
    uint64_t cost;      /* 1, but where refund requires it */
    struct hr_span id;  /* 1 to HR_ID_BYTES_MAX bytes of any value; or none */
    uint16_t id_ttl_ms; /* with an id: 1 to HR_ID_TTL_MS_MAX, which is the default */
    bool peek;          /* false */
    bool detail;        /* true */
    bool windows;       /* false: rows have window_ms */
    bool partitions;    /* false */
    struct hr_requests requests;
    struct hr_span key;                /* a valid attribute value */
    struct hr_span rate;               /* as in a limits file, "50/s": 1 to HR_RATE_BYTES_MAX bytes, not parsed yet */
    uint64_t burst;                    /* 1 to HR_COST_MAX; 0: none */
    enum hr_algorithm algorithm;       /* one that has a rate; HR_TOKEN_BUCKET */
    enum hr_scope scope;               /* HR_SCOPE_REGION */
    enum hr_cap_mode cap;              /* HR_CAP_STRICT */
    enum hr_on_partition on_partition; /* HR_PARTITION_SHARE */
    struct hr_id128 lease;
    int64_t steady_offset_ms, wall_offset_ms; /* -HR_OFFSET_MS_MAX to HR_OFFSET_MS_MAX; 0 */
    struct hr_span name;                      /* a valid limit name */
    struct hr_span limit; /* limits.put: the limit, a map of unique text keys, for hr_pairs_begin; else empty */
    uint64_t age_ms;      /* 0 to HR_AGE_MS_MAX; 0 */
    uint16_t status;      /* 0 to 999, or HR_STATUS_TIMEOUT */
    bool any_period;      /* false */
    bool count_denied;    /* false */
    bool is_converted;    /* a value was null, or of another type than protocol level 0 takes */
    enum hr_durability durability; /* HR_PERIODIC */
    int64_t value_millionths;      /* of a gauge; at most HR_DECIMAL_MAX units either way */
    uint64_t ttl_ns;               /* whole milliseconds, sent as a text such as "10m"; 0: none */
    struct hr_values values;       /* valid attribute values */
    struct hr_span token;          /* 1 to HR_TOKEN_BYTES_MAX bytes */
    uint32_t limit_count;          /* 0: all limits */
    struct hr_attribute
        attributes[HR_ATTRIBUTES_MAX];          /* valid, and their names unique; those that were null left out */
    struct hr_span limits[HR_SELECTED_MAX];     /* valid limit names */
    struct hr_digits digits[HR_ATTRIBUTES_MAX]; /* the texts of attributes that came as numbers */
};

/* Decodes the params of a request for this method. False: *ret_fault tells why, and *ret_params is not to be used.
 * The requests of a check_many are all decoded once here, so that either all of them are valid or nothing is done. */
HR_MUST bool hr_params_decode(enum hr_method method, struct hr_span map, struct hr_params *ret_params,
                              struct hr_fault *ret_fault);

/* What the check before was, but for its attributes' values and its id: the next is likely to be alike. Zero-filled:
 * nothing. Belongs to who decodes checks one after another. */
struct hr_alike {
    struct hr_template template;
    uint32_t name_bytes[HR_TEMPLATE_TEXTS_MAX]; /* of the attribute that each text is the value of; 0: it is the id */
    unsigned present;
    uint64_t cost;
    uint16_t id_ttl_ms;
    bool peek, detail, windows;
    uint32_t others; /* checks that were not alike */
};

/* hr_params_decode of a check, with the same results, and quicker where it is like an earlier one. fit: of the map to
 * alike's parse template, where that is known. What a check cannot have is not to be read in *ret_params. */
HR_MUST bool hr_params_decode_alike(struct hr_alike *alike, struct hr_span map, hr_fit fit,
                                    struct hr_params *ret_params, struct hr_fault *ret_fault);

/* The next request of a check_many that hr_params_decode has accepted. False: that was all. */
bool hr_requests_next(struct hr_requests *requests, struct hr_params *ret_params);

/* The next of `values`, valid until the one after it is read. False: that was all. */
bool hr_values_next(struct hr_values *values, struct hr_span *ret_value);

/* A parameter's key on the wire. */
struct hr_span hr_param_key(enum hr_param param);

/* Writes the map again: the keys that are present, in the order of the list; requests and limit are copied as they are.
 */
void hr_params_encode(const struct hr_params *params, struct hr_packer *packer);

/* The map of a check_many up to its requests; so many maps of checks come next. */
void hr_pack_requests_head(struct hr_packer *packer, uint32_t count);

/* A check or an adjustment as the limiter takes it. The attributes stay where they are. */
struct hr_request hr_params_request(const struct hr_params *params, uint64_t serial);
struct hr_adjustment hr_method_adjustment(enum hr_method method, uint16_t status);

#endif
