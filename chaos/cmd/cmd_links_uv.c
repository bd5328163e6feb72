#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#include "chaos/cmd/cmd_chaos.h"
#include "chaos/live/packets.h"
#include "chaos/live/proxy_uv.h"
#include "cli/local/local_links.h"

#define LOOK_MS 50            /* for a new file */
#define CONNECTIONS_MAX 10000 /* of one relay */

static const struct hr_help help = {
    .before =
        "usage: headroom-chaos links FILE [--netns]\n"
        "\n"
        "Relays the traffic between the regions of a local cluster, with the delay, loss and cuts in FILE.\n"
        "Reloads FILE when it is replaced. `headroom local --wan-delay` writes the file and starts this command.\n"
        "One entry per line:\n"
        "\n"
        "  delay 80ms          one-way delay between regions\n"
        "  loss 20%            share of the traffic that is delayed by a retransmission\n"
        "  region NAME ADDRESS connections from ADDRESS belong to the region\n"
        "  relay NAME FROM TO  listen on FROM and forward to the region's node at TO (HOST:PORT, IPv4)\n"
        "  cut NAME            nothing passes between the region and the others\n"
        "  mute NAME           nothing that the region sends reaches the others\n"
        "  deaf NAME           nothing that the others send reaches the region\n"
        "  cut A B             nothing passes between these two regions\n"
        "  cut-one-way A B     nothing that A sends reaches B\n"
        "  bandwidth 2Mbit/s   between two regions, each way (with --netns)\n"
        "  dead_flow NAME      one connection from the region loses all packets (with --netns)\n",
    .after = "Exit status: 2 wrong usage, an invalid file, or an address that cannot be bound;\n"
             "3 the network namespace cannot be set up.\n",
};

struct program {
    const char *path;
    uv_loop_t loop;
    uv_fs_poll_t look;
    struct hr_local_links links;
    struct hr_packets *packets;                   /* with --netns, in the place of the proxies */
    struct hr_proxy *proxies[HR_LOCAL_NODES_MAX]; /* by the relays' order */
};

/* Of what goes from one region to another. */
static struct hr_proxy_fault fault_between(const struct hr_local_links *links, uint32_t from, uint32_t to)
{
    if (from == to) {
        return (struct hr_proxy_fault){0};
    }
    return (struct hr_proxy_fault){
        .delay_ns = links->delay_ns, .loss_ppm = links->loss_ppm, .is_cut = hr_local_links_are_cut(links, from, to)};
}

/* HR_E_FULL cannot be: there are fewer regions than sources that a proxy takes. */
static enum hr_err set_faults(struct program *program)
{
    const struct hr_local_links *links = &program->links;
    enum hr_err err = HR_OK;
    for (uint32_t i = 0; i < links->relay_count; i++) {
        uint32_t own = links->relays[i].region;
        for (uint32_t other = 0; other < links->region_count && err == HR_OK; other++) {
            struct in_addr from = links->regions[other].at;
            err = hr_proxy_set_from(program->proxies[i], from, HR_PROXY_OUT, fault_between(links, other, own));
            if (err == HR_OK) {
                err = hr_proxy_set_from(program->proxies[i], from, HR_PROXY_BACK, fault_between(links, own, other));
            }
        }
    }
    return err;
}

/* Only what goes on between the same regions and relays may change. */
static bool is_of_same_cluster(const struct hr_local_links *a, const struct hr_local_links *b)
{
    bool is_same = a->region_count == b->region_count && a->relay_count == b->relay_count;
    for (uint32_t i = 0; is_same && i < a->region_count; i++) {
        is_same =
            strcmp(a->regions[i].name, b->regions[i].name) == 0 && a->regions[i].at.s_addr == b->regions[i].at.s_addr;
    }
    for (uint32_t i = 0; is_same && i < a->relay_count; i++) {
        is_same = a->relays[i].from.sin_port == b->relays[i].from.sin_port &&
                  a->relays[i].to.sin_port == b->relays[i].to.sin_port;
    }
    return is_same;
}

static bool read_links(const char *path, bool is_netns, struct hr_local_links *ret_links, struct hr_problem *problem)
{
    if (!hr_local_links_read(path, ret_links, problem)) {
        return false;
    }
    bool needs_netns = ret_links->bits_per_s > 0;
    for (uint32_t i = 0; i < ret_links->region_count; i++) {
        needs_netns |= ret_links->regions[i].has_dead_flow;
    }
    if (is_netns ? ret_links->relay_count > 0 : needs_netns) {
        hr_problem_set(problem, path, is_netns ? "--netns takes no relay" : "bandwidth and dead_flow need --netns");
        return false;
    }
    return true;
}

/* A file that is wrong, or not there, is told of, and what was before it goes on. */
static void on_look(uv_fs_poll_t *look, int status, const uv_stat_t *before, const uv_stat_t *now)
{
    struct program *program = look->data;
    struct hr_local_links links;
    struct hr_problem problem;
    (void)status;
    (void)before;
    (void)now;
    bool is_read = read_links(program->path, program->packets != NULL, &links, &problem);
    if (is_read && !is_of_same_cluster(&links, &program->links)) {
        hr_problem_what(&problem, "the regions and relays cannot change while this runs");
        hr_problem_where(&problem, "%s", program->path);
        is_read = false;
    }
    if (!is_read || (program->packets != NULL && !hr_packets_set(program->packets, &links, &problem))) {
        (void)hr_cmd_fail(&problem);
        return;
    }
    program->links = links;
    if (set_faults(program) != HR_OK) {
        abort();
    }
}

static int open_proxies(struct program *program)
{
    for (uint32_t i = 0; i < program->links.relay_count; i++) {
        const struct hr_local_relay *relay = &program->links.relays[i];
        const struct hr_proxy_config config = {.loop = &program->loop,
                                               .listen = relay->from,
                                               .to = relay->to,
                                               .connections_max = CONNECTIONS_MAX,
                                               .seed = i + 1};
        enum hr_err err = hr_proxy_open(&config, &program->proxies[i]);
        if (err != HR_OK) {
            struct hr_problem problem;
            hr_problem_what(&problem, "cannot open relay %u: %s", i + 1, hr_err_text(err));
            hr_problem_where(&problem, "%s", program->path);
            return hr_cmd_fail(&problem);
        }
    }
    return HR_EXIT_DONE;
}

static int fail_uv(const char *path, int status)
{
    struct hr_problem problem;
    hr_problem_what(&problem, "cannot watch the file: %s", uv_strerror(status));
    hr_problem_where(&problem, "%s", path);
    return hr_cmd_fail(&problem);
}

/* Returns only where it cannot start: a signal ends it, and there is nothing to be saved. */
static int serve(const char *path, bool is_netns)
{
    static struct program program;
    struct hr_problem problem;
    program.path = path;
    if (!read_links(path, is_netns, &program.links, &problem)) {
        return hr_cmd_fail(&problem);
    }
    program.packets = is_netns ? hr_packets_open(&program.links, &problem) : NULL;
    if (is_netns && program.packets == NULL) {
        (void)hr_cmd_fail(&problem);
        return HR_EXIT_UNREACHABLE;
    }
    int status = uv_loop_init(&program.loop);
    if (status != 0) {
        return fail_uv(path, status);
    }
    int exit = open_proxies(&program);
    if (exit != HR_EXIT_DONE) {
        return exit;
    }
    if (set_faults(&program) != HR_OK) {
        abort();
    }
    (void)uv_fs_poll_init(&program.loop, &program.look); /* takes nothing from the system yet */
    program.look.data = &program;
    status = uv_fs_poll_start(&program.look, on_look, path, LOOK_MS);
    if (status != 0) {
        return fail_uv(path, status);
    }
    if (is_netns) {
        (void)uv_run(&program.loop, UV_RUN_ONCE); /* a change before the poll's first stat would go unnoticed */
        (void)printf("/proc/%d/ns/net\n", (int)getpid());
        (void)fflush(stdout); /* the links work without a reader too */
    }
    return uv_run(&program.loop, UV_RUN_DEFAULT);
}

int hr_chaos_links(int argc, char **argv)
{
    bool is_netns = false;
    const struct hr_option table[] = {
        {"netns", NULL, "act on real packets, in a new network namespace whose path is printed (needs root)",
         .flag = &is_netns},
        {0},
    };
    const struct hr_operands operands = hr_options_parse(argc, argv, &help, table, NULL);
    if (operands.count != 1) {
        return hr_cmd_usage("links takes one FILE");
    }
    return serve(operands.at[0], is_netns);
}
