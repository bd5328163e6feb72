#include <stdio.h>

#include "cli/client/client.h"
#include "node/config/limits/limits_yaml.h"
#include "node/text/value_text.h"
#include "rpc/msgpack/pairs.h"
#include "rpc/msgpack/reader.h"

/* The answer to limits.diff, and one of its changes. A span holds a packed value, and is empty for nil. */
struct diff {
    struct hr_span node, refused;
    struct hr_items changes, sections, overruled;
};

struct change {
    struct hr_span name, restart, counters, from, to;
};

static bool next_change(struct hr_items *changes, struct change *ret_change)
{
    struct hr_span map;
    if (!hr_items_next(changes, &map)) {
        return false;
    }
    *ret_change = (struct change){0};
    const struct hr_map_field fields[] = {
        {"name", .value = &ret_change->name},
        {"restart", .value = &ret_change->restart},
        {"counters", .value = &ret_change->counters},
        {"from", .value = &ret_change->from},
        {"to", .value = &ret_change->to},
        {0},
    };
    hr_map_read_optional(map, fields);
    return true;
}

/* Prints a text as it is, and any other value as YAML. */
static void print(const char *before, struct hr_span value, const char *after)
{
    struct hr_span text;
    (void)fputs(before, stdout);
    if (hr_unpack_text(&(struct hr_unpacker){value}, &text) == HR_OK) {
        hr_text_print(stdout, text);
    } else if (value.bytes == 0 || hr_value_print_flow(stdout, value) != HR_OK) {
        (void)fputs("(not set)", stdout);
    }
    (void)fputs(after, stdout);
}

/* Prints the fields that differ: first those of the old limit, then those that only the new one has. */
static void print_fields(struct hr_span from, struct hr_span to)
{
    for (int is_new = 0; is_new < 2; is_new++) {
        struct hr_pairs pairs;
        struct hr_pair field;
        enum hr_err err = hr_pairs_begin(&pairs, is_new ? to : from);
        while (err == HR_OK && hr_pairs_next(&pairs, &field) == HR_OK) {
            const struct hr_span old = hr_pairs_find(from, field.key), value = hr_pairs_find(to, field.key);
            if (is_new ? old.bytes == 0 : !hr_span_equal(old, value)) {
                (void)fputs("    ", stdout);
                hr_text_print(stdout, field.key);
                print(": ", old, " -> ");
                print("", value, "\n");
            }
        }
    }
}

static void print_change(const struct change *change)
{
    const struct hr_span from = change->from, to = change->to;
    print(from.bytes == 0 ? "+ " : to.bytes == 0 ? "- " : "~ ", change->name, ": ");
    if (from.bytes == 0) {
        print("added as ", to, "\n");
        return;
    }
    if (to.bytes == 0) {
        (void)fputs("removed", stdout);
    } else if (change->restart.bytes > 0) {
        print("counts restart because of its ", change->restart, "");
    } else {
        (void)fputs("counts carry over", stdout);
    }
    print(" (counters on this node: ", change->counters, ")\n");
    if (to.bytes > 0) {
        print_fields(from, to);
    }
}

static void print_diff(struct diff diff, bool has_restarts)
{
    bool has_changes = diff.changes.left + diff.sections.left > 0;
    for (struct change change; next_change(&diff.changes, &change);) {
        print_change(&change);
    }
    for (struct hr_span section; hr_items_next(&diff.sections, &section);) {
        print("~ the section ", section, " changes\n");
    }
    for (struct hr_span limit; hr_items_next(&diff.overruled, &limit);) {
        struct hr_span name = {0}, by = {0};
        hr_map_read_optional(limit, (struct hr_map_field[]){{"name", .value = &name}, {"by", .value = &by}, {0}});
        print("! ", name, ": ");
        print("overruled by a ", by, "; the file has no effect on it until `headroom limits revert`\n");
    }
    print("", diff.node, ": ");
    if (diff.refused.bytes > 0) {
        print("a reload would be refused: ", diff.refused, "\n");
    } else if (has_restarts) {
        (void)puts("a reload would be accepted, but some counts would restart or end; long-lived ones are kept for a "
                   "rollback");
    } else {
        (void)puts(has_changes ? "a reload would be accepted, and no count would restart" : "nothing would change");
    }
}

static int report(const struct hr_ask *ask, const struct hr_client *client, struct hr_span result)
{
    struct diff diff = {0};
    const struct hr_map_field fields[] = {
        {"node", .value = &diff.node},
        {"refused", .value = &diff.refused},
        {"changes", .items = &diff.changes, .is_required = true},
        {"sections", .items = &diff.sections},
        {"overruled", .items = &diff.overruled},
        {0},
    };
    if (hr_map_read(result, fields) != HR_OK || (ask->json && hr_value_print_json(stdout, result) != HR_OK)) {
        return hr_ask_garbage(client);
    }
    bool has_restarts = false;
    struct change change;
    for (struct hr_items changes = diff.changes; next_change(&changes, &change);) {
        has_restarts |= change.restart.bytes > 0;
    }
    if (ask->json) {
        (void)fputc('\n', stdout);
    } else {
        print_diff(diff, has_restarts);
    }
    return diff.refused.bytes > 0 ? HR_EXIT_INVALID : has_restarts ? HR_EXIT_FAILED : HR_EXIT_DONE;
}

int hr_limits_diff_run(const struct hr_ask *ask, const char *path)
{
    struct hr_problem problem;
    struct hr_client client;
    struct hr_span diff;
    struct hr_limits_file *file = hr_limits_file_load(path, &problem);
    if (file != NULL && file->text.bytes > HR_TEXT_BYTES_MAX) {
        hr_problem_what(&problem, "limits diff takes a file of at most %d bytes", HR_TEXT_BYTES_MAX);
        hr_problem_where(&problem, "%s", path);
        hr_limits_file_free(file);
        file = NULL;
    }
    if (file == NULL) {
        return hr_cmd_fail(&problem);
    }
    const struct hr_params params = {.present = HR_PARAM_BIT(HR_PARAM_TEXT) | HR_PARAM_BIT(HR_PARAM_LISTS_DIGEST),
                                     .text = file->text,
                                     .lists_digest = file->lists_digest};
    int status = hr_ask_once(ask, &client, HR_METHOD_LIMITS_DIFF, &params, &diff);
    if (status == HR_EXIT_DONE) {
        status = report(ask, &client, diff);
        hr_client_close(&client);
    }
    hr_limits_file_free(file);
    return status;
}
