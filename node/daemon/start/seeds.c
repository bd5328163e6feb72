#include <stdio.h>
#include <string.h>

#include "gossip/transport/resolver.h"
#include "node/admin/admin.h"
#include "node/daemon/start/start.h"

#define POLL_NS (50 * HR_NS_PER_MS) /* of the resolver's cache */

/* DNS is most likely to be stale just after a start. */
#define EARLY_NS (60 * HR_NS_PER_S)
#define REFRESH_EARLY_NS (500 * HR_NS_PER_MS)
#define REFRESH_NS (5 * HR_NS_PER_S)

/* Debian's /etc/hosts gives a machine's own name this address, at which a node rarely listens. */
#define OWN_NAME_ADDRESS "127.0.1.1"

/* Call when `seeds` has only the first entry's addresses. Several of one family may be several nodes. */
static void note_first(struct hr_seeds *seeds, const struct hr_node_config *config,
                       const struct hr_host_addresses *resolved)
{
    const struct hr_address *first = &config->joins[0];
    if (seeds->count == 2 && (strchr(seeds->urls[0], '[') == NULL) != (strchr(seeds->urls[1], '[') == NULL)) {
        memcpy(seeds->first_aliases[1], seeds->urls[1], sizeof(seeds->urls[1]));
    }
    seeds->is_first_local = resolved->count > 0 && strcmp(resolved->addresses[0], OWN_NAME_ADDRESS) == 0 &&
                            !hr_host_is_numeric(first->host) && first->port == config->listen.gossip.port;
}

static bool resolve(struct hr_seeds *seeds, const struct hr_node_config *config, hr_ns age_ns_max)
{
    for (uint32_t i = 0; i < config->join_count; i++) {
        struct hr_address address = config->joins[i];
        struct hr_host_addresses resolved;
        uint32_t room = (HR_SWIM_SEEDS_MAX - seeds->count) / (config->join_count - i); /* no name crowds out another */
        if (!hr_self_gossip_url(config, &address, seeds->urls[seeds->count])) {
            return false;
        }
        if (i == 0) {
            memcpy(seeds->first_aliases[0], seeds->urls[0], sizeof(seeds->urls[0]));
        }
        hr_resolver_lookup(address.host, age_ns_max, &resolved);
        seeds->count += resolved.count == 0;
        seeds->resolved_count += resolved.count > 0;
        for (uint32_t k = 0; k < resolved.count && k < room; k++) {
            (void)snprintf(address.host, sizeof(address.host), "%s", resolved.addresses[k]);
            seeds->count += hr_self_gossip_url(config, &address, seeds->urls[seeds->count]);
        }
        if (i == 0) {
            note_first(seeds, config, &resolved);
        }
    }
    return true;
}

static void fill_spans(const struct hr_seeds *seeds, struct hr_span *spans)
{
    for (uint32_t i = 0; i < seeds->count; i++) {
        spans[i] = hr_span_of(seeds->urls[i]);
    }
}

bool hr_seeds_init(struct hr_seeds *seeds, const struct hr_node_config *config,
                   struct hr_span ret_spans[HR_SWIM_SEEDS_MAX])
{
    *seeds = (struct hr_seeds){.next_poll = INT64_MAX};
    for (uint32_t i = 0; i < config->join_count; i++) {
        if (!hr_host_is_numeric(config->joins[i].host)) {
            seeds->next_poll = 0;
        }
    }
    bool fits = resolve(seeds, config, REFRESH_EARLY_NS);
    fill_spans(seeds, ret_spans);
    return fits;
}

void hr_seeds_turn(struct hr_seeds *seeds, const struct hr_node_config *config, struct hr_swim *swim, hr_ns uptime)
{
    if (uptime < seeds->next_poll) {
        return;
    }
    struct hr_seeds fresh = {0};
    if (resolve(&fresh, config, uptime < EARLY_NS ? REFRESH_EARLY_NS : REFRESH_NS) &&
        memcmp(fresh.urls, seeds->urls, sizeof(fresh.urls)) != 0) {
        struct hr_span spans[HR_SWIM_SEEDS_MAX] = {{0}};
        *seeds = fresh;
        fill_spans(seeds, spans);
        hr_swim_set_seeds(swim, spans, seeds->count);
    }
    seeds->next_poll = uptime + POLL_NS;
}

struct hr_core_search hr_seeds_search(const struct hr_seeds *seeds, const struct hr_members *members)
{
    struct hr_core_search search = {.seed_count = seeds->resolved_count, .is_first_self = seeds->is_first_local};
    for (uint32_t i = 0; i < members->count; i++) {
        const struct hr_member *member = &members->all[i];
        bool is_first = hr_member_is_live(member) && (strcmp(member->gossip, seeds->first_aliases[0]) == 0 ||
                                                      strcmp(member->gossip, seeds->first_aliases[1]) == 0);
        search.has_first |= is_first;
        search.is_first_self |= is_first && i == members->self;
    }
    return search;
}
