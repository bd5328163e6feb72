/* Start: what a node determines before it serves, and what it reports once it does. For the daemon and the
 * simulator.
 *
 * Thread: each section says which. */
#ifndef HR_NODE_DAEMON_START_START_H
#define HR_NODE_DAEMON_START_START_H

#include <stdint.h>

#include "base/err.h"
#include "base/hash.h"
#include "gossip/swim/swim.h"
#include "node/admin/control.h"
#include "node/admin/limits/reload_uv.h"
#include "node/config/node/config_yaml.h"
#include "node/core/core.h"
#include "node/text/problem.h"

/* --- announce.c ---
 * Announce: a node's output when it begins to serve: warnings about its file, the log line `ready`, and with --dev its
 * addresses on standard output. Thread: the daemon's, before the workers run. */

/* Logs a warning about the configuration, unless `doubt` is NULL. */
void hr_announce_doubt(const struct hr_control *control, const char *doubt);

/* dev_data: the data folder with --dev, else NULL. */
void hr_announce_ready(const struct hr_control *control, const char *dev_data);

/* --- seeds.c ---
 * Seeds: keeps the addresses of cluster.join up to date with DNS. A name expands to all of its addresses, or stays as
 * it is until it has any.
 * Thread: the first worker's. Never blocks. */

/* A node that has found no peer waits this long for a name to resolve, which is longer than two resolver timeouts. */
#define HR_SEEDS_LOOKUP_NS_MAX (12 * HR_NS_PER_S)

struct hr_seeds {
    uint32_t count;
    uint32_t resolved_count; /* entries of cluster.join that have an address */
    char urls[HR_SWIM_SEEDS_MAX][HR_MEMBER_ADDRESS_BYTES_MAX + 1];
    /* What the first seed may advertise besides urls[0]: its name, and its address in the other family. */
    char first_aliases[2][HR_MEMBER_ADDRESS_BYTES_MAX + 1];
    bool is_first_local; /* its name is this machine's, and its port this node's */
    hr_ns next_poll;     /* as uptime */
};

/* Fills in the seeds known so far, and points ret_spans at them. False: an entry is too long. */
HR_MUST bool hr_seeds_init(struct hr_seeds *seeds, const struct hr_node_config *config,
                           struct hr_span ret_spans[HR_SWIM_SEEDS_MAX]);

/* Passes changed addresses to SWIM. Call it in each turn of the loop. */
void hr_seeds_turn(struct hr_seeds *seeds, const struct hr_node_config *config, struct hr_swim *swim, hr_ns uptime);

/* What the seeds say about these members. tls_failures is left 0. */
struct hr_core_search hr_seeds_search(const struct hr_seeds *seeds, const struct hr_members *members);

/* --- core_config.c ---
 * Core config: derives the configuration of a node's cores from its node file.
 * Thread: one at a time, before the node serves. Memory: the caller's struct, which also holds the texts that the
 * core's config points to. */

struct hr_core_draft {
    struct hr_core_config core;
    char listen[HR_MEMBER_ADDRESS_BYTES_MAX + 1]; /* the gossip URL; empty on a standalone node */
    struct hr_seeds seeds;
};

/* Random numbers drawn for this boot. */
struct hr_core_draws {
    uint64_t serial, seed;
};

/* `config` and `draft` must outlive the core's config. False, with *ret_problem filled in: an address is too long, an
 * authentication key cannot be read, or a clustered node has a port that is not fixed. */
HR_MUST bool hr_core_draft_fill(struct hr_core_draft *draft, const struct hr_node_config *config,
                                const struct hr_hash_key *secret, uint64_t boot, struct hr_core_draws draws,
                                struct hr_problem *ret_problem);

/* The number of workers to start. */
uint32_t hr_core_worker_count(const struct hr_node_config *config);

/* The config of one of a node's cores: its slice of the whole node's sizes. */
struct hr_core_config hr_core_slice(const struct hr_core_config *whole, struct hr_slice slice);

/* --- processors.c ---
 * Processors: counts the processors that this process can keep busy. Thread: any. Reads files. */

/* The smaller of the CPU affinity and the cgroup quota; at least 1. */
uint32_t hr_processor_count(void);

/* The smallest CPU quota of a process's cgroups (version 1 or 2) and their ancestors, in whole processors and at least
 * 1; UINT32_MAX: none. The paths are those of /proc/self/cgroup and /sys/fs/cgroup. */
uint32_t hr_cgroup_processors(const char *membership_path, const char *mount_path);

/* --- version_gate.c ---
 * Version gate: checks the limits file against the other members' versions as they become known. A reload is checked at
 * once (node/admin/limits/upgrade.c), but a starting node knows no members yet. It also stops a node whose file
 * contradicts a member's `shard_by` (node/core/placement_check.h).
 * Thread: the first worker's. Memory: the struct, zero-filled at first. */

struct hr_version_gate {
    uint64_t view;  /* the membership view last checked */
    uint32_t level; /* the cluster's protocol level in that view */
    bool is_closed; /* the node must not run; `problem` says why */
    struct hr_problem problem;
};

/* Call in each turn of a clustered node, before its readiness is decided. Returns false once if a member rules out
 * the limits file and the node has never been ready; it must then stop. A node that has been ready logs an error and
 * continues. When the last old member is upgraded, a watched file that was refused is reloaded. It also returns false
 * if members of release 0.1.0 run this region. */
bool hr_version_gate_turn(struct hr_version_gate *gate, const struct hr_control *control, struct hr_reload *reload);

#endif
