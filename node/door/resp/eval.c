#include "node/door/resp/resp.h"

#define INTEGER_BYTES_MAX 20

/* The arguments of CL.THROTTLE. */
struct call {
    uint32_t count;
    struct hr_span arguments[HR_THROTTLE_ARGUMENTS_MAX];
    char digits[HR_THROTTLE_ARGUMENTS_MAX][INTEGER_BYTES_MAX];
};

/* KEYS or ARGV. */
struct list {
    const struct hr_span *at;
    uint32_t count;
};

/* False: it has replied. The cache is shared, so even loading a script takes a token. */
static bool is_permitted(const struct hr_resp_command *command)
{
    struct hr_fault fault;
    if (!hr_channel_permits(command->session->channel, HR_ROLE_CHECK, &fault)) {
        hr_resp_reply_fault(command->session, command->ticket, &fault);
        return false;
    }
    return true;
}

/* False: it has replied. */
static bool read_script(const struct hr_resp_command *command, struct hr_span text, struct hr_script *ret_script)
{
    if (!hr_script_read(text, ret_script)) {
        hr_resp_refuse(command, "no Lua runs here: a script may only pass its arguments on, as in "
                                "return redis.call('CL.THROTTLE', KEYS[1], ARGV[1], ARGV[2], ARGV[3])");
        return false;
    }
    return true;
}

/* Returns what is wrong, or NULL. */
static const char *bind(const struct hr_script *script, struct list keys, struct list argv, struct call *call)
{
    call->count = script->count + (script->unpacks_argv ? argv.count : 0);
    if (call->count < HR_THROTTLE_ARGUMENTS_MIN || call->count > HR_THROTTLE_ARGUMENTS_MAX) {
        return "the script gives CL.THROTTLE a wrong number of arguments";
    }
    for (uint32_t i = 0; i < call->count; i++) {
        struct hr_script_value value =
            i < script->count ? script->values[i] : (struct hr_script_value){HR_SCRIPT_ARGV, i - script->count + 1};
        struct list list = value.source == HR_SCRIPT_KEYS ? keys : argv;
        if (value.source == HR_SCRIPT_INTEGER) {
            struct hr_packer digits = {.at = call->digits[i], .room = INTEGER_BYTES_MAX};
            hr_resp_put_digits(&digits, value.number);
            call->arguments[i] = hr_packer_bytes(&digits);
        } else if (value.number <= list.count) {
            call->arguments[i] = list.at[value.number - 1];
        } else {
            return "the script uses more KEYS or ARGV than the command has";
        }
    }
    return NULL;
}

/* The command's arguments are the script, the number of keys, the keys, and ARGV. */
static void run(const struct hr_resp_command *command, const struct hr_script *script)
{
    int64_t key_count = 0;
    if (!hr_resp_integer(command->arguments[1], &key_count) || key_count < 0 || key_count > command->count - 2) {
        hr_resp_refuse(command, "the number of keys must be from 0 to the number of arguments after it");
        return;
    }
    const struct list keys = {command->arguments + 2, (uint32_t)key_count};
    const struct list argv = {keys.at + keys.count, command->count - 2 - keys.count};
    struct call call;
    const char *error = bind(script, keys, argv, &call);
    if (error != NULL) {
        hr_resp_refuse(command, error);
    } else {
        hr_resp_throttle(&(struct hr_resp_command){command->session, command->ticket, call.count, call.arguments});
    }
}

void hr_resp_eval(const struct hr_resp_command *command)
{
    struct hr_script script;
    if (is_permitted(command) && read_script(command, command->arguments[0], &script)) {
        const struct hr_script_name name = hr_script_name_of(command->arguments[0]);
        hr_script_cache_put(&name, &script, false);
        run(command, &script);
    }
}

void hr_resp_evalsha(const struct hr_resp_command *command)
{
    struct hr_script script;
    if (!is_permitted(command)) {
        return;
    }
    if (hr_script_cache_find(command->arguments[0], &script)) {
        run(command, &script);
    } else { /* some clients compare the whole text */
        hr_resp_reply(command->session, command->ticket, HR_SPAN("-NOSCRIPT No matching script. Please use EVAL.\r\n"));
    }
}

static void load(const struct hr_resp_command *command)
{
    struct hr_script script;
    if (read_script(command, command->arguments[1], &script)) {
        const struct hr_script_name name = hr_script_name_of(command->arguments[1]);
        hr_script_cache_put(&name, &script, true);
        hr_resp_reply_bulk(command->session, command->ticket, (struct hr_span){name.hex, sizeof(name.hex)});
    }
}

static void tell_which_exist(const struct hr_resp_command *command)
{
    char bytes[HR_RESP_REPLY_BYTES_MAX + HR_RESP_ARGUMENTS_MAX * sizeof(":0\r\n")];
    struct hr_packer out = {.at = bytes, .room = sizeof(bytes)};
    struct hr_script script;
    hr_resp_put_head(&out, HR_RESP_ARRAY, command->count - 1);
    for (uint32_t i = 1; i < command->count; i++) {
        hr_resp_put_head(&out, HR_RESP_INTEGER, hr_script_cache_find(command->arguments[i], &script));
    }
    hr_resp_reply(command->session, command->ticket, hr_packer_bytes(&out));
}

void hr_resp_script(const struct hr_resp_command *command)
{
    if (!is_permitted(command)) {
        return;
    }
    if (hr_resp_is(command->arguments[0], "LOAD") && command->count == 2) {
        load(command);
    } else if (hr_resp_is(command->arguments[0], "EXISTS")) {
        tell_which_exist(command);
    } else {
        hr_resp_refuse(command, "only SCRIPT LOAD script and SCRIPT EXISTS sha1 ... are offered");
    }
}
