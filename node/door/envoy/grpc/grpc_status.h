/* gRPC status: how a call ends.
 * Thread: any. Pure. */
#ifndef HR_NODE_DOOR_ENVOY_GRPC_GRPC_STATUS_H
#define HR_NODE_DOOR_ENVOY_GRPC_GRPC_STATUS_H

#include "rpc/api/fault.h"

enum hr_grpc_code {
    HR_GRPC_OK = 0,
    HR_GRPC_UNKNOWN = 2,
    HR_GRPC_INVALID_ARGUMENT = 3,
    HR_GRPC_DEADLINE_EXCEEDED = 4,
    HR_GRPC_NOT_FOUND = 5,
    HR_GRPC_PERMISSION_DENIED = 7,
    HR_GRPC_RESOURCE_EXHAUSTED = 8,
    HR_GRPC_UNIMPLEMENTED = 12,
    HR_GRPC_INTERNAL = 13,
    HR_GRPC_UNAVAILABLE = 14,
    HR_GRPC_UNAUTHENTICATED = 16,
};

struct hr_grpc_status {
    enum hr_grpc_code code;
    uint32_t message_bytes;
    char message[HR_FAULT_BYTES_MAX]; /* as grpc-message has it: percent-encoded */
};

/* What does not fit is cut off. */
void hr_grpc_status_set(struct hr_grpc_status *status, enum hr_grpc_code code, struct hr_span message);
void hr_grpc_status_of_fault(struct hr_grpc_status *status, const struct hr_fault *fault);

#endif
