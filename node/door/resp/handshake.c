#include "node/door/resp/resp.h"

/* Clients choose their handshake by this. */
#define REDIS_VERSION "7.0.0"

#define OK HR_SPAN("+OK\r\n")

static void reply(const struct hr_resp_command *command, struct hr_span bytes)
{
    hr_resp_reply(command->session, command->ticket, bytes);
}

static void reply_empty_map(const struct hr_resp_command *command)
{
    reply(command, command->session->is_resp3 ? HR_SPAN("%0\r\n") : HR_SPAN("*0\r\n"));
}

static void refuse_subcommand(const struct hr_resp_command *command)
{
    struct hr_fault fault;
    hr_fault_set(&fault, HR_CODE_UNIMPLEMENTED, "unknown subcommand or wrong number of arguments for ");
    hr_fault_quote(&fault, command->arguments[0]);
    hr_resp_reply_fault(command->session, command->ticket, &fault);
}

/* False: it has replied. A node without tokens ignores a password that is left in a client's settings. */
static bool log_in(const struct hr_resp_command *command, struct hr_span token)
{
    if (hr_channel_login(command->session->channel, token) == HR_LOGIN_REJECTED) {
        reply(command, HR_SPAN("-WRONGPASS the password is none of this node's tokens\r\n"));
        return false;
    }
    return true;
}

/* False: it has replied. */
static bool set_name(const struct hr_resp_command *command, struct hr_span name)
{
    if (name.bytes > HR_RESP_NAME_BYTES_MAX) {
        hr_resp_refuse(command, "a client's name may have at most 256 bytes");
        return false;
    }
    memcpy(command->session->name, name.at, name.bytes);
    command->session->name_bytes = (uint32_t)name.bytes;
    return true;
}

/* JavaScript clients cannot hold more than 53 bits. */
static int64_t id_of(const struct hr_resp_session *session)
{
    return (int64_t)(session->channel->id & HR_MSGID_MAX);
}

void hr_resp_auth(const struct hr_resp_command *command)
{
    if (log_in(command, command->arguments[command->count - 1])) { /* a user's name is ignored */
        reply(command, OK);
    }
}

void hr_resp_client(const struct hr_resp_command *command)
{
    struct hr_resp_session *session = command->session;
    struct hr_span verb = command->arguments[0];
    if (hr_resp_is(verb, "SETINFO") && command->count == 3) {
        reply(command, OK);
    } else if (hr_resp_is(verb, "SETNAME") && command->count == 2) {
        if (set_name(command, command->arguments[1])) {
            reply(command, OK);
        }
    } else if (hr_resp_is(verb, "GETNAME") && session->name_bytes == 0) {
        reply(command, session->is_resp3 ? HR_SPAN("_\r\n") : HR_SPAN("$-1\r\n"));
    } else if (hr_resp_is(verb, "GETNAME")) {
        hr_resp_reply_bulk(session, command->ticket, (struct hr_span){session->name, session->name_bytes});
    } else if (hr_resp_is(verb, "ID")) {
        hr_resp_reply_integer(session, command->ticket, id_of(session));
    } else {
        refuse_subcommand(command);
    }
}

/* Clients use the table of commands for hints and for Redis Cluster, and do without it. */
void hr_resp_command(const struct hr_resp_command *command)
{
    if (command->count > 0 && hr_resp_is(command->arguments[0], "COUNT")) {
        hr_resp_reply_integer(command->session, command->ticket, 0);
    } else if (command->count > 0 && hr_resp_is(command->arguments[0], "DOCS")) {
        reply_empty_map(command);
    } else {
        reply(command, HR_SPAN("*0\r\n"));
    }
}

/* None of Redis' settings exists here. */
void hr_resp_config(const struct hr_resp_command *command)
{
    if (hr_resp_is(command->arguments[0], "GET") && command->count > 1) {
        reply_empty_map(command);
    } else {
        refuse_subcommand(command);
    }
}

/* False: it has replied. */
static bool take_hello_options(const struct hr_resp_command *command)
{
    const struct hr_span *arguments = command->arguments;
    bool is_taken = true;
    for (uint32_t i = 1; i < command->count && is_taken;) {
        if (hr_resp_is(arguments[i], "AUTH") && i + 2 < command->count) {
            is_taken = log_in(command, arguments[i + 2]);
            i += 3;
        } else if (hr_resp_is(arguments[i], "SETNAME") && i + 1 < command->count) {
            is_taken = set_name(command, arguments[i + 1]);
            i += 2;
        } else {
            hr_resp_refuse(command, "syntax error: HELLO 2|3 [AUTH user token] [SETNAME name]");
            is_taken = false;
        }
    }
    return is_taken;
}

static void put_pair(struct hr_packer *out, const char *name, const char *value)
{
    hr_resp_put_bulk(out, hr_span_of(name));
    hr_resp_put_bulk(out, hr_span_of(value));
}

void hr_resp_hello(const struct hr_resp_command *command)
{
    enum { PAIRS = 7, VALUES = 2 * PAIRS };
    struct hr_resp_session *session = command->session;
    int64_t version = session->is_resp3 ? 3 : 2;
    if (command->count > 0 && (!hr_resp_integer(command->arguments[0], &version) || version < 2 || version > 3)) {
        reply(command, HR_SPAN("-NOPROTO the protocol's version must be 2 or 3\r\n"));
        return;
    }
    if (!take_hello_options(command)) {
        return;
    }
    session->is_resp3 = version == 3;
    char bytes[HR_RESP_REPLY_BYTES_MAX];
    struct hr_packer out = {.at = bytes, .room = sizeof(bytes)};
    hr_resp_put_head(&out, session->is_resp3 ? HR_RESP_MAP : HR_RESP_ARRAY, session->is_resp3 ? PAIRS : VALUES);
    put_pair(&out, "server", "headroom");
    put_pair(&out, "version", REDIS_VERSION);
    hr_resp_put_bulk(&out, HR_SPAN("proto"));
    hr_resp_put_head(&out, HR_RESP_INTEGER, version);
    hr_resp_put_bulk(&out, HR_SPAN("id"));
    hr_resp_put_head(&out, HR_RESP_INTEGER, id_of(session));
    put_pair(&out, "mode", "standalone");
    put_pair(&out, "role", "master");
    hr_resp_put_bulk(&out, HR_SPAN("modules"));
    hr_resp_put_head(&out, HR_RESP_ARRAY, 0);
    reply(command, hr_packer_bytes(&out));
}

void hr_resp_info(const struct hr_resp_command *command)
{
    hr_resp_reply_bulk(command->session, command->ticket,
                       HR_SPAN("# Server\r\nredis_version:" REDIS_VERSION "\r\nserver_name:headroom\r\n"
                               "redis_mode:standalone\r\n\r\n# Persistence\r\nloading:0\r\n\r\n"
                               "# Replication\r\nrole:master\r\n"));
}

void hr_resp_ping(const struct hr_resp_command *command)
{
    if (command->count == 0) {
        reply(command, HR_SPAN("+PONG\r\n"));
    } else {
        hr_resp_reply_bulk(command->session, command->ticket, command->arguments[0]);
    }
}

void hr_resp_quit(const struct hr_resp_command *command)
{
    command->session->is_ending = true;
    reply(command, OK);
}

void hr_resp_select(const struct hr_resp_command *command)
{
    int64_t database = 0;
    if (!hr_resp_integer(command->arguments[0], &database) || database < 0 || database > INT32_MAX) {
        hr_resp_refuse(command, "a database's index must be an integer from 0 to 2147483647");
        return;
    }
    command->session->database = (uint32_t)database;
    reply(command, OK);
}
