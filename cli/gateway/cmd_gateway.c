#include <ctype.h>
#include <string.h>

#include "base/hash.h"
#include "cli/commands.h"
#include "cli/gateway/gateway.h"

#define KINDS "nginx, envoy, traefik, caddy or haproxy"
#define EXAMPLE "gateway nginx prod --region eu --app 127.0.0.1:8080 --out gw"
#define CAPACITY_DEFAULT 4000

/* Below the ports that Linux gives to outgoing connections. The count is a prime, so 8000 and 18000 differ. */
#define INNER_PORT_FIRST 20000
#define INNER_PORT_COUNT 9973

static const struct hr_help help = {
    .before = "usage: headroom gateway KIND FOLDER --app ADDRESS --out FOLDER [OPTION...]\n"
              "\n"
              "Writes the configuration of a gateway that enforces a cluster's limits, and prints how to\n"
              "start and test it. KIND is " KINDS ". FOLDER is the one that\n"
              "`headroom init` wrote:\n"
              "\n"
              "  headroom " EXAMPLE "\n"
              "\n"
              "It has the region's nodes, verified TLS, a token with the role check, timeouts, and bounds\n"
              "against floods. The files are private, and none is overwritten.\n",
    .after = "Exit status: 0 done, 2 wrong usage, or a file that cannot be read or written.\n",
};

/* --- options --- */

/* HOST:PORT, :PORT, PORT, or http://HOST[:PORT][/]. Without a host, the address keeps the one that it has. */
static bool parse_address(const char *text, void *to)
{
    struct hr_address *address = to, parsed;
    uint64_t port = 0;
    if (hr_option_number(text + (text[0] == ':'), 1, UINT16_MAX, &port)) {
        address->port = (uint16_t)port;
        return true;
    }

    const bool is_url = strncasecmp(text, "http://", strlen("http://")) == 0;
    struct hr_span rest = hr_span_of(is_url ? text + strlen("http://") : text);
    if (rest.bytes > 0 && rest.at[rest.bytes - 1] == '/') {
        rest.bytes--;
    }
    char with_port[2 * HR_ADDRESS_TEXT_BYTES];
    (void)snprintf(with_port, sizeof(with_port), "%.*s:80", (int)rest.bytes, rest.at);
    if (hr_address_parse(rest, &parsed) != HR_OK &&
        !(is_url && hr_address_parse(hr_span_of(with_port), &parsed) == HR_OK)) {
        return false;
    }
    (void)snprintf(address->host, sizeof(address->host), "%s", hr_init_host_without_localhost(parsed.host));
    address->port = parsed.port;
    return parsed.port != 0 && strcasecmp(parsed.host, "unix") != 0; /* to nginx, unix:80 is a file */
}

static bool parse_app(const char *text, void *address)
{
    return parse_address(text, address) && !hr_address_is_wildcard(address);
}

static bool parse_listen(const char *text, void *address)
{
    return parse_address(text, address) && !hr_gateway_host_is_name(address);
}

static bool parse_fail(const char *text, void *to)
{
    bool *is_closed = to;
    *is_closed = strcasecmp(text, "closed") == 0;
    return *is_closed || strcasecmp(text, "open") == 0;
}

static const struct hr_gateway_kind *find_kind(const char *name)
{
    for (const struct hr_gateway_kind *kind = hr_gateway_kinds; kind->name != NULL; kind++) {
        if (strcasecmp(kind->name, name) == 0) {
            return kind;
        }
    }
    return NULL;
}

static bool listens_at_app(const struct hr_gateway *gateway)
{
    const struct hr_address *listen = &gateway->listen, *app = &gateway->app;
    return listen->port == app->port &&
           (strcmp(listen->host, app->host) == 0 || (hr_address_is_wildcard(listen) && hr_address_is_loopback(app)));
}

/* --- the cluster --- */

/* `name` may be NULL if there is only one. Returns an exit status. */
static int find_region(const struct hr_init_plan *plan, const char *name, uint32_t *ret_region)
{
    char names[HR_REGIONS_MAX * (HR_CONFIG_NAME_BYTES_MAX + sizeof(", "))] = "", *end = names;
    for (uint32_t i = 0; i < plan->region_count; i++) {
        if (hr_init_plan_count(plan, &plan->regions[i], plan->node_count) == 0) {
            continue;
        }
        if (name == NULL ? plan->region_count == 1 : strcasecmp(name, plan->regions[i].name) == 0) {
            *ret_region = i;
            return HR_EXIT_DONE;
        }
        end = stpcpy(stpcpy(end, end == names ? "" : ", "), plan->regions[i].name);
    }
    if (name == NULL) {
        return hr_cmd_usage("--region must name the gateway's region: %s", names);
    }
    return hr_cmd_usage("%s has no nodes in the region \"%s\", only in: %s", plan->folder, name, names);
}

static bool is_port_taken(const struct hr_gateway *gateway, const struct hr_init_plan *plan, uint16_t port)
{
    bool is_taken = port == gateway->listen.port || port == gateway->app.port;
    for (uint32_t i = 0; i < plan->node_count; i++) {
        const uint16_t first = plan->nodes[i].listen.rpc.port;
        is_taken |= port >= first && port <= first + HR_INIT_REDIS;
    }
    return is_taken;
}

/* It follows from the public address, so that several gateways can run on one machine. */
static struct hr_address inner_address(const struct hr_gateway *gateway, const struct hr_init_plan *plan)
{
    struct hr_address inner = {.host = "127.0.0.1"};
    uint64_t number = gateway->listen.port;
    if (strncmp(gateway->listen.host, "127.", strlen("127.")) == 0) {
        inner = gateway->listen;
    } else if (strcmp(gateway->listen.host, "0.0.0.0") != 0) {
        number += (uint32_t)hr_plain_hash(gateway->listen.host, strlen(gateway->listen.host), 0);
    }
    inner.port = (uint16_t)(INNER_PORT_FIRST + number % INNER_PORT_COUNT);
    while (is_port_taken(gateway, plan, inner.port)) {
        inner.port++;
    }
    return inner;
}

static int read_cluster(struct hr_gateway *gateway, struct hr_init_plan *plan, const char *region_name)
{
    struct hr_problem problem;
    uint32_t region = 0;
    int status = hr_init_plan_load(plan);
    if (status == HR_EXIT_DONE) {
        status = find_region(plan, region_name, &region);
    }
    if (status == HR_EXIT_DONE && !hr_gateway_read_cluster(gateway, plan, region, &problem)) {
        status = hr_cmd_fail(&problem);
    }
    gateway->inner = inner_address(gateway, plan);
    hr_init_plan_deinit(plan);
    return status;
}

/* --- output --- */

static int write_files(struct hr_gateway *gateway, const struct hr_gateway_kind *kind, const char *folder)
{
    struct hr_init_writer writer = {.top = folder};
    hr_init_writer_make_top(&writer, "give --out a new one");
    hr_init_writer_go_to(&writer, "", "");
    hr_init_writer_write(&writer, "ca.pem", HR_INIT_PUBLIC, (struct hr_file_bytes){gateway->ca, strlen(gateway->ca)});
    for (const struct hr_gateway_file *file = kind->files; file->name != NULL; file++) {
        FILE *out = hr_init_writer_create(&writer, file->name, HR_INIT_SECRET);
        if (out == NULL) {
            break;
        }
        if (!hr_gateway_print(gateway, file, out)) {
            writer.has_failed = !hr_problem_set(&writer.problem, file->name, "the built-in template is malformed");
        }
        hr_init_writer_finish(&writer, out);
    }
    return hr_init_writer_close(&writer);
}

static void print_for_shell(const char *text)
{
    bool is_plain = true;
    for (const char *at = text; *at != '\0'; at++) {
        is_plain &= isalnum((unsigned char)*at) || strchr("_-./:", *at) != NULL;
    }
    if (is_plain) {
        (void)fputs(text, stdout);
        return;
    }
    (void)putchar('\'');
    for (const char *at = text; *at != '\0'; at++) {
        if (*at == '\'') {
            (void)fputs("'\\'", stdout);
        }
        (void)putchar(*at);
    }
    (void)putchar('\'');
}

/* A request with the key "demo", in the first place where the nodes look for one. */
static void print_request(const struct hr_gateway *gateway, const struct hr_gateway_kind *kind)
{
    struct hr_address target = kind->hides_headers ? gateway->inner : gateway->listen;
    if (hr_address_is_wildcard(&target)) {
        (void)snprintf(target.host, sizeof(target.host), "%s", strchr(target.host, ':') != NULL ? "::1" : "127.0.0.1");
    }
    const struct hr_mapping *key = &gateway->api.mappings[HR_MAPPING_API_KEY];
    char address[HR_ADDRESS_TEXT_BYTES], text[2 * HR_ADDRESS_TEXT_BYTES];
    const char *option = "-H";
    if (key->kind == HR_SOURCE_QUERY && kind->hides_headers) {
        (void)snprintf(text, sizeof(text), "x-forwarded-uri: /?%.*s=demo", key->name_bytes, key->name);
    } else if (key->kind == HR_SOURCE_QUERY || key->kind == HR_SOURCE_COOKIE) {
        option = key->kind == HR_SOURCE_QUERY ? "-G --data-raw" : "-b";
        (void)snprintf(text, sizeof(text), "%.*s=demo", key->name_bytes, key->name);
    } else {
        (void)snprintf(text, sizeof(text), "%s: %sdemo", gateway->headers[0],
                       key->kind == HR_SOURCE_BEARER ? "Bearer " : "");
    }

    (void)hr_address_text(&target, address);
    (void)printf("  curl -i %s ", option);
    print_for_shell(text);
    (void)printf(" 'http://%s/%s'\n", address, kind->hides_headers ? "v1/auth" : "");
}

static void print_instructions(const struct hr_gateway *gateway, const struct hr_gateway_kind *kind, const char *folder)
{
    char address[HR_ADDRESS_TEXT_BYTES];
    (void)hr_address_text(&gateway->listen, address);
    (void)printf("Wrote a configuration of %s for the region %s to %s. Keep it private: it holds a token.\n"
                 "The gateway listens on %s",
                 kind->name, gateway->region, folder, address);
    if (kind->uses_inner) {
        (void)printf(", and for its own use on %s:%u", gateway->inner.host, gateway->inner.port);
    }
    (void)printf(".\nWhen no node answers, requests %s.\n", gateway->fails_closed ? "are refused" : "pass unlimited");
    (void)puts("It bounds the concurrent checks. If honest callers meet a bound, raise --capacity.");
    (void)puts("If it reaches the nodes from a public address, list that address in api.trusted_proxies.");
    if (gateway->api.hold_slots) {
        (void)puts("note: api.hold_slots is on, but this gateway releases no slots; each is held until its ttl ends");
    }

    (void)printf("\nCopy the folder to the gateway's machine, and start it:\n  cd %s", folder[0] == '-' ? "./" : "");
    print_for_shell(folder);
    (void)printf(" && %s\n\nThen send this request there. Limiting is on if the response has a RateLimit header:\n",
                 kind->start);
    print_request(gateway, kind);
    (void)puts("If none of your limits applies to that request, change it so that one does.\n"
               "\nFor an existing gateway, copy the parts between \"BEGIN Headroom\" and \"END Headroom\".");
}

int hr_cmd_gateway(int argc, char **argv)
{
    static struct hr_gateway gateway;
    static struct hr_init_plan plan;
    const char *region = NULL, *out = "";
    gateway.listen = (struct hr_address){"0.0.0.0", 8000};
    gateway.app = (struct hr_address){"127.0.0.1", 0};
    gateway.capacity = CAPACITY_DEFAULT;
    const struct hr_option options[] = {
        {"region", "NAME", "the gateway's region; needed if the cluster has several", .text = &region, .min = 1},
        {"app", "ADDRESS", "HOST:PORT of your application, which speaks plain HTTP", .parse = parse_app,
         .to = &gateway.app, .must = "be HOST:PORT of a plain HTTP server, such as 127.0.0.1:8080",
         .is_required = true},
        {"out", "FOLDER", "a new or empty folder for the files", .text = &out, .min = 1, .is_required = true},
        {"listen", "ADDRESS", "IP:PORT or PORT for the gateway's clients (default 0.0.0.0:8000)", .parse = parse_listen,
         .to = &gateway.listen, .must = "be IP:PORT or PORT, such as 0.0.0.0:8000"},
        {"fail", "MODE", "when no node answers: open (default) lets requests pass, and closed refuses them",
         .parse = parse_fail, .to = &gateway.fails_closed, .must = "be open or closed"},
        {"capacity", "N",
         "the checks a second that the region can decide for this gateway, which scales the bounds "
         "against floods (default " HR_LITERAL(CAPACITY_DEFAULT) ")",
         .number = &gateway.capacity, .min = 1, .max = 1000000},
        {0},
    };
    const struct hr_operands operands = hr_options_parse(argc, argv, &help, options, NULL);
    if (operands.count != 2 || operands.at[1][0] == '\0') {
        return hr_cmd_usage("expected a gateway and the folder that init wrote, such as: " EXAMPLE);
    }
    const struct hr_gateway_kind *kind = find_kind(operands.at[0]);
    if (kind == NULL) {
        return hr_cmd_usage("the gateway must be " KINDS ", not \"%s\"", operands.at[0]);
    }
    if (listens_at_app(&gateway)) {
        return hr_cmd_usage("the application has port %u; give the gateway another with --listen", gateway.app.port);
    }

    plan.folder = operands.at[1];
    int status = read_cluster(&gateway, &plan, region);
    if (status == HR_EXIT_DONE) {
        status = write_files(&gateway, kind, out);
    }
    if (status == HR_EXIT_DONE) {
        print_instructions(&gateway, kind, out);
    }
    return status;
}
