#include <grpc/health.pb-c.h>

#include "node/door/envoy/grpc/arena_protobuf.h"
#include "node/door/envoy/grpc/grpc.h"

bool hr_health_read(struct hr_span message, bool *ret_is_known)
{
    struct hr_arena arena;
    hr_arena_init(&arena);
    const Grpc__Health__V1__HealthCheckRequest *request =
        hr_arena_unpack(&arena, &grpc__health__v1__health_check_request__descriptor, message);
    bool is_read = request != NULL;
    if (is_read) {
        struct hr_span name = hr_span_of_binary(request->service);
        *ret_is_known = name.bytes == 0 || hr_span_equal(name, HR_SPAN(HR_ENVOY_SERVICE)) ||
                        hr_span_equal(name, HR_SPAN("ratelimit")); /* envoyproxy/ratelimit's name for itself */
    }
    hr_arena_deinit(&arena);
    return is_read;
}

void hr_health_pack(enum hr_health health, struct hr_packer *out)
{
    Grpc__Health__V1__HealthCheckResponse response = GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__INIT;
    response.status = (Grpc__Health__V1__HealthCheckResponse__ServingStatus)health;
    hr_protobuf_pack(&response.base, out);
}
