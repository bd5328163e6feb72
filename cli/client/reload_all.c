#include "cli/client/reload_all.h"

#include <pthread.h>
#include <string.h>

#include "base/minmax.h"
#include "cli/client/member_table.h"
#include "node/text/json_stream.h"
#include "node/text/value_text.h"
#include "rpc/msgpack/pairs.h"
#include "rpc/msgpack/reader.h"

enum outcome { RELOADED, REFUSED, SILENT };

static const char *const outcome_names[] = {[RELOADED] = "reloaded", [REFUSED] = "refused", [SILENT] = "silent"};

/* The reload of one member. Its thread has it alone until that is joined. */
struct reload {
    struct hr_span name, region;
    char address[HR_ADDRESS_TEXT_BYTES];
    struct headroom_options options;
    pthread_t thread;
    bool has_thread;
    struct hr_client client; /* its problem is the reason if there is no result */
    enum outcome outcome;
    struct hr_span result, errors; /* borrowed from the client; empty: there is none */
    uint64_t limits, overruled;
};

/* --- asking --- */

static void take_result(struct reload *reload, struct hr_span result)
{
    bool is_reloaded = false;
    char node[HR_MEMBER_NAME_BYTES_MAX + 1] = "";
    const struct hr_map_field fields[] = {
        {"node", HR_COPY_TO(node), .is_required = true},
        {"reloaded", .flag = &is_reloaded, .is_required = true},
        {"errors", .value = &reload->errors, .is_required = true},
        {"limits", .whole = &reload->limits},
        {"overruled", .whole = &reload->overruled},
        {0},
    };
    if (hr_map_read(result, fields) != HR_OK) {
        hr_problem_what(&reload->client.problem, "cannot decode the answer from %s", reload->address);
    } else if (!hr_span_equal(hr_span_of(node), reload->name)) {
        hr_problem_what(&reload->client.problem, "%s answered at its address, %s", node, reload->address);
    } else {
        reload->result = result;
        reload->outcome = is_reloaded ? RELOADED : REFUSED;
    }
}

static void *reload_member(void *argument)
{
    static const struct hr_params none;
    struct reload *reload = argument;
    struct hr_span result;
    reload->outcome = SILENT;
    if (hr_client_open_with(&reload->client, reload->options) &&
        hr_client_call(&reload->client, HR_METHOD_RELOAD, &none, &result) == HR_CLIENT_ANSWERED) {
        take_result(reload, result);
    } else if (reload->client.status <= HEADROOM_UNIMPLEMENTED) { /* such as a token that this node does not know */
        reload->outcome = REFUSED;
    }
    return NULL;
}

/* Nodes that have different limits give degraded answers, so no reload waits for another. */
static void reload_together(struct reload *reloads, uint32_t count)
{
    for (struct reload *reload = reloads; reload < reloads + count; reload++) {
        reload->has_thread = pthread_create(&reload->thread, NULL, reload_member, reload) == 0;
    }
    for (struct reload *reload = reloads; reload < reloads + count; reload++) {
        if (reload->has_thread) {
            (void)pthread_join(reload->thread, NULL);
        } else {
            (void)reload_member(reload);
        }
    }
}

/* --- printing --- */

static void print_refusals(struct hr_span errors)
{
    struct hr_pairs sections;
    struct hr_pair section;
    const char *separator = "";
    enum hr_err err = hr_pairs_begin(&sections, errors);
    while (err == HR_OK && hr_pairs_next(&sections, &section) == HR_OK) {
        struct hr_span error;
        if (hr_unpack_text(&(struct hr_unpacker){section.value}, &error) == HR_OK) {
            (void)fputs(separator, stdout);
            hr_text_print(stdout, section.key);
            (void)fputs(": ", stdout);
            hr_text_print(stdout, error);
            separator = "; ";
        }
    }
}

static void print_rows(const struct reload *reloads, uint32_t count)
{
    size_t width = 0;
    for (uint32_t i = 0; i < count; i++) {
        width = hr_max(width, reloads[i].name.bytes);
    }
    for (const struct reload *reload = reloads; reload < reloads + count; reload++) {
        hr_text_print(stdout, reload->name);
        (void)printf("%*s  %-8s  ", (int)(width - reload->name.bytes), "", outcome_names[reload->outcome]);
        if (reload->outcome == RELOADED) {
            (void)printf("limits: %llu in force, %llu overruled", (unsigned long long)reload->limits,
                         (unsigned long long)reload->overruled);
        } else if (reload->result.bytes > 0) {
            print_refusals(reload->errors);
        } else {
            hr_text_print(stdout, hr_span_of(reload->client.problem.what));
        }
        (void)putchar('\n');
    }
}

static void print_json(const struct reload *reloads, uint32_t count, bool is_reloaded)
{
    struct hr_json json = hr_json_stream(stdout);
    hr_json_begin_object(&json);
    hr_json_bool(&json, "reloaded", is_reloaded);
    hr_json_begin_array_at(&json, "nodes");
    for (const struct reload *reload = reloads; reload < reloads + count; reload++) {
        hr_json_begin_object(&json);
        hr_json_text(&json, "node", reload->name);
        hr_json_text(&json, "region", reload->region);
        hr_json_string(&json, "outcome", outcome_names[reload->outcome]);
        if (reload->result.bytes > 0) {
            (void)hr_json_value(&json, "result", reload->result); /* the client has checked it */
        } else {
            hr_json_string(&json, "error", reload->client.problem.what);
        }
        hr_json_end_object(&json);
    }
    hr_json_end_array(&json);
    hr_json_end_object(&json);
    hr_json_end_line(&json);
}

/* --- the whole --- */

static int exit_status(const struct reload *reloads, uint32_t count)
{
    int status = HR_EXIT_DONE;
    for (uint32_t i = 0; i < count; i++) {
        if (reloads[i].outcome == REFUSED) {
            return HR_EXIT_INVALID;
        }
        if (reloads[i].outcome == SILENT) {
            status = HR_EXIT_UNREACHABLE;
        }
    }
    return status;
}

/* `asked` is the address of the node that gave the table. A lone node may advertise none that others can reach. */
static int reload_members(const struct hr_ask *ask, const struct hr_member_table *table, const char *region,
                          const char *asked)
{
    static struct reload reloads[HR_MEMBERS_MAX];
    struct headroom_options options = {.timeout_ms = ask->timeout_ms};
    char token[HR_CREDENTIALS_TOKEN_BYTES];
    int status = hr_credentials_options(&ask->credentials, token, &options);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    uint32_t count = 0;
    for (const struct hr_member_row *row = table->rows; row < table->rows + table->count; row++) {
        if (region != NULL && !hr_span_equal(row->texts[HR_COLUMN_REGION], hr_span_of(region))) {
            continue;
        }
        const struct hr_span address = table->count == 1 ? hr_span_of(asked) : row->texts[HR_COLUMN_RPC];
        struct reload *reload = &reloads[count++];
        *reload = (struct reload){
            .name = row->texts[HR_COLUMN_NAME], .region = row->texts[HR_COLUMN_REGION], .options = options};
        (void)snprintf(reload->address, sizeof(reload->address), "%.*s", (int)address.bytes, address.at);
        reload->options.nodes = reload->address;
    }
    if (count == 0 && region != NULL) {
        return hr_cmd_usage("no member is in the region \"%s\"; headroom members lists them", region);
    }

    reload_together(reloads, count);
    status = exit_status(reloads, count);
    if (ask->json) {
        print_json(reloads, count, status == HR_EXIT_DONE);
    } else {
        print_rows(reloads, count);
    }
    for (uint32_t i = 0; i < count; i++) {
        hr_client_close(&reloads[i].client);
    }
    return status;
}

int hr_reload_all(const struct hr_ask *ask, const char *region)
{
    static struct hr_member_table table;
    struct hr_client client;
    struct hr_span result;
    int status = hr_ask_once(ask, &client, HR_METHOD_MEMBERS, NULL, &result);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    if (hr_member_table_read(result, &table)) {
        hr_member_table_hide_departed(&table); /* they read their files when they start */
        status = reload_members(ask, &table, region, client.where);
    } else {
        status = hr_ask_garbage(&client);
    }
    hr_client_close(&client);
    return status;
}
