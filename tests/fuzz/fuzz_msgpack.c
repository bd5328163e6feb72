/* Our MessagePack reader against msgpack-c's: both accept the same inputs, end a value at the same byte, and read the
 * same contents. The one intended difference is that ours refuses nesting beyond HR_NESTING_MAX. */
#include <msgpack.h>
#include <stdlib.h>
#include <string.h>

#include "rpc/msgpack/frame.h"
#include "rpc/msgpack/unpack.h"

#define INPUT_BYTES_MAX 4096

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

/* msgpack-c allocates whatever a container's head claims, and overflows on the longest ext. So whatever might be such
 * a length is kept below 512, without relying on the reader under test to find the heads. */
static void bound_lengths(uint8_t *data, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++) {
        bool is_16 = data[i] == 0xdc || data[i] == 0xde, is_32 = data[i] == 0xdd || data[i] == 0xdf || data[i] == 0xc9;
        size_t high_bytes = is_32 ? 3 : is_16;
        for (size_t j = 1; j <= high_bytes && i + j < bytes; j++) {
            data[i + j] &= j == high_bytes ? 1 : 0;
        }
    }
}

static void compare_scalar(struct hr_unpacker *in, const msgpack_object *value)
{
    const bool is_whole = value->type == MSGPACK_OBJECT_POSITIVE_INTEGER;
    const bool is_signed = value->type == MSGPACK_OBJECT_NEGATIVE_INTEGER || (is_whole && value->via.u64 <= INT64_MAX);
    const bool is_bool = value->type == MSGPACK_OBJECT_BOOLEAN, is_nil = value->type == MSGPACK_OBJECT_NIL;
    const bool is_text = value->type == MSGPACK_OBJECT_STR || value->type == MSGPACK_OBJECT_BIN;
    struct hr_unpacker readers[] = {*in, *in, *in, *in, *in};
    struct hr_span skipped, text = {NULL, 0};
    uint64_t whole = 0;
    int64_t number = 0;
    bool flag = false;
    require(hr_unpack_skip(in, &skipped) == HR_OK);
    /* Every reader is tried: one of another kind must refuse and consume nothing. */
    const bool expected[] = {is_nil, is_bool, is_whole, is_signed, is_text};
    const enum hr_err errs[] = {hr_unpack_nil(&readers[0]), hr_unpack_bool(&readers[1], &flag),
                                hr_unpack_whole(&readers[2], &whole), hr_unpack_signed(&readers[3], &number),
                                hr_unpack_text(&readers[4], &text)};
    for (size_t i = 0; i < sizeof(errs) / sizeof(errs[0]); i++) {
        require((errs[i] == HR_OK) == expected[i] && readers[i].left.at == (expected[i] ? in->left.at : skipped.at));
    }
    require(!is_bool || flag == value->via.boolean);
    require(!is_whole || whole == value->via.u64);
    require(!is_signed || number == value->via.i64);
    require(!is_text || hr_span_equal(text, (struct hr_span){value->via.str.ptr, value->via.str.size}));
}

static uint32_t larger(uint32_t a, uint32_t b)
{
    return a > b ? a : b;
}

/* Returns how deep containers are nested in it. */
static uint32_t compare(struct hr_unpacker *in, const msgpack_object *value)
{
    uint32_t count = 0, depth = 0;
    if (value->type == MSGPACK_OBJECT_ARRAY) {
        require(hr_unpack_array(in, &count) == HR_OK && count == value->via.array.size);
        for (uint32_t i = 0; i < count; i++) {
            depth = larger(depth, compare(in, &value->via.array.ptr[i]));
        }
        return depth + 1;
    }
    if (value->type == MSGPACK_OBJECT_MAP) {
        require(hr_unpack_map(in, &count) == HR_OK && count == value->via.map.size);
        for (uint32_t i = 0; i < count; i++) {
            depth = larger(depth, compare(in, &value->via.map.ptr[i].key));
            depth = larger(depth, compare(in, &value->via.map.ptr[i].val));
        }
        return depth + 1;
    }
    compare_scalar(in, value);
    return 0;
}

/* The three ways to find a value's end. end 0: each must refuse it. */
static void compare_ends(struct hr_span input, size_t end)
{
    struct hr_unpacker in = {input};
    struct hr_span value;
    require((hr_unpack_skip(&in, &value) == HR_OK ? value.bytes : 0) == end);
    size_t plain = hr_frame_plain_bytes(input, HR_NESTING_MAX);
    require(plain == 0 || plain == end);
    struct hr_frame frame;
    enum hr_err err = HR_E_TRUNCATED;
    hr_frame_init(&frame, HR_FRAME_BYTES_MAX);
    for (size_t arrived = 1; arrived <= input.bytes && err == HR_E_TRUNCATED; arrived++) {
        err = hr_frame_scan(&frame, (struct hr_span){input.at, arrived});
    }
    require((err == HR_OK ? frame.at : 0) == end);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    if (bytes == 0 || bytes > INPUT_BYTES_MAX) {
        return 0;
    }
    uint8_t *copy = malloc(bytes);
    require(copy != NULL);
    bound_lengths(memcpy(copy, data, bytes), bytes);
    const struct hr_span input = {(const char *)copy, bytes};
    struct hr_unpacker in = {input};
    msgpack_unpacked theirs;
    size_t end = 0;
    msgpack_unpacked_init(&theirs);
    bool is_valid = msgpack_unpack_next(&theirs, input.at, bytes, &end) == MSGPACK_UNPACK_SUCCESS;
    uint32_t depth = is_valid ? compare(&in, &theirs.data) : 0;
    require(!is_valid || in.left.bytes == bytes - end);
    compare_ends(input, is_valid && depth <= HR_NESTING_MAX ? end : 0);
    msgpack_unpacked_destroy(&theirs);
    free(copy);
    return 0;
}
