/* Scalar: reads a value in any of the types that clients use for it. JSON and Lua have one kind of number, so 1.0 is a
 * whole number; and a user id is as often an integer as a text.
 *
 * Floating-point values are taken apart by their bits. Errors are those of unpack.h, and then nothing was consumed.
 * Thread: any. Pure. */
#ifndef HR_RPC_MSGPACK_SCALAR_H
#define HR_RPC_MSGPACK_SCALAR_H

#include "rpc/msgpack/unpack.h"

/* Room for a 64-bit integer in decimal. */
struct hr_digits {
    char at[20];
};

/* An integer of 0 or more, or a floating-point number that equals one of at most 2^53. */
HR_MUST enum hr_err hr_unpack_integral(struct hr_unpacker *unpacker, uint64_t *ret_value);

/* A text; an integer in decimal, written into *digits (also one in floating point, as above); "true" or "false". */
HR_MUST enum hr_err hr_unpack_as_text(struct hr_unpacker *unpacker, struct hr_digits *digits, struct hr_span *ret_text);

/* An integer, a floating-point number or a decimal text such as "-0.85", in millionths, rounded to the nearest.
 * HR_E_RANGE: beyond HR_DECIMAL_MAX either way, or not finite. */
#define HR_DECIMAL_MAX INT64_C(9000000000000)
#define HR_MILLIONTHS 1000000
HR_MUST enum hr_err hr_unpack_millionths(struct hr_unpacker *unpacker, int64_t *ret_millionths);
HR_MUST enum hr_err hr_millionths_parse(struct hr_span text, int64_t *ret_millionths);

/* The digits of a number, at the end of *digits. */
struct hr_span hr_digits_of(uint64_t number, struct hr_digits *digits);

#endif
