#include "rpc/msgpack/scalar.h"

#include "base/u128.h"

#define EXACT_MAX (UINT64_C(1) << 53) /* above it a double no longer tells neighbouring integers apart */
#define MILLIONTHS_MAX ((uint64_t)HR_DECIMAL_MAX * HR_MILLIONTHS)

/* mantissa * 2^exponent. Infinities and NaN come out too large for any reader here. */
struct real {
    bool is_negative;
    uint64_t mantissa;
    int exponent;
};

static struct real real_of(const char *at, uint32_t head_bytes)
{
    unsigned bits = 8 * (head_bytes - 1);
    unsigned fraction_bits = bits == 64 ? 52 : 23;
    int bias = bits == 64 ? 1023 : 127;
    uint64_t word = 0;
    for (uint32_t i = 1; i < head_bytes; i++) {
        word = word << 8 | (uint8_t)at[i];
    }
    uint64_t one = UINT64_C(1) << fraction_bits;
    int biased = (int)(word >> fraction_bits) & (2 * bias + 1);
    return (struct real){
        .is_negative = ((uint8_t)at[1] & 0x80) != 0,
        .mantissa = (word & (one - 1)) | (biased == 0 ? 0 : one),
        .exponent = (biased == 0 ? 1 : biased) - bias - (int)fraction_bits,
    };
}

/* False: it has a fraction, or is too large to be exact. */
static bool magnitude_of(struct real real, uint64_t *ret_magnitude)
{
    while (real.exponent < 0 && real.mantissa % 2 == 0 && real.mantissa != 0) {
        real.mantissa /= 2;
        real.exponent++;
    }
    while (real.exponent > 0 && real.mantissa <= EXACT_MAX) {
        real.mantissa *= 2;
        real.exponent--;
    }
    *ret_magnitude = real.mantissa;
    return real.mantissa == 0 || (real.exponent == 0 && real.mantissa <= EXACT_MAX);
}

struct integer {
    bool is_negative;
    uint64_t magnitude;
    uint32_t bytes; /* of its encoding */
};

static enum hr_err peek_integer(const struct hr_unpacker *unpacker, struct integer *ret_integer)
{
    struct hr_head head;
    enum hr_err err = hr_head_read(unpacker->left, &head);
    if (err != HR_OK) {
        return err;
    }
    if (head.kind == HR_KIND_WHOLE || head.kind == HR_KIND_NEGATIVE) {
        bool is_negative = head.kind == HR_KIND_NEGATIVE;
        *ret_integer = (struct integer){is_negative, is_negative ? 0 - head.number : head.number, head.bytes};
        return HR_OK;
    }
    if (head.kind != HR_KIND_REAL) {
        return HR_E_INVALID;
    }
    uint64_t magnitude;
    struct real real = real_of(unpacker->left.at, head.bytes);
    if (!magnitude_of(real, &magnitude)) {
        return HR_E_INVALID;
    }
    *ret_integer = (struct integer){real.is_negative && magnitude != 0, magnitude, head.bytes};
    return HR_OK;
}

enum hr_err hr_unpack_integral(struct hr_unpacker *unpacker, uint64_t *ret_value)
{
    struct integer integer;
    enum hr_err err = peek_integer(unpacker, &integer);
    if (err != HR_OK || integer.is_negative) {
        return err != HR_OK ? err : HR_E_INVALID;
    }
    *ret_value = integer.magnitude;
    hr_unpack_step(unpacker, integer.bytes);
    return HR_OK;
}

struct hr_span hr_digits_of(uint64_t number, struct hr_digits *digits)
{
    size_t first = sizeof(digits->at);
    do {
        digits->at[--first] = (char)('0' + number % 10);
        number /= 10;
    } while (number > 0);
    return (struct hr_span){digits->at + first, sizeof(digits->at) - first};
}

enum hr_err hr_unpack_as_text(struct hr_unpacker *unpacker, struct hr_digits *digits, struct hr_span *ret_text)
{
    enum hr_err err = hr_unpack_text(unpacker, ret_text);
    if (err != HR_E_INVALID) {
        return err;
    }
    bool flag;
    if (hr_unpack_bool(unpacker, &flag) == HR_OK) {
        *ret_text = flag ? HR_SPAN("true") : HR_SPAN("false");
        return HR_OK;
    }
    struct integer integer;
    err = peek_integer(unpacker, &integer);
    if (err != HR_OK) {
        return err;
    }
    size_t bytes = hr_digits_of(integer.magnitude, digits).bytes;
    if (integer.is_negative) { /* then it has at most 19 digits */
        digits->at[sizeof(digits->at) - ++bytes] = '-';
    }
    *ret_text = (struct hr_span){digits->at + sizeof(digits->at) - bytes, bytes};
    hr_unpack_step(unpacker, integer.bytes);
    return HR_OK;
}

static enum hr_err give_millionths(bool is_negative, uint64_t magnitude, int64_t *ret_millionths)
{
    if (magnitude > MILLIONTHS_MAX) {
        return HR_E_RANGE;
    }
    *ret_millionths = is_negative ? -(int64_t)magnitude : (int64_t)magnitude;
    return HR_OK;
}

enum hr_err hr_millionths_parse(struct hr_span text, int64_t *ret_millionths)
{
    bool is_negative = text.bytes > 0 && text.at[0] == '-', has_digit = false, has_point = false;
    uint64_t whole = 0, fraction = 0, place = HR_MILLIONTHS; /* the fraction has one more place, for rounding */
    for (size_t i = is_negative; i < text.bytes; i++) {
        unsigned digit = (unsigned)(uint8_t)text.at[i] - '0';
        if (text.at[i] == '.' && !has_point) {
            has_point = true;
            continue;
        }
        if (digit > 9) {
            return HR_E_INVALID;
        }
        has_digit = true;
        if (has_point) {
            fraction += digit * place;
            place /= 10;
        } else if ((whole = whole * 10 + digit) > HR_DECIMAL_MAX) {
            return HR_E_RANGE;
        }
    }
    return has_digit ? give_millionths(is_negative, whole * HR_MILLIONTHS + (fraction + 5) / 10, ret_millionths)
                     : HR_E_INVALID;
}

static uint64_t millionths_of(struct real real)
{
    struct hr_u128 doubled = hr_u128_mul(real.mantissa, UINT64_C(2) * HR_MILLIONTHS);
    for (; real.exponent < 0; real.exponent++) {
        doubled = hr_u128_div(doubled, 2);
    }
    uint64_t magnitude = hr_u128_saturate(hr_u128_div_ceil(doubled, 2), UINT64_MAX);
    for (; real.exponent > 0 && magnitude <= MILLIONTHS_MAX; real.exponent--) {
        magnitude *= 2;
    }
    return magnitude;
}

enum hr_err hr_unpack_millionths(struct hr_unpacker *unpacker, int64_t *ret_millionths)
{
    struct hr_unpacker in = *unpacker;
    struct hr_head head;
    enum hr_err err = hr_head_read(in.left, &head);
    if (err == HR_OK && head.kind == HR_KIND_REAL) {
        struct real real = real_of(in.left.at, head.bytes);
        hr_unpack_step(&in, head.bytes);
        err = give_millionths(real.is_negative, millionths_of(real), ret_millionths);
    } else if (err == HR_OK) {
        struct hr_digits digits;
        struct hr_span text;
        err = hr_unpack_as_text(&in, &digits, &text);
        if (err == HR_OK) {
            err = hr_millionths_parse(text, ret_millionths);
        }
    }
    if (err == HR_OK) {
        *unpacker = in;
    }
    return err;
}
