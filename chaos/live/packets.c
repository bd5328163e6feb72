#include "chaos/live/packets.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <netinet/ip.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/minmax.h"
#include "base/rng.h"
#include "node/net/clock.h"

#define LINKS_MAX (HR_LOCAL_REGIONS_MAX * HR_LOCAL_REGIONS_MAX)
#define MTU 1500
#define HELD_MAX 16384                /* packets under way on one link */
#define QUEUE_NS (200 * HR_NS_PER_MS) /* a packet that would wait longer for bandwidth is dropped */
#define DATA_BYTES_MIN 128            /* more than a TCP or gossip acknowledgement */
#define TABLE_FIRST 1000              /* of the routing tables, one for each link */

struct packet {
    hr_ns due;
    size_t bytes;
    uint8_t data[MTU];
};

/* One direction between two regions. */
struct link {
    char device[IFNAMSIZ];
    uint32_t from, to;
    hr_ns busy_until;
    uint32_t first, count;
    struct packet *held; /* a ring of HELD_MAX */
};

struct hr_packets {
    pthread_mutex_t lock; /* of the next three */
    struct hr_local_links faults;
    bool has_netem;
    uint32_t dead_ports[HR_LOCAL_REGIONS_MAX]; /* of the region's dead flow, its own first; 0: not chosen yet */
    struct hr_rng rng;
    uint32_t link_count;
    struct link links[LINKS_MAX];
    struct pollfd devices[LINKS_MAX];
};

/* --- forwarding --- */

static bool is_of_dead_flow(struct hr_packets *packets, const struct link *link, const struct packet *packet)
{
    struct iphdr head;
    uint16_t ports[2];
    memcpy(&head, packet->data, sizeof(head));
    if (head.version != IPVERSION || head.protocol != IPPROTO_TCP) {
        return false;
    }
    memcpy(ports, packet->data + (size_t)head.ihl * 4, sizeof(ports));
    uint32_t out = (uint32_t)ports[0] << 16 | ports[1], back = (uint32_t)ports[1] << 16 | ports[0];
    uint32_t *dead = &packets->dead_ports[link->from];
    if (packets->faults.regions[link->from].has_dead_flow && *dead == 0 && packet->bytes >= DATA_BYTES_MIN) {
        *dead = out;
    }
    return *dead == out || packets->dead_ports[link->to] == back;
}

/* Sets the packet's time. False: it is dropped. */
static bool admit(struct hr_packets *packets, struct link *link, struct packet *packet, hr_ns now)
{
    const struct hr_local_links *faults = &packets->faults;
    packet->due = now;
    if (hr_local_links_are_cut(faults, link->from, link->to) || is_of_dead_flow(packets, link, packet)) {
        return false;
    }
    if (packets->has_netem) {
        return true;
    }
    if (hr_rng_chance(&packets->rng, faults->loss_ppm, HR_PPM)) {
        return false;
    }
    if (faults->bits_per_s > 0) {
        if (link->busy_until > now + QUEUE_NS) {
            return false;
        }
        link->busy_until =
            hr_max(link->busy_until, now) + (hr_ns)(packet->bytes * 8 * HR_NS_PER_S / faults->bits_per_s);
        packet->due = link->busy_until;
    }
    packet->due += faults->delay_ns;
    return true;
}

static void take(struct hr_packets *packets, struct link *link, int device, hr_ns now)
{
    struct packet packet = {0};
    for (ssize_t bytes; (bytes = read(device, packet.data, MTU)) > 0;) {
        packet.bytes = (size_t)bytes;
        if (link->count < HELD_MAX && admit(packets, link, &packet, now)) {
            link->held[(link->first + link->count++) % HELD_MAX] = packet;
        }
    }
}

/* Returns when the next packet is due. */
static hr_ns deliver(struct link *link, int device, hr_ns now)
{
    for (; link->count > 0; link->count--, link->first = (link->first + 1) % HELD_MAX) {
        const struct packet *packet = &link->held[link->first];
        if (packet->due > now) {
            return packet->due;
        }
        (void)!write(device, packet->data, packet->bytes); /* a failure is one more lost packet */
    }
    link->first = 0;
    return INT64_MAX;
}

static void *forward(void *user)
{
    struct hr_packets *packets = user;
    for (int wait_ms = -1; poll(packets->devices, packets->link_count, wait_ms) >= 0 || errno == EINTR;) {
        hr_ns now = hr_clock_steady(), next = INT64_MAX;
        (void)pthread_mutex_lock(&packets->lock);
        for (uint32_t i = 0; i < packets->link_count; i++) {
            if (packets->devices[i].revents != 0) {
                take(packets, &packets->links[i], packets->devices[i].fd, now);
            }
            hr_ns due = deliver(&packets->links[i], packets->devices[i].fd, now);
            next = hr_min(next, due);
        }
        (void)pthread_mutex_unlock(&packets->lock);
        wait_ms = next == INT64_MAX ? -1 : (int)hr_ms_ceil(next - now);
    }
    abort(); /* a run without its links would give wrong results */
}

/* --- the namespace --- */

bool hr_packets_raise_loopback(void)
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

static bool fail(const char *what, const char *where, struct hr_problem *problem)
{
    hr_problem_what(problem, "%s: %s", what, strerror(errno));
    hr_problem_where(problem, "%s", where);
    return false;
}

static bool set_option(const char *device, const char *name, const char *value, struct hr_problem *problem)
{
    char path[96];
    (void)snprintf(path, sizeof(path), "/proc/sys/net/ipv4/conf/%s/%s", device, name);
    FILE *out = fopen(path, "we");
    bool is_set = out != NULL && fputs(value, out) >= 0;
    is_set = out != NULL && fclose(out) == 0 && is_set;
    return is_set || fail("cannot configure the network namespace", path, problem);
}

/* The device must accept loopback addresses, and packets from this host. */
static bool add_link(struct hr_packets *packets, uint32_t from, uint32_t to, struct hr_problem *problem)
{
    struct link *link = &packets->links[packets->link_count];
    struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI};
    *link = (struct link){.from = from, .to = to, .held = calloc(HELD_MAX, sizeof(struct packet))};
    (void)snprintf(link->device, sizeof(link->device), "link%u", (uint8_t)packets->link_count);
    memcpy(request.ifr_name, link->device, IFNAMSIZ);
    int device = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
    packets->devices[packets->link_count++] = (struct pollfd){.fd = device, .events = POLLIN};
    if (link->held == NULL || device < 0 || ioctl(device, TUNSETIFF, &request) != 0) {
        return fail("cannot create a TUN device", "/dev/net/tun", problem);
    }
    return set_option(link->device, "route_localnet", "1", problem) &&
           set_option(link->device, "accept_local", "1", problem) &&
           set_option(link->device, "rp_filter", "0", problem);
}

/* The links' rules come before that of local addresses, and match only packets that have not been through a link.
 * A device gets an unused IPv4 address, since getaddrinfo refuses IPv4 on a host whose devices have only IPv6. */
static void write_routes(const struct hr_packets *packets, FILE *out)
{
    (void)fputs("rule add pref 2 lookup local\nrule del pref 0\n", out);
    for (uint32_t i = 0; i < packets->link_count; i++) {
        const struct link *link = &packets->links[i];
        char from[INET_ADDRSTRLEN], to[INET_ADDRSTRLEN];
        (void)inet_ntop(AF_INET, &packets->faults.regions[link->from].at, from, sizeof(from));
        (void)inet_ntop(AF_INET, &packets->faults.regions[link->to].at, to, sizeof(to));
        (void)fprintf(out, "link set %s mtu %d txqueuelen %d up\n", link->device, MTU, HELD_MAX);
        (void)fprintf(out, "address add 192.0.2.1/32 dev %s\n", link->device);
        (void)fprintf(out, "route add default dev %s table %u congctl cubic\n", link->device, TABLE_FIRST + i);
        (void)fprintf(out, "rule add pref 1 iif lo from %s to %s lookup %u\n", from, to, TABLE_FIRST + i);
    }
}

/* netem's limit also counts the packets that it delays. */
static void write_netem(const struct hr_packets *packets, FILE *out)
{
    const struct hr_local_links *faults = &packets->faults;
    uint64_t queued = faults->bits_per_s / 8 * (uint64_t)hr_ms_ceil(faults->delay_ns + QUEUE_NS) / 1000 / MTU;
    uint64_t limit = faults->bits_per_s == 0 ? HELD_MAX : hr_min(hr_max(queued, UINT64_C(64)), (uint64_t)HELD_MAX);
    for (uint32_t i = 0; i < packets->link_count; i++) {
        (void)fprintf(out, "qdisc replace dev %s root netem limit %llu delay %lldus loss %u.%04u%% rate %llubit\n",
                      packets->links[i].device, (unsigned long long)limit, (long long)(faults->delay_ns / 1000),
                      faults->loss_ppm / 10000, faults->loss_ppm % 10000, (unsigned long long)faults->bits_per_s);
    }
}

/* The shell reads the input if the program cannot, so that writing raises no SIGPIPE. */
static bool run_batch(const struct hr_packets *packets, const char *program,
                      void (*write_input)(const struct hr_packets *packets, FILE *out))
{
    char command[128];
    (void)snprintf(command, sizeof(command), "PATH=$PATH:/usr/sbin:/sbin; %s || { cat >/dev/null; exit 1; }", program);
    FILE *out = popen(command, "we"); /* NOLINT(bugprone-command-processor): `program` is a constant */
    if (out == NULL) {
        return false;
    }
    write_input(packets, out);
    return pclose(out) == 0;
}

/* Signals are for the caller's thread. */
static bool start_thread(struct hr_packets *packets, struct hr_problem *problem)
{
    pthread_t thread;
    sigset_t all, before;
    (void)sigfillset(&all); /* none of these three can fail */
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    int error = pthread_create(&thread, NULL, forward, packets);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    errno = error != 0 ? error : pthread_detach(thread);
    return errno == 0 || fail("cannot start a thread", "--netns", problem);
}

static bool set_up(struct hr_packets *packets, struct hr_problem *problem)
{
    uint32_t count = packets->faults.region_count;
    if (unshare(CLONE_NEWNET) != 0 || !hr_packets_raise_loopback()) {
        return fail("creating a network namespace needs root", "--netns", problem);
    }
    bool is_made = set_option("all", "rp_filter", "0", problem);
    for (uint32_t i = 0; i < count * count && is_made; i++) {
        is_made = i / count == i % count || add_link(packets, i / count, i % count, problem);
    }
    if (is_made && !run_batch(packets, "ip -batch -", write_routes)) {
        hr_problem_set(problem, "ip, of the package iproute2", "cannot set the routes of the network namespace");
        return false;
    }
    packets->has_netem = is_made && run_batch(packets, "tc -batch - 2>/dev/null", write_netem);
    return is_made && start_thread(packets, problem);
}

struct hr_packets *hr_packets_open(const struct hr_local_links *links, struct hr_problem *ret_problem)
{
    static struct hr_packets packets = {.lock = PTHREAD_MUTEX_INITIALIZER};
    hr_assert(packets.link_count == 0);
    packets.faults = *links;
    return set_up(&packets, ret_problem) ? &packets : NULL;
}

bool hr_packets_set(struct hr_packets *packets, const struct hr_local_links *links, struct hr_problem *ret_problem)
{
    hr_assert(links->region_count == packets->faults.region_count);
    (void)pthread_mutex_lock(&packets->lock);
    packets->faults = *links;
    for (uint32_t region = 0; region < links->region_count; region++) {
        if (!links->regions[region].has_dead_flow) {
            packets->dead_ports[region] = 0;
        }
    }
    (void)pthread_mutex_unlock(&packets->lock);
    if (packets->has_netem && !run_batch(packets, "tc -batch -", write_netem)) {
        hr_problem_set(ret_problem, "tc", "cannot change the settings of netem");
        return false;
    }
    return true;
}
