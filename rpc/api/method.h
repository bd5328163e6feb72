/* Method: the table of RPC methods, with their parameters, routing and role.
 * Thread: any. Pure. */
#ifndef HR_RPC_API_METHOD_H
#define HR_RPC_API_METHOD_H

#include <stdint.h>

#include "base/span.h"

/* What determines the node and worker that carry a request out. */
enum hr_routing {
    HR_ROUTING_NONE,       /* no counter is involved: the node that was asked answers */
    HR_ROUTING_ATTRIBUTES, /* the owners of the counters that its attributes touch */
    HR_ROUTING_KEY,        /* the owner of its key */
    HR_ROUTING_LEASE,      /* the owner of its lease */
    HR_ROUTING_EACH,       /* a batch: each request in it is routed separately */
};

/* Who calls it: an application, a monitor, an administrator, another node (peer_wire.h), or anybody. */
enum hr_role { HR_ROLE_CHECK, HR_ROLE_READ, HR_ROLE_ADMIN, HR_ROLE_PEER, HR_ROLE_ANY };

/* P(NAME) stands for a parameter of params.h. These give further forms of the attribute `path`. */
#define HR_PATH_PARAMS (P(FULL_PATH) | P(WRITTEN_PATH) | P(WRITTEN_FULL_PATH))

/* Those of a check. */
#define HR_CHECK_PARAMS                                                                                               \
    (P(ATTRIBUTES) | P(COST) | P(ID) | P(ID_TTL_MS) | P(PEEK) | P(DETAIL) | P(LIMITS) | P(WINDOWS) | P(MAX_WAIT_MS) | \
     P(MAX_DELAY_MS) | P(KEY_COSTS) | P(OTHER_PATH) | HR_PATH_PARAMS | P(OTHER_FULL_PATH) | P(INVALID))

/* Those that charge and refund share. */
#define HR_ADJUST_PARAMS \
    (P(ID) | P(ID_TTL_MS) | P(LIMITS) | P(KEY_COSTS) | P(SETTLE) | P(COST_FROM) | P(ACTUAL) | HR_PATH_PARAMS)

/* With `rate`, these describe a throttle's limit. */
#define HR_RULE_PARAMS                                                                                                 \
    (P(BURST) | P(ALGORITHM) | P(SCOPE) | P(CAP) | P(ON_PARTITION) | P(COUNT_DENIED) | P(DURABILITY) | P(ANY_PERIOD) | \
     P(STARTS))

/* Enum value (sent between nodes: append only), name, routing, role, required and optional parameters. limits.put also
 * takes every key of a limit, and audit.search has those of node/audit/query.h. */
#define HR_METHOD_LIST(X)                                                                                   \
    X(CHECK, "check", ATTRIBUTES, CHECK, P(ATTRIBUTES), HR_CHECK_PARAMS & ~P(ATTRIBUTES))                   \
    X(CHECK_MANY, "check_many", EACH, CHECK, P(REQUESTS), 0)                                                \
    X(THROTTLE, "throttle", KEY, CHECK, P(KEY) | P(RATE),                                                   \
      HR_RULE_PARAMS | P(COST) | P(PEEK) | P(ID) | P(ID_TTL_MS) | P(MAX_WAIT_MS))                           \
    X(RELEASE, "release", LEASE, CHECK, P(LEASE), 0)                                                        \
    X(RENEW, "renew", LEASE, CHECK, P(LEASE), 0)                                                            \
    X(REFUND, "refund", ATTRIBUTES, CHECK, P(ATTRIBUTES) | P(COST),                                         \
      HR_ADJUST_PARAMS | P(AGE_MS) | P(DELAY_LEFT_MS) | P(STATUS))                                          \
    X(LIMITS_LIST, "limits.list", NONE, READ, 0, 0)                                                         \
    X(LIMITS_GET, "limits.get", NONE, READ, P(NAME), 0)                                                     \
    X(LIMITS_PUT, "limits.put", NONE, ADMIN, P(NAME), 0)                                                    \
    X(LIMITS_DELETE, "limits.delete", NONE, ADMIN, P(NAME), 0)                                              \
    X(MEMBERS, "members", NONE, READ, 0, P(PARTITIONS))                                                     \
    X(MEMBERS_FORGET, "members.forget", NONE, ADMIN, P(NAME), 0)                                            \
    X(REGIONS_REMOVE, "regions.remove", NONE, ADMIN, P(NAME), 0)                                            \
    X(STATUS, "status", NONE, READ, 0, 0)                                                                   \
    X(HOT_KEYS, "hot_keys", NONE, READ, 0, 0)                                                               \
    X(CHAOS_CLOCK, "chaos.clock", NONE, ADMIN, 0, P(STEADY_OFFSET_MS) | P(WALL_OFFSET_MS))                  \
    X(PEER, "peer", NONE, PEER, 0, 0)                                                                       \
    X(CHARGE, "charge", ATTRIBUTES, CHECK, P(ATTRIBUTES), HR_ADJUST_PARAMS | P(COST))                       \
    X(RESET, "reset", ATTRIBUTES, CHECK, P(ATTRIBUTES) | P(LIMITS), 0)                                      \
    X(REPORT, "report", ATTRIBUTES, CHECK, P(ATTRIBUTES) | P(STATUS),                                       \
      P(ID) | P(ID_TTL_MS) | P(COST) | P(KEY_COSTS) | P(LIMITS) | P(AGE_MS) | HR_PATH_PARAMS)               \
    X(SIGNALS_SET, "signals.set", NONE, ADMIN, P(NAME) | P(VALUE), 0)                                       \
    X(LISTS_ADD, "lists.add", NONE, ADMIN, P(NAME) | P(VALUES), P(TTL))                                     \
    X(LISTS_REMOVE, "lists.remove", NONE, ADMIN, P(NAME) | P(VALUES), P(TTL))                               \
    X(AUTH, "auth", NONE, ANY, P(TOKEN), 0)                                                                 \
    X(EXPLAIN, "explain", NONE, READ, P(ATTRIBUTES), P(COST) | P(DETAIL) | P(MAX_WAIT_MS) | HR_PATH_PARAMS) \
    X(AUDIT_SEARCH, "audit.search", NONE, ADMIN, 0, 0)                                                      \
    X(LIMITS_PUT_MANY, "limits.put_many", NONE, ADMIN, P(ITEMS), 0)                                         \
    X(LIMITS_REVERT, "limits.revert", NONE, ADMIN, P(NAME), 0)                                              \
    X(LIMITS_DIFF, "limits.diff", NONE, ADMIN, P(TEXT), P(LISTS_DIGEST))                                    \
    X(RELOAD, "reload", NONE, ADMIN, 0, 0)                                                                  \
    X(BACKUP_BEGIN, "backup.begin", NONE, ADMIN, 0, 0)                                                      \
    X(RESTORE_BEGIN, "restore.begin", NONE, ADMIN, 0, 0)                                                    \
    X(BACKUP_STEP, "backup.step", NONE, ADMIN, P(DATA), 0)                                                  \
    X(PLACEMENT, "placement", NONE, CHECK, 0, 0)                                                            \
    X(OVERRIDES_SET, "overrides.set", NONE, ADMIN, P(LIMIT) | P(AMOUNT), P(ATTRIBUTES) | P(TTL) | P(NOTE))  \
    X(OVERRIDES_SET_MANY, "overrides.set_many", NONE, ADMIN, P(ITEMS), 0)                                   \
    X(OVERRIDES_GET, "overrides.get", NONE, READ, 0, P(LIMIT) | P(ATTRIBUTES) | P(ID))                      \
    X(OVERRIDES_DELETE, "overrides.delete", NONE, ADMIN, 0, P(LIMIT) | P(ATTRIBUTES) | P(ID))               \
    X(OVERRIDES_LIST, "overrides.list", NONE, READ, 0, P(LIMIT) | P(AFTER) | P(COUNT_MAX))                  \
    X(USAGE, "usage", ATTRIBUTES, READ, P(ATTRIBUTES), P(LIMITS) | HR_PATH_PARAMS)                          \
    X(REGIONS_RECOVER, "regions.recover", NONE, ADMIN, P(NAME), P(KEEP_SHARES))                             \
    X(INCIDENTS, "incidents", NONE, READ, 0, 0)

/* Methods that take a throttle's `key` in place of `attributes`: required and optional parameters of that form. */
#define HR_KEY_FORM_LIST(X)                                           \
    X(REFUND, P(KEY) | P(RATE) | P(COST), HR_RULE_PARAMS | P(AGE_MS)) \
    X(RESET, P(KEY), 0)

enum hr_method {
#define X(method, ...) HR_METHOD_##method,
    HR_METHOD_LIST(X)
#undef X
        HR_METHOD_UNKNOWN, /* and how many there are */
};

struct hr_method_info {
    struct hr_span name;
    enum hr_routing routing;
    enum hr_role role;
    uint64_t required, optional; /* HR_PARAM_BIT of each */
};

/* Takes any number: an unknown method has an empty name, no routing and no parameters. */
const struct hr_method_info *hr_method_info(enum hr_method method);
struct hr_span hr_method_name(enum hr_method method);

/* The form of the method that a request with these parameters has: hr_method_info, or its row of HR_KEY_FORM_LIST. */
const struct hr_method_info *hr_method_form(enum hr_method method, uint64_t present);

/* True if the decision log records the method as a change. */
static inline bool hr_method_is_change(enum hr_method method, enum hr_role role)
{
    return role == HR_ROLE_ADMIN
               ? method != HR_METHOD_AUDIT_SEARCH && method != HR_METHOD_BACKUP_STEP && method != HR_METHOD_LIMITS_DIFF
               : method == HR_METHOD_RESET;
}

/* True if the method carries binary data, which the HTTP door cannot. */
static inline bool hr_method_is_binary(enum hr_method method)
{
    return method == HR_METHOD_PEER || (method >= HR_METHOD_BACKUP_BEGIN && method <= HR_METHOD_PLACEMENT);
}

/* HR_METHOD_UNKNOWN: there is none of that name. */
enum hr_method hr_method_find(struct hr_span name);

#endif
