#include "node/daemon/watches.h"

#include "node/config/watch/watched_limits.h"

static void add_tls(struct hr_file_watch *watch, const struct hr_tls_config *files)
{
    hr_file_watch_add(watch, files->ca);
    hr_file_watch_add(watch, files->certificate);
    hr_file_watch_add(watch, files->key);
}

bool hr_watches_open(struct hr_watches *watches, const struct hr_node_config *config, struct hr_problem *ret_problem)
{
    if (!config->watch) {
        return true;
    }
    struct hr_file_watch *tokens = hr_file_watch_new(), *tls = hr_file_watch_new();
    *watches = (struct hr_watches){.limits = hr_file_watch_new(),
                                   .doors = {[HR_DOOR_PART_TOKENS] = tokens, [HR_DOOR_PART_TLS] = tls}};
    if (watches->limits == NULL || tokens == NULL || tls == NULL) {
        return hr_problem_set(ret_problem, "node.watch", "not enough memory");
    }
    watches->limits_digest = hr_watch_limits(watches->limits, config->limits);
    hr_file_watch_add(tokens, config->tokens_file);
    add_tls(tls, &config->tls);
    for (enum hr_door door = 0; door < HR_DOOR_COUNT; door++) {
        add_tls(tls, &config->door_tls[door]);
    }
    return true;
}

void hr_watches_close(struct hr_watches *watches)
{
    hr_file_watch_free(watches->limits);
    for (enum hr_door_part part = 0; part < HR_DOOR_PARTS; part++) {
        hr_file_watch_free(watches->doors[part]);
    }
}
