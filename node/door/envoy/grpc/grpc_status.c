#include "node/door/envoy/grpc/grpc.h"

void hr_grpc_status_set(struct hr_grpc_status *status, enum hr_grpc_code code, struct hr_span message)
{
    uint32_t used = 0;
    for (size_t i = 0; i < message.bytes && used + 3 <= sizeof(status->message); i++) {
        unsigned char byte = (unsigned char)message.at[i];
        if (byte >= ' ' && byte <= '~' && byte != '%') {
            status->message[used++] = (char)byte;
            continue;
        }
        status->message[used++] = '%';
        status->message[used++] = "0123456789ABCDEF"[byte >> 4];
        status->message[used++] = "0123456789ABCDEF"[byte & 0xf];
    }
    while (used > 0 && status->message[used - 1] == ' ') { /* HTTP/2 forbids it at the end of a header */
        used--;
    }
    status->code = code;
    status->message_bytes = used;
}

void hr_grpc_status_of_fault(struct hr_grpc_status *status, const struct hr_fault *fault)
{
    static const enum hr_grpc_code codes[HR_CODE_COUNT] = {
#define X(name, text) [HR_CODE_##name] = HR_GRPC_##name,
        HR_CODE_LIST(X)
#undef X
    };
    hr_grpc_status_set(status, codes[fault->code], hr_fault_text(fault));
}
