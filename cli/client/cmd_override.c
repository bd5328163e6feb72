#include <inttypes.h>
#include <stdio.h>

#include "cli/client/client.h"
#include "cli/commands.h"
#include "limiter/policy/amount_text.h"
#include "node/text/time_text.h"
#include "node/text/value_text.h"
#include "rpc/api/hex.h"
#include "rpc/msgpack/reader.h"

#define P(name) HR_PARAM_BIT(HR_PARAM_##name)

static const struct hr_help help = {
    .before =
        "usage: headroom override set LIMIT AMOUNT ATTRIBUTE... [OPTION...]\n"
        "       headroom override get | delete (LIMIT ATTRIBUTE... | --id ID) [OPTION...]\n"
        "       headroom override list [LIMIT] [OPTION...]\n"
        "       headroom override import FILE [OPTION...]\n"
        "\n"
        "Gives one key of a limit its own amount, in the whole cluster. AMOUNT, such as 600 or 10k,\n"
        "replaces the number of the limit's rate, quota or slots; the period stays.\n" HR_ATTRIBUTES_HELP
        "import sets one override for each line of FILE, or of standard input for -:\n"
        "  {\"limit\": \"per-key\", \"attributes\": {\"api_key\": \"k1\"}, \"amount\": 600, \"note\": \"Acme\"}\n",
    .after = "Exit status: 0 done, 1 there was nothing to delete, 2 wrong usage or no such limit or override,\n"
             "3 the node did not answer.\n",
    .subcommands = "set get delete list import",
};

/* --- printing --- */

static void print_cell(struct hr_span text, int width)
{
    hr_text_print(stdout, text);
    (void)printf("%*s", text.bytes < (size_t)width ? width - (int)text.bytes + 2 : 2, "");
}

/* The columns have fixed widths, so that pages can be printed as they arrive. */
static void print_heading(const struct hr_ask *ask)
{
    if (!ask->json) {
        (void)printf("%-32s  %-20s  %10s  %-8s  %-11s  %s\n", "ID", "LIMIT", "AMOUNT", "ENDS IN", "STATE", "NOTE");
    }
}

static bool print_override(const struct hr_ask *ask, struct hr_span map)
{
    if (ask->json) {
        return hr_value_print_json(stdout, map) == HR_OK && putchar('\n') != EOF;
    }
    struct hr_span id = HR_SPAN("-"), limit = id, state = id, note = id;
    uint64_t amount = 0, ttl_ms = UINT64_MAX;
    const struct hr_map_field fields[] = {
        {"id", .text = &id},
        {"limit", .text = &limit},
        {"amount", .whole = &amount, .is_required = true},
        {"ttl_ms", .whole = &ttl_ms},
        {"state", .text = &state},
        {"note", .text = &note},
        {0},
    };
    if (hr_map_read(map, fields) != HR_OK) {
        return false;
    }
    char ends_in[HR_WAIT_TEXT_BYTES];
    hr_wait_text(ttl_ms <= INT64_MAX ? (int64_t)ttl_ms : HR_NEVER_MS, ends_in);
    print_cell(id, 32);
    print_cell(limit, 20);
    (void)printf("%10" PRIu64 "  %-8s  ", amount, ends_in);
    print_cell(state, 11);
    hr_text_print(stdout, note);
    return putchar('\n') != EOF;
}

/* *ret_next is empty after the last page. */
static bool print_page(const struct hr_ask *ask, struct hr_span page, struct hr_span *ret_next)
{
    struct hr_items overrides = {0};
    *ret_next = HR_SPAN("");
    const struct hr_map_field fields[] = {
        {"overrides", .items = &overrides, .is_required = true}, {"next", .text = ret_next}, {0}};
    bool is_sound = hr_map_read(page, fields) == HR_OK;
    for (struct hr_span map; is_sound && hr_items_next(&overrides, &map);) {
        is_sound = print_override(ask, map);
    }
    return is_sound;
}

/* --- calls --- */

static int list(const struct hr_ask *ask, struct hr_client *client, struct hr_params *params)
{
    struct hr_span page, next;
    params->present |= P(COUNT_MAX);
    params->count_max = HR_VALUES_MAX;
    do {
        int status = hr_ask_call(client, HR_METHOD_OVERRIDES_LIST, params, &page);
        if (status != HR_EXIT_DONE) {
            return status;
        }
        if ((params->present & P(AFTER)) == 0) {
            print_heading(ask);
        }
        if (!print_page(ask, page, &next)) {
            return ferror(stdout) ? HR_EXIT_DONE : hr_ask_garbage(client); /* main reports a failed write */
        }
        params->present |= P(AFTER);
    } while (hr_hex_read(next, &params->after));
    return HR_EXIT_DONE;
}

static int set_or_get(const struct hr_ask *ask, struct hr_client *client, enum hr_method method,
                      const struct hr_params *params)
{
    struct hr_span result;
    int status = hr_ask_call(client, method, params, &result);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    print_heading(ask);
    return print_override(ask, result) ? HR_EXIT_DONE : hr_ask_garbage(client);
}

static int run(const struct hr_ask *ask, enum hr_method method, struct hr_params *params, const char *path)
{
    static const struct hr_ask_flag deletion = {HR_METHOD_OVERRIDES_DELETE, "deleted", "deleted",
                                                "there was no such override"};
    if (method == HR_METHOD_OVERRIDES_DELETE) {
        return hr_ask_flag(ask, params, &deletion);
    }
    struct hr_client client;
    int status = hr_ask_open(ask, &client);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    if (method == HR_METHOD_OVERRIDES_SET_MANY) {
        status = hr_override_import(ask, &client, path);
    } else {
        status =
            method == HR_METHOD_OVERRIDES_LIST ? list(ask, &client, params) : set_or_get(ask, &client, method, params);
    }
    hr_client_close(&client);
    return status;
}

/* --- the command line --- */

static const struct verb {
    const char *name, *takes;
    enum hr_method method;
    uint32_t operands_min, operands_max; /* after the verb */
} verbs[] = {
    {"set", "a LIMIT, an AMOUNT and the attributes of the key", HR_METHOD_OVERRIDES_SET, 2, UINT32_MAX},
    {"get", "a LIMIT and the attributes of the key, or --id", HR_METHOD_OVERRIDES_GET, 1, UINT32_MAX},
    {"delete", "a LIMIT and the attributes of the key, or --id", HR_METHOD_OVERRIDES_DELETE, 1, UINT32_MAX},
    {"list", "at most one LIMIT", HR_METHOD_OVERRIDES_LIST, 0, 1},
    {"import", "one FILE", HR_METHOD_OVERRIDES_SET_MANY, 1, 1},
};

/* Reads LIMIT [AMOUNT] ATTRIBUTE... */
static int read_operands(const struct verb *verb, struct hr_operands operands, struct hr_params *params)
{
    if (operands.count == 0 || verb->method == HR_METHOD_OVERRIDES_SET_MANY) {
        return HR_EXIT_DONE;
    }
    params->present |= P(LIMIT);
    params->limit_name = hr_span_of(operands.at[0]);
    if (!hr_limit_name_is_valid(params->limit_name)) {
        return hr_cmd_usage("override %s takes %s; \"%s\" is no limit's name", verb->name, verb->takes, operands.at[0]);
    }
    uint32_t used = verb->method == HR_METHOD_OVERRIDES_SET ? 2 : 1;
    if (used == 2 && hr_amount_parse_or_zero(hr_span_of(operands.at[1]), &params->amount) != HR_OK) {
        return hr_cmd_usage(
            "AMOUNT follows LIMIT, and is a whole number such as 600 or 10k without a period, not \"%s\"",
            operands.at[1]);
    }
    params->present |= used == 2 ? P(AMOUNT) : 0;
    return operands.count == used
               ? HR_EXIT_DONE
               : hr_ask_attributes((struct hr_operands){operands.at + used, operands.count - used}, params);
}

int hr_cmd_override(int argc, char **argv)
{
    struct hr_ask ask;
    struct hr_params params = {0};
    const char *note = NULL, *id = NULL;
    const struct hr_option options[] = {
        {"ttl", "TIME", "set: end the override after this time, such as 7d", .period = &params.ttl_ns,
         .must = "be a time with a unit, such as 90s or 7d, from 1ms to 366d"},
        {"note", "TEXT", "set: what list shows in place of the key, which is stored only as a hash; at most 64 bytes",
         .text = &note},
        {"id", "ID", "get, delete: an override's ID from list", .text = &id},
        {0},
    };
    struct hr_operands operands = hr_ask_parse(argc, argv, &help, options, &ask);
    const struct verb *verb = verbs, *end = verbs + sizeof(verbs) / sizeof(verbs[0]);
    while (operands.count > 0 && verb < end && strcmp(verb->name, operands.at[0]) != 0) {
        verb++;
    }
    if (operands.count == 0 || verb == end) {
        return hr_cmd_usage("override takes set, get, delete, list or import");
    }
    operands = (struct hr_operands){operands.at + 1, operands.count - 1};
    params.present = (params.ttl_ns > 0 ? P(TTL) : 0) | (note != NULL ? P(NOTE) : 0) | (id != NULL ? P(ID) : 0);
    params.note = hr_span_of(note != NULL ? note : "");
    params.id = hr_span_of(id != NULL ? id : "");
    uint64_t foreign = params.present & ~hr_method_info(verb->method)->optional;
    if (foreign != 0) {
        return hr_cmd_usage("override %s takes no --%s", verb->name,
                            hr_param_key((enum hr_param)__builtin_ctzll(foreign)).at);
    }
    if (id != NULL ? operands.count > 0 : operands.count < verb->operands_min || operands.count > verb->operands_max) {
        return hr_cmd_usage("override %s takes %s", verb->name, verb->takes);
    }
    int status = read_operands(verb, operands, &params);
    return status == HR_EXIT_DONE ? run(&ask, verb->method, &params, operands.count > 0 ? operands.at[0] : "") : status;
}
