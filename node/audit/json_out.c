#include "node/audit/json_out.h"

#include "rpc/msgpack/scalar.h"

void hr_json_text(struct hr_packer *out, struct hr_span text)
{
    static const char digits[] = "0123456789abcdef";
    size_t plain_from = 0;
    hr_pack_byte(out, '"');
    for (size_t i = 0; i < text.bytes; i++) {
        uint8_t byte = (uint8_t)text.at[i];
        /* U+0080 to U+009F are controls too, and some terminals obey them. */
        bool is_high_control = byte == 0xc2 && i + 1 < text.bytes && (uint8_t)text.at[i + 1] < 0xa0;
        if (byte >= ' ' && byte != '"' && byte != '\\' && byte != 0x7f && !is_high_control) {
            continue;
        }
        hr_pack_raw(out, text.at + plain_from, i - plain_from);
        byte = is_high_control ? (uint8_t)text.at[++i] : byte;
        const char escape[] = {'\\', 'u', '0', '0', digits[byte >> 4], digits[byte & 0xf]};
        hr_pack_raw(out, escape, sizeof(escape));
        plain_from = i + 1;
    }
    hr_pack_raw(out, text.at + plain_from, text.bytes - plain_from);
    hr_pack_byte(out, '"');
}

void hr_json_whole(struct hr_packer *out, uint64_t number)
{
    struct hr_digits digits;
    struct hr_span text = hr_digits_of(number, &digits);
    hr_pack_raw(out, text.at, text.bytes);
}

void hr_json_millionths(struct hr_packer *out, int64_t millionths)
{
    uint64_t magnitude = millionths < 0 ? 0 - (uint64_t)millionths : (uint64_t)millionths;
    uint64_t fraction = magnitude % HR_MILLIONTHS;
    if (millionths < 0) {
        hr_pack_byte(out, '-');
    }
    hr_json_whole(out, magnitude / HR_MILLIONTHS);
    if (fraction > 0) {
        hr_pack_byte(out, '.');
    }
    for (; fraction > 0; fraction = fraction * 10 % HR_MILLIONTHS) {
        hr_pack_byte(out, (uint8_t)('0' + fraction * 10 / HR_MILLIONTHS));
    }
}
