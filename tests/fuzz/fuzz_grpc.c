/* Feeds arbitrary bytes to the gRPC codec. The first byte chooses how: an even one sends the rest as HTTP/2 frames
 * behind the preface, an odd one as the body of a call of some method, which reaches the protobuf readers at once. */
#include "node/door/envoy/grpc/grpc_call.h"
#include "node/door/envoy/grpc/grpc_nghttp2.h"
#include "tests/fuzz/envoy_channel.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static struct hr_span piece_of(struct hr_span input, size_t bytes_max)
{
    return (struct hr_span){input.at, input.bytes < bytes_max ? input.bytes : bytes_max};
}

static void feed_frames(struct fake_channel *fake, struct hr_span input, unsigned options)
{
    const struct hr_span preface = HR_SPAN("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0");
    const struct hr_codec *codec = &hr_grpc_codec;
    size_t piece_bytes = (size_t)1 << (options & 15), drain_at = (options & 16) != 0 ? input.bytes / 2 : 0;
    void *state = calloc(1, codec->state_bytes);
    require(state != NULL && codec->open(state, &fake->channel) && codec->read(state, preface) == preface.bytes);
    while (input.bytes > 0 && !fake->is_ended) {
        size_t used = codec->read(state, piece_of(input, piece_bytes));
        require(used <= input.bytes && (used > 0 || fake->call_count > 0));
        input = (struct hr_span){input.at + used, input.bytes - used};
        while (!fake->is_ended && fake->call_count > 0 && (used == 0 || (options & 32) != 0)) {
            const struct hr_call_answer answer = fake_answer(fake);
            codec->put_answer(state, &answer);
        }
        if (!fake->is_ended && fake->channel.wake_at != 0) {
            fake->channel.wake_at = 0;
            codec->timer(state);
        }
        if (!fake->is_ended && input.bytes < drain_at) {
            drain_at = 0;
            codec->drain(state);
        }
        if (!fake->is_ended) {
            codec->flush(state);
        }
    }
    codec->close(state);
    free(state);
}

static void feed_body(struct fake_channel *fake, struct hr_span input, unsigned options)
{
    static const char *const paths[] = {"/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit",
                                        "/grpc.health.v1.Health/Check", "/grpc.health.v1.Health/Watch",
                                        "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"};
    const char prefix[] = {0, 0, 0, (char)(uint8_t)(input.bytes >> 8), (char)(uint8_t)input.bytes};
    struct hr_grpc_peer peer = {.channel = &fake->channel};
    struct hr_grpc_call call;
    hr_grpc_call_init(&call, &peer, 0);
    hr_grpc_call_header(&call, HR_SPAN(":method"), HR_SPAN("POST"));
    hr_grpc_call_header(&call, HR_SPAN(":path"), hr_span_of(paths[options % 4]));
    hr_grpc_call_header(&call, HR_SPAN("content-type"), HR_SPAN("application/grpc"));
    hr_grpc_call_end_headers(&call);
    hr_grpc_call_body(&call, (struct hr_span){prefix, sizeof(prefix)});
    hr_grpc_call_body(&call, input);
    hr_grpc_call_end_body(&call);
    while (fake->call_count > 0) {
        const struct hr_call_answer answer = fake_answer(fake);
        hr_grpc_call_answer(&call, &answer);
    }
    require(call.is_finished || hr_grpc_call_is_watching(&call));
    hr_grpc_call_deinit(&call);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static struct fake_channel fake;
    if (bytes == 0) {
        return 0;
    }
    fake_init(&fake);
    const struct hr_span input = {(const char *)data + 1, bytes - 1};
    (data[0] % 2 == 0 ? feed_frames : feed_body)(&fake, input, data[0] / 2U);
    require(fake.reserved_bytes == 0);
    return 0;
}
