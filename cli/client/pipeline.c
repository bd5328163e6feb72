#include <stdlib.h>
#include <string.h>

#include "cli/client/client.h"
#include "clients/c/client.h"
#include "clients/c/clock.h"
#include "rpc/api/message.h"

/* Request i has the msgid first + i. Returns how many were packed. */
static uint32_t pack_all(enum hr_method method, const struct hr_pipelined *requests, uint32_t count, uint64_t first,
                         struct hr_packer *out)
{
    uint32_t packed = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (requests[i].params != NULL) {
            hr_pack_request_head(out, first + i, hr_method_name(method));
            hr_params_encode(requests[i].params, out);
            packed++;
        }
    }
    return packed;
}

static void keep_result(struct hr_pipelined *request, const struct hr_message *answer)
{
    struct hr_fault fault;
    if (request->result == NULL && !hr_unpack_error(answer->error, &fault) &&
        (request->result = malloc(answer->result.bytes)) != NULL) {
        memcpy(request->result, answer->result.at, answer->result.bytes);
        request->result_bytes = answer->result.bytes;
    }
}

void hr_client_pipeline(struct hr_client *client, enum hr_method method, struct hr_pipelined *requests, uint32_t count)
{
    struct headroom *library = client->library;
    const uint64_t first = (uint64_t)library->msgid + 1;
    struct hr_packer measure = {0};
    uint32_t awaited = pack_all(method, requests, count, first, &measure);
    if (awaited == 0 || headroom_connect(library) != HEADROOM_OK) {
        return;
    }
    struct hr_packer out = {.at = malloc(measure.wanted), .room = measure.wanted};
    if (out.at == NULL) {
        return;
    }
    (void)pack_all(method, requests, count, first, &out);
    library->msgid += count;
    const int64_t deadline_ms = hrc_now_ms() + library->timeout_ms;
    struct headroom_bytes bytes = {out.at, out.wanted};
    struct hr_message answer;
    bool is_sent = hrc_connection_send(&library->connection, bytes, deadline_ms, &library->error);
    while (is_sent && awaited > 0 &&
           hrc_connection_receive(&library->connection, deadline_ms, &bytes, &library->error) &&
           hr_message_decode((struct hr_span){bytes.data, bytes.size}, &answer) == HR_OK) {
        if (answer.kind == HR_MESSAGE_RESPONSE && answer.msgid - first < count) {
            keep_result(&requests[answer.msgid - first], &answer);
            awaited--;
        }
    }
    if (awaited > 0) {
        hrc_connection_abort(&library->connection);
    }
    free(out.at);
}
