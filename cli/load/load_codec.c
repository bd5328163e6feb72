#include "cli/load/load_codec.h"

#include "rpc/api/response.h"
#include "rpc/api/session.h"

#define INPUT_BYTES ((size_t)64 * 1024) /* no answer to a check is larger */

static struct hr_span open_session(void *request, void *session)
{
    const struct hr_session_limits limits = {.frame_bytes_max = INPUT_BYTES, .in_flight_max = 1};
    (void)request;
    hr_session_init(session, &limits);
    return HR_SPAN("");
}

static size_t write_check(void *user, void *session, const struct hr_load_call *call, char *ret_bytes)
{
    const struct hr_load_request *request = user;
    (void)session;
    hr_load_request_write(request, call->slot, call->key, ret_bytes);
    return request->bytes;
}

static size_t write_from_file(void *file, void *session, const struct hr_load_call *call, char *ret_bytes)
{
    (void)session;
    return hr_load_file_write(file, call->slot, ret_bytes);
}

static enum hr_load_read read_decision(void *session, struct hr_span arrived, struct hr_load_answer *answer)
{
    struct hr_session_event event;
    hr_session_next(session, arrived, &event);
    answer->consumed = event.consumed;
    if (event.kind == HR_SESSION_MORE) {
        return HR_LOAD_READ_MORE;
    }
    if (event.kind != HR_SESSION_RESPONSE) {
        return event.kind == HR_SESSION_NOTIFICATION ? HR_LOAD_READ_DONE : HR_LOAD_READ_BROKEN;
    }
    struct hr_unpacker error = {event.error};
    answer->is_answer = true;
    answer->slot = event.msgid;
    answer->result = event.result;
    answer->error = event.error;
    answer->is_error =
        hr_unpack_nil(&error) != HR_OK || hr_unpack_flag(event.result, HR_SPAN("allowed"), &answer->allowed) != HR_OK;
    return HR_LOAD_READ_DONE;
}

struct hr_load_codec hr_load_codec_rpc(struct hr_load_request *request)
{
    return (struct hr_load_codec){
        .user = request,
        .state_bytes = sizeof(struct hr_session),
        .request_bytes = request->bytes,
        .input_bytes = INPUT_BYTES,
        .open = open_session,
        .write = write_check,
        .read = read_decision,
    };
}

struct hr_load_codec hr_load_codec_file(struct hr_load_file *file)
{
    return (struct hr_load_codec){
        .user = file,
        .state_bytes = sizeof(struct hr_session),
        .request_bytes = file->longest,
        .input_bytes = INPUT_BYTES,
        .open = open_session,
        .write = write_from_file,
        .read = read_decision,
    };
}
