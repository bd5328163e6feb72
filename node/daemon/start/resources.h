/* Resources: what the operating system lets this process use. */
#ifndef HR_NODE_DAEMON_START_RESOURCES_H
#define HR_NODE_DAEMON_START_RESOURCES_H

#include "node/admin/control.h"

/* How many clients there may be at a time. A process has 1,024 descriptors, as a rule, unless it asks for more. Where
 * it may not have enough, the clients are fewer: else they could take the store's, and cut the node off from the
 * others. */
uint32_t hr_resources_clients_max(const struct hr_control *control);

#endif
