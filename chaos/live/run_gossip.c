#include "chaos/live/run_gossip.h"

#include <arpa/inet.h>
#include <sched.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "chaos/live/run.h"
#include "node/text/cmd.h"

#define PATH_BYTES (HR_CONFIG_PATH_BYTES_MAX + HR_CONFIG_NAME_BYTES_MAX + 32)
#define ABORTED_CONNECTIONS 8
#define DNS_PORT 53

static FILE *open_file(const struct hr_run *run, const char *name, const char *mode, char ret_path[PATH_BYTES])
{
    (void)snprintf(ret_path, PATH_BYTES, "%s/%s", run->local.folder, name);
    return fopen(ret_path, mode);
}

static int close_file(FILE *file, const char *path)
{
    bool is_written = file != NULL && ferror(file) == 0;
    is_written = file != NULL && fclose(file) == 0 && is_written;
    return is_written ? HR_EXIT_DONE : hr_cmd_fail_errno("cannot write the file", path);
}

/* In place and always of the same length, so that no reader finds it empty. */
static int write_hosts(struct hr_run *run)
{
    char path[PATH_BYTES];
    FILE *out = open_file(run, "hosts", "r+e", path);
    for (uint32_t i = 0; out != NULL && i < run->local.plan.node_count; i++) {
        const struct hr_local_node *node = &run->local.plan.nodes[i];
        struct hr_run_name *name = &run->names[i];
        if (!name->is_stale) {
            name->address = node->gossip;
        }
        (void)fprintf(out, "%-15s %s.test\n", name->is_silent ? "#" : name->address.host, node->name);
    }
    return close_file(out, path);
}

/* The node advertises its numeric address, and knows the others by name, in the place of their relays. */
static int write_node_file(const struct hr_run *run, uint32_t node)
{
    static struct hr_local_plan plan;
    char name[HR_CONFIG_NAME_BYTES_MAX + 8], path[PATH_BYTES];
    plan = run->local.plan;
    plan.has_links = true;
    for (uint32_t i = 0; i < plan.node_count; i++) {
        struct hr_address *address = &plan.nodes[i].relay;
        *address = plan.nodes[i].gossip;
        if (i != node) {
            (void)snprintf(address->host, sizeof(address->host), "%.64s.test", run->local.plan.nodes[i].name);
        }
    }
    (void)snprintf(name, sizeof(name), "%.64s.yaml", plan.nodes[node].name);
    FILE *out = open_file(run, name, "we", path);
    if (out != NULL) {
        hr_local_plan_write(&plan, node, out);
    }
    return close_file(out, path);
}

/* Only for a run that has its own mount namespace. */
static int cover(const struct hr_run *run, const char *system_path, const char *text)
{
    char path[PATH_BYTES];
    FILE *out = open_file(run, system_path + strlen("/etc/"), "we", path);
    if (out != NULL) {
        (void)fputs(text, out);
    }
    int status = close_file(out, path);
    if (status == HR_EXIT_DONE && mount(path, system_path, NULL, MS_BIND, NULL) != 0) {
        return hr_cmd_fail_errno("cannot mount over the file", system_path);
    }
    return status;
}

/* The DNS server's socket stays open until the process ends. */
static int enter_namespaces(const struct hr_run *run)
{
    const struct sockaddr_in server = {
        .sin_family = AF_INET, .sin_port = htons(DNS_PORT), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    if (unshare(CLONE_NEWNET | CLONE_NEWNS) != 0 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0 ||
        !hr_packets_raise_loopback() ||
        bind(socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0), (const struct sockaddr *)&server, sizeof(server)) != 0) {
        (void)hr_cmd_fail_errno("creating namespaces for DNS faults needs root", run->scenario.name);
        return HR_EXIT_UNREACHABLE;
    }
    int status = cover(run, "/etc/resolv.conf", "nameserver 127.0.0.1\n");
    if (status == HR_EXIT_DONE) {
        status = cover(run, "/etc/nsswitch.conf", "hosts: files dns\n");
    }
    return status == HR_EXIT_DONE ? cover(run, "/etc/hosts", "") : status;
}

int hr_run_gossip_open(struct hr_run *run)
{
    bool needs_names = false, needs_relays = strcmp(run->scenario.delay, "0s") != 0;
    needs_relays |= run->scenario.loss_ppm > 0 || run->scenario.bits_per_s > 0;
    for (uint32_t i = 0; i < run->scenario.fault_count; i++) {
        enum hr_live_fault_kind deed = run->scenario.faults[i].deed;
        needs_names |=
            deed == HR_LIVE_FAULT_MOVE || deed == HR_LIVE_FAULT_STALE_DNS || deed == HR_LIVE_FAULT_SILENT_DNS;
        needs_relays |= deed <= HR_LIVE_FAULT_LOSS;
    }
    if (!needs_names) {
        return HR_EXIT_DONE;
    }
    if (needs_relays) {
        struct hr_problem problem;
        hr_problem_set(&problem, run->scenario.name,
                       "move, stale_dns and silent_dns need a cluster with delay: 0s, and no faults between regions");
        return hr_cmd_fail(&problem);
    }
    run->local.plan.has_links = false;
    int status = enter_namespaces(run);
    for (uint32_t i = 0; i < run->local.plan.node_count && status == HR_EXIT_DONE; i++) {
        status = write_node_file(run, i);
    }
    return status == HR_EXIT_DONE ? write_hosts(run) : status;
}

static bool abort_connection(const struct hr_address *address)
{
    const struct linger reset = {.l_onoff = 1};
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(address->port)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return false;
    }
    bool is_done = inet_pton(AF_INET, address->host, &to.sin_addr) == 1 &&
                   connect(fd, (struct sockaddr *)&to, sizeof(to)) == 0 && shutdown(fd, SHUT_WR) == 0 &&
                   setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset)) == 0;
    return close(fd) == 0 && is_done;
}

static int strike_abort(const struct hr_run *run, uint32_t node, bool is_over)
{
    siginfo_t stopped;
    hr_local_signal_node(&run->local, node, is_over ? SIGCONT : SIGSTOP);
    if (is_over) {
        return HR_EXIT_DONE;
    }
    (void)waitid(P_PID, (id_t)run->local.nodes[node].pid, &stopped, WSTOPPED | WEXITED | WNOWAIT);
    for (unsigned i = 0; i < ABORTED_CONNECTIONS; i++) {
        if (!abort_connection(&run->local.plan.nodes[node].gossip)) {
            return hr_cmd_fail_errno("cannot connect to the gossip port", run->local.plan.nodes[node].name);
        }
    }
    return HR_EXIT_DONE;
}

static int strike_move(struct hr_run *run, uint32_t node, bool is_over)
{
    struct hr_local_node *moved = &run->local.plan.nodes[node];
    if (!is_over) {
        hr_local_end_node(&run->local, node, SIGKILL);
        return HR_EXIT_DONE;
    }
    hr_local_await_end(&run->local, node);
    (void)snprintf(moved->gossip.host, sizeof(moved->gossip.host), "127.0.%u.%u", moved->region + 1,
                   2 + run->names[node].moves++ % 250);
    int status = write_node_file(run, node);
    if (status == HR_EXIT_DONE) {
        status = write_hosts(run);
    }
    return status == HR_EXIT_DONE ? hr_local_start_node(&run->local, node) : status;
}

int hr_run_gossip_strike(struct hr_run *run, enum hr_live_fault_kind deed, uint32_t node, bool is_over)
{
    switch ((int)deed) {
    case HR_LIVE_FAULT_ABORT:
        return strike_abort(run, node, is_over);
    case HR_LIVE_FAULT_MOVE:
        return strike_move(run, node, is_over);
    case HR_LIVE_FAULT_STALE_DNS:
        run->names[node].is_stale = !is_over;
        return write_hosts(run);
    default:
        run->names[node].is_silent = !is_over;
        return write_hosts(run);
    }
}
