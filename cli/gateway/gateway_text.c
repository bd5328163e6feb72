/* The values that the templates use: addresses, timeouts and bounds. */
#include <string.h>

#include "base/minmax.h"
#include "cli/gateway/gateway.h"
#include "cli/gateway/template.h"

/* Each check in progress needs a connection. At the start of a flood, the nodes must finish all those handshakes within
 * the timeout, and one costs as much as many checks. */
#define CAPACITY_PARTS 16
#define CONNECT_S_MAX 6U
#define ALL_CHECKS_MIN 128U
#define KEY_PARTS 4
#define KEY_CHECKS_MIN 64U

/* Traefik's timeout for a TLS handshake is fixed at 10 s, and another node must be tried after it. */
#define ALL_TRIES_S_MIN 15U

#define FIELDS_MAX 7

struct item {
    char address[HR_ADDRESS_TEXT_BYTES];
    struct hr_template_value fields[FIELDS_MAX];
};

/* What the values point to. */
struct storage {
    uint32_t item_count;
    struct item items[3 + HR_INIT_NODES_MAX + HR_GATEWAY_HEADERS_MAX];
    const struct hr_template_value *listen, *app, *inner, *headers[HR_GATEWAY_HEADERS_MAX];
    const struct hr_template_value *nodes[2 * HR_INIT_NODES_MAX]; /* twice, so that the others follow each node */
    bool nodes_have_names;
    char key_variable[HR_HEADER_NAME_BYTES_MAX + 1]; /* as nginx names the header */
    char ca[2 * HR_GATEWAY_CA_BYTES_MAX + 1];        /* for a quoted string of YAML */
};

bool hr_gateway_host_is_name(const struct hr_address *address)
{
    return strchr(address->host, ':') == NULL && address->host[strspn(address->host, "0123456789.")] != '\0';
}

static struct hr_template_value *add_address(struct storage *storage, const struct hr_address *address)
{
    struct item *item = &storage->items[storage->item_count++];
    (void)hr_address_text(address, item->address);
    item->fields[0] = (struct hr_template_value){"address", .text = item->address};
    item->fields[1] = (struct hr_template_value){"host", .text = address->host};
    item->fields[2] = (struct hr_template_value){"port", .number = address->port};
    return item->fields;
}

static void add_nodes(struct storage *storage, const struct hr_gateway *gateway)
{
    const uint32_t count = gateway->node_count;
    for (uint32_t i = 0; i < count; i++) {
        struct hr_template_value *fields = add_address(storage, &gateway->nodes[i]);
        fields[3] = (struct hr_template_value){"number", .number = i + 1};
        fields[4] = (struct hr_template_value){"last", .number = i + 1 == count};
        fields[5] = (struct hr_template_value){"others", .number = count - 1, .items = &storage->nodes[i + 1]};
        storage->nodes[i] = storage->nodes[count + i] = fields;
        storage->nodes_have_names |= hr_gateway_host_is_name(&gateway->nodes[i]);
    }
}

static void add_headers(struct storage *storage, const struct hr_gateway *gateway)
{
    for (uint32_t i = 0; i < gateway->header_count; i++) {
        struct hr_template_value *fields = storage->items[storage->item_count++].fields;
        fields[0] = (struct hr_template_value){"name", .text = gateway->headers[i]};
        fields[1] = (struct hr_template_value){"last", .number = i + 1 == gateway->header_count};
        storage->headers[i] = fields;
    }
    memcpy(storage->key_variable, gateway->headers[0], sizeof(storage->key_variable));
    for (char *dash; (dash = strchr(storage->key_variable, '-')) != NULL;) {
        *dash = '_';
    }
}

static void add_ca(struct storage *storage, const char *pem)
{
    for (char *to = storage->ca; *pem != '\0'; pem++) {
        if (*pem == '\n') {
            to = stpcpy(to, "\\n");
        } else if (*pem != '\r') {
            *to++ = *pem;
        }
    }
}

static void storage_init(struct storage *storage, const struct hr_gateway *gateway)
{
    memset(storage, 0, sizeof(*storage));
    storage->listen = add_address(storage, &gateway->listen);
    storage->app = add_address(storage, &gateway->app);
    storage->inner = add_address(storage, &gateway->inner);
    add_nodes(storage, gateway);
    add_headers(storage, gateway);
    add_ca(storage, gateway->ca);
}

/* Each check takes a connection, and a node that refuses one looks dead. So half of them are left to others. */
static uint32_t all_checks_max(const struct hr_gateway *gateway)
{
    const uint32_t wanted = hr_max((uint32_t)(gateway->capacity / CAPACITY_PARTS), ALL_CHECKS_MIN);
    return hr_min(wanted, (gateway->connections_max + 1) / 2);
}

bool hr_gateway_print(const struct hr_gateway *gateway, const struct hr_gateway_file *file, FILE *out)
{
    static struct storage storage;
    storage_init(&storage, gateway);

    const uint32_t answer_s =
        (uint32_t)hr_max((gateway->api.max_delay_ns + HR_NS_PER_S - 1) / HR_NS_PER_S, UINT64_C(1)) + 1;
    const uint32_t all_checks = all_checks_max(gateway);
    const uint32_t key_checks = hr_max(all_checks / KEY_PARTS, KEY_CHECKS_MIN);
    char connect_timeout[sizeof("4294967295s")];
    (void)snprintf(connect_timeout, sizeof(connect_timeout), "%us", hr_min(answer_s, CONNECT_S_MAX));

    const struct hr_template_value values[] = {
        {"generated", .number = !gateway->is_recipe},
        {"closed", .number = gateway->fails_closed},
        {"region", .text = gateway->region},
        {"listen", .number = 1, .items = &storage.listen},
        {"inner", .number = 1, .items = &storage.inner},
        {"app", .number = 1, .items = &storage.app},
        {"app_has_name", .number = hr_gateway_host_is_name(&gateway->app)},
        {"nodes", .number = gateway->node_count, .items = storage.nodes},
        {"nodes_have_names", .number = storage.nodes_have_names},
        {"nodes_use_ipv6", .number = gateway->nodes_use_ipv6},
        {"headers", .number = gateway->header_count, .items = storage.headers},
        {"key_header", .text = gateway->headers[0]},
        {"key_variable", .text = storage.key_variable},
        {"scheme", .text = gateway->is_recipe ? "http" : "https"},
        {"tls_name", .text = HR_CERTIFICATE_SHARED_NAME},
        {"ca", .text = storage.ca},
        {"token", .text = gateway->token},
        {"connect_timeout", .text = gateway->is_recipe ? "250ms" : connect_timeout},
        {"health_timeout", .text = gateway->is_recipe ? "2s" : connect_timeout}, /* a probe may need a handshake */
        {"answer_s", .number = answer_s},
        {"retry_s", .number = answer_s * 5 / 2}, /* a third try may begin */
        {"all_tries_s", .number = gateway->is_recipe ? ALL_TRIES_S_MIN : hr_max(7 * answer_s, ALL_TRIES_S_MIN)},
        {"all_checks", .number = all_checks},
        {"key_checks", .number = key_checks},
        {"address_checks", .number = 2 * key_checks}, /* nginx lets a browser have 128 streams of HTTP/2 */
        {"node_checks", .number = (all_checks + gateway->node_count - 1) / gateway->node_count},
        {"server_checks", .number = hr_max(all_checks / (2 * gateway->node_count), 1U)}, /* nginx lists a node twice */
        {0},
    };
    return hr_template_print((struct hr_span){(const char *)file->text, *file->bytes}, values, out);
}
