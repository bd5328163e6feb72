#include "rpc/api/compact.h"

#include "rpc/api/remember.h"
#include "rpc/msgpack/unpack.h"

#define ROW_ALLOWED 1U
#define ROW_SHADOW 2U
#define ROW_WARNING 4U
#define ROW_REFILLS 8U
#define ROW_HIDDEN 16U
#define ROW_FLAGS (ROW_ALLOWED | ROW_SHADOW | ROW_WARNING | ROW_REFILLS | ROW_HIDDEN)

static bool read_byte(struct hr_unpacker *in, uint32_t max, uint32_t *ret_byte)
{
    if (in->left.bytes == 0 || (uint8_t)in->left.at[0] > max) {
        return false;
    }
    *ret_byte = (uint8_t)in->left.at[0];
    hr_unpack_step(in, 1);
    return true;
}

static bool read_origin(struct hr_unpacker *in, struct hr_origin *origin)
{
    if (!read_byte(in, sizeof(origin->packed), &origin->bytes) || origin->bytes > in->left.bytes) {
        return false;
    }
    memcpy(origin->packed, in->left.at, origin->bytes);
    hr_unpack_step(in, origin->bytes);
    return true;
}

/* Of `limit`, only what an answer shows is set. */
static bool read_limit(struct hr_unpacker *in, struct hr_limit *limit, struct hr_row *row)
{
    hr_row_init(row, limit, (struct hr_id128){0, 0}, true);
    row->has_capacity = true;
    limit->mode = HR_ENFORCE;
    limit->refund_on = NULL;
    limit->warn_count = 0; /* the nodes that write this form do not say which level warns */
    return hr_unpack_text(in, &limit->name) == HR_OK && limit->name.bytes <= HR_LIMIT_NAME_BYTES_MAX &&
           hr_unpack_whole(in, &row->capacity) == HR_OK && hr_unpack_whole(in, &row->window_ms) == HR_OK;
}

static bool read_level(struct hr_unpacker *in, struct hr_limit *limit, struct hr_row *row)
{
    uint32_t flags;
    if (!read_byte(in, ROW_FLAGS, &flags)) {
        return false;
    }
    row->allowed = (flags & ROW_ALLOWED) != 0;
    row->is_shadow = (flags & ROW_SHADOW) != 0;
    row->warning = (flags & ROW_WARNING) != 0;
    limit->rule.algorithm = (flags & ROW_REFILLS) != 0 ? HR_TOKEN_BUCKET : HR_FIXED_WINDOW;
    limit->hidden = (flags & ROW_HIDDEN) != 0;
    return hr_unpack_whole(in, &row->remaining) == HR_OK && hr_unpack_signed(in, &row->retry_after_ms) == HR_OK &&
           hr_unpack_signed(in, &row->reset_after_ms) == HR_OK;
}

static bool read_rows(struct hr_unpacker *in, struct hr_limit *limits, struct hr_decision *decision)
{
    bool is_read = read_byte(in, HR_COMPACT_ROWS_MAX, &decision->row_count);
    for (uint32_t i = 0; is_read && i < decision->row_count; i++) {
        is_read = read_limit(in, &limits[i], &decision->rows[i]);
    }
    for (uint32_t i = 0; is_read && i < decision->row_count; i++) {
        is_read = read_level(in, &limits[i], &decision->rows[i]);
    }
    return is_read;
}

bool hr_compact_expand(struct hr_span compact, struct hr_packer *packer)
{
    struct hr_unpacker in = {compact};
    struct hr_origin origin;
    struct hr_limit limits[HR_COMPACT_ROWS_MAX];
    struct hr_decision decision;
    uint32_t allowed, remember_ms = 0;
    if (!hr_is_compact(compact)) {
        return false;
    }
    hr_unpack_step(&in, 1);
    if (!read_origin(&in, &origin) || !read_rows(&in, limits, &decision)) {
        return false;
    }
    hr_decision_reduce(&decision, 0);
    if ((!decision.allowed && !read_byte(&in, HR_REMEMBER_MS_MAX, &remember_ms)) || !read_byte(&in, 1, &allowed) ||
        in.left.bytes > 0 || decision.allowed != (allowed == 1)) {
        return false;
    }
    hr_pack_decision_as(packer, &decision, &(struct hr_decision_form){.origin = &origin, .detail = true}, remember_ms);
    return true;
}

/* A packed decision is a small map whose first key is `allowed`; a charge's result has `charged` there. */
bool hr_is_admission(struct hr_span result)
{
    static const char allowed[] = "\xa7"
                                  "allowed\xc3";
    static const char charged[] = "\xa7"
                                  "charged\xc3";
    if (hr_is_compact(result)) {
        return hr_compact_is_allowed(result);
    }
    return result.bytes >= sizeof(allowed) && (memcmp(result.at + 1, allowed, sizeof(allowed) - 1) == 0 ||
                                               memcmp(result.at + 1, charged, sizeof(charged) - 1) == 0);
}

bool hr_is_denial(struct hr_span result)
{
    static const char denied[] = "\xa7"
                                 "allowed\xc2";
    return result.bytes >= sizeof(denied) && memcmp(result.at + 1, denied, sizeof(denied) - 1) == 0;
}
