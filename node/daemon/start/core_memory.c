#include "node/daemon/start/core_memory.h"

#include <sys/mman.h>
#include <unistd.h>

/* A counter costs one cache miss, and should not cost a TLB miss too. This covers only the limiter, which comes last in
 * the shard: the pools of waiting requests are large and mostly empty, and huge pages would make them resident. */
static void advise_limiter(const struct hr_core_config *config, const struct hr_core_memory *memory, int advice)
{
    size_t page = (size_t)sysconf(_SC_PAGESIZE);
    char *begin = (char *)hr_shard_limiter(hr_core_shard(memory->core));
    char *end = begin + hr_limiter_bytes(&config->shard.sizes);
    begin += (page - (uintptr_t)begin % page) % page;
    if (begin < end) {
        (void)madvise(begin, (size_t)(end - begin), advice);
    }
}

static bool map_memory(const struct hr_core_config *config, struct hr_core_memory *memory, struct hr_problem *problem)
{
    memory->bytes = hr_core_bytes(config);
    memory->at = mmap(NULL, memory->bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (memory->bytes > 0 && memory->at != MAP_FAILED) {
        return true;
    }
    memory->at = NULL;
    hr_problem_what(problem, "cannot get %zu bytes of memory for the counters", memory->bytes);
    hr_problem_where(problem, "memory");
    return false;
}

bool hr_core_memory_open(struct hr_core_memory *memory, const struct hr_core_config *config, struct hr_now now,
                         struct hr_problem *problem)
{
    if (!map_memory(config, memory, problem)) {
        return false;
    }
    memory->core = hr_core_init(config, now, memory->at, memory->bytes);
    if (memory->core == NULL) {
        hr_problem_what(problem, "the node's name, region or addresses cannot be used by other nodes");
        hr_problem_where(problem, "node %.*s", (int)config->shard.node.bytes, config->shard.node.at);
        return false;
    }
    advise_limiter(config, memory, MADV_HUGEPAGE);
    /* Ids are hashes, so the first few hundred keys would fault in the whole table, which takes longer than peers
     * wait. */
    if (!config->is_alone) {
        hr_limiter_prefault(hr_shard_limiter(hr_core_shard(memory->core)), (size_t)sysconf(_SC_PAGESIZE));
        /* The table keeps its huge pages. The pools grow later, and even a few huge page faults would take too long. */
        advise_limiter(config, memory, MADV_NOHUGEPAGE);
    }
    return true;
}

void hr_core_memory_close(struct hr_core_memory *memory)
{
    if (memory->at != NULL) {
        (void)munmap(memory->at, memory->bytes);
    }
}
