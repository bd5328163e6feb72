#include "node/door/resp/codec.h"

#include "node/door/resp/resp.h"

#define ANY HR_RESP_ARGUMENTS_MAX
#define TICKETS_MAX 2 /* of one command (check.c) */
#define BUSY "-ERR max number of clients reached\r\n"

static const struct command {
    const char *name;
    uint32_t min, max; /* arguments behind the name */
    void (*run)(const struct hr_resp_command *command);
} commands[] = {
    {"CL.THROTTLE", HR_THROTTLE_ARGUMENTS_MIN, HR_THROTTLE_ARGUMENTS_MAX, hr_resp_throttle},
    {"EVALSHA", 2, ANY, hr_resp_evalsha},
    {"EVAL", 2, ANY, hr_resp_eval},
    {"HR.CHECK", 3, ANY, hr_resp_check},
    {"HR.RELEASE", 1, ANY, hr_resp_release},
    {"DEL", 1, ANY, hr_resp_del},
    {"PING", 0, 1, hr_resp_ping},
    {"AUTH", 1, 2, hr_resp_auth},
    {"CLIENT", 1, ANY, hr_resp_client},
    {"COMMAND", 0, ANY, hr_resp_command},
    {"CONFIG", 1, ANY, hr_resp_config},
    {"ECHO", 1, 1, hr_resp_ping},
    {"HELLO", 0, ANY, hr_resp_hello},
    {"INFO", 0, ANY, hr_resp_info},
    {"QUIT", 0, ANY, hr_resp_quit},
    {"SCRIPT", 2, ANY, hr_resp_script},
    {"SELECT", 1, 1, hr_resp_select},
};

static const struct command *find_command(struct hr_span name)
{
    for (size_t i = 0; i < sizeof(commands) / sizeof(commands[0]); i++) {
        if (hr_resp_is(name, commands[i].name)) {
            return &commands[i];
        }
    }
    return NULL;
}

static void run(struct hr_resp_session *session, const struct hr_resp_request *request)
{
    const struct command *known = find_command(request->arguments[0]);
    const struct hr_resp_command command = {session, hr_answer_queue_take(&session->queue), request->count - 1,
                                            request->arguments + 1};
    if (known != NULL && command.count >= known->min && command.count <= known->max) {
        known->run(&command);
        return;
    }
    struct hr_fault fault;
    hr_fault_set(&fault, HR_CODE_INVALID_ARGUMENT,
                 known == NULL ? "unknown command " : "wrong number of arguments for ");
    hr_fault_quote(&fault, request->arguments[0]);
    hr_resp_reply_fault(session, command.ticket, &fault);
}

/* Earlier commands still get their replies. */
static void break_off(struct hr_resp_session *session, const char *why)
{
    struct hr_fault fault;
    hr_fault_set(&fault, HR_CODE_INVALID_ARGUMENT, "Protocol error: ");
    hr_fault_add(&fault, why);
    hr_resp_reply_fault(session, hr_answer_queue_take(&session->queue), &fault);
    session->is_ending = session->channel->is_broken = true;
}

/* Any web page can make a browser send a request to this port, and the lines of its body would be commands. */
static bool is_http(const struct hr_resp_request *request)
{
    return request->count > 0 &&
           (hr_resp_is(request->arguments[0], "POST") || hr_resp_is(request->arguments[0], "HOST:"));
}

static void end_if_due(struct hr_resp_session *session)
{
    if (session->is_ending && hr_answer_queue_is_empty(&session->queue)) {
        hr_channel_end(session->channel);
    }
}

static bool can_begin(const struct hr_resp_session *session)
{
    return !session->is_ending && session->queue.next - session->queue.due <= HR_ANSWER_QUEUE_MAX - TICKETS_MAX &&
           hr_channel_has_room(session->channel);
}

static bool open_session(void *state, struct hr_channel *channel)
{
    ((struct hr_resp_session *)state)->channel = channel;
    return true;
}

static size_t read_commands(void *state, struct hr_span arrived)
{
    struct hr_resp_session *session = state;
    struct hr_resp_request request;
    size_t used = 0;
    while (used < arrived.bytes && can_begin(session)) {
        enum hr_resp_status status = hr_resp_read((struct hr_span){arrived.at + used, arrived.bytes - used}, &request);
        if (status == HR_RESP_PARTIAL) {
            break;
        }
        used += request.bytes;
        if (status == HR_RESP_BROKEN) {
            break_off(session, request.error);
        } else if (is_http(&request)) {
            break_off(session, "this port speaks the Redis protocol, not HTTP");
        } else if (request.count > 0) {
            session->channel->requests++;
            run(session, &request);
        }
    }
    end_if_due(session);
    return session->is_ending ? arrived.bytes : used;
}

static void take_decision(struct hr_resp_session *session, uint32_t ticket, const struct hr_call_answer *answer)
{
    bool is_check = hr_resp_pending(session, ticket)->wait == HR_RESP_CHECK;
    struct hr_response_decision decision;
    struct hr_fault unreadable;
    const struct hr_fault *fault = answer->fault;
    struct hr_unpacker result = {answer->result};
    if (fault == NULL && hr_unpack_decision(&result, &decision) != HR_OK) {
        hr_fault_set(&unreadable, HR_CODE_INTERNAL, "the answer is not a decision");
        fault = &unreadable;
    }
    if (fault != NULL) {
        (is_check ? hr_resp_check_fault : hr_resp_throttle_fault)(session, ticket, fault);
    } else {
        (is_check ? hr_resp_check_answer : hr_resp_throttle_answer)(session, ticket, &decision);
    }
}

static void put_answer(void *state, const struct hr_call_answer *answer)
{
    struct hr_resp_session *session = state;
    uint32_t ticket = (uint32_t)answer->tag;
    if (hr_resp_pending(session, ticket)->wait == HR_RESP_REMOVE) {
        hr_resp_remove_answer(session, ticket, answer);
    } else {
        take_decision(session, ticket, answer);
    }
    end_if_due(session);
}

static void wake(void *state)
{
    hr_resp_check_wake(state);
    end_if_due(state);
}

/* The protocol cannot tell a client to go elsewhere: it reconnects when the layer ends the connection. */
static void drain(void *state)
{
    ((struct hr_resp_session *)state)->is_draining = true;
    wake(state);
}

static void refuse(void *state, enum hr_door_refusal why)
{
    struct hr_resp_session *session = state;
    if (hr_answer_queue_is_empty(&session->queue)) {
        hr_channel_write(session->channel, why == HR_REFUSAL_SLOW
                                               ? HR_SPAN("-ERR the command took too long to arrive\r\n")
                                               : HR_SPAN("-ERR no room for the command: see rpc.partial_max\r\n"));
    }
}

static void close_session(void *state)
{
    hr_answer_queue_deinit(&((struct hr_resp_session *)state)->queue);
}

const struct hr_codec hr_resp_codec = {
    .state_bytes = sizeof(struct hr_resp_session),
    .busy = {BUSY, sizeof(BUSY) - 1},
    .open = open_session,
    .read = read_commands,
    .put_answer = put_answer,
    .timer = wake,
    .drain = drain,
    .refuse = refuse,
    .close = close_session,
};
