/* Frame: finds where a MessagePack value ends, without allocating.
 *
 * msgpack-c allocates whatever an array's header claims, 64 GiB for five bytes. So it is given only values that this
 * scanner has seen whole. */
#ifndef HR_CLIENTS_C_FRAME_H
#define HR_CLIENTS_C_FRAME_H

#include <stddef.h>
#include <stdint.h>

#include "clients/c/headroom.h"

#define HRC_FRAME_BYTES_MAX (UINT32_C(16) << 20) /* a list of all limits is larger than any request */
#define HRC_FRAME_DEPTH_MAX 16

/* All zero at the start of a value. */
struct hrc_frame {
    size_t size; /* scanned so far */
    unsigned depth;
    uint32_t left[HRC_FRAME_DEPTH_MAX]; /* values that each open container still lacks */
};

enum hrc_frame_state { HRC_FRAME_PARTIAL, HRC_FRAME_WHOLE, HRC_FRAME_INVALID };

/* `input` starts at the value. After HRC_FRAME_PARTIAL, call again with more; the scan resumes where it stopped. After
 * HRC_FRAME_WHOLE, frame->size is the value's. */
enum hrc_frame_state hrc_frame_scan(struct hrc_frame *frame, struct headroom_bytes input);

/* Takes the first value off *input. False: it is not whole. */
bool hrc_frame_take(struct headroom_bytes *input, struct headroom_bytes *ret_value);

/* Takes an array's header off *input, which then starts at its first element. False: there is no such header. */
bool hrc_frame_enter_array(struct headroom_bytes *input, uint32_t *ret_count);

#endif
