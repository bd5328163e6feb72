/* Admin: the entry points of the admin methods and the operator's pages, for the daemon; helpers for their answers;
 * and the checks of a node file that the daemon and `headroom config check` share.
 *
 * Thread: a worker's for methods and pages (control.h); any for the rest. */
#ifndef HR_NODE_ADMIN_ADMIN_H
#define HR_NODE_ADMIN_ADMIN_H

#include <stdint.h>
#include <sys/socket.h>

#include "base/err.h"
#include "base/units.h"
#include "gossip/swim/member.h"
#include "limiter/policy/limit.h"
#include "node/admin/control.h"
#include "node/admin/metrics/metrics.h"
#include "node/config/node/config_yaml.h"
#include "node/core/core.h"
#include "node/net/codec.h"
#include "node/text/address_text.h"
#include "node/text/log.h"
#include "rpc/msgpack/writer.h"

/* --- backup_api.c ---
 * The methods backup.begin, restore.begin and backup.step (node/core/backup/backup.h). */

void hr_backup_api_begin(struct hr_control *control, uint64_t msgid, struct hr_now now, struct hr_packer *out);
void hr_backup_api_step(struct hr_control *control, const struct hr_params *params, uint64_t msgid, struct hr_now now,
                        struct hr_packer *out);

/* --- cluster_log.c ---
 * Cluster log: what happens among the members, and packets that were refused, as lines for the operator.
 *
 * A reason for refusing packets is logged when it first occurs, and then with its count at most every
 * HR_CLUSTER_LOG_NS, so that an attacker cannot fill the disk. Thread: the core's. Memory: the struct alone. */

#define HR_CLUSTER_LOG_NS (60 * HR_NS_PER_S)
#define HR_CLUSTER_LOOK_NS (100 * HR_NS_PER_MS) /* between checks for something to log; a turn is shorter */

/* A node that gets no answer for this long logs it. Otherwise only the nodes that refuse it would log anything. */
#define HR_CLUSTER_UNANSWERED_NS (5 * HR_NS_PER_S)

/* Nodes that have disagreed about global limits for this long say so. */
#define HR_CLUSTER_DISSENT_NS (5 * HR_NS_PER_S)

struct hr_cluster_log {
    uint64_t said[HR_REFUSALS]; /* the count of each reason when it was last logged */
    hr_ns quiet_until[HR_REFUSALS];
    uint64_t strangers; /* the same for refused strangers */
    hr_ns strangers_quiet_until, unanswered_quiet_until, clock_quiet_until, too_old_quiet_until, look_at;
    hr_ns region_clocks_quiet_until;
    hr_ns dissent_quiet_until[HR_CAP_TOPICS]; /* 0: no disagreement has been logged since the last agreement */
    uint32_t forfeited;                       /* the most partitions since a forfeit was logged; 0: it has ended */
    bool has_outdated_store;
};

enum hr_cluster_verdict {
    HR_CLUSTER_FINE,
    HR_CLUSTER_USURPED,  /* another node has this one's name: stop */
    HR_CLUSTER_OUTLIVED, /* others know a later boot generation of this node: start again, above *ret_boot */
};

/* To be called in each turn; nothing is said of a node that is alone. *ret_boot is written for HR_CLUSTER_OUTLIVED. */
enum hr_cluster_verdict hr_cluster_log_turn(struct hr_cluster_log *said, struct hr_core *core, const struct hr_log *log,
                                            struct hr_now now, uint64_t *ret_boot);

/* --- fields.c ---
 * Fields: helpers that pack the responses of admin methods. Pure. */

/* A time span in milliseconds; at least 0, because the clocks may disagree. */
uint64_t hr_ms_between(hr_ns from, hr_ns to);

void hr_pack_failure(struct hr_packer *out, uint64_t msgid, enum hr_code code, const char *words);

/* Begins a response whose result is a map. */
struct hr_map hr_pack_result_map(struct hr_packer *out, uint64_t msgid);

/* The response {key: true}. */
void hr_pack_success(struct hr_packer *out, uint64_t msgid, const char *key);

/* --- incidents_api.c ---
 * The method incidents: those of all regions that the node file names (limiter/memory/incidents.h). */

void hr_incidents_api_list(struct hr_control *control, uint64_t msgid, struct hr_packer *out);

/* --- members_api.c ---
 * Members API: members, members.forget, regions.remove and regions.recover. */

/* The view for control->cluster, of a node that is not alone. */
struct hr_cluster_view hr_members_api_view(struct hr_control *control);

void hr_members_api_list(struct hr_control *control, const struct hr_params *params, uint64_t msgid,
                         struct hr_packer *out);
void hr_members_api_recover_region(struct hr_control *control, const struct hr_params *params, uint64_t msgid,
                                   struct hr_now now, struct hr_packer *out);
void hr_members_api_remove_region(struct hr_control *control, const struct hr_params *params, uint64_t msgid,
                                  struct hr_now now, struct hr_packer *out);
void hr_members_api_forget(struct hr_control *control, const struct hr_params *params, uint64_t msgid,
                           struct hr_packer *out);

/* --- methods.c ---
 * Admin methods: dispatches the calls that touch no counter. */

void hr_admin_answer(struct hr_control *control, const struct hr_call *call, struct hr_now now, struct hr_packer *out);

/* --- pages.c ---
 * Pages for operators: the probes, /metrics and the dashboard's data. The last two pause the workers together.
 * Thread: any worker's. Memory: the buffer. */

/* On the thread of that worker, whose buffer it is. False: there is no such page. */
bool hr_pages_find(struct hr_control *control, uint32_t worker, struct hr_span path, struct hr_page_buffer *buffer,
                   struct hr_page *ret_page);

/* --- address_family.c ---
 * These answer from the resolver's cache, and start a lookup. A command calls them again after hr_resolver_wait. */

#define HR_ADVICE_LISTEN_IPV6 "use [::] as the host of each address under listen, as headroom init --listen :: does"

/* False for a numeric host, and for a name without known addresses. */
bool hr_name_is_ipv6_only(const char *host);

/* Such a name that the node advertises for a port on which it listens with IPv4. NULL: there is none. */
const char *hr_unreachable_name(const struct hr_node_config *config);
void hr_log_unreachable_name(const struct hr_control *control);

/* --- preflight.c ---
 * Preflight: the checks beyond syntax that start-up and `headroom config check` share. Thread: any. */

/* Fails if several regions would share more than HR_CAP_RULES_MAX strict global limits. In a single region they are
 * ordinary limits. Sets ret_problem->what. */
HR_MUST bool hr_preflight_limits(const struct hr_limit *limits, uint32_t count, uint32_t region_count,
                                 struct hr_problem *ret_problem);

/* listen.http must be set. Sets ret_problem->where in any case. */
HR_MUST bool hr_preflight_http(const struct hr_node_config *config, struct sockaddr_storage *ret_address,
                               struct hr_problem *ret_problem);

/* Checks the form of all addresses, without using the network. */
HR_MUST bool hr_preflight_addresses(const struct hr_node_config *config, struct hr_problem *ret_problem);

/* Reads the files of cluster.tls, if any. *ret_warning is a static text, or NULL. */
HR_MUST bool hr_preflight_tls(const struct hr_node_config *config, const char **ret_warning,
                              struct hr_problem *ret_problem);

/* --- self.c ---
 * Self: this node as the member that others know, out of its node file.
 * Thread: any. Pure. Memory: the caller's. */

/* Where it really listens, for addresses whose port the file leaves open. */
struct hr_self_ports {
    uint16_t rpc, gossip;
};

/* Its id, name, region, host, weight and advertised addresses; alive, in incarnation 1. No gossip address where it has
 * none. False: an address is longer than a member's can be. */
HR_MUST bool hr_self_describe(const struct hr_node_config *config, struct hr_self_ports ports,
                              struct hr_member *ret_self);

/* A gossip address as gossip's driver takes it: tls+tcp://HOST:PORT where the node sends over TLS, else
 * tcp://HOST:PORT. False: it is longer than a member's can be. */
HR_MUST bool hr_self_gossip_url(const struct hr_node_config *config, const struct hr_address *address,
                                char ret_url[HR_MEMBER_ADDRESS_BYTES_MAX + 1]);

#endif
