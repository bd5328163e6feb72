#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/client/client.h"
#include "cli/commands.h"
#include "node/config/doc/doc_yaml.h"
#include "node/config/limits/limits_yaml.h"
#include "node/text/value_text.h"
#include "rpc/api/response.h"
#include "rpc/msgpack/frame.h"
#include "rpc/msgpack/reader.h"

/* A file with more limits is put in batches, each of which costs a node about as much as one put. */
#define SINGLE_PUTS_MAX 16
#define BATCH_BYTES_MAX (HR_FRAME_BYTES_MAX / 2)

static const struct hr_help help = {
    .before = "usage: headroom limits [list | get NAME | diff FILE | put FILE | delete NAME | revert NAME]\n"
              "                       [OPTION...]\n"
              "\n"
              "list and get print a node's limits in the format of a limits file.\n"
              "diff says what would change if the node reloaded FILE as its limits file, and whose counts\n"
              "would restart. It changes nothing.\n"
              "put applies FILE, which holds one limit or a limits file, to the whole cluster. It replaces\n"
              "limits of the same name. delete removes a limit from the whole cluster. Both survive restarts,\n"
              "and overrule the limits file until revert hands the name back to it. A file's attributes,\n"
              "lists, signals and rules are not put.\n",
    .after = "Exit status: 0 done, 1 diff found counts that would restart or end, 2 wrong usage, an invalid\n"
             "or refused limit, or no limit of that name, 3 the node did not answer.\n",
    .subcommands = "list get diff put delete revert",
};

/* Printing */

/* One limit, or an array of them, as a limits file that could be put again. */
static enum hr_err print_file(struct hr_span result)
{
    struct hr_items limits;
    if (hr_items_begin(result, &limits) != HR_OK) {
        (void)puts("limits:");
        return hr_value_print_item(stdout, result);
    }
    (void)puts(limits.left > 0 ? "limits:" : "limits: []");
    enum hr_err err = HR_OK;
    for (struct hr_span limit; err == HR_OK && hr_items_next(&limits, &limit);) {
        err = hr_value_print_item(stdout, limit);
    }
    return err;
}

static int print_result(const struct hr_ask *ask, const struct hr_client *client, struct hr_span result)
{
    enum hr_err err = HR_OK;
    if (ask->json) {
        err = hr_value_print_json(stdout, result);
        (void)fputc('\n', stdout);
    } else {
        err = print_file(result);
    }
    return err == HR_OK ? HR_EXIT_DONE : hr_ask_garbage(client);
}

static int list_limits(const struct hr_ask *ask)
{
    struct hr_client client;
    struct hr_span result;
    int status = hr_ask_once(ask, &client, HR_METHOD_LIMITS_LIST, NULL, &result);
    if (status == HR_EXIT_DONE) {
        status = print_result(ask, &client, result);
        hr_client_close(&client);
    }
    return status;
}

static int ask_by_name(const struct hr_ask *ask, enum hr_method method, const char *name)
{
    struct hr_client client;
    struct hr_span result;
    bool is_in_force = false;
    const struct hr_params params = {.present = HR_PARAM_BIT(HR_PARAM_NAME), .name = hr_span_of(name)};
    if (!hr_limit_name_is_valid(params.name)) {
        return hr_cmd_usage("a limit's name must be 1 to 64 of A-Z, a-z, 0-9, _ . -, not \"%s\"", name);
    }
    int status = hr_ask_once(ask, &client, method, &params, &result);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    if (method == HR_METHOD_LIMITS_GET || ask->json) {
        status = print_result(ask, &client, result);
    } else if (method == HR_METHOD_LIMITS_DELETE) {
        (void)printf("deleted %s\n", name);
    } else if (hr_unpack_flag(result, HR_SPAN("in_force"), &is_in_force) == HR_OK) {
        (void)printf("reverted %s: %s\n", name,
                     is_in_force ? "the file's limit is in force" : "the file has no such limit, so it is removed");
    } else {
        status = hr_ask_garbage(&client);
    }
    hr_client_close(&client);
    return status;
}

/* Putting: what was written becomes MessagePack as it stands, and the node judges it. */

static bool is_number(struct hr_span key, struct hr_span text)
{
    bool may_be = hr_span_equal(key, HR_SPAN("burst")) || hr_span_equal(key, HR_SPAN("slots"));
    for (size_t i = 0; i < text.bytes; i++) {
        may_be &= text.at[i] >= '0' && text.at[i] <= '9';
    }
    return may_be && text.bytes > 0 && text.bytes < 16; /* so it is below 2^53 */
}

static uint64_t number_of(struct hr_span digits)
{
    uint64_t number = 0;
    for (size_t i = 0; i < digits.bytes; i++) {
        number = number * 10 + (uint64_t)(digits.at[i] - '0');
    }
    return number;
}

static void pack_scalar(struct hr_packer *packer, const struct hr_doc *doc, hr_doc_node node, struct hr_span key)
{
    struct hr_span text = hr_doc_text(doc, node);
    if (hr_doc_is_null(doc, node)) {
        hr_pack_nil(packer);
    } else if (is_number(key, text)) {
        hr_pack_whole(packer, number_of(text));
    } else {
        hr_pack_text(packer, text);
    }
}

/* Goes no deeper than HR_DOC_DEPTH_MAX. key: what the value belongs to. */
static void pack_doc(struct hr_packer *packer, const struct hr_doc *doc,
                     hr_doc_node node, /* NOLINT(misc-no-recursion) */
                     struct hr_span key)
{
    switch (hr_doc_kind(doc, node)) {
    case HR_DOC_SCALAR:
        pack_scalar(packer, doc, node, key);
        return;
    case HR_DOC_LIST:
        hr_pack_array(packer, hr_doc_count(doc, node));
        for (hr_doc_node item = hr_doc_first(doc, node); item != 0; item = hr_doc_next(doc, item)) {
            pack_doc(packer, doc, item, HR_SPAN(""));
        }
        return;
    case HR_DOC_MAP:
        hr_pack_map(packer, hr_doc_count(doc, node));
        for (hr_doc_node name = hr_doc_first(doc, node); name != 0; name = hr_doc_next(doc, name)) {
            hr_pack_text(packer, hr_doc_text(doc, name));
            pack_doc(packer, doc, hr_doc_value(doc, name), hr_doc_text(doc, name));
        }
        return;
    }
}

/* Consecutive limits of a file. */
struct batch {
    hr_doc_node first, next; /* `next` follows the last; 0: none does */
    uint32_t count;
    size_t bytes;
};

static struct batch take_batch(const struct hr_doc *doc, hr_doc_node first, uint32_t count_max)
{
    struct batch batch = {.first = first, .next = first};
    while (batch.next != 0 && batch.count < count_max) {
        struct hr_packer measure = {0};
        pack_doc(&measure, doc, batch.next, HR_SPAN(""));
        if (batch.count > 0 && batch.bytes + measure.wanted > BATCH_BYTES_MAX) {
            break;
        }
        batch = (struct batch){first, hr_doc_next(doc, batch.next), batch.count + 1, batch.bytes + measure.wanted};
    }
    return batch;
}

static enum hr_client_end send_batch(struct hr_client *client, const struct hr_doc *doc, struct batch batch,
                                     struct hr_span *ret_result)
{
    struct hr_packer packer = {.at = malloc(batch.bytes), .room = batch.bytes};
    if (packer.at == NULL) {
        client->status = HEADROOM_NO_MEMORY;
        (void)hr_problem_set(&client->problem, "", "no memory");
        return HR_CLIENT_UNREACHABLE;
    }
    for (hr_doc_node limit = batch.first; limit != batch.next; limit = hr_doc_next(doc, limit)) {
        pack_doc(&packer, doc, limit, HR_SPAN(""));
    }
    const struct hr_params one = {.limit = hr_packer_bytes(&packer)};
    const struct hr_params many = {.present = HR_PARAM_BIT(HR_PARAM_ITEMS),
                                   .items = {.packed = one.limit, .count = batch.count}};
    enum hr_client_end end = batch.count == 1 ? hr_client_call(client, HR_METHOD_LIMITS_PUT, &one, ret_result)
                                              : hr_client_call(client, HR_METHOD_LIMITS_PUT_MANY, &many, ret_result);
    free(packer.at);
    return end;
}

static int print_puts(const struct hr_ask *ask, const struct hr_client *client, const struct hr_doc *doc,
                      struct batch batch, struct hr_span result)
{
    struct hr_unpacker in = {result};
    uint32_t count = 1;
    int status = batch.count == 1 || hr_unpack_array(&in, &count) == HR_OK ? HR_EXIT_DONE : hr_ask_garbage(client);
    for (hr_doc_node limit = batch.first; limit != batch.next && status == HR_EXIT_DONE;
         limit = hr_doc_next(doc, limit)) {
        if (ask->json) {
            status = hr_unpack_skip(&in, &result) == HR_OK ? print_result(ask, client, result) : hr_ask_garbage(client);
        } else {
            (void)fputs("put ", stdout);
            hr_text_print(stdout, hr_doc_text(doc, hr_doc_find(doc, limit, HR_SPAN("name"))));
            (void)fputc('\n', stdout);
        }
    }
    return status;
}

/* In the file's order; the first limit that the node refuses ends it. */
static int put_all(const struct hr_ask *ask, const struct hr_doc *doc, hr_doc_node limits)
{
    struct hr_client client;
    int status = hr_ask_open(ask, &client);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    uint32_t count_max = limits != 0 && hr_doc_count(doc, limits) > SINGLE_PUTS_MAX ? HR_VALUES_MAX : 1;
    for (hr_doc_node next = limits == 0 ? hr_doc_root(doc) : hr_doc_first(doc, limits);
         next != 0 && status == HR_EXIT_DONE;) {
        struct hr_span result;
        const struct batch batch = take_batch(doc, next, count_max);
        enum hr_client_end end = send_batch(&client, doc, batch, &result);
        if (batch.count > 1 && end == HR_CLIENT_REFUSED) {
            count_max = 1; /* the node is too old for batches, or takes the limits before the one at fault */
            continue;
        }
        status = end == HR_CLIENT_ANSWERED ? print_puts(ask, &client, doc, batch, result) : hr_ask_fail(&client, end);
        next = batch.next;
    }
    hr_client_close(&client);
    return status;
}

static void note_ignored_sections(const struct hr_policy *policy)
{
    const struct {
        const char *name;
        uint32_t count;
    } sections[] = {{"attributes", policy->attribute_count},
                    {"lists", policy->list_count},
                    {"signals", policy->signal_count},
                    {"rules", policy->rule_count}};
    const char *before = "warning: put applies only limits, and ignores the file's ";
    for (size_t i = 0; i < sizeof(sections) / sizeof(sections[0]); i++) {
        if (sections[i].count > 0) {
            (void)fprintf(stderr, "%s%s", before, sections[i].name);
            before = ", ";
        }
    }
    (void)fputs(". To change those, give the nodes the file, and run: headroom reload --all\n", stderr);
}

/* A limits file is judged whole here first, so that a mistake at its end does not leave half of it in force. */
static int put_doc(const struct hr_ask *ask, const char *path, const struct hr_doc *doc)
{
    struct hr_problem problem;
    hr_doc_node limits = hr_doc_find(doc, hr_doc_root(doc), HR_SPAN("limits"));
    if (limits != 0) {
        struct hr_limits_file *file = hr_limits_file_load(path, &problem);
        if (file == NULL) {
            return hr_cmd_fail(&problem);
        }
        if (file->policy != NULL) {
            note_ignored_sections(file->policy);
        }
        hr_limits_file_free(file);
    } else if (hr_doc_find(doc, hr_doc_root(doc), HR_SPAN("name")) == 0) {
        (void)hr_doc_fault(doc, hr_doc_root(doc), &problem, "expected a named limit or a limits file");
        return hr_cmd_fail(&problem);
    }
    return put_all(ask, doc, limits);
}

static int put_file(const struct hr_ask *ask, const char *path)
{
    struct hr_problem problem;
    struct hr_doc *doc = hr_doc_load(path, &problem);
    if (doc == NULL) {
        return hr_cmd_fail(&problem);
    }
    int status = put_doc(ask, path, doc);
    hr_doc_free(doc);
    return status;
}

int hr_cmd_limits(int argc, char **argv)
{
    struct hr_ask ask;
    const struct hr_operands operands = hr_ask_parse(argc, argv, &help, NULL, &ask);
    const char *what = operands.count > 0 ? operands.at[0] : "list";
    if (strcmp(what, "list") == 0) {
        return operands.count <= 1 ? list_limits(&ask) : hr_cmd_usage("limits list takes no argument");
    }
    bool is_get = strcmp(what, "get") == 0, is_put = strcmp(what, "put") == 0, is_diff = strcmp(what, "diff") == 0;
    bool is_revert = strcmp(what, "revert") == 0;
    if (!is_get && !is_put && !is_diff && !is_revert && strcmp(what, "delete") != 0) {
        return hr_cmd_usage("expected list, get, diff, put, delete or revert, not %s", what);
    }
    if (operands.count != 2) {
        return hr_cmd_usage("limits %s takes one %s", what, is_put || is_diff ? "FILE" : "NAME");
    }
    if (is_put || is_diff) {
        return (is_put ? put_file : hr_limits_diff_run)(&ask, operands.at[1]);
    }
    enum hr_method change = is_revert ? HR_METHOD_LIMITS_REVERT : HR_METHOD_LIMITS_DELETE;
    return ask_by_name(&ask, is_get ? HR_METHOD_LIMITS_GET : change, operands.at[1]);
}
