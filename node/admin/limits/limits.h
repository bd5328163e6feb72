/* Limits at run time: the methods that read and change them, and how a new set is checked, installed, stored and
 * replicated. For the admin methods and the daemon.
 *
 * Thread: a function that takes a struct hr_control follows node/admin/control.h, unless its comment differs. */
#ifndef HR_NODE_ADMIN_LIMITS_LIMITS_H
#define HR_NODE_ADMIN_LIMITS_LIMITS_H

#include "gossip/swim/member.h"
#include "limiter/policy/limit.h"
#include "limiter/policy/limit_set.h"
#include "node/admin/control.h"
#include "node/admin/limits/limit_record.h"
#include "node/config/limits/limits_yaml.h"
#include "node/text/problem.h"

/* --- accepted.c ---
 * Accepted limits: the data folder holds a copy of the limits file that was last in force. A start is treated as a
 * reload from that copy, so it has the same guards, and a node whose file is refused serves with the copy
 * (docs/internals/adr/0034).
 * Thread: the first worker's. Reads and writes files. */

#define HR_ACCEPTED_LIMITS_NAME "accepted-limits.yaml"

/* How the copy compares with the limits file. Without a usable one, the node asks its region instead
 * (node/core/placement_check.h). */
enum hr_accepted_copy { HR_ACCEPTED_NONE, HR_ACCEPTED_SAME, HR_ACCEPTED_DIFFERS };

/* The first step of a start: makes control->catalog. If the limits file differs from the copy, the catalog holds only
 * the copy's outline (hr_limits_file_parse_alone). */
HR_MUST bool hr_accepted_limits_open(struct hr_control *control, const char *data, enum hr_accepted_copy *ret_copy,
                                     struct hr_problem *ret_problem);

/* Puts the file in the catalog, unless a reload would refuse it. Takes the file, which may be NULL. Reads no file. */
HR_MUST bool hr_accepted_limits_try(struct hr_control *control, struct hr_limits_file *file,
                                    struct hr_problem *ret_problem);

/* The second step after a change, once the catalog has the limits that were put: switches to the limits file. If that
 * is refused and may_fall_back, it switches to the whole copy, and sets control->reload_fault. */
HR_MUST bool hr_accepted_limits_switch(struct hr_control *control, const char *data, bool may_fall_back,
                                       struct hr_problem *ret_problem);

/* The last step, once the cores exist: has the node compare its limits with its region's, unless the operator has
 * just changed them. */
void hr_accepted_limits_ask_region(struct hr_control *control, const char *data, enum hr_accepted_copy copy);

/* Call in each turn. After a start or a reload it replaces the copy with the file in force, and logs a failure or a
 * doubtful list. It waits until the node has been ready, because the version gate may refuse the file until then. */
void hr_accepted_limits_turn(struct hr_control *control, const char *data);

/* For `headroom config check`. False: a node with this data folder would refuse the file, because of its copy. */
HR_MUST bool hr_accepted_limits_allow(const char *data, const struct hr_limits_file *file,
                                      struct hr_problem *ret_problem);

/* --- cap_aliases.c ---
 * Cap aliases: finds the node's aliases (limiter/strict/cap_alias.h), stores them, and shares them with the cluster
 * through the replicated map. */

/* At start, after the catalog is restored and before the cores load it. */
void hr_cap_aliases_restore(struct hr_control *control);

/* True if the members have changed since the last update. The workers need not be paused for this. */
bool hr_cap_aliases_are_due(const struct hr_control *control);

/* To be called before a set is loaded, when due, and when the replicated map has changed. True: the table changed, so
 * the set must be loaded. */
bool hr_cap_aliases_update(struct hr_control *control);

/* --- envoy_caps.c ---
 * Keeps the strict caps of envoy.config in the catalog (node/door/envoy/config/strict_caps.c). */

/* At start, when the doors are loaded and there are no cores yet. */
HR_MUST bool hr_envoy_caps_start(struct hr_control *control, struct hr_problem *ret_problem);

/* Before the folder that `fresh` has loaded is put in force. False: nothing has changed, and it must not be. */
HR_MUST bool hr_envoy_caps_reload(struct hr_control *control, const struct hr_doors *fresh,
                                  struct hr_problem *ret_problem);

/* --- identity.c ---
 * Identity: what determines which counters a limit has, and where they are. Counts restart when it changes.
 * Thread: any. */

/* A limit, and the policy of its file, which may be NULL. */
struct hr_limit_in_file {
    const struct hr_limit *limit;
    const struct hr_policy *policy;
};

/* Names the setting because of which the counters of `old` would not carry over. NULL: they would. */
const char *hr_limit_restart_cause(struct hr_limit_in_file old, struct hr_limit_in_file fresh, uint32_t region_count);

/* What the nodes of a region must change together (reload_barrier.h). It does not depend on spelling or order. Nodes
 * compare it, so a change to it needs a new protocol level. */
uint64_t hr_limits_identity_digest(const struct hr_limits_file *file);

/* Refuses a change of `shard_by` that would make a quota, or a rate over more than an hour, forget what was spent.
 * ret_problem->what then says what to write instead. The sets need no index. */
HR_MUST bool hr_limits_keep_placement(const struct hr_limit_set *old, const struct hr_limit_set *set,
                                      struct hr_problem *ret_problem);

/* --- limits_api.c ---
 * The RPC methods limits.list, limits.get, limits.put, limits.put_many, limits.delete and limits.revert. */

void hr_limits_api_list(struct hr_control *control, uint64_t msgid, struct hr_packer *out);
void hr_limits_api_get(struct hr_control *control, const struct hr_params *params, uint64_t msgid,
                       struct hr_packer *out);
void hr_limits_api_put(struct hr_control *control, const struct hr_params *params, uint64_t msgid, struct hr_now now,
                       struct hr_packer *out);
void hr_limits_api_delete(struct hr_control *control, const struct hr_params *params, uint64_t msgid, struct hr_now now,
                          struct hr_packer *out);
void hr_limits_api_put_many(struct hr_control *control, const struct hr_params *params, uint64_t msgid,
                            struct hr_now now, struct hr_packer *out);
void hr_limits_api_revert(struct hr_control *control, const struct hr_params *params, uint64_t msgid, struct hr_now now,
                          struct hr_packer *out);

/* --- limits_diff.c ---
 * The RPC method limits.diff: what a reload of a given limits file would do. It reads none of the files that the text
 * names, so that a caller cannot probe the node's disk. */

void hr_limits_api_diff(struct hr_control *control, const struct hr_params *params, uint64_t msgid,
                        struct hr_packer *out);

/* --- limits_install.c ---
 * Checks a set that the catalog has prepared, and installs it in all workers.
 *
 * A function that returns false has changed nothing, and sets ret_problem->what. */

/* True if the cluster can run the set, and it restarts no quota by accident. False for NULL, without a problem. */
HR_MUST bool hr_limits_are_acceptable(const struct hr_control *control, const struct hr_limit_set *set,
                                      struct hr_problem *ret_problem);

/* Loads the set into the workers and commits it in the catalog. */
HR_MUST bool hr_limits_install(struct hr_control *control, const struct hr_limit_set *set, struct hr_now now,
                               struct hr_problem *ret_problem);

/* Loads the current set again if the aliases of its strict caps have changed (cap_aliases.c). */
void hr_limits_refresh_aliases(struct hr_control *control, struct hr_now now);

/* --- limits_reload.c ---
 * Switches to a limits file that was read again (reload_uv.h). */

/* The guards of a reload, for a set that the catalog has prepared. False: ret_problem->what says why not. */
HR_MUST bool hr_limits_may_reload(const struct hr_control *control, const struct hr_limit_set *set,
                                  struct hr_problem *ret_problem);

/* Takes ownership of the file. If it is NULL, `problem` says why. The outcome goes to the log and the status. */
void hr_limits_reload(struct hr_control *control, struct hr_limits_file *file, const struct hr_problem *problem,
                      struct hr_now now);

/* --- limits_replication.c ---
 * Stores and replicates the changes that limits.put, delete and revert make, and applies those of other nodes. */

/* Makes changes on this node, all or none: stores them, installs the set that the catalog has prepared for them, and
 * writes them to the replicated map. HR_E_IO: the store failed. HR_E_FULL: out of room. Either sets ret_problem->what.
 */
HR_MUST enum hr_err hr_limits_publish(struct hr_control *control, const struct hr_limit_set *set,
                                      struct hr_limit_records changes, struct hr_now now,
                                      struct hr_problem *ret_problem);

/* Follows the other nodes: refreshes the cap aliases, and stores and applies a batch of their changes.
 * Call it in each turn of the loop. */
void hr_limits_receive(struct hr_control *control, struct hr_now now);

/* Tries again the changes that this node could not apply (refused.h). */
void hr_limits_retry_refused(struct hr_control *control, struct hr_now now);

/* --- name_index.c ---
 * Name index: a hash table of borrowed names and items, sized in advance. Thread: any. Memory: heap. */

struct hr_name_index {
    size_t mask;
    struct hr_name_slot *slots; /* the caller frees it */
};

/* Makes room for `count` names; the second also adds the limits. False: not enough memory. */
HR_MUST bool hr_name_index_make(struct hr_name_index *index, size_t count);
HR_MUST bool hr_name_index_of_limits(struct hr_name_index *index, const struct hr_limit *limits, uint32_t count);
HR_MUST bool hr_name_index_copy(struct hr_name_index *index, const struct hr_name_index *from);

/* Replaces an item of the same name. */
void hr_name_index_add(struct hr_name_index *index, struct hr_span name, const void *item);
void hr_name_index_clear(struct hr_name_index *index);

/* NULL: there is no such name. */
const void *hr_name_index_find(const struct hr_name_index *index, struct hr_span name);

/* --- upgrade.c ---
 * Upgrade: refuses what some member of the cluster is too old for (gossip/message/protocol_level.h). Pure.
 *
 * Each function is true where all members support the thing, or members is NULL. Else the problem names the thing and
 * one such member. */

bool hr_upgrade_allows_limit(const struct hr_members *members, const struct hr_limit *limit,
                             struct hr_problem *ret_problem);

bool hr_upgrade_allows_policy(const struct hr_members *members, const struct hr_policy *policy,
                              struct hr_problem *ret_problem);

bool hr_upgrade_allows_set(const struct hr_members *members, const struct hr_limit_set *set,
                           struct hr_problem *ret_problem);

/* --- limits_compare.c --- */

/* Zero-filled at first. */
struct hr_limits_compare {
    hr_ns due_at;
    uint32_t generation; /* of the limits that `digest` is of */
    uint64_t digest;
    bool is_outdated, differs; /* as last logged */
};

/* Of a file, of the set's policy, and of one limit's definition. They are equal on nodes of one release. */
uint64_t hr_limits_digest_file(const struct hr_limits_file *file);
uint64_t hr_limits_digest_policy(const struct hr_limit_set *set);
uint64_t hr_limits_digest_limit(const struct hr_limit_set *set, uint32_t index);

/* To be called in each turn of the first worker. */
void hr_limits_compare_turn(struct hr_limits_compare *compare, const struct hr_control *control, hr_ns now);

#endif
