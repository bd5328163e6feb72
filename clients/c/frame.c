#include "clients/c/frame.h"

/* What follows a value's first byte. */
struct layout {
    uint8_t count_bytes; /* a big-endian count */
    uint8_t fixed_bytes;
    uint8_t values_each; /* values for each of the count; 0: it counts bytes */
    uint8_t count;       /* if the first byte holds it */
};

#define NEVER_USED 0xc1

static struct layout layout_of(uint8_t first)
{
    static const struct layout from_c0[32] = {
        {0, 0, 0, 0}, {0, 0, 0, 0}, {0, 0, 0, 0}, {0, 0, 0, 0},                /* nil, never used, false, true */
        {1, 0, 0, 0}, {2, 0, 0, 0}, {4, 0, 0, 0},                              /* bin */
        {1, 1, 0, 0}, {2, 1, 0, 0}, {4, 1, 0, 0},                              /* ext */
        {0, 4, 0, 0}, {0, 8, 0, 0},                                            /* float */
        {0, 1, 0, 0}, {0, 2, 0, 0}, {0, 4, 0, 0}, {0, 8, 0, 0},                /* uint */
        {0, 1, 0, 0}, {0, 2, 0, 0}, {0, 4, 0, 0}, {0, 8, 0, 0},                /* int */
        {0, 2, 0, 0}, {0, 3, 0, 0}, {0, 5, 0, 0}, {0, 9, 0, 0}, {0, 17, 0, 0}, /* fixext */
        {1, 0, 0, 0}, {2, 0, 0, 0}, {4, 0, 0, 0},                              /* str */
        {2, 0, 1, 0}, {4, 0, 1, 0},                                            /* array */
        {2, 0, 2, 0}, {4, 0, 2, 0},                                            /* map */
    };
    if (first < 0x80 || first >= 0xe0) {
        return (struct layout){0}; /* fixint */
    }
    if (first < 0x90) {
        return (struct layout){.values_each = 2, .count = first & 0x0f}; /* fixmap */
    }
    if (first < 0xa0) {
        return (struct layout){.values_each = 1, .count = first & 0x0f}; /* fixarray */
    }
    if (first < 0xc0) {
        return (struct layout){.count = first & 0x1f}; /* fixstr */
    }
    return from_c0[first - 0xc0];
}

/* Passes one scalar, or one container's header. HRC_FRAME_WHOLE: *ret_values are inside it. */
static enum hrc_frame_state pass_item(struct hrc_frame *frame, struct headroom_bytes input, uint32_t *ret_values)
{
    size_t available = input.size - frame->size;
    if (available == 0) {
        return HRC_FRAME_PARTIAL;
    }
    const uint8_t *at = (const uint8_t *)input.data + frame->size;
    const struct layout layout = layout_of(at[0]);
    if (available <= layout.count_bytes) {
        return HRC_FRAME_PARTIAL;
    }
    uint64_t count = layout.count;
    for (unsigned i = 1; i <= layout.count_bytes; i++) {
        count = count << 8 | at[i];
    }
    uint64_t values = count * layout.values_each;
    uint64_t size = 1U + layout.count_bytes + layout.fixed_bytes + (layout.values_each == 0 ? count : 0);
    bool is_too_deep = layout.values_each > 0 && frame->depth == HRC_FRAME_DEPTH_MAX;
    if (at[0] == NEVER_USED || is_too_deep || frame->size + size + values > HRC_FRAME_BYTES_MAX) {
        return HRC_FRAME_INVALID;
    }
    if (size > available) {
        return HRC_FRAME_PARTIAL;
    }
    frame->size += (size_t)size;
    *ret_values = (uint32_t)values;
    return HRC_FRAME_WHOLE;
}

enum hrc_frame_state hrc_frame_scan(struct hrc_frame *frame, struct headroom_bytes input)
{
    do {
        uint32_t values = 0;
        enum hrc_frame_state state = pass_item(frame, input, &values);
        if (state != HRC_FRAME_WHOLE) {
            return state;
        }
        if (values > 0) {
            frame->left[frame->depth++] = values;
            continue;
        }
        while (frame->depth > 0 && --frame->left[frame->depth - 1] == 0) {
            frame->depth--;
        }
    } while (frame->depth > 0);
    return HRC_FRAME_WHOLE;
}

static void skip(struct headroom_bytes *input, size_t size)
{
    *input = (struct headroom_bytes){(const char *)input->data + size, input->size - size};
}

bool hrc_frame_take(struct headroom_bytes *input, struct headroom_bytes *ret_value)
{
    struct hrc_frame frame = {0};
    if (hrc_frame_scan(&frame, *input) != HRC_FRAME_WHOLE) {
        return false;
    }
    *ret_value = (struct headroom_bytes){input->data, frame.size};
    skip(input, frame.size);
    return true;
}

bool hrc_frame_enter_array(struct headroom_bytes *input, uint32_t *ret_count)
{
    struct hrc_frame frame = {0};
    if (pass_item(&frame, *input, ret_count) != HRC_FRAME_WHOLE ||
        layout_of(*(const uint8_t *)input->data).values_each != 1) {
        return false;
    }
    skip(input, frame.size);
    return true;
}
