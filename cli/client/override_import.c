#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/client/client.h"
#include "cli/replay/replay.h"
#include "node/text/json_stream.h"

/* A node's workers wait while it stores a batch, so batches are small. */
#define BATCH_MAX 50
#define BATCH_BYTES (256U << 10)
#define ITEM_BYTES_MAX (64U << 10)

struct import {
    struct hr_client *client;
    const char *path;
    struct hr_packer items;
    uint32_t count;
    uint64_t lines[BATCH_MAX]; /* of the items */
    uint64_t set_count;
    int status;
};

/* A node names a wrong item by its index, and the user needs its line. */
static int report_failure(struct import *import, enum hr_client_end end)
{
    struct hr_problem *problem = &import->client->problem;
    char *item = strstr(problem->what, "items["), *rest = NULL;
    unsigned long index = item == NULL ? BATCH_MAX : strtoul(item + strlen("items["), &rest, 10);
    if (item != NULL && index < import->count && strncmp(rest, "]: ", 3) == 0) {
        memmove(item, rest + 3, strlen(rest + 3) + 1);
        hr_problem_where(problem, "%s:%" PRIu64, import->path, import->lines[index]);
    }
    return hr_ask_fail(import->client, end);
}

static bool send_batch(struct import *import)
{
    static struct hr_params params = {.present = HR_PARAM_BIT(HR_PARAM_ITEMS)};
    struct hr_span result;
    params.items = (struct hr_values){.packed = hr_packer_bytes(&import->items), .count = import->count};
    enum hr_client_end end = hr_client_call(import->client, HR_METHOD_OVERRIDES_SET_MANY, &params, &result);
    if (end != HR_CLIENT_ANSWERED) {
        import->status = report_failure(import, end);
        return false;
    }
    import->set_count += import->count;
    import->count = 0;
    import->items.wanted = 0;
    return true;
}

static bool add_item(void *user, const struct hr_op *op, struct hr_problem *problem)
{
    static struct hr_params item;
    struct import *import = user;
    (void)problem;
    item.present = HR_PARAM_BIT(HR_PARAM_LIMIT) | HR_PARAM_BIT(HR_PARAM_AMOUNT) |
                   (op->request.attribute_count > 0 ? HR_PARAM_BIT(HR_PARAM_ATTRIBUTES) : 0) |
                   (op->ttl_ns > 0 ? HR_PARAM_BIT(HR_PARAM_TTL) : 0) |
                   (op->note.bytes > 0 ? HR_PARAM_BIT(HR_PARAM_NOTE) : 0);
    item.limit_name = op->name;
    item.amount = op->amount;
    item.ttl_ns = op->ttl_ns;
    item.note = op->note;
    for (item.attribute_count = 0; item.attribute_count < op->request.attribute_count; item.attribute_count++) {
        item.attributes[item.attribute_count] = op->request.attributes[item.attribute_count];
    }
    hr_params_encode(&item, &import->items);
    import->lines[import->count++] = op->request.serial;
    return (import->count < BATCH_MAX && import->items.wanted < BATCH_BYTES) || send_batch(import);
}

static void print_count(const struct hr_ask *ask, uint64_t count)
{
    if (!ask->json) {
        (void)printf("overrides set: %" PRIu64 "\n", count);
        return;
    }
    struct hr_json json = hr_json_stream(stdout);
    hr_json_begin_object(&json);
    hr_json_whole(&json, "count", count);
    hr_json_end_object(&json);
    hr_json_end_line(&json);
}

int hr_override_import(const struct hr_ask *ask, struct hr_client *client, const char *path)
{
    static char memory[BATCH_BYTES + ITEM_BYTES_MAX];
    struct import import = {.client = client, .path = path, .items = {.at = memory, .room = sizeof(memory)}};
    struct hr_problem problem;
    if (!hr_overrides_file_read(path, add_item, &import, &problem)) {
        if (import.status == HR_EXIT_DONE) {
            import.status = hr_cmd_fail(&problem);
        }
    } else if (import.count > 0) {
        (void)send_batch(&import);
    }
    if (import.status == HR_EXIT_DONE) {
        print_count(ask, import.set_count);
    } else if (import.set_count > 0) {
        (void)fprintf(stderr, "headroom: note: the first %" PRIu64 " overrides are set; the import can be repeated\n",
                      import.set_count);
    }
    return import.status;
}
