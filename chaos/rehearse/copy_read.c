#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/hash.h"
#include "base/minmax.h"
#include "chaos/rehearse/copy.h"
#include "cli/init/init_plan.h"
#include "node/text/file_bytes.h"

#define NODES_PER_PROCESSOR 5
#define REGION_NODES_MIN 3         /* fewer would change what a crash does */
#define WORKERS_MIN 2U             /* one would leave out the calls between workers */
#define POOL_MAX 1000000U          /* far more than the load needs */
#define INSTALLED "/etc/headroom/" /* where a node's folder ends up */

static_assert(HR_INIT_NODES_MAX <= HR_LOCAL_NODES_MAX, "every node of a folder has a place");

struct reader {
    struct hr_copy *copy;
    struct hr_init_plan plan;
    struct hr_node_config config; /* of the node that is being read */
    uint32_t workers_max;
    bool has_fewer_workers, has_smaller_pools;
    struct hr_problem problem;
};

/* --- regions --- */

static void take_regions(struct hr_copy *copy, const struct hr_init_plan *plan)
{
    uint32_t empty = copy->listed_count = plan->region_count;
    for (const struct hr_region_config *region = plan->regions; region < plan->regions + plan->region_count; region++) {
        uint32_t size = hr_init_plan_count(plan, region, plan->node_count);
        uint32_t place = size > 0 ? copy->region_count++ : --empty;
        copy->regions[place] = *region;
        copy->sizes[place] = size;
    }
    copy->node_count = plan->node_count;
}

/* Takes nodes from the largest regions. */
static void scale_down(struct hr_copy *copy, uint32_t nodes_max)
{
    for (;;) {
        uint32_t *largest = copy->sizes;
        for (uint32_t i = 1; i < copy->region_count; i++) {
            if (copy->sizes[i] > *largest) {
                largest = &copy->sizes[i];
            }
        }
        bool fits = copy->node_count <= nodes_max && *largest * copy->region_count <= HR_LOCAL_NODES_MAX;
        if (fits || *largest <= REGION_NODES_MIN) {
            return;
        }
        *largest -= 1;
        copy->node_count--;
    }
}

/* --- limits --- */

/* False also if one cannot be read. */
static bool are_same_files(const char *path, const char *other_path)
{
    struct hr_file_bytes one = {NULL, 0}, other = {NULL, 0};
    struct hr_problem ignored;
    bool is_same = hr_file_read(path, HR_DOC_BYTES_MAX, &one, &ignored) &&
                   hr_file_read(other_path, HR_DOC_BYTES_MAX, &other, &ignored) &&
                   hr_span_equal((struct hr_span){one.at, one.bytes}, (struct hr_span){other.at, other.bytes});
    free(one.at);
    free(other.at);
    return is_same;
}

/* A path that is too long becomes empty, and so is not found. */
static void join(const char *folder, const char *between, const char *name, char ret_path[PATH_MAX])
{
    if (snprintf(ret_path, PATH_MAX, "%s%s%s", folder, between, name) >= PATH_MAX) {
        ret_path[0] = '\0';
    }
}

/* A file in `shared` replaces the node's own, unless only the node's was edited, as in an install by hand. */
static void find_limits(const struct reader *r, char ret_path[PATH_MAX])
{
    char home[PATH_MAX], shared[PATH_MAX], original[PATH_MAX];
    const char *name = r->config.limits;
    join(r->plan.folder, "/nodes/", r->config.name, home);
    if (strncmp(name, home, strlen(home)) == 0 && name[strlen(home)] == '/') {
        name += strlen(home) + 1;
    } else if (strncmp(name, INSTALLED, strlen(INSTALLED)) == 0) {
        name += strlen(INSTALLED);
    } else {
        join("", "", name, ret_path);
        return;
    }

    join(home, "/", name, ret_path);
    join(r->plan.folder, "/shared/", name, shared);
    join(r->plan.folder, "/.originals/", name, original);
    bool is_by_hand =
        access(ret_path, F_OK) == 0 && are_same_files(shared, original) && !are_same_files(ret_path, original);
    if (access(shared, F_OK) == 0 && !is_by_hand) {
        join("", "", shared, ret_path);
    }
}

static bool take_limits(struct reader *r)
{
    char path[PATH_MAX];
    if (r->config.limits[0] == '\0') {
        return hr_problem_set(&r->problem, r->config.name, "the node file names no limits file");
    }
    find_limits(r, path);
    if (access(path, R_OK) != 0) {
        return hr_problem_errno(&r->problem, path, "cannot open the limits file");
    }
    if (r->copy->limits[0] == '\0') {
        join("", "", path, r->copy->limits);
    } else if (strcmp(path, r->copy->limits) != 0 && !are_same_files(path, r->copy->limits)) {
        hr_problem_what(&r->problem, "the nodes have different limits; a rehearsal needs the same on all");
        hr_problem_where(&r->problem, "%s and %s", r->copy->limits, path);
        return false;
    }
    return true;
}

/* --- nodes --- */

static uint32_t take_pool(struct reader *r, uint32_t size)
{
    r->has_smaller_pools |= size > POOL_MAX;
    return hr_min(size, POOL_MAX);
}

static void take_settings(struct reader *r, struct hr_copy_node *node)
{
    const struct hr_node_config *config = &r->config;
    node->workers = config->workers;
    if (config->workers == 0 || config->workers > r->workers_max) {
        node->workers = r->workers_max;
        r->has_fewer_workers = true;
    }
    node->weight = config->weight;
    node->host = config->host[0] != '\0' ? hr_plain_hash(config->host, strlen(config->host), 0) : 0;
    node->layout = config->layout;
    node->call_deadline_ns = config->has_call_deadline ? config->call_deadline_ns : 0;
    node->flush_interval_ns = config->flush_interval_ns;
    node->in_flight_max = config->in_flight_max;

    node->counters_max = take_pool(r, config->counters_max);
    node->leases_max = take_pool(r, config->leases_max);
    node->log_blocks_max = take_pool(r, config->log_blocks_max);
    node->reserves_max = take_pool(r, config->reserves_max);
    node->replies_max = take_pool(r, config->replies_max);
    node->global_max = config->global_max;
}

static bool take_nodes(struct reader *r)
{
    struct hr_copy_node *next = r->copy->nodes;
    for (uint32_t region = 0; region < r->copy->region_count; region++) {
        const struct hr_copy_node *end = next + r->copy->sizes[region];
        for (const struct hr_init_node *node = r->plan.nodes; next < end; node++) {
            if (strcmp(r->plan.regions[node->region].name, r->copy->regions[region].name) != 0) {
                continue;
            }
            if (!hr_init_plan_config(&r->plan, node, &r->config, &r->problem) || !take_limits(r)) {
                return false;
            }
            take_settings(r, next++);
        }
    }
    return true;
}

static void add_notes(const struct reader *r, struct hr_notes *notes)
{
    if (r->copy->node_count < r->plan.node_count) {
        hr_notes_add(notes, "scaled down for this machine: %u of the %u nodes ran", r->copy->node_count,
                     r->plan.node_count);
    }
    if (r->has_fewer_workers) {
        hr_notes_add(notes, "scaled down for this machine: a node had at most %u workers", r->workers_max);
    }
    if (r->has_smaller_pools) {
        hr_notes_add(notes, "scaled down for this machine: a memory pool had at most %u entries", POOL_MAX);
    }
}

int hr_copy_read(struct hr_copy *copy, const char *folder, uint32_t processors, struct hr_notes *notes)
{
    static struct reader r;
    r = (struct reader){.copy = copy, .plan.folder = folder};
    int status = hr_init_plan_load(&r.plan);
    if (status == HR_EXIT_DONE) {
        take_regions(copy, &r.plan);
        scale_down(copy, NODES_PER_PROCESSOR * processors);
        r.workers_max = hr_min(hr_max(processors / copy->node_count, WORKERS_MIN), (uint32_t)HR_WORKERS_MAX);
        status = take_nodes(&r) ? HR_EXIT_DONE : hr_cmd_fail(&r.problem);
        add_notes(&r, notes);
    }
    hr_init_plan_deinit(&r.plan);
    return status;
}
