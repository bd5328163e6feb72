#include "node/text/json_stream.h"

#include <float.h>
#include <math.h>

static void write_bytes(void *stream, struct hr_span bytes)
{
    if (bytes.bytes > 0) {
        (void)fwrite(bytes.at, 1, bytes.bytes, stream);
    }
}

struct hr_json hr_json_stream(FILE *out)
{
    return (struct hr_json){.write = write_bytes, .stream = out};
}

void hr_json_real(struct hr_json *json, const char *key, double number, int decimals)
{
    char digits[DBL_MAX_10_EXP + DBL_DECIMAL_DIG + sizeof("-0.")];
    hr_assert(decimals >= 0 && decimals <= DBL_DECIMAL_DIG);
    (void)snprintf(digits, sizeof(digits), "%.*f", decimals, number);
    hr_json_raw(json, key, isfinite(number) ? hr_span_of(digits) : HR_SPAN("null"));
}
