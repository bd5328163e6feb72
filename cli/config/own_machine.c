#include "cli/config/own_machine.h"

#include <arpa/inet.h>
#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "gossip/transport/resolver.h"
#include "node/admin/admin.h"
#include "node/daemon/store/store.h"

static bool check_store(struct hr_data_folder *folder, const struct hr_control *control, struct hr_notes *notes,
                        struct hr_problem *problem)
{
    bool is_abandoned = false;
    bool fits = hr_region_mark_check(control, problem) && hr_data_folder_load_secret(folder, control, problem) &&
                hr_data_folder_check_secret(folder, control, &is_abandoned, problem);
    if (is_abandoned) {
        hr_notes_add(notes, "cluster.abandon_secret gives up the store's secret, so all counters will start from zero");
    }
    return fits;
}

/* With the groups that a service manager gives that user. In a container the user may have no name. */
static bool become_owner(const struct stat *store, struct hr_own_machine *machine, struct hr_problem *problem)
{
    const struct passwd *user = getpwuid(store->st_uid);
    gid_t group = user != NULL ? user->pw_gid : store->st_gid;
    if (user != NULL) {
        (void)snprintf(machine->user, sizeof(machine->user), "%s", user->pw_name);
    } else {
        (void)snprintf(machine->user, sizeof(machine->user), "%u", (unsigned)store->st_uid);
    }
    int rc = user != NULL ? initgroups(machine->user, group) : setgroups(1, &group);
    return (rc == 0 && setgid(group) == 0 && setuid(store->st_uid) == 0) ||
           hr_problem_errno(problem, machine->user, "cannot become the user who owns the store");
}

bool hr_own_machine_check(const struct hr_node_config *config, struct hr_notes *notes,
                          struct hr_own_machine *ret_machine, struct hr_problem *ret_problem)
{
    static struct hr_control control;
    struct hr_data_folder folder = {.is_read_only = true};
    char path[HR_CONFIG_PATH_BYTES_MAX + 32];
    struct stat store;
    control.config = config;
    (void)snprintf(folder.path, sizeof(folder.path), "%s", config->data);
    (void)snprintf(path, sizeof(path), "%s/store/data.mdb", config->data);
    if (config->data[0] == '\0' || stat(path, &store) != 0) {
        return true;
    }
    if (!hr_data_folder_open_store(&folder, &control, NULL, NULL, ret_problem)) {
        hr_notes_add(notes, "the store in node.data was not compared with this file: %s", ret_problem->what);
        return true;
    }
    ret_machine->has_store = true;
    bool fits = check_store(&folder, &control, notes, ret_problem);
    hr_store_close(control.store);
    return fits && (geteuid() != 0 || store.st_uid == 0 || become_owner(&store, ret_machine, ret_problem));
}

static bool has_ipv6_address_of(const char *name)
{
    char host[HR_RESOLVER_ADDRESS_BYTES];
    struct sockaddr_in6 address = {.sin6_family = AF_INET6};
    if (!hr_resolver_pick(name, 0, host) || inet_pton(AF_INET6, host, &address.sin6_addr) != 1) {
        return false;
    }
    const int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return false;
    }
    const bool is_bound = bind(fd, (struct sockaddr *)&address, sizeof(address)) == 0;
    (void)close(fd); /* nothing was written to it */
    return is_bound;
}

bool hr_own_machine_check_names(const struct hr_node_config *config, struct hr_notes *notes,
                                struct hr_problem *ret_problem)
{
    (void)hr_unreachable_name(config); /* starts the lookups */
    hr_resolver_wait();
    const char *name = hr_unreachable_name(config);
    if (name == NULL) {
        return true;
    }

    hr_problem_what(ret_problem, "%.80s has only IPv6 addresses, but the node listens on IPv4; " HR_ADVICE_LISTEN_IPV6,
                    name);
    hr_problem_where(ret_problem, "node %s", config->name);
    if (has_ipv6_address_of(name)) {
        return false;
    }
    hr_notes_add(notes, "%s", ret_problem->what);
    return true;
}

void hr_own_machine_explain(const struct hr_own_machine *machine, struct hr_problem *problem)
{
    if (machine->user[0] != '\0' && strstr(problem->what, strerror(EACCES)) != NULL) {
        const struct hr_problem plain = *problem;
        hr_problem_what(problem, "%s for the user %s, who owns the node's store", plain.what, machine->user);
    }
}
