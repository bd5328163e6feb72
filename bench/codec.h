/* Codec: a protocol as a load client speaks it: one request, encoded beforehand, of which each one sent is a copy with
 * its own number and keys; and answers, which are found in what arrives, told apart by number, and not looked at
 * further than to see that they are no errors, unless codec_outcome is asked.
 *
 *   fixed:N  answers of N bytes each, in the order of the requests (bench/echo_uv.c)
 *   rpc      MessagePack-RPC; the request's msgid must be written as 0xce and four bytes
 *   resp     Redis' protocol; answers in the order of the requests
 *   http     HTTP/1.1; answers in the order of the requests, each with a Content-Length or no body
 *   grpc     HTTP/2, each request a stream of its own; the request is all its frames, with any stream's number.
 *            Headers are stepped over: an answer is a stream that ended, and an error one that brought no data
 *
 * Thread: one. Memory: the structs; the request is the caller's. */
#ifndef BENCH_CODEC_H
#define BENCH_CODEC_H

#include <stddef.h>
#include <stdint.h>

#include "base/span.h"
#include "rpc/api/session.h"

#define CODEC_FLIGHT_MAX 4096U /* requests of one connection, from the oldest to the newest that is not answered */
#define CODEC_PLACES_MAX 16    /* where a request's number stands */

enum codec_kind { CODEC_FIXED, CODEC_RPC, CODEC_RESP, CODEC_HTTP, CODEC_GRPC };

struct codec {
    enum codec_kind kind;
    size_t answer_bytes;   /* CODEC_FIXED */
    uint32_t window_bytes; /* CODEC_GRPC: of a request, what counts against the peer's window */
    uint32_t place_count;
    size_t places[CODEC_PLACES_MAX]; /* of numbers, in the request */
};

/* One connection. */
struct codec_stream {
    const struct codec *codec;
    struct hr_session session; /* CODEC_RPC */
    char result[256];          /* CODEC_RPC: the last one that fits */
    size_t result_bytes;
    uint32_t next;       /* the number of the next answer, where they come in order */
    int64_t window;      /* CODEC_GRPC: what the peer will take */
    uint64_t unreturned; /* CODEC_GRPC: what we have taken and not said so */
    bool has_data[CODEC_FLIGHT_MAX];
};

struct codec_answer {
    bool is_answer; /* else something that is none, such as a setting */
    bool is_error;
    uint32_t number;         /* as the request's; from 0 on, one by one */
    size_t reply_bytes;      /* to be sent back, or 0 */
    unsigned char reply[32]; /* an acknowledgement */
};

enum codec_took { CODEC_TOOK, CODEC_MORE, CODEC_BROKEN };

/* name: as above. False: no such codec, or the request is not one of it. */
bool codec_init(struct codec *codec, const char *name, struct hr_span request);

/* What a connection begins with. */
struct hr_span codec_hello(const struct codec *codec);

void codec_stream_init(struct codec_stream *wire, const struct codec *codec);

/* Writes the number into the copy of the request. False: the numbers or gRPC's flow-control window are used up. */
bool codec_number(struct codec_stream *wire, char *request, uint32_t number);

/* The next answer of what has arrived; *ret_consumed are its bytes. CODEC_MORE: it is not whole yet. */
enum codec_took codec_take(struct codec_stream *wire, struct hr_span arrived, size_t *ret_consumed,
                           struct codec_answer *ret_answer);

enum codec_outcome {
    CODEC_ADMITTED,
    CODEC_DENIED,
    CODEC_ADMITTED_DEGRADED,
    CODEC_DENIED_DEGRADED,
    CODEC_REFUSED, /* not decided, and callers deny the request */
    CODEC_FAILED,  /* not decided, and callers may let it pass */
    CODEC_OUTCOME_COUNT
};

/* What the bytes of one answer to a check say. In RESP, a script's first result is 1 if it admits. In HTTP, a decision
 * has a RateLimit header, and does not say whether it is degraded. In gRPC, the bytes are all frames of
 * Gubernator's answer for one limit. CODEC_FIXED always gives CODEC_FAILED. */
enum codec_outcome codec_outcome(const struct codec *codec, struct hr_span answer);

#endif
