#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "limiter/policy/amount_text.h"
#include "node/daemon/daemon_uv.h"
#include "node/daemon/signals_uv.h"
#include "node/text/options.h"

static const struct hr_help help = {
    .before =
        "usage: headroomd --config FILE\n"
        "       headroomd --dev [OPTION...]\n"
        "\n"
        "Runs a node: it decides requests over MessagePack-RPC, HTTP, gRPC and the Redis protocol, and serves /livez,\n"
        "/readyz, /ownerz and /metrics.\n",
    .after = "SIGHUP reloads limits, tokens and certificates. SIGTERM or SIGINT stops the node cleanly; a second one "
             "kills it.\n",
};

struct arguments {
    const char *config, *data, *limits, *rpc, *http, *api, *grpc, *redis, *envoy_config, *workers;
    bool is_dev, watch;
};

/* Returns an exit status. An empty value is refused: it comes from a script whose variable was not set. */
static int parse(int argc, char **argv, struct arguments *arguments)
{
    const char *needs_dev = NULL;
    const struct hr_option options[] = {
        {"config", "FILE", "the node file (docs/reference/node-file.md)", .text = &arguments->config, .min = 1},
        {"dev", NULL, "one node on loopback, without a file; its data in a fresh temporary folder",
         .flag = &arguments->is_dev},
        {"data", "DIR", "keep the data there", .text = &arguments->data, .min = 1, .given = &needs_dev,
         .heading = "With --dev:"},
        {"limits", "FILE", "the limits file", .text = &arguments->limits, .min = 1, .given = &needs_dev},
        {"watch", NULL, "reload the limits file when it changes", .flag = &arguments->watch, .given = &needs_dev},
        {"rpc", "HOST:PORT", "where to listen (default 127.0.0.1:7400)", .text = &arguments->rpc, .min = 1,
         .given = &needs_dev},
        {"http", "HOST:PORT", "where to serve probes and metrics (default 127.0.0.1, any free port)",
         .text = &arguments->http, .min = 1, .given = &needs_dev},
        {"api", "HOST:PORT", "where to serve the JSON API and forward auth (default off)", .text = &arguments->api,
         .min = 1, .given = &needs_dev},
        {"grpc", "HOST:PORT", "where to serve Envoy's rate limit service (default off)", .text = &arguments->grpc,
         .min = 1, .given = &needs_dev},
        {"redis", "HOST:PORT", "where to serve CL.THROTTLE (default off)", .text = &arguments->redis, .min = 1,
         .given = &needs_dev},
        {"envoy-config", "DIR", "a folder of envoyproxy/ratelimit config files", .text = &arguments->envoy_config,
         .min = 1, .given = &needs_dev},
        {"workers", "N", "threads that decide requests, or auto (default 1)", .text = &arguments->workers, .min = 1,
         .given = &needs_dev},
        {0},
    };
    static char help_option[] = "--help", version_option[] = "--version";
    if (argc == 2 && (strcmp(argv[1], "help") == 0 || strcmp(argv[1], "version") == 0)) {
        argv[1] = argv[1][0] == 'h' ? help_option : version_option;
    }
    const struct hr_operands operands = hr_options_parse(argc, argv, &help, options, NULL);
    if (operands.count > 0) {
        return hr_cmd_usage("unexpected argument: %s", operands.at[0]);
    }
    if (arguments->is_dev == (arguments->config != NULL)) {
        return hr_cmd_usage("either --config FILE or --dev");
    }
    if (!arguments->is_dev && needs_dev != NULL) {
        return hr_cmd_usage("options such as --%s need --dev; otherwise set them in the node file", needs_dev);
    }
    return HR_EXIT_DONE;
}

static bool set_path(char *place, size_t bytes, const char *value, struct hr_problem *problem)
{
    if (value != NULL && strlen(value) >= bytes) {
        hr_problem_what(problem, "a path is too long");
        hr_problem_where(problem, "command line");
        return false;
    }
    if (value != NULL) {
        memcpy(place, value, strlen(value) + 1);
    }
    return true;
}

static bool set_address(struct hr_address *place, const char *value, const char *option, struct hr_problem *problem)
{
    if (value == NULL || hr_address_parse(hr_span_of(value), place) == HR_OK) {
        return true;
    }
    hr_problem_what(problem, "expected HOST:PORT, not \"%s\"", value);
    hr_problem_where(problem, "%s", option);
    return false;
}

static bool set_workers(const char *value, struct hr_node_config *config, struct hr_problem *problem)
{
    uint64_t workers = 0;
    if (value == NULL) {
        return true;
    }
    bool is_auto = strcmp(value, "auto") == 0;
    bool is_valid = is_auto || hr_amount_parse(hr_span_of(value), &workers) == HR_OK;
    if (!is_valid || (!is_auto && (workers == 0 || workers > HR_WORKERS_MAX))) {
        hr_problem_what(problem, "expected auto or 1 to %d, not \"%s\"", HR_WORKERS_MAX, value);
        hr_problem_where(problem, "--workers");
        return false;
    }
    config->workers = (uint32_t)workers;
    return true;
}

static bool configure(const struct arguments *arguments, struct hr_node_config *config, struct hr_problem *problem)
{
    if (!arguments->is_dev) {
        return hr_node_config_load(arguments->config, config, problem);
    }
    hr_node_config_dev(config);
    config->watch = arguments->watch;
    return set_path(config->data, sizeof(config->data), arguments->data, problem) &&
           set_path(config->limits, sizeof(config->limits), arguments->limits, problem) &&
           set_address(&config->listen.rpc, arguments->rpc, "--rpc", problem) &&
           set_address(&config->advertise.rpc, arguments->rpc, "--rpc", problem) &&
           set_address(&config->listen.http, arguments->http, "--http", problem) &&
           set_address(&config->listen.api, arguments->api, "--api", problem) &&
           set_address(&config->listen.grpc, arguments->grpc, "--grpc", problem) &&
           set_address(&config->listen.redis, arguments->redis, "--redis", problem) &&
           set_path(config->envoy.folder, sizeof(config->envoy.folder), arguments->envoy_config, problem) &&
           set_workers(arguments->workers, config, problem);
}

static void exit_by_signal(int number)
{
    _exit(128 + number);
}

/* The first process of a container gets no signal that it has no handler for. It could not be stopped while it reads
 * its store, before the daemon takes these over. */
static void allow_early_stop(void)
{
    const struct sigaction action = {.sa_handler = exit_by_signal};
    if (getpid() == 1) {
        (void)sigaction(SIGTERM, &action, NULL); /* neither can fail */
        (void)sigaction(SIGINT, &action, NULL);
    }
}

int main(int argc, char **argv)
{
    static struct hr_node_config config;
    struct arguments arguments = {0};
    struct hr_problem problem = {"", ""};
    hr_cmd_begin("headroomd");
    hr_signals_block_reloads(true); /* an early SIGHUP waits for the daemon, which may have read the limits by then */
    allow_early_stop();
    int status = parse(argc, argv, &arguments);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    if (!configure(&arguments, &config, &problem)) {
        return hr_cmd_fail(&problem);
    }
    const struct hr_daemon_options options = {.config = &config, .is_dev = arguments.is_dev};
    enum hr_daemon_end end = hr_daemon_run(&options, &problem);
    if (end == HR_DAEMON_STOPPED) {
        return HR_EXIT_DONE;
    }
    int failed = hr_cmd_fail(&problem);
    return end == HR_DAEMON_USURPED ? HR_EXIT_FAILED : failed;
}
