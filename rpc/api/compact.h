/* Compact decision: a full answer without its keys, as a node sends it to the node that the client
 * asked, which expands it. Later nodes answer in full (docs/internals/adr/0065). Clients never see it.
 *
 *   0xc1          which begins no MessagePack value
 *   origin        length u8, then `node` and `region` as packed
 *   row count     u8
 *   for each row  name, capacity, window_ms
 *   for each row  flags u8, remaining, retry_after_ms, reset_after_ms
 *   remember_ms   u8, only in a denial
 *   allowed       u8
 *
 * Names and numbers are MessagePack.
 *
 * Thread: any. Pure. Memory: the packer's. */
#ifndef HR_RPC_API_COMPACT_H
#define HR_RPC_API_COMPACT_H

#include "base/assert.h"
#include "rpc/api/reply.h"

#define HR_COMPACT_MARK 0xc1U
#define HR_COMPACT_ROWS_MAX 8U

static inline bool hr_is_compact(struct hr_span result)
{
    return result.bytes > 0 && (uint8_t)result.at[0] == HR_COMPACT_MARK;
}

static inline bool hr_compact_is_allowed(struct hr_span compact)
{
    hr_assert(hr_is_compact(compact));
    return compact.at[compact.bytes - 1] == 1;
}

/* True if a result, compact or not, admits a check or books a charge. */
bool hr_is_admission(struct hr_span result);

/* True if the bytes, which may be any, begin like a denial that is not compact. */
bool hr_is_denial(struct hr_span result);

/* Packs what hr_pack_decision would have. False, with nothing packed: it is malformed. */
HR_MUST bool hr_compact_expand(struct hr_span compact, struct hr_packer *packer);

#endif
