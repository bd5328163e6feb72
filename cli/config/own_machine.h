/* Own machine: the checks that `headroom config check` can make only where the node's store is. A node file without one
 * may be meant for another machine.
 *
 * Thread: the command's. Reads the store, also while the node runs, and never writes to it. */
#ifndef HR_CLI_CONFIG_OWN_MACHINE_H
#define HR_CLI_CONFIG_OWN_MACHINE_H

#include "node/config/limits/limits.h"
#include "node/config/node/config_yaml.h"
#include "node/text/problem.h"

struct hr_own_machine {
    bool has_store; /* this node's: so every file that the node file names must be readable here */
    char user[64];  /* whom the process has become; empty: it has not changed */
};

/* If node.data has this node's store, compares it with the node file as a start does. A process of root then becomes
 * the store's owner for good, who is the service's user. False: the node would not start. */
HR_MUST bool hr_own_machine_check(const struct hr_node_config *config, struct hr_notes *notes,
                                  struct hr_own_machine *ret_machine, struct hr_problem *ret_problem);

/* Adds the user's name to a problem of permissions, which would puzzle root otherwise. */
void hr_own_machine_explain(const struct hr_own_machine *machine, struct hr_problem *problem);

/* False: the node listens with IPv4, but advertises a name whose addresses are IPv6, and this machine's. If they are
 * another machine's, which may be a proxy, that is a note. Waits briefly for DNS. */
HR_MUST bool hr_own_machine_check_names(const struct hr_node_config *config, struct hr_notes *notes,
                                        struct hr_problem *ret_problem);

#endif
