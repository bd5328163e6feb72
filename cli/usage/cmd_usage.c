#include <stdlib.h>
#include <string.h>

#include "cli/client/client.h"
#include "cli/commands.h"
#include "cli/usage/key_file.h"
#include "cli/usage/usage_text.h"
#include "node/text/attribute_text.h"
#include "rpc/msgpack/pairs.h"
#include "rpc/msgpack/reader.h"

#define BATCH_KEYS 64

static const struct hr_help help = {
    .before = "usage: headroom usage ATTRIBUTE... [OPTION...]\n"
              "       headroom usage --keys FILE [ATTRIBUTE...] [OPTION...]\n"
              "\n"
              "Prints what a key has used of its limits, and with keep_previous, in the last period.\n"
              "Nothing is charged. With --keys, each ATTRIBUTE holds for the rows that lack it.\n" HR_ATTRIBUTES_HELP,
    .after = "Exit status: 0 all figures are exact or accepted, 1 some are missing or not accepted,\n"
             "2 wrong usage or invalid input, 3 the node did not answer.\n",
};

struct run {
    struct hr_client client;
    struct hr_params given; /* on the command line */
    struct hr_usage_style style;
    const char *path, *attribute;
    struct hr_key_file file;
    uint64_t keys, inexact;
    bool is_unreachable;
};

/* --- the key file --- */

static bool has_name(const struct hr_span *names, uint32_t count, struct hr_span name)
{
    while (count > 0 && !hr_span_equal(names[count - 1], name)) {
        count--;
    }
    return count > 0;
}

/* Adds the attributes in the keys of the selected limits that have this field. */
static void add_keys(const struct hr_params *given, struct hr_span field, struct hr_key_schema *schema)
{
    struct hr_items limits;
    if (hr_items_begin(schema->definitions, &limits) != HR_OK) {
        return;
    }
    for (struct hr_span limit, name = {0}; hr_items_next(&limits, &limit);) {
        struct hr_items key = {0};
        const struct hr_map_field fields[] = {
            {"name", .text = &name, .is_required = true}, {"key", .items = &key}, {0}};
        bool is_selected = hr_map_read(limit, fields) == HR_OK && hr_pairs_find(limit, field).bytes > 0 &&
                           (given->limit_count == 0 || has_name(given->limits, given->limit_count, name));
        while (is_selected && schema->key_count < HR_ATTRIBUTES_MAX && hr_unpack_text(&key.in, &name) == HR_OK) {
            if (hr_attribute_name_is_valid(name) && !has_name(schema->keys, schema->key_count, name)) {
                schema->keys[schema->key_count++] = name;
            }
        }
    }
}

/* A key without a header is for --attribute, or else for the only attribute of the quotas, or of all limits. */
static struct hr_key_schema schema_of(const struct run *run, struct hr_span limits)
{
    struct hr_key_schema schema = {.definitions = limits, .of_plain_key = HR_SPAN("")};
    if (run->attribute != NULL) {
        schema.of_plain_key = schema.keys[schema.key_count++] = hr_span_of(run->attribute);
    }
    const struct hr_span fields[] = {HR_SPAN("quota"), HR_SPAN("name")};
    for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++) {
        add_keys(&run->given, fields[i], &schema);
        if (schema.key_count == 1) {
            schema.of_plain_key = schema.keys[0];
        }
    }
    return schema;
}

/* The file may be a pipe. The kernel backs only the pages of the buffer that are written to. */
static int read_keys(struct run *run, const struct hr_key_schema *schema)
{
    FILE *in = strcmp(run->path, "-") == 0 ? stdin : fopen(run->path, "rbe");
    if (in == NULL) {
        return hr_cmd_fail_errno("cannot open the file", run->path);
    }
    struct hr_problem problem;
    char *text = malloc(HR_KEY_FILE_BYTES_MAX + 1);
    size_t bytes = text != NULL ? fread(text, 1, HR_KEY_FILE_BYTES_MAX + 1, in) : 0;
    int status = text == NULL || ferror(in) ? hr_cmd_fail_errno("cannot read the file", run->path) : HR_EXIT_DONE;
    hr_problem_what(&problem, "the file is too long: at most %u bytes are read", HR_KEY_FILE_BYTES_MAX);
    if (text != NULL && status == HR_EXIT_DONE &&
        (bytes > HR_KEY_FILE_BYTES_MAX ||
         !hr_key_file_parse((struct hr_span){text, bytes}, schema, &run->file, &problem))) {
        hr_problem_where(&problem, "%s", run->path);
        status = hr_cmd_fail(&problem);
    }
    free(text);
    (void)fclose(in);
    return status;
}

/* --- asking --- */

struct batch {
    struct hr_key_row rows[BATCH_KEYS];
    struct hr_params params[BATCH_KEYS];
    struct hr_pipelined requests[BATCH_KEYS];
    char long_values[BATCH_KEYS][HR_ATTRIBUTES_MAX][HR_ATTRIBUTE_VALUE_BYTES_MAX];
};

static struct hr_usage_label label_of(const struct hr_key_file *file, const struct hr_key_row *row)
{
    struct hr_usage_label label = {.count = 0};
    for (uint32_t i = 0; i < file->column_count; i++) {
        if (file->columns[i].is_key) {
            label.at[label.count++] = (struct hr_attribute){hr_span_of(file->columns[i].name), row->values[i]};
        }
    }
    return label;
}

static void fill_params(const struct run *run, struct hr_key_row *row, char (*rooms)[HR_ATTRIBUTE_VALUE_BYTES_MAX],
                        struct hr_params *params)
{
    *params = run->given;
    params->present |= HR_PARAM_BIT(HR_PARAM_ATTRIBUTES);
    for (uint32_t i = 0; i < run->file.column_count; i++) {
        const struct hr_span name = hr_span_of(run->file.columns[i].name);
        const struct hr_attribute attribute = {name, hr_attribute_shorten(name, row->values[i], rooms[i])};
        uint32_t at = 0;
        while (at < params->attribute_count && !hr_span_equal(params->attributes[at].name, attribute.name)) {
            at++;
        }
        if (attribute.value.bytes > 0 && at == HR_ATTRIBUTES_MAX) {
            row->fault = "the row has more than " HR_LITERAL(HR_ATTRIBUTES_MAX) " attributes";
        } else if (attribute.value.bytes > 0) {
            params->attributes[at] = attribute;
            params->attribute_count += at == params->attribute_count;
        }
    }
}

/* Once no node answers, the remaining keys are listed as failed without another wait for each. */
static void finish_key(struct run *run, const struct hr_key_row *row, const struct hr_pipelined *request)
{
    struct hr_span result =
        request->result != NULL ? (struct hr_span){request->result, request->result_bytes} : HR_SPAN("");
    const char *error = row->fault;
    if (error == NULL && request->result == NULL) {
        enum hr_client_end end = run->is_unreachable
                                     ? HR_CLIENT_UNREACHABLE
                                     : hr_client_call(&run->client, HR_METHOD_USAGE, request->params, &result);
        run->is_unreachable = end == HR_CLIENT_UNREACHABLE;
        error = end == HR_CLIENT_ANSWERED ? NULL : run->client.problem.what;
    }
    const struct hr_usage_label label = label_of(&run->file, row);
    if (run->keys++ == 0) {
        hr_usage_print_header(&run->style, &label);
    }
    run->inexact += !hr_usage_print(&run->style, &label, error == NULL ? result : HR_SPAN(""), error);
}

static void ask_for_keys(struct run *run)
{
    static struct batch batch;
    for (uint32_t count = BATCH_KEYS; count == BATCH_KEYS && !ferror(stdout);) {
        for (count = 0; count < BATCH_KEYS && hr_key_file_next(&run->file, &batch.rows[count]); count++) {
            fill_params(run, &batch.rows[count], batch.long_values[count], &batch.params[count]);
            batch.requests[count] =
                (struct hr_pipelined){.params = batch.rows[count].fault == NULL ? &batch.params[count] : NULL};
        }
        hr_client_pipeline(&run->client, HR_METHOD_USAGE, batch.requests, run->is_unreachable ? 0 : count);
        for (uint32_t i = 0; i < count; i++) {
            finish_key(run, &batch.rows[i], &batch.requests[i]);
            free(batch.requests[i].result);
        }
    }
}

static int run_many(struct run *run)
{
    struct hr_span limits;
    int status = hr_ask_call(&run->client, HR_METHOD_LIMITS_LIST, NULL, &limits);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    const struct hr_key_schema schema = schema_of(run, limits);
    status = schema.key_count > 0 ? read_keys(run, &schema)
                                  : hr_cmd_usage("the node has no limit %swith a key",
                                                 run->given.limit_count > 0 ? "of these names " : "");
    if (status != HR_EXIT_DONE) {
        return status;
    }
    ask_for_keys(run);
    hr_key_file_free(&run->file);
    if (run->keys > 0 && run->inexact == 0) {
        return HR_EXIT_DONE;
    }
    struct hr_problem problem;
    (void)hr_problem_set(&problem, run->path, "the file has no keys");
    if (run->keys > 0) {
        hr_problem_what(&problem, "%llu of %llu keys have no exact %sfigure; their rows say why",
                        (unsigned long long)run->inexact, (unsigned long long)run->keys,
                        run->style.accepted == HR_ACCURACY_BRIEF ? "or brief " : "");
    }
    status = hr_cmd_fail(&problem);
    return run->keys == 0 ? status : run->is_unreachable ? HR_EXIT_UNREACHABLE : HR_EXIT_FAILED;
}

static int run_one(struct run *run)
{
    struct hr_span result;
    struct hr_usage_label label = {.count = run->style.format == HR_USAGE_TEXT ? 0 : run->given.attribute_count};
    int status = hr_ask_call(&run->client, HR_METHOD_USAGE, &run->given, &result);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    memcpy(label.at, run->given.attributes, sizeof(label.at));
    hr_usage_print_header(&run->style, &label);
    return hr_usage_print(&run->style, &label, result, NULL) ? HR_EXIT_DONE : HR_EXIT_FAILED;
}

static bool parse_accepted(const char *text, void *to)
{
    struct hr_usage_style *style = to;
    style->shows_accuracy = true;
    style->accepted = strcmp(text, "brief") == 0 ? HR_ACCURACY_BRIEF : HR_ACCURACY_EXACT;
    return strcmp(text, hr_accuracy_name(style->accepted)) == 0;
}

int hr_cmd_show_usage(int argc, char **argv)
{
    struct run run = {.style.accepted = HR_ACCURACY_EXACT};
    struct hr_ask ask;
    bool is_csv = false;
    const struct hr_option options[] = {
        hr_request_limits_option("these limits, whatever their conditions, with commas between them", &run.given),
        {"keys", "FILE", "one key a line, or CSV whose header names attributes; - is standard input", .text = &run.path,
         .min = 1},
        {"attribute", "NAME", "the attribute of a file without a header (default: the one in the quotas' keys)",
         .text = &run.attribute},
        {"previous", NULL, "print and judge only the last period", .flag = &run.style.is_previous},
        {"accept", "CLASS", "the worst accuracy that exits with 0: exact (default) or brief", .to = &run.style,
         .parse = parse_accepted, .must = "be exact or brief"},
        {"csv", NULL, "print CSV, with a row for each key and limit", .flag = &is_csv},
        {0},
    };
    const struct hr_operands operands = hr_ask_parse(argc, argv, &help, options, &ask);
    if (is_csv && ask.json) {
        return hr_cmd_usage("give either --csv or --json");
    }
    if (run.attribute != NULL && (run.path == NULL || !hr_attribute_name_is_valid(hr_span_of(run.attribute)))) {
        return hr_cmd_usage("--attribute needs --keys, and must be 1 to 64 of A-Z, a-z, 0-9, _ . -");
    }
    run.style.shows_accuracy |= run.style.is_previous;
    run.style.format = is_csv ? HR_USAGE_CSV : ask.json ? HR_USAGE_JSON : HR_USAGE_TEXT;
    int status = run.path != NULL && operands.count == 0 ? HR_EXIT_DONE : hr_ask_attributes(operands, &run.given);
    if (status == HR_EXIT_DONE) {
        status = hr_ask_open(&ask, &run.client);
    }
    if (status == HR_EXIT_DONE) {
        status = run.path != NULL ? run_many(&run) : run_one(&run);
        hr_client_close(&run.client);
    }
    return status;
}
