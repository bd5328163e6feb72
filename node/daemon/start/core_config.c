#include <string.h>

#include "base/minmax.h"
#include "node/admin/admin.h"
#include "node/daemon/start/secret.h"
#include "node/daemon/start/start.h"
#include "rpc/api/remember.h"

/* Shard sizes that the node file does not set. */
#define WAITING_MAX 16384
#define REPLY_BYTES 256 /* average size of a remembered reply */
#define REPLIES_BYTES_MIN (UINT64_C(64) << 20)
#define WORKER_REPLIES_MIN 128000
#define HOT_KEYS_MAX 256
#define SHARES_MAX 65536 /* cached counters of strict caps, besides those with lending state */

/* A denial that a client repeats is not logged, so none may be if the operator wants all in the log. */
static uint32_t remember_ms_max_of(const struct hr_node_config *config)
{
    bool logs_all = config->audit.is_on && !config->audit.is_denied_auto && config->audit.denied_ppm == HR_PPM;
    return config->remembers_denials && !logs_all ? HR_REMEMBER_MS_MAX : 0;
}

static struct hr_shard_config shard_of(const struct hr_node_config *config, const struct hr_hash_key *secret,
                                       uint64_t first_serial)
{
    uint64_t replies_bytes = (uint64_t)config->replies_max * REPLY_BYTES;
    replies_bytes = hr_max(replies_bytes, REPLIES_BYTES_MIN);
    /* in a region, as many again for other nodes' replies */
    uint32_t times = config->listen.gossip.host[0] == '\0' ? 1 : 2;
    return (struct hr_shard_config){
        .sizes = {.counters_max = config->counters_max,
                  .leases_max = config->leases_max,
                  .log_blocks_max = config->log_blocks_max,
                  .reserves_max = config->reserves_max,
                  .limits_max = HR_LIMITS_MAX,
                  .shares_max = config->region_count > 1 ? SHARES_MAX + config->global_max : 0,
                  .saves = true},
        .secret = *secret,
        .node = hr_span_of(config->name),
        .region = hr_span_of(config->region),
        .first_serial = first_serial,
        .flush_interval_ns = (hr_ns)config->flush_interval_ns,
        .waiting_max = WAITING_MAX,
        .replies_bytes = times * replies_bytes,
        .replies_max = times * config->replies_max,
        .hot_keys_max = HOT_KEYS_MAX,
        .remember_ms_max = remember_ms_max_of(config),
        .meter = {.is_on = true, .labels = config->metric_labels},
    };
}

/* Sorts the regions by name, so that every node gives them the same numbers. */
static void fill_regions(struct hr_core_config *core, const struct hr_node_config *config)
{
    core->region_count = config->region_count;
    for (uint32_t i = 0; i < config->region_count; i++) {
        uint32_t at = i;
        for (; at > 0 && strcmp(core->regions[at - 1].name.at, config->regions[i].name) > 0; at--) {
            core->regions[at] = core->regions[at - 1];
        }
        core->regions[at].name = hr_span_of(config->regions[i].name);
        core->regions[at].weight = config->regions[i].weight;
    }
}

static bool fill_cluster(struct hr_core_draft *draft, const struct hr_node_config *config, uint64_t boot,
                         struct hr_problem *problem)
{
    const struct hr_self_ports ports = {config->listen.rpc.port, config->listen.gossip.port};
    if (!hr_preflight_addresses(config, problem) || !hr_self_describe(config, ports, &draft->core.self) ||
        !hr_self_gossip_url(config, &config->listen.gossip, draft->listen) ||
        !hr_seeds_init(&draft->seeds, config, draft->core.seeds)) {
        return false;
    }
    for (uint32_t i = 0; i < config->auth_key_count; i++) {
        if (!hr_secret_read(config->auth_key_files[i], &draft->core.auth.keys[i], problem)) {
            return false;
        }
    }
    draft->core.auth.count = config->auth_key_count;
    draft->core.self.incarnation = boot;
    draft->core.bootstrap_expect = (uint32_t)config->bootstrap_expect;
    draft->core.layout = config->layout;
    draft->core.seed_count = draft->seeds.count;
    return true;
}

bool hr_core_draft_fill(struct hr_core_draft *draft, const struct hr_node_config *config,
                        const struct hr_hash_key *secret, uint64_t boot, struct hr_core_draws draws,
                        struct hr_problem *ret_problem)
{
    *draft = (struct hr_core_draft){0};
    struct hr_core_config *core = &draft->core;
    core->shard = shard_of(config, secret, draws.serial);
    core->secret = *secret;
    core->cluster = hr_span_of(config->cluster);
    core->is_alone = config->listen.gossip.host[0] == '\0';
    core->hides_placement = !config->shows_placement;
    core->rng_seed = draws.seed;
    core->call_deadline_ns = (hr_ns)config->call_deadline_ns;
    core->healthy_deadline_ns = config->has_call_deadline ? 0 : HR_HEALTHY_DEADLINE_NS;
    core->hot_max = config->global_max;
    fill_regions(core, config);
    return core->is_alone || fill_cluster(draft, config, boot, ret_problem);
}

/* An equal share for each core, rounded up. */
static uint32_t part_of(uint32_t whole, uint32_t count)
{
    return whole / count + (whole % count != 0);
}

struct hr_core_config hr_core_slice(const struct hr_core_config *whole, struct hr_slice slice)
{
    struct hr_core_config core = *whole;
    struct hr_limiter_sizes *sizes = &core.shard.sizes;
    if (slice.count <= 1) {
        return core;
    }
    sizes->counters_max = part_of(sizes->counters_max, slice.count);
    sizes->leases_max = part_of(sizes->leases_max, slice.count);
    sizes->log_blocks_max = part_of(sizes->log_blocks_max, slice.count);
    sizes->reserves_max = part_of(sizes->reserves_max, slice.count);
    sizes->shares_max = part_of(sizes->shares_max, slice.count);
    /* All ids of one busy counter go to one worker, so a worker's part has a minimum. */
    uint32_t reply_parts = core.shard.replies_max / WORKER_REPLIES_MIN;
    if (reply_parts < 2) {
        reply_parts = 2;
    } else {
        reply_parts = hr_min(reply_parts, slice.count);
    }
    core.shard.replies_max = part_of(core.shard.replies_max, reply_parts);
    core.shard.replies_bytes /= reply_parts;
    core.shard.slice = slice;
    sizes->first_id = hr_partition_first(hr_slice_first(slice));
    sizes->last_id = hr_partition_last(hr_slice_beyond(slice) - 1);
    /* Keeps the ids of slot leases and of messages unique among the cores. */
    core.shard.first_serial ^= (uint64_t)slice.number << 56;
    core.rng_seed ^= (uint64_t)slice.number << 56;
    return core;
}

uint32_t hr_core_worker_count(const struct hr_node_config *config)
{
    uint32_t workers = config->workers > 0 ? config->workers : hr_processor_count();
    return hr_min(workers, HR_WORKERS_MAX);
}
