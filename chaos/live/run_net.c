#include <errno.h>
#include <net/if.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "chaos/live/run.h"
#include "node/text/cmd.h"

static int refuse(const char *what, const char *where)
{
    (void)hr_cmd_fail_errno(what, where);
    return HR_EXIT_UNREACHABLE;
}

/* A new network has a loopback, which is down. */
bool hr_run_net_raise_loopback(void)
{
    struct ifreq loopback = {.ifr_name = "lo"};
    int any = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    bool is_up = any >= 0 && ioctl(any, SIOCGIFFLAGS, &loopback) == 0;
    loopback.ifr_flags |= IFF_UP;
    is_up = is_up && ioctl(any, SIOCSIFFLAGS, &loopback) == 0;
    int saved = errno;
    if (any >= 0) {
        (void)close(any);
    }
    errno = saved;
    return is_up;
}

static bool hears(enum hr_local_cut receiver, enum hr_local_cut sender)
{
    return receiver != HR_LOCAL_CUT && receiver != HR_LOCAL_DEAF && sender != HR_LOCAL_CUT && sender != HR_LOCAL_MUTE;
}

/* What comes from one region, whoever opened the connection, is dropped where the other must not hear it, or by chance.
 * Regions are told apart by address (local_plan.h). */
static void write_rule(const struct hr_run *run, uint32_t from, uint32_t to, FILE *out)
{
    bool is_cut = !hears(run->net.cuts[to], run->net.cuts[from]);
    if (from == to || (!is_cut && run->net.loss_ppm == 0)) {
        return;
    }
    (void)fprintf(out, "ip saddr 127.0.%u.1 ip daddr 127.0.%u.1 ", from + 1, to + 1);
    if (is_cut) {
        (void)fputs("drop\n", out);
    } else {
        (void)fprintf(out, "numgen random mod 1000000 < %u drop\n", run->net.loss_ppm);
    }
}

static void write_rules(const struct hr_run *run, FILE *out)
{
    uint32_t count = run->local.plan.region_count;
    (void)fputs("table ip headroom\ndelete table ip headroom\ntable ip headroom {\nchain input {\n"
                "type filter hook input priority 0; policy accept;\n",
                out);
    for (uint32_t i = 0; i < count * count; i++) {
        write_rule(run, i / count, i % count, out);
    }
    (void)fputs("}\n}\n", out);
}

/* All rules at once, or none. What is wrong with them, nft says itself, on standard error. */
static int apply(const struct hr_run *run)
{
    struct hr_problem problem;
    FILE *nft = popen("nft -f -", "we");
    if (nft == NULL) {
        return refuse("cannot start a program", "nft");
    }
    write_rules(run, nft);
    if (pclose(nft) == 0) {
        return HR_EXIT_DONE;
    }
    hr_problem_what(&problem, "cannot install the nftables rules");
    hr_problem_where(&problem, "nft");
    (void)hr_cmd_fail(&problem);
    return HR_EXIT_UNREACHABLE;
}

int hr_run_net_open(const struct hr_run *run)
{
    if (!run->net.is_own) {
        return HR_EXIT_DONE;
    }
    if (unshare(CLONE_NEWNET) != 0 || !hr_run_net_raise_loopback()) {
        return refuse("creating a network namespace needs root", "--netns");
    }
    return apply(run);
}

int hr_run_net_cut(struct hr_run *run, uint32_t region, enum hr_local_cut cut)
{
    run->net.cuts[region] = cut;
    return apply(run);
}

int hr_run_net_lose(struct hr_run *run, uint32_t loss_ppm)
{
    run->net.loss_ppm = loss_ppm;
    return apply(run);
}
