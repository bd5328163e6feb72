/* Writes the params of a check_many, and reads its answer, as a client does. */
#ifndef HR_TESTS_LIB_CHECK_MANY_H
#define HR_TESTS_LIB_CHECK_MANY_H

#include "rpc/api/message.h"
#include "rpc/api/params.h"
#include "rpc/api/response.h"
#include "rpc/msgpack/pairs.h"

/* The maps of `count` checks must follow. */
static inline void pack_requests_head(struct hr_packer *packer, uint32_t count)
{
    hr_pack_map(packer, 1);
    hr_pack_text(packer, hr_param_key(HR_PARAM_REQUESTS));
    hr_pack_array(packer, count);
}

/* Reads the next item of the answer: a decision, or {"error": text} (*ret_is_fault). */
static inline enum hr_err unpack_outcome(struct hr_unpacker *unpacker, struct hr_response_decision *ret_decision,
                                         struct hr_fault *ret_fault, bool *ret_is_fault)
{
    struct hr_unpacker after = *unpacker;
    struct hr_span item;
    struct hr_pairs pairs;
    struct hr_pair pair;
    enum hr_err err = hr_unpack_skip(&after, &item);
    if (err != HR_OK) {
        return err;
    }
    *ret_is_fault = hr_pairs_begin(&pairs, item) == HR_OK && hr_pairs_next(&pairs, &pair) == HR_OK &&
                    hr_span_equal(pair.key, HR_SPAN("error")) && hr_unpack_error(pair.value, ret_fault);
    if (!*ret_is_fault) {
        return hr_unpack_decision(unpacker, ret_decision);
    }
    *unpacker = after;
    return HR_OK;
}

#endif
