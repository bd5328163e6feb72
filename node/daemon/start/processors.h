/* Processors: counts the processors that this process can keep busy. Thread: any. Reads files. */
#ifndef HR_NODE_DAEMON_START_PROCESSORS_H
#define HR_NODE_DAEMON_START_PROCESSORS_H

#include <stdint.h>

/* The smaller of the CPU affinity and the cgroup quota; at least 1. */
uint32_t hr_processor_count(void);

/* The smallest CPU quota of a process's cgroups (version 1 or 2) and their ancestors, in whole processors and at least
 * 1; UINT32_MAX: none. The paths are those of /proc/self/cgroup and /sys/fs/cgroup. */
uint32_t hr_cgroup_processors(const char *membership_path, const char *mount_path);

#endif
