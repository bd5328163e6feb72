/* Load codec: the protocol that the load generator speaks. MessagePack-RPC is here; bench/load.c adds the protocols of
 * the servers that Headroom is compared with.
 *
 * Thread: the generator's. Memory: each connection has state_bytes of state, owned by the generator. */
#ifndef HR_CLI_LOAD_LOAD_CODEC_H
#define HR_CLI_LOAD_LOAD_CODEC_H

#include "cli/load/load_file.h"
#include "cli/load/loadgen.h"

/* A request in flight. */
struct hr_load_call {
    uint32_t node;
    uint32_t slot; /* unique among its connection's requests in flight */
    uint64_t key;
    uint64_t due_ns; /* its latency counts from here */
};

/* One message from the server. The spans are valid until the next read. */
struct hr_load_answer {
    size_t consumed;
    bool is_answer; /* else a control message */
    bool is_error, allowed;
    uint64_t slot;
    struct hr_span result; /* MessagePack-RPC only */
    struct hr_span error;  /* likewise: nil, or the error's text, as MessagePack */
    struct hr_span reply;  /* an acknowledgement to send back, or empty */
};

enum hr_load_read { HR_LOAD_READ_DONE, HR_LOAD_READ_MORE, HR_LOAD_READ_BROKEN };

struct hr_load_codec {
    void *user;
    size_t state_bytes, request_bytes;
    size_t input_bytes; /* holds the largest answer */
    /* Initializes a new connection's state. Returns what to send first. */
    struct hr_span (*open)(void *user, void *state);
    /* Writes at most request_bytes, and returns how many. 0: the protocol's flow control allows no request now. */
    size_t (*write)(void *user, void *state, const struct hr_load_call *call, char *ret_bytes);
    /* Reads the first message. *answer comes zeroed. */
    enum hr_load_read (*read)(void *state, struct hr_span arrived, struct hr_load_answer *answer);
};

/* Sends copies of `request`, which must outlive the codec. */
struct hr_load_codec hr_load_codec_rpc(struct hr_load_request *request);

/* Sends the requests of `file` in a cycle. */
struct hr_load_codec hr_load_codec_file(struct hr_load_file *file);

#endif
