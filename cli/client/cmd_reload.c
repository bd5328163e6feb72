#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cli/client/client.h"
#include "cli/client/reload_all.h"
#include "cli/commands.h"
#include "node/config/node/config_yaml.h"
#include "node/daemon/listeners/listeners.h"
#include "node/text/value_text.h"
#include "rpc/api/response.h"
#include "rpc/msgpack/pairs.h"

static const struct hr_help help = {
    .before = "usage: headroom reload [--config FILE] [OPTION...]\n"
              "       headroom reload --all [--region NAME] [OPTION...]\n"
              "\n"
              "Makes one node reread its limits, tokens, certificates and envoy.config, as SIGHUP does, and\n"
              "prints the result. What the node refuses stays as it was; the rest is applied.\n"
              "With --all, it reloads every node that `headroom members` lists, at the same time, and prints\n"
              "a row for each. It copies no file.\n",
    .after = "Exit status: 0 all was reloaded, 2 wrong usage or something was refused, 3 a node did not\n"
             "answer.\n",
};

static void print_section(struct hr_pair section, struct hr_span result)
{
    struct hr_span error;
    int64_t limits = 0, overruled = 0;
    bool is_refused = hr_unpack_text(&(struct hr_unpacker){section.value}, &error) == HR_OK;
    FILE *out = is_refused ? stderr : stdout;
    hr_text_print(out, section.key);
    (void)fputs(is_refused ? ": refused: " : ": reloaded", out);
    if (is_refused) {
        hr_text_print(out, error);
    } else if (hr_span_equal(section.key, HR_SPAN("limits")) &&
               hr_unpack_number(result, HR_SPAN("limits"), &limits) == HR_OK &&
               hr_unpack_number(result, HR_SPAN("overruled"), &overruled) == HR_OK) {
        (void)fprintf(out, ", %lld in force, %lld overruled", (long long)limits, (long long)overruled);
    }
    (void)fputc('\n', out);
}

/* HR_EXIT_UNREACHABLE: the result cannot be decoded, which the caller reports. */
static int print_result(const struct hr_ask *ask, struct hr_span result)
{
    bool is_reloaded = false;
    struct hr_span node;
    struct hr_pairs sections;
    struct hr_pair section;
    if (hr_unpack_flag(result, HR_SPAN("reloaded"), &is_reloaded) != HR_OK ||
        hr_pairs_begin(&sections, hr_pairs_find(result, HR_SPAN("errors"))) != HR_OK ||
        (ask->json && hr_value_print_json(stdout, result) != HR_OK)) {
        return HR_EXIT_UNREACHABLE;
    }
    if (!ask->json && hr_unpack_text(&(struct hr_unpacker){hr_pairs_find(result, HR_SPAN("node"))}, &node) == HR_OK) {
        (void)fputs("node: ", stdout);
        hr_text_print(stdout, node);
        (void)fputc('\n', stdout);
        (void)fflush(stdout); /* before any refusal, which goes to stderr */
    }
    while (!ask->json && hr_pairs_next(&sections, &section) == HR_OK) {
        print_section(section, result);
    }
    (void)fputs(ask->json ? "\n" : "", stdout);
    return is_reloaded ? HR_EXIT_DONE : HR_EXIT_INVALID;
}

static int ask_by_rpc(const struct hr_ask *ask)
{
    struct hr_client client;
    struct hr_span result;
    int status = hr_ask_once(ask, &client, HR_METHOD_RELOAD, NULL, &result);
    if (status == HR_EXIT_DONE) {
        status = print_result(ask, result);
        if (status == HR_EXIT_UNREACHABLE) {
            status = hr_ask_garbage(&client);
        }
        hr_client_close(&client);
    }
    return status;
}

static int read_result(const struct hr_ask *ask, int fd, const char *data, struct hr_problem *problem)
{
    char bytes[HR_RELOAD_RESULT_BYTES_MAX];
    const struct timeval timeout = {ask->timeout_ms / 1000, (suseconds_t)(ask->timeout_ms % 1000) * 1000};
    if (!hr_reload_socket_is_trusted(fd, data)) {
        (void)hr_problem_set(problem, data, "the process that answers for this data folder is not its owner's");
        return HR_EXIT_UNREACHABLE;
    }
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout)); /* the value is in range */
    ssize_t count = recv(fd, bytes, sizeof(bytes), MSG_WAITALL);
    (void)hr_problem_set(problem, data,
                         count < 0 && errno == EAGAIN
                             ? "the node did not answer in time; it may still reload"
                             : "the node sent no result; it answers only root and its own user");
    return count > 0 ? print_result(ask, (struct hr_span){bytes, (size_t)count}) : HR_EXIT_UNREACHABLE;
}

/* Under systemd, which sets MAINPID, a node that the node file does not lead to is still reloaded: it may be of an
 * earlier release that has not been restarted since the upgrade, or run with another node file. */
static bool hang_up_service(void)
{
    const char *text = getenv("MAINPID");
    long pid = text == NULL ? 0 : strtol(text, NULL, 10);
    if (pid <= 0 || pid > INT32_MAX || kill((pid_t)pid, SIGHUP) != 0) {
        return false;
    }
    (void)fputs("headroom: sent SIGHUP instead; the node's log has the result\n", stderr);
    return true;
}

static int ask_by_socket(const struct hr_ask *ask, const char *path)
{
    static struct hr_node_config config;
    struct hr_problem problem;
    if (!hr_node_config_load(path, &config, &problem)) {
        int status = hr_cmd_fail(&problem);
        (void)hang_up_service();
        return status;
    }
    int status = HR_EXIT_UNREACHABLE, fd = hr_reload_socket_open(config.data, false);
    if (fd < 0) {
        (void)hr_problem_errno(&problem, config.data, "no node that has this data folder can be reached");
    } else {
        status = read_result(ask, fd, config.data, &problem);
        (void)close(fd);
    }
    if (status == HR_EXIT_UNREACHABLE) {
        (void)hr_cmd_fail(&problem);
    }
    return fd < 0 && hang_up_service() ? HR_EXIT_DONE : status;
}

int hr_cmd_reload(int argc, char **argv)
{
    const char *config = NULL, *region = NULL;
    bool is_all = false;
    const struct hr_option options[] = {
        {"config", "FILE", "the node file of a node on this machine, which then needs no address, token or TLS",
         .text = &config, .min = 1},
        {"all", NULL, "reload the nodes of all regions", .flag = &is_all},
        {"region", "NAME", "with --all, only the nodes of this region", .text = &region, .min = 1},
        {0},
    };
    struct hr_ask ask;
    const struct hr_operands operands = hr_ask_parse(argc, argv, &help, options, &ask);
    if (operands.count > 0) {
        return hr_cmd_usage("unexpected argument: %s", operands.at[0]);
    }
    if (is_all) {
        return config != NULL ? hr_cmd_usage("either --config or --all") : hr_reload_all(&ask, region);
    }
    if (region != NULL) {
        return hr_cmd_usage("--region needs --all");
    }
    if (config != NULL && ask.node != NULL) {
        return hr_cmd_usage("either --config or --node");
    }
    return config != NULL ? ask_by_socket(&ask, config) : ask_by_rpc(&ask);
}
