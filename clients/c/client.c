#include "clients/c/client.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "clients/c/request_msgpack.h"

#define NODES_DEFAULT "127.0.0.1:7400"
#define FLAGS_KNOWN \
    ((uint64_t)(HEADROOM_FAIL_CLOSED | HEADROOM_TLS | HEADROOM_IN_ORDER | HEADROOM_NO_DIRECT | HEADROOM_NO_REMEMBER))

bool hrc_copy_sized(const void *from, const struct hrc_sized *type, void *ret_copy, struct hrc_error *error)
{
    size_t size = from != NULL ? *(const size_t *)from : 0;
    if (from == NULL || size < type->size_min) {
        return hrc_fail(error, HEADROOM_INVALID_ARGUMENT, "%s.size must be sizeof(struct %s)", type->name, type->name);
    }
    for (size_t i = type->size; i < size; i++) {
        if (((const char *)from)[i] != 0) {
            return hrc_fail(error, HEADROOM_INVALID_ARGUMENT, "a member of %s needs a newer libheadroom", type->name);
        }
    }
    memset(ret_copy, 0, type->size);
    memcpy(ret_copy, from, size < type->size ? size : type->size);
    return true;
}

/* From the kernel each time: a generator in the client would repeat itself after a fork. */
bool hrc_random(void *ret_bytes, size_t size, struct hrc_error *error)
{
    return getentropy(ret_bytes, size) == 0 ||
           hrc_fail_errno(error, HEADROOM_INTERNAL, "cannot get random bytes", errno);
}

/* An empty text counts as none, as from an environment variable that is set to nothing. */
static const char *given(const char *text)
{
    return text != NULL && text[0] != '\0' ? text : NULL;
}

static bool set_up_nodes(struct headroom *client, const struct headroom_options *options)
{
    uint32_t seed = 0;
    if ((options->flags & HEADROOM_IN_ORDER) == 0 && !hrc_random(&seed, sizeof(seed), &client->error)) {
        return false;
    }
    const char *list = given(options->nodes) != NULL ? options->nodes : NODES_DEFAULT;
    if (!hrc_nodes_init(&client->nodes, list, seed, &client->error)) {
        return false;
    }
    client->node = hrc_nodes_current(&client->nodes)->text;
    return true;
}

static bool set_up_tls(struct headroom *client, struct headroom_options options)
{
    options.tls_ca = given(options.tls_ca);
    options.tls_certificate = given(options.tls_certificate);
    options.tls_key = given(options.tls_key);
    if ((options.flags & HEADROOM_TLS) == 0 && options.tls_ca == NULL && options.tls_certificate == NULL &&
        options.tls_key == NULL) {
        return true;
    }
    client->connection.tls = hrc_tls_new(&options, &client->error);
    return client->connection.tls != NULL;
}

static bool set_up_owners(struct headroom *client, uint64_t flags)
{
    return (flags & (HEADROOM_IN_ORDER | HEADROOM_NO_DIRECT)) != 0 || client->nodes.count == 1 ||
           hrc_owners_init(&client->owners, client->nodes.count, client->connection.tls) ||
           hrc_fail_memory(&client->error);
}

static bool set_up(struct headroom *client, const struct headroom_options *options)
{
    if ((options->flags & ~FLAGS_KNOWN) != 0) {
        return hrc_fail(&client->error, HEADROOM_INVALID_ARGUMENT, "headroom_options.flags has an unknown bit");
    }
    client->fails_closed = (options->flags & HEADROOM_FAIL_CLOSED) != 0;
    client->remembers = (options->flags & HEADROOM_NO_REMEMBER) == 0;
    client->timeout_ms = options->timeout_ms;
    client->attempt_timeout_ms = options->attempt_timeout_ms;
    client->arena = hrc_arena_new();
    client->decision_arena = hrc_arena_new();
    if (given(options->token) != NULL) {
        hrc_encode_pair(&client->login, "token", options->token);
    }
    if (client->arena == NULL || client->decision_arena == NULL || client->login.is_short) {
        return hrc_fail_memory(&client->error);
    }
    return set_up_nodes(client, options) && set_up_tls(client, *options) && set_up_owners(client, options->flags);
}

enum headroom_status headroom_open(const struct headroom_options *options, struct headroom **ret_client)
{
    static const struct hrc_sized type = {
        "headroom_options", offsetof(struct headroom_options, flags) + sizeof(uint64_t), sizeof(*options)};
    struct headroom_options copy = {0};
    struct headroom *client = calloc(1, sizeof(*client));
    *ret_client = client;
    if (client == NULL) {
        return HEADROOM_NO_MEMORY;
    }
    client->connection.fd = -1;
    client->node = "";
    client->is_open =
        (options == NULL || hrc_copy_sized(options, &type, &copy, &client->error)) && set_up(client, &copy);
    return client->error.status;
}

void headroom_close(struct headroom *client)
{
    if (client == NULL) {
        return;
    }
    hrc_connection_deinit(&client->connection);
    hrc_owners_deinit(&client->owners);
    hrc_denials_clear(&client->denials);
    hrc_nodes_deinit(&client->nodes);
    hrc_buffer_deinit(&client->login);
    hrc_buffer_deinit(&client->params);
    hrc_buffer_deinit(&client->request);
    hrc_arena_free(client->arena);
    hrc_arena_free(client->decision_arena);
    free(client);
}

bool hrc_client_begin(struct headroom *client)
{
    if (client->is_open) {
        hrc_error_clear(&client->error);
    }
    return client->is_open;
}

const char *headroom_error(const struct headroom *client)
{
    return client != NULL ? client->error.text : "out of memory";
}

const char *headroom_node(const struct headroom *client)
{
    return client->node;
}

int headroom_socket(const struct headroom *client)
{
    return client->connection.fd;
}
