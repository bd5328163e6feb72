#include "rpc/msgpack/json_out.h"

#include "base/json_string.h"
#include "rpc/msgpack/scalar.h"

void hr_pack_json_characters(struct hr_packer *out, struct hr_span text)
{
    char piece[256];
    while (text.bytes > 0) {
        hr_pack_raw(out, piece, hr_json_escape(&text, piece, sizeof(piece)));
    }
}

void hr_pack_json_text(struct hr_packer *out, struct hr_span text)
{
    hr_pack_byte(out, '"');
    hr_pack_json_characters(out, text);
    hr_pack_byte(out, '"');
}

void hr_pack_json_whole(struct hr_packer *out, uint64_t number)
{
    struct hr_digits digits;
    struct hr_span text = hr_digits_of(number, &digits);
    hr_pack_raw(out, text.at, text.bytes);
}

void hr_pack_json_millionths(struct hr_packer *out, int64_t millionths)
{
    uint64_t magnitude = millionths < 0 ? 0 - (uint64_t)millionths : (uint64_t)millionths;
    uint64_t fraction = magnitude % HR_MILLIONTHS;
    if (millionths < 0) {
        hr_pack_byte(out, '-');
    }
    hr_pack_json_whole(out, magnitude / HR_MILLIONTHS);
    if (fraction > 0) {
        hr_pack_byte(out, '.');
    }
    for (; fraction > 0; fraction = fraction * 10 % HR_MILLIONTHS) {
        hr_pack_byte(out, (uint8_t)('0' + fraction * 10 / HR_MILLIONTHS));
    }
}
