/* Core memory: maps the memory of one worker's core and initializes the core in it. Close it even if open fails. */
#ifndef HR_NODE_DAEMON_START_CORE_MEMORY_H
#define HR_NODE_DAEMON_START_CORE_MEMORY_H

#include "node/core/core.h"
#include "node/text/problem.h"

struct hr_core_memory {
    struct hr_core *core;
    void *at;
    size_t bytes;
};

bool hr_core_memory_open(struct hr_core_memory *memory, const struct hr_core_config *config, struct hr_now now,
                         struct hr_problem *problem);
void hr_core_memory_close(struct hr_core_memory *memory);

#endif
