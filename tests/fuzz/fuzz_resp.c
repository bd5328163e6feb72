/* The Redis protocol: a command is the same whatever follows it, and none of its beginnings is anything but partial. */
#include <stdint.h>
#include <stdlib.h>

#include "node/door/resp/resp.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_command(struct hr_span input, const struct hr_resp_request *request)
{
    static struct hr_resp_request again;
    int64_t integer = 0;
    if (request->bytes == 0 || request->bytes > input.bytes ||
        hr_resp_read((struct hr_span){input.at, request->bytes}, &again) != HR_RESP_WHOLE ||
        again.count != request->count) {
        abort();
    }
    for (uint32_t i = 0; i < request->count; i++) {
        struct hr_span argument = request->arguments[i];
        if (argument.at < input.at || argument.at + argument.bytes > input.at + request->bytes) {
            abort();
        }
        (void)hr_resp_integer(argument, &integer);
    }
    for (size_t bytes = 0; bytes < request->bytes; bytes += 1 + bytes / 64) {
        if (hr_resp_read((struct hr_span){input.at, bytes}, &again) != HR_RESP_PARTIAL) {
            abort();
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct hr_resp_request request;
    struct hr_span input = {(const char *)data, size};
    while (hr_resp_read(input, &request) == HR_RESP_WHOLE) {
        check_command(input, &request);
        input = (struct hr_span){input.at + request.bytes, input.bytes - request.bytes};
    }
    return 0;
}
