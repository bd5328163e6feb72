#include <getopt.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "limiter/policy/amount_text.h"
#include "node/cli/cmd.h"
#include "node/daemon/daemon_uv.h"

static const char help[] =
    "usage: headroomd --config FILE\n"
    "       headroomd --dev [OPTION...]\n\n"
    "Runs a node: it decides requests over MessagePack-RPC, HTTP, gRPC and the Redis protocol, and serves /livez,\n"
    "/readyz and /metrics.\n\n"
    "  --config FILE       the node file (docs/OPERATIONS.md)\n"
    "  --dev               one node on loopback, without a file; its data in a fresh temporary folder\n"
    "  --data DIR          with --dev: keep the data there\n"
    "  --limits FILE       with --dev: the limits file\n"
    "  --watch             with --dev: reload the limits file when it changes\n"
    "  --rpc HOST:PORT     with --dev: where to listen (default 127.0.0.1:7400)\n"
    "  --http HOST:PORT    with --dev: where to serve probes and metrics (default 127.0.0.1, any free port)\n"
    "  --api HOST:PORT     with --dev: where to serve the JSON API and forward auth (default off)\n"
    "  --grpc HOST:PORT    with --dev: where to serve Envoy's rate limit service (default off)\n"
    "  --redis HOST:PORT   with --dev: where to serve CL.THROTTLE (default off)\n"
    "  --envoy-config DIR  with --dev: a folder of envoyproxy/ratelimit config files\n"
    "  --workers N         with --dev: threads that decide requests, or auto (default 1)\n"
    "  --help              print this help\n"
    "  --version           print the version\n\n"
    "SIGHUP reloads limits, tokens and certificates. SIGTERM or SIGINT stops the node cleanly; a second one kills "
    "it.\n";

struct arguments {
    const char *config, *data, *limits, *rpc, *http, *api, *grpc, *redis, *envoy_config, *workers;
    const char *dev_option; /* one that was given, of those that need --dev */
    bool is_dev, watch;
};

/* An option with an empty value is a script whose variable was not set: it does not mean the default. */
static bool take(const char **place, const char *option, const char *value, int *ret_exit)
{
    if (value[0] == '\0') {
        *ret_exit = hr_cmd_usage("", "the value of %s is empty", option);
        return false;
    }
    *place = value;
    return true;
}

enum option_code {
    CONFIG = HR_OPTION_OWN,
    DEV,
    DATA,
    LIMITS,
    RPC,
    HTTP,
    API,
    GRPC,
    REDIS,
    ENVOY_CONFIG,
    WORKERS,
    WATCH
};

static bool take_option(int option, struct arguments *arguments, int *ret_exit)
{
    switch (option) {
    case CONFIG:
        return take(&arguments->config, "--config", optarg, ret_exit);
    case DEV:
        return arguments->is_dev = true;
    case DATA:
        return take(&arguments->data, "--data", optarg, ret_exit);
    case LIMITS:
        return take(&arguments->limits, "--limits", optarg, ret_exit);
    case RPC:
        return take(&arguments->rpc, "--rpc", optarg, ret_exit);
    case HTTP:
        return take(&arguments->http, "--http", optarg, ret_exit);
    case API:
        return take(&arguments->api, "--api", optarg, ret_exit);
    case GRPC:
        return take(&arguments->grpc, "--grpc", optarg, ret_exit);
    case REDIS:
        return take(&arguments->redis, "--redis", optarg, ret_exit);
    case ENVOY_CONFIG:
        return take(&arguments->envoy_config, "--envoy-config", optarg, ret_exit);
    case WORKERS:
        return take(&arguments->workers, "--workers", optarg, ret_exit);
    case WATCH:
        return arguments->watch = true;
    default:
        return false; /* HR_OPTION_EXIT, which has set *ret_exit */
    }
}

/* False: *ret_exit is to be returned. */
static bool read_arguments(int argc, char **argv, struct arguments *ret_arguments, int *ret_exit)
{
    static const struct option options[] = {{"config", required_argument, NULL, CONFIG},
                                            {"dev", no_argument, NULL, DEV},
                                            {"data", required_argument, NULL, DATA},
                                            {"limits", required_argument, NULL, LIMITS},
                                            {"rpc", required_argument, NULL, RPC},
                                            {"http", required_argument, NULL, HTTP},
                                            {"api", required_argument, NULL, API},
                                            {"grpc", required_argument, NULL, GRPC},
                                            {"redis", required_argument, NULL, REDIS},
                                            {"envoy-config", required_argument, NULL, ENVOY_CONFIG},
                                            {"workers", required_argument, NULL, WORKERS},
                                            {"watch", no_argument, NULL, WATCH},
                                            HR_OPTIONS_COMMON};
    int option;
    while ((option = hr_cmd_option(argc, argv, options, help, ret_exit)) != HR_OPTION_END) {
        if (!take_option(option, ret_arguments, ret_exit)) {
            return false;
        }
        if (option > DEV) {
            ret_arguments->dev_option = options[option - CONFIG].name;
        }
    }
    return true;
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

/* A reload that is asked for now waits until the daemon listens: the limits file may have been read by then. */
static void hold_reloads(void)
{
    sigset_t hangup;
    (void)sigemptyset(&hangup); /* none of these can fail */
    (void)sigaddset(&hangup, SIGHUP);
    (void)sigprocmask(SIG_BLOCK, &hangup, NULL);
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
    static char no_command[] = "";
    struct arguments arguments = {0};
    struct hr_problem problem = {"", ""};
    int status = HR_EXIT_DONE;
    hr_cmd_begin("headroomd");
    hold_reloads();
    allow_early_stop();
    if (argc > 0) {
        argv[0] = no_command; /* as which its help and its options are asked for */
    }
    if (!read_arguments(argc, argv, &arguments, &status)) {
        return hr_cmd_end(status);
    }
    if (optind < argc) {
        return hr_cmd_usage("", "unexpected argument: %s", argv[optind]);
    }
    if (arguments.is_dev == (arguments.config != NULL)) {
        return hr_cmd_usage("", "either --config FILE or --dev");
    }
    if (!arguments.is_dev && arguments.dev_option != NULL) {
        return hr_cmd_usage("", "options such as --%s need --dev; otherwise set them in the node file",
                            arguments.dev_option);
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
