#include "cli/client/client.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define ID_BYTES 16

static enum hr_client_end finish(struct hr_client *client, enum headroom_status status)
{
    client->status = status;
    if (client->library != NULL) {
        client->fd = headroom_socket(client->library);
        (void)snprintf(client->where, sizeof(client->where), "%s", headroom_node(client->library));
    }
    if (status == HEADROOM_OK) {
        return HR_CLIENT_ANSWERED;
    }
    (void)hr_problem_set(&client->problem, "", headroom_error(client->library)); /* which names the node */
    return status <= HEADROOM_INTERNAL ? HR_CLIENT_REFUSED : HR_CLIENT_UNREACHABLE;
}

bool hr_client_open_with(struct hr_client *client, struct headroom_options options)
{
    *client = (struct hr_client){.has_several_nodes = strchr(options.nodes, ',') != NULL};
    options.size = sizeof(options);
    options.flags |= HEADROOM_IN_ORDER;
    options.attempt_timeout_ms = client->has_several_nodes ? 0 : options.timeout_ms;
    enum headroom_status status = headroom_open(&options, &client->library);
    if (finish(client, status == HEADROOM_OK ? headroom_connect(client->library) : status) != HR_CLIENT_ANSWERED) {
        hr_client_close(client);
        return false;
    }
    return true;
}

bool hr_client_open(struct hr_client *client, const struct hr_address *node, uint32_t timeout_ms)
{
    char text[HR_ADDRESS_TEXT_BYTES];
    (void)hr_address_text(node, text);
    return hr_client_open_with(client, (struct headroom_options){.nodes = text, .timeout_ms = timeout_ms});
}

void hr_client_close(struct hr_client *client)
{
    headroom_close(client->library);
    client->library = NULL;
}

static bool is_idempotent(enum hr_method method, const struct hr_params *params)
{
    const struct hr_method_info *info = hr_method_info(method);
    return info->role == HR_ROLE_READ || info->routing == HR_ROUTING_LEASE || params->peek || params->id.bytes > 0;
}

/* The largest limit as a map is a megabyte, so it is measured first. */
static enum hr_client_end call(struct hr_client *client, enum hr_method method, const struct hr_params *params,
                               struct hr_span *ret_result)
{
    struct hr_packer measure = {0};
    hr_params_encode(params, &measure);
    struct hr_packer packer = {.at = malloc(measure.wanted), .room = measure.wanted};
    if (packer.at == NULL) {
        client->status = HEADROOM_NO_MEMORY;
        (void)hr_problem_set(&client->problem, client->where, "no memory");
        return HR_CLIENT_UNREACHABLE;
    }
    hr_params_encode(params, &packer);
    struct headroom_bytes result = {0};
    unsigned flags = client->has_several_nodes && is_idempotent(method, params) ? HEADROOM_IDEMPOTENT : 0;
    enum headroom_status status = headroom_call(client->library, hr_method_name(method).at,
                                                (struct headroom_bytes){packer.at, packer.wanted}, flags, &result);
    free(packer.at);
    *ret_result = (struct hr_span){result.data, result.size};
    return finish(client, status);
}

enum hr_client_end hr_client_call(struct hr_client *client, enum hr_method method, const struct hr_params *params,
                                  struct hr_span *ret_result)
{
    char id[ID_BYTES];
    bool takes_id = (hr_method_form(method, params->present)->optional & HR_PARAM_BIT(HR_PARAM_ID)) != 0;
    if (!client->has_several_nodes || !takes_id || is_idempotent(method, params) || getentropy(id, sizeof(id)) != 0) {
        return call(client, method, params, ret_result);
    }
    struct hr_params with_id = *params; /* so that it can fail over */
    with_id.present |= HR_PARAM_BIT(HR_PARAM_ID);
    with_id.id = (struct hr_span){id, sizeof(id)};
    return call(client, method, &with_id, ret_result);
}
