/* `headroom audit` on nodes: each has logged what it decided, so one node is asked for the log of each in turn. */
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/minmax.h"
#include "cli/audit/audit.h"
#include "limiter/policy/amount_text.h"
#include "rpc/api/reply.h"
#include "rpc/msgpack/reader.h"

#define FOLLOW_PAUSE_MS 500

/* Who has answered. */
struct identity {
    char node[HR_NODE_NAME_BYTES_MAX + 1], region[HR_NODE_NAME_BYTES_MAX + 1];
};

/* What a search has learned of one node's log. */
struct log_state {
    struct identity identity;
    char position[HR_LEASE_TEXT_BYTES + 1]; /* of its newest line; empty: it has none */
    bool has_gap;                           /* it no longer has the line of source.after */
    bool is_away;                           /* for --follow: that has been reported */
};

/* For --follow: every node that was ever a member, with the position up to which its entries are printed. */
struct followed {
    struct log_state *logs;
    size_t count;
    bool is_cut_off; /* no node of --node answers, and that has been reported */
};

static int take_lines(const struct hr_client *client, struct hr_items lines, struct hr_audit_found *found)
{
    for (struct hr_span item, line; hr_items_next(&lines, &item);) {
        if (hr_unpack_text(&(struct hr_unpacker){item}, &line) != HR_OK) {
            return hr_ask_garbage(client);
        }
        if (!hr_audit_found_add(found, line)) {
            return HR_EXIT_INVALID;
        }
    }
    return HR_EXIT_DONE;
}

/* Returns an exit status. It does not say again why a node that is away fails. */
static int search_node(const struct hr_audit_request *request, struct hr_client *client, struct hr_audit_source source,
                       bool is_away, struct hr_audit_found *found, struct log_state *ret_log)
{
    struct identity *ret_identity = &ret_log->identity;
    char reached[HR_INSTANT_TEXT_BYTES] = "";
    size_t before = found->count;
    int status = HR_EXIT_DONE;
    do {
        struct hr_span result;
        const struct hr_params params = {.limit = hr_audit_request_pack(request, &source)}; /* sent as it is */
        enum hr_client_end end = hr_client_call(client, HR_METHOD_AUDIT_SEARCH, &params, &result);
        if (end != HR_CLIENT_ANSWERED) {
            return is_away ? HR_EXIT_UNREACHABLE : hr_ask_fail(client, end);
        }
        struct hr_items lines = {0};
        char position[sizeof(ret_log->position)] = "";
        const struct hr_map_field fields[] = {
            {"node", HR_COPY_TO(ret_identity->node)},
            {"region", HR_COPY_TO(ret_identity->region)},
            {"cursor", HR_COPY_TO(source.cursor)},
            {"reached", HR_COPY_TO(reached)},
            {"position", HR_COPY_TO(position)},
            {"gap", .flag = &ret_log->has_gap},
            {"lines", .items = &lines, .is_required = true},
            {0},
        };
        *ret_identity = (struct identity){"", ""};
        source.cursor[0] = '\0'; /* the last answer has none */
        status = hr_map_read(result, fields) == HR_OK ? take_lines(client, lines, found) : hr_ask_garbage(client);
        if (ret_log->position[0] == '\0') {
            memcpy(ret_log->position, position, sizeof(position));
        }
        source.taken = found->count - before;
    } while (status == HR_EXIT_DONE && source.cursor[0] != '\0' &&
             (request->last == 0 || source.taken < request->last));
    hr_audit_found_note_reach(found, ret_identity->node, reached);
    return status;
}

static int report_missing(const char *node, const char *why)
{
    struct hr_problem problem;
    hr_problem_what(&problem, "the entries of node %s are missing: %s", node, why);
    hr_problem_where(&problem, "%s", "");
    (void)hr_cmd_fail(&problem);
    return HR_EXIT_UNREACHABLE;
}

/* NULL: no memory. */
static struct log_state *log_of(struct followed *followed, const struct identity *identity)
{
    for (size_t i = 0; i < followed->count; i++) {
        const struct identity *known = &followed->logs[i].identity;
        if (strcmp(known->node, identity->node) == 0 && strcmp(known->region, identity->region) == 0) {
            return &followed->logs[i];
        }
    }
    struct log_state *grown = reallocarray(followed->logs, followed->count + 1, sizeof(*grown));
    if (grown == NULL) {
        return NULL;
    }
    followed->logs = grown;
    grown[followed->count] = (struct log_state){.identity = *identity};
    return &grown[followed->count++];
}

/* Adds all that a node has logged since the last call, or nothing: its position moves only with a whole search. */
static int follow_member(const struct hr_audit_request *request, struct hr_client *client, struct log_state *log,
                         bool is_up, struct hr_audit_found *found)
{
    struct hr_audit_source source = {.node = log->identity.node, .region = log->identity.region};
    struct log_state now = {0};
    const size_t before = found->count;
    memcpy(source.after, log->position, sizeof(source.after));
    if (!is_up || search_node(request, client, source, log->is_away, found, &now) != HR_EXIT_DONE) {
        hr_audit_found_cut(found, before);
        if (!log->is_away) {
            (void)report_missing(log->identity.node, "they follow when it answers again");
        }
        log->is_away = true;
        return HR_EXIT_UNREACHABLE;
    }
    if (now.has_gap && now.position[0] != '\0') {
        (void)report_missing(log->identity.node, "its log was rotated or replaced before all of it was read");
    }
    if (now.position[0] != '\0') {
        memcpy(log->position, now.position, sizeof(log->position));
    }
    log->is_away = false;
    return HR_EXIT_DONE;
}

/* One that has left was stopped on purpose, and may be gone for good: that is said, but is no failure. */
static int search_member(const struct hr_audit_request *request, struct hr_client *client, struct hr_span member,
                         const struct identity *first, struct followed *followed, struct hr_audit_found *found)
{
    struct identity identity = {"", ""};
    char state[16] = "";
    const struct hr_map_field fields[] = {
        {"name", HR_COPY_TO(identity.node)},
        {"region", HR_COPY_TO(identity.region)},
        {"state", HR_COPY_TO(state)},
        {0},
    };
    hr_map_read_optional(member, fields);
    bool is_neighbour = strcmp(identity.region, first->region) == 0;
    bool is_first = is_neighbour && strcmp(identity.node, first->node) == 0;
    bool is_in_reach =
        is_first || request->reach == HR_AUDIT_CLUSTER || (is_neighbour && request->reach == HR_AUDIT_REGION);
    if (followed != NULL && is_in_reach) {
        struct log_state *log = log_of(followed, &identity);
        return log == NULL ? hr_cmd_fail_errno("cannot hold the list of members", "")
                           : follow_member(request, client, log, strcmp(state, "alive") == 0, found);
    }
    if (is_first || !is_in_reach) {
        found->skips_regions |= !is_neighbour;
        return HR_EXIT_DONE;
    }
    if (strcmp(state, "left") == 0) {
        (void)report_missing(identity.node, "it has left the cluster");
        return HR_EXIT_DONE;
    }
    const struct hr_audit_source source = {.node = identity.node, .region = identity.region};
    int status = search_node(request, client, source, false, found, &(struct log_state){0});
    return status == HR_EXIT_DONE ? status : report_missing(identity.node, "its search failed");
}

/* With `followed` it searches the first node too. */
static int search_others(const struct hr_audit_request *request, struct hr_client *client, const struct identity *first,
                         struct followed *followed, struct hr_audit_found *found)
{
    struct hr_span result, member;
    const enum hr_client_end end = hr_client_call(client, HR_METHOD_MEMBERS, &(struct hr_params){0}, &result);
    const bool was_cut_off = followed != NULL && followed->is_cut_off;
    if (followed != NULL) {
        followed->is_cut_off = end != HR_CLIENT_ANSWERED;
    }
    if (end != HR_CLIENT_ANSWERED) {
        return was_cut_off ? HR_EXIT_UNREACHABLE : hr_ask_fail(client, end);
    }
    int status = HR_EXIT_DONE;
    char *copy = malloc(result.bytes); /* the next call overwrites the result */
    if (copy == NULL) {
        return hr_cmd_fail_errno("cannot hold the list of members", "");
    }
    memcpy(copy, result.at, result.bytes);
    struct hr_items members = {0};
    const struct hr_map_field fields[] = {{"members", .items = &members, .is_required = true}, {0}};
    if (hr_map_read((struct hr_span){copy, result.bytes}, fields) != HR_OK) {
        status = hr_ask_garbage(client);
    }
    while (hr_items_next(&members, &member)) {
        int own_status = search_member(request, client, member, first, followed, found);
        if (status == HR_EXIT_DONE) {
            status = own_status;
        }
    }
    free(copy);
    return status;
}

int hr_audit_search_nodes(const struct hr_audit_request *request, struct hr_audit_found *found)
{
    struct hr_client client;
    struct log_state first = {0};
    int status = hr_ask_open(&request->ask, &client);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    status = search_node(request, &client, (struct hr_audit_source){0}, false, found, &first);
    if (status == HR_EXIT_DONE && request->reach != HR_AUDIT_NODE) {
        status = search_others(request, &client, &first.identity, NULL, found);
    }
    hr_client_close(&client);
    return status;
}

/* A duration would move on while a node is away, and skip its entries. */
static const char *fixed_time(const char *since, char ret_text[HR_INSTANT_TEXT_BYTES])
{
    uint64_t ago_ns = 0;
    struct timespec now = {0};
    if (since == NULL || hr_period_parse(hr_span_of(since), &ago_ns) != HR_OK) {
        return since;
    }
    (void)clock_gettime(CLOCK_REALTIME, &now); /* this clock exists */
    hr_instant_text((struct hr_wall){hr_max(now.tv_sec * HR_NS_PER_S + now.tv_nsec - (int64_t)ago_ns, (int64_t)0)},
                    ret_text);
    return ret_text;
}

/* A first search for one entry finds a wrong option or token, and tells the region. After it, every node is asked for
 * by name, since the client may fail over to another. */
int hr_audit_follow(const struct hr_audit_request *request)
{
    struct hr_audit_request own = *request;
    struct hr_audit_found found = {0};
    struct log_state first = {0};
    struct followed followed = {0};
    struct hr_client client;
    char since[HR_INSTANT_TEXT_BYTES];
    int status = hr_ask_open(&request->ask, &client);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    own.since = fixed_time(request->since, since);
    own.last = 1;
    status = search_node(&own, &client, (struct hr_audit_source){0}, false, &found, &first);
    hr_audit_found_cut(&found, 0);
    own.last = 0;
    while (status == HR_EXIT_DONE && !ferror(stdout)) {                         /* main reports a failed write */
        (void)search_others(&own, &client, &first.identity, &followed, &found); /* the next round tries again */
        hr_audit_found_print(&own, &found);
        (void)fflush(stdout);
        if (poll(&(struct pollfd){.fd = STDOUT_FILENO}, 1, FOLLOW_PAUSE_MS) > 0) {
            break; /* without events it tells only of an error or a hang-up: the reader has ended */
        }
    }
    free(found.lines);
    free(followed.logs);
    hr_client_close(&client);
    return status;
}
