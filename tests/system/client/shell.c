/* client_shell [OPTION=VALUE...]: makes one call of libheadroom for each line of its input, and prints the outcome as
 * NAME=VALUE fields with tabs between them. A line is a call's name, a text (the attribute `k`, a lease or a method), a
 * number, and optionally an id. The text NULL leaves the attribute absent. `wait` is a check with a max_wait_ms of a
 * week. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "clients/c/headroom.h"

struct command {
    const char *name, *text, *id;
    int64_t number;
};

static const char *value_of(char **arguments, const char *prefix, const char *otherwise)
{
    for (; *arguments != NULL; arguments++) {
        if (strncmp(*arguments, prefix, strlen(prefix)) == 0) {
            return *arguments + strlen(prefix);
        }
    }
    return otherwise;
}

static void print_decision(const struct headroom_decision *decision)
{
    printf("allowed=%d\tdegraded=%d\tfailure=%d\tretry_after_ms=%" PRId64 "\t", decision->allowed, decision->degraded,
           (int)decision->failure, decision->retry_after_ms);
    printf("remembered=%d\t", decision->remembered);
    printf("delay_ms=%" PRId64 "\t", decision->delay_ms);
    for (size_t i = 0; i < decision->limit_count; i++) {
        printf("%s=%" PRId64 "\t", decision->limits[i]->name, decision->limits[i]->remaining);
        if (decision->limits[i]->lease != NULL) {
            printf("lease=%s\t", decision->limits[i]->lease);
        }
    }
}

static enum headroom_status print_usage(struct headroom *client, const struct headroom_request *request)
{
    const struct headroom_limit_usage *const *limits;
    size_t count;
    enum headroom_status status = headroom_usage(client, request, &limits, &count);
    for (size_t i = 0; i < count; i++) {
        printf("%s=%" PRId64 "\t%s_previous=%" PRId64 "\t", limits[i]->name, limits[i]->used, limits[i]->name,
               limits[i]->previous);
        printf("%s_%s_%s=1\t", limits[i]->name, limits[i]->accuracy, limits[i]->previous_accuracy);
    }
    return status;
}

static void run(struct headroom *client, const struct command *command)
{
    const char *value = strcmp(command->text, "NULL") == 0 ? NULL : command->text;
    const struct headroom_attribute attributes[] = {{"k", value}, {"absent", NULL}};
    bool waits = strcmp(command->name, "wait") == 0;
    const struct headroom_request request = {.size = sizeof(request),
                                             .attributes = attributes,
                                             .attribute_count = 2,
                                             .id = command->id,
                                             .max_wait_ms = waits ? 7 * 86400000 : 0};
    const struct headroom_decision *decision = NULL;
    const char *name = waits ? "check" : command->name;
    uint64_t cost = (uint64_t)command->number;
    int64_t ttl_ms = 0;
    bool done = false;
    enum headroom_status status =
        strcmp(name, "check") == 0     ? headroom_check(client, &request, cost, &decision)
        : strcmp(name, "peek") == 0    ? headroom_peek(client, &request, cost, &decision)
        : strcmp(name, "charge") == 0  ? headroom_charge(client, &request, cost, &done)
        : strcmp(name, "refund") == 0  ? headroom_refund(client, &request, cost, &done)
        : strcmp(name, "report") == 0  ? headroom_report(client, &request, (int)command->number)
        : strcmp(name, "usage") == 0   ? print_usage(client, &request)
        : strcmp(name, "renew") == 0   ? headroom_renew(client, command->text, &ttl_ms)
        : strcmp(name, "release") == 0 ? headroom_release(client, command->text, &done)
        : strcmp(name, "call") == 0
            ? headroom_call(client, command->text, (struct headroom_bytes){0}, (unsigned)command->number, NULL)
            : headroom_connect(client);
    if (decision != NULL) {
        print_decision(decision);
    }
    printf("status=%d\tdone=%d\tttl_ms=%" PRId64 "\tnode=%s\terror=%s\n", (int)status, done, ttl_ms,
           headroom_node(client), headroom_error(client));
    (void)fflush(stdout);
}

static void check_in_child(struct headroom *client, struct command command)
{
    pid_t child = fork();
    if (child == 0) {
        command.name = "check";
        run(client, &command);
        headroom_close(client);
        _exit(0);
    }
    (void)waitpid(child, NULL, 0);
}

static void run_line(struct headroom *client, char *line)
{
    char *rest = NULL;
    struct command command = {.name = strtok_r(line, " \n", &rest)};
    command.text = strtok_r(NULL, " \n", &rest);
    command.number = strtoll(strtok_r(NULL, " \n", &rest), NULL, 10);
    command.id = strtok_r(NULL, " \n", &rest);
    if (strcmp(command.name, "fork") == 0) {
        check_in_child(client, command);
    } else {
        run(client, &command);
    }
}

int main(int argc, char **argv)
{
    const struct headroom_options options = {
        .size = sizeof(options),
        .nodes = value_of(argv, "nodes=", NULL),
        .token = value_of(argv, "token=", NULL),
        .tls_ca = value_of(argv, "tls_ca=", NULL),
        .tls_certificate = value_of(argv, "tls_certificate=", NULL),
        .tls_key = value_of(argv, "tls_key=", NULL),
        .timeout_ms = (uint32_t)strtoul(value_of(argv, "timeout_ms=", "0"), NULL, 10),
        .attempt_timeout_ms = (uint32_t)strtoul(value_of(argv, "attempt_timeout_ms=", "0"), NULL, 10),
        .flags = strtoull(value_of(argv, "flags=", "0"), NULL, 10),
    };
    struct headroom *client;
    char *line = NULL;
    size_t capacity = 0;
    (void)argc;
    if (headroom_open(&options, &client) == HEADROOM_NO_MEMORY) { /* every call repeats any other failure */
        return 1;
    }
    while (getline(&line, &capacity, stdin) > 0) {
        run_line(client, line);
    }
    free(line);
    headroom_close(client);
    return 0;
}
