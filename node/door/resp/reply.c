#include "node/door/resp/resp.h"

static void put(struct hr_packer *out, struct hr_span bytes)
{
    hr_pack_raw(out, bytes.at, bytes.bytes);
}

void hr_resp_put_digits(struct hr_packer *out, int64_t number)
{
    char digits[20];
    size_t count = 0;
    uint64_t rest = number < 0 ? 0 - (uint64_t)number : (uint64_t)number;
    do {
        digits[count++] = (char)('0' + rest % 10);
        rest /= 10;
    } while (rest > 0);
    if (number < 0) {
        hr_pack_byte(out, '-');
    }
    while (count > 0) {
        hr_pack_byte(out, (uint8_t)digits[--count]);
    }
}

void hr_resp_put_head(struct hr_packer *out, enum hr_resp_type type, int64_t number)
{
    hr_pack_byte(out, (uint8_t)type);
    hr_resp_put_digits(out, number);
    put(out, HR_SPAN("\r\n"));
}

void hr_resp_put_bulk(struct hr_packer *out, struct hr_span bytes)
{
    hr_resp_put_head(out, HR_RESP_BULK, (int64_t)bytes.bytes);
    put(out, bytes);
    put(out, HR_SPAN("\r\n"));
}

void hr_resp_put_fault(struct hr_packer *out, const struct hr_fault *fault)
{
    if (fault->code == HR_CODE_UNAUTHENTICATED) {
        put(out, HR_SPAN("-NOAUTH "));
    } else if (fault->code == HR_CODE_PERMISSION_DENIED) {
        put(out, HR_SPAN("-NOPERM "));
    } else {
        put(out, HR_SPAN("-ERR "));
    }
    put(out, hr_fault_text(fault)); /* printable ASCII, so it cannot end the line */
    put(out, HR_SPAN("\r\n"));
}
