/* Gossip over nng: packets arrive over TCP and TLS, sending never waits, and closing leaves nothing behind. */
#include <arpa/inet.h>
#include <dirent.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/hash.h"
#include "base/minmax.h"
#include "gossip/message/envelope.h"
#include "gossip/transport/frame.h"
#include "gossip/transport/gossip_nng.h"
#include "gossip/transport/inbound.h"
#include "gossip/transport/random_mbedtls.h" /* for the version */
#include "gossip/transport/tls_nng.h"
#include "tests/lib/temp_dir.h"

#define ARRIVAL_S 20 /* for a packet that must come; a machine may be slow */

/* One end, and what it received. */
struct end {
    struct hr_gossip *gossip;
    char address[64];
    pthread_mutex_t lock;
    pthread_cond_t changed;
    uint64_t count, bytes;
    uint64_t digest; /* of all packets, in their order */
    char last[64];
    bool is_held; /* take shall not return */
};

static void take(void *user, struct hr_span packet)
{
    struct end *end = user;
    pthread_mutex_lock(&end->lock);
    end->count++;
    end->bytes += packet.bytes;
    end->digest = hr_plain_hash(packet.at, packet.bytes, end->digest);
    (void)snprintf(end->last, sizeof(end->last), "%.*s", (int)packet.bytes, packet.at);
    pthread_cond_broadcast(&end->changed);
    while (end->is_held) {
        pthread_cond_wait(&end->changed, &end->lock);
    }
    pthread_mutex_unlock(&end->lock);
}

static bool try_open(struct end *end, struct hr_gossip_config config, struct hr_gossip_problem *problem)
{
    *end = (struct end){.count = 0};
    pthread_mutex_init(&end->lock, NULL);
    pthread_cond_init(&end->changed, NULL);
    config.take = take;
    config.user = end;
    end->gossip = hr_gossip_open(&config, problem);
    if (end->gossip == NULL) {
        return false;
    }
    const char *scheme = strncmp(config.listen, "tls", 3) == 0 ? "tls+tcp" : "tcp";
    (void)snprintf(end->address, sizeof(end->address), "%s://127.0.0.1:%u", scheme, hr_gossip_port(end->gossip));
    return true;
}

static void open_end(struct end *end, struct hr_gossip_config config)
{
    struct hr_gossip_problem problem;
    if (!try_open(end, config, &problem)) {
        fail_msg("%s", problem.what);
    }
}

static void open_plain(struct end *end)
{
    open_end(end, (struct hr_gossip_config){.listen = "tcp://127.0.0.1:0"});
}

static void close_end(struct end *end)
{
    hr_gossip_close(end->gossip);
    pthread_cond_destroy(&end->changed);
    pthread_mutex_destroy(&end->lock);
}

static struct timespec after_s(time_t s)
{
    struct timespec at;
    (void)clock_gettime(CLOCK_REALTIME, &at);
    at.tv_sec += s;
    return at;
}

/* True where so many packets have come in time. */
static bool await(struct end *end, uint64_t count, time_t s)
{
    struct timespec until = after_s(s);
    int rc = 0;
    pthread_mutex_lock(&end->lock);
    while (end->count < count && rc == 0) {
        rc = pthread_cond_timedwait(&end->changed, &end->lock, &until);
    }
    bool has_come = end->count >= count;
    pthread_mutex_unlock(&end->lock);
    return has_come;
}

static bool send_text(struct end *from, const struct end *to, const char *text)
{
    return hr_gossip_send(from->gossip, hr_span_of(to->address), hr_span_of(text));
}

static void packets_arrive_in_order_and_whole(void **state)
{
    (void)state;
    static char longest[HR_PACKET_BYTES_MAX];
    struct end a, b;
    open_plain(&a);
    open_plain(&b);
    for (unsigned i = 1; i <= 500; i++) {
        char text[16];
        (void)snprintf(text, sizeof(text), "packet %u", i);
        assert_true(send_text(&a, &b, text));
        assert_true(i % 50 != 0 || await(&b, i, ARRIVAL_S)); /* no more at a time than the queue has room for */
        assert_true(i % 50 != 0 || strcmp(b.last, text) == 0);
    }
    assert_true(hr_gossip_send(a.gossip, hr_span_of(b.address), (struct hr_span){longest, sizeof(longest)}));
    assert_true(await(&b, 501, ARRIVAL_S));
    assert_true(send_text(&b, &a, "back"));
    assert_true(await(&a, 1, ARRIVAL_S));
    assert_string_equal(a.last, "back");
    assert_int_equal(hr_gossip_counts(a.gossip).sent, 501);
    assert_int_equal(hr_gossip_counts(b.gossip).received, 501);
    close_end(&a);
    close_end(&b);
}

static void a_packet_to_nobody_is_queued_then_dropped_and_never_waits(void **state)
{
    (void)state;
    struct end a, b;
    open_plain(&b);
    struct end gone = b;
    close_end(&b);
    open_plain(&a);
    unsigned queued = 0;
    for (unsigned i = 0; i < 1000; i++) {
        queued += send_text(&a, &gone, "hello") ? 1 : 0;
    }
    struct hr_gossip_counts counts = hr_gossip_counts(a.gossip);
    assert_in_range(queued, 1, HR_GOSSIP_QUEUE_MAX + 2);
    assert_int_equal(counts.sent, queued);
    assert_int_equal(counts.dropped, 1000 - queued);
    close_end(&a);
}

static void a_peer_that_comes_back_is_connected_again(void **state)
{
    (void)state;
    struct end a, b;
    char listen[64];
    open_plain(&a);
    open_plain(&b);
    assert_true(send_text(&a, &b, "one"));
    assert_true(await(&b, 1, ARRIVAL_S));
    memcpy(listen, b.address, sizeof(listen));
    close_end(&b);
    open_end(&b, (struct hr_gossip_config){.listen = listen});
    for (unsigned tries = 0; tries < 100 && !await(&b, 1, 1); tries++) {
        (void)send_text(&a, &b, "two"); /* the first may go into the connection that is gone */
    }
    assert_true(await(&b, 1, 0));
    close_end(&a);
    close_end(&b);
}

/* Whoever takes connections, and says nothing: as a cut network, or a node that does not hear this one. */
static int open_mute(char address[64])
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t bytes = sizeof(at);
    int mute = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    assert_true(mute >= 0);
    assert_int_equal(bind(mute, (const struct sockaddr *)&at, sizeof(at)), 0);
    assert_int_equal(listen(mute, 16), 0);
    assert_int_equal(getsockname(mute, (struct sockaddr *)&at, &bytes), 0);
    (void)snprintf(address, 64, "tcp://127.0.0.1:%u", ntohs(at.sin_port));
    return mute;
}

/* Sends again and again, for so many seconds or until there were so many connections. Returns how many there were. The
 * peer greets and never acknowledges, as earlier releases do. */
static unsigned connections_within(struct hr_gossip *gossip, bool is_heard, time_t s, unsigned enough)
{
    char address[64];
    int mute = open_mute(address);
    const struct timespec pause = {.tv_nsec = 50000000};
    int taken[16];
    unsigned count = 0;
    for (time_t until = after_s(s).tv_sec; count < enough && after_s(0).tv_sec < until;) {
        (void)hr_gossip_send(gossip, hr_span_of(address), HR_SPAN("anybody there?"));
        if (is_heard) {
            hr_gossip_heard(gossip, hr_span_of(address));
        }
        (void)nanosleep(&pause, NULL); /* a clock of nng's goes by */
        taken[count] = accept(mute, NULL, NULL);
        if (taken[count] >= 0) {
            assert_int_equal(send(taken[count++], HR_FRAME_PULL_GREETING, HR_FRAME_HEAD_BYTES, MSG_NOSIGNAL),
                             HR_FRAME_HEAD_BYTES);
        }
    }
    for (unsigned i = 0; i < count; i++) {
        (void)close(taken[i]);
    }
    (void)close(mute);
    return count;
}

static void who_is_written_to_and_not_heard_is_connected_to_anew(void **state)
{
    (void)state;
    struct end a;
    open_plain(&a);
    assert_int_equal(connections_within(a.gossip, false, ARRIVAL_S, 2), 2);
    close_end(&a);
}

static void a_peer_of_an_earlier_release_that_is_heard_needs_no_acknowledgement(void **state)
{
    (void)state;
    struct end a;
    open_plain(&a);
    assert_int_equal(connections_within(a.gossip, true, 7, 2), 1);
    close_end(&a);
}

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

static int crowd[HR_INBOUND_MAX + 8]; /* some more than may stay */

/* Connects, says what a push socket says first, if anything, and hears that it was taken. */
static int open_silent(const struct end *to, bool greets)
{
    static const uint8_t greeting[8] = {0, 'S', 'P', 0, 0, 0x50, 0, 0};
    const struct sockaddr_in at = {.sin_family = AF_INET,
                                   .sin_port = htons(hr_gossip_port(to->gossip)),
                                   .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    uint8_t answer[16]; /* the greeting and an acknowledgement */
    int silent = socket(AF_INET, SOCK_STREAM, 0);
    assert_true(silent >= 0);
    assert_int_equal(connect(silent, (const struct sockaddr *)&at, sizeof(at)), 0);
    if (greets) {
        assert_int_equal(send(silent, greeting, sizeof(greeting), 0), sizeof(greeting));
        assert_int_equal(recv(silent, answer, sizeof(answer), MSG_WAITALL), sizeof(answer));
    }
    return silent;
}

static void let_open_files(rlim_t count)
{
    struct rlimit limit;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
    if (limit.rlim_max < count) {
        print_message("skipped: it needs more file descriptors than `ulimit -Hn` allows\n");
        skip();
    }
    limit.rlim_cur = hr_max(limit.rlim_cur, count);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
}

static void open_crowd(const struct end *to, bool greets, size_t from, size_t until)
{
    for (size_t i = from; i < until; i++) {
        crowd[i] = open_silent(to, greets);
    }
}

static void close_crowd(void)
{
    for (size_t i = 0; i < COUNT(crowd); i++) {
        (void)close(crowd[i]);
    }
}

static void connections_that_say_nothing_keep_nobody_out(void **state)
{
    (void)state;
    let_open_files(2 * COUNT(crowd) + 200);
    for (int greets = 0; greets < 2; greets++) {
        struct end old, late, node;
        open_plain(&old);
        open_plain(&late);
        open_plain(&node);
        assert_true(send_text(&old, &node, "old"));
        assert_true(await(&node, 1, ARRIVAL_S));
        open_crowd(&node, greets != 0, 0, COUNT(crowd));
        assert_true(send_text(&late, &node, "late"));
        assert_true(await(&node, 2, ARRIVAL_S));
        for (unsigned tries = 0; tries < ARRIVAL_S && !await(&node, 3, 1); tries++) {
            (void)send_text(&old, &node, "old"); /* the first may go into the connection that was just closed */
        }
        assert_true(await(&node, 3, 0));
        close_crowd();
        close_end(&old);
        close_end(&late);
        close_end(&node);
    }
}

static void who_says_something_stays_when_a_silent_crowd_comes(void **state)
{
    (void)state;
    static const uint8_t packet[9] = {0, 0, 0, 0, 0, 0, 0, 1, 'x'};
    struct end node;
    let_open_files(2 * COUNT(crowd) + 200);
    open_plain(&node);
    int talker = open_silent(&node, true);
    open_crowd(&node, true, 0, COUNT(crowd) / 2);
    assert_int_equal(send(talker, packet, sizeof(packet), 0), sizeof(packet));
    assert_true(await(&node, 1, ARRIVAL_S));
    open_crowd(&node, true, COUNT(crowd) / 2, COUNT(crowd));
    assert_int_equal(poll(&(struct pollfd){.fd = talker, .events = POLLRDHUP}, 1, 0), 0); /* still open */
    close_crowd();
    (void)close(talker);
    close_end(&node);
}

static void a_receiver_that_stands_still_stops_nobody_else(void **state)
{
    (void)state;
    static char packet[60000];
    struct end a, slow, quick;
    open_plain(&a);
    open_plain(&slow);
    open_plain(&quick);
    slow.is_held = true;
    for (unsigned i = 0; i < 2000; i++) {
        (void)hr_gossip_send(a.gossip, hr_span_of(slow.address), (struct hr_span){packet, sizeof(packet)});
    }
    assert_true(hr_gossip_counts(a.gossip).dropped > 0);
    assert_true(send_text(&a, &quick, "still here"));
    assert_true(await(&quick, 1, ARRIVAL_S));
    pthread_mutex_lock(&slow.lock);
    slow.is_held = false;
    pthread_cond_broadcast(&slow.changed);
    pthread_mutex_unlock(&slow.lock);
    close_end(&a);
    close_end(&quick);
    close_end(&slow);
}

static void only_tcp_and_tls_addresses_are_dialled(void **state)
{
    (void)state;
    static const char *const addresses[] = {
        "",         "tcp://",          "tcp://:7401",        "tcp://a:",       "tcp://a:x",        "tcp://a:123456",
        "ipc:///a", "inproc://gossip", "ws://127.0.0.1:80/", "127.0.0.1:7401", "tls+tcp://a:7401", "tcp://[]:1",
    };
    struct end a;
    open_plain(&a);
    for (size_t i = 0; i < sizeof(addresses) / sizeof(addresses[0]); i++) {
        if (hr_gossip_send(a.gossip, hr_span_of(addresses[i]), HR_SPAN("x")) ||
            hr_gossip_counts(a.gossip).unreachable != i + 1) {
            fail_msg("%zu: %s", i, addresses[i]);
        }
    }
    close_end(&a);
}

static void more_addresses_than_places_take_turns(void **state)
{
    (void)state;
    struct end a, b;
    open_plain(&a);
    open_plain(&b);
    for (unsigned i = 0; i < HR_GOSSIP_PEERS_MAX + 10; i++) {
        char address[64];
        (void)snprintf(address, sizeof(address), "tcp://127.1.%u.%u:1", i / 250, 1 + i % 250);
        assert_true(hr_gossip_send(a.gossip, hr_span_of(address), HR_SPAN("x")));
    }
    assert_true(send_text(&a, &b, "after all"));
    assert_true(await(&b, 1, ARRIVAL_S));
    close_end(&a);
    close_end(&b);
}

static unsigned entries(const char *path)
{
    unsigned count = 0;
    DIR *dir = opendir(path);
    assert_non_null(dir);
    while (readdir(dir) != NULL) {
        count++;
    }
    closedir(dir);
    return count;
}

/* How many there are when nng has closed what it was about to: as few as for a while. */
static unsigned descriptors_at_rest(void)
{
    unsigned least = entries("/proc/self/fd");
    for (unsigned looks = 0; looks < 1000; looks++) {
        unsigned now = entries("/proc/self/fd");
        if (now < least) {
            looks = 0;
        }
        least = hr_min(least, now);
    }
    return least;
}

/* nng closes some of it a little later, on a thread of its own. */
static void closing_leaves_no_descriptor_and_no_more_threads(void **state)
{
    (void)state;
    struct end a, b;
    unsigned threads = 0, descriptors = 0;
    for (unsigned round = 0; round < 5; round++) {
        open_plain(&a);
        open_plain(&b);
        assert_true(send_text(&a, &b, "x"));
        assert_true(await(&b, 1, ARRIVAL_S));
        close_end(&a);
        close_end(&b);
        struct timespec until = after_s(ARRIVAL_S), now = after_s(0);
        while (round > 0 && entries("/proc/self/fd") > descriptors && now.tv_sec < until.tv_sec) {
            now = after_s(0);
        }
        if (round == 0) {
            threads = entries("/proc/self/task");
        }
        if (round == 0) {
            descriptors = descriptors_at_rest();
        }
        assert_int_equal(entries("/proc/self/task"), threads);
        assert_in_range(entries("/proc/self/fd"), 1, descriptors); /* the first round's may not all be closed yet */
    }
}

static void an_address_in_use_is_a_problem_with_a_reason(void **state)
{
    (void)state;
    struct hr_gossip_problem problem;
    struct end a, b;
    open_plain(&a);
    assert_false(try_open(&b, (struct hr_gossip_config){.listen = a.address}, &problem));
    assert_non_null(strstr(problem.what, a.address));
    assert_non_null(strstr(problem.what, "in use"));
    assert_false(try_open(&b, (struct hr_gossip_config){.listen = "ipc:///nowhere"}, &problem));
    assert_false(try_open(&b, (struct hr_gossip_config){.listen = "tls+tcp://127.0.0.1:0"}, &problem));
    close_end(&a);
}

static void a_packet_to_a_name_waits_for_its_address(void **state)
{
    (void)state;
    struct end a, b;
    open_plain(&a);
    open_plain(&b);
    (void)snprintf(b.address, sizeof(b.address), "tcp://localhost:%u", hr_gossip_port(b.gossip));
    assert_true(send_text(&a, &b, "by name"));
    assert_true(await(&b, 1, ARRIVAL_S));
    close_end(&a);
    close_end(&b);
}

static bool has_option(int fd, int level, int name)
{
    int value = 0;
    socklen_t bytes = sizeof(value);
    return getsockopt(fd, level, name, &value, &bytes) == 0 && value != 0;
}

static void both_ends_have_keepalive_and_no_delay(void **state)
{
    (void)state;
    struct end a, b;
    unsigned ends = 0;
    open_plain(&a);
    open_plain(&b);
    assert_true(send_text(&a, &b, "x"));
    assert_true(await(&b, 1, ARRIVAL_S));
    uint16_t port = htons(hr_gossip_port(b.gossip));
    for (int fd = 0; fd < 8192; fd++) {
        struct sockaddr_in own = {0}, peer = {0};
        socklen_t own_bytes = sizeof(own), peer_bytes = sizeof(peer);
        if (getsockname(fd, (struct sockaddr *)&own, &own_bytes) == 0 &&
            getpeername(fd, (struct sockaddr *)&peer, &peer_bytes) == 0 &&
            (own.sin_port == port || peer.sin_port == port)) {
            ends += has_option(fd, IPPROTO_TCP, TCP_NODELAY) && has_option(fd, SOL_SOCKET, SO_KEEPALIVE);
        }
    }
    assert_int_equal(ends, 2);
    close_end(&a);
    close_end(&b);
}

static void a_packet_that_is_too_long_closes_its_connection(void **state)
{
    (void)state;
    static const uint8_t length[8] = {0, 0, 0, 1, 0, 0, 0, 0};
    struct end node;
    uint8_t byte;
    open_plain(&node);
    int fd = open_silent(&node, true);
    assert_int_equal(send(fd, length, sizeof(length), 0), sizeof(length));
    assert_int_equal(recv(fd, &byte, 1, 0), 0);
    (void)close(fd);
    close_end(&node);
}

static void a_part_of_a_packet_is_acknowledged(void **state)
{
    (void)state;
    static const uint8_t start[9] = {0, 0, 0, 0, 0, 0, 1, 0, 'x'};
    struct end node;
    open_plain(&node);
    struct pollfd peer = {.fd = open_silent(&node, true), .events = POLLIN};
    assert_int_equal(poll(&peer, 1, HR_FRAME_ACK_MS + 50), 0);
    assert_int_equal(send(peer.fd, start, sizeof(start), 0), sizeof(start));
    uint8_t answer[HR_FRAME_HEAD_BYTES];
    assert_int_equal(poll(&peer, 1, ARRIVAL_S * 1000), 1);
    assert_int_equal(recv(peer.fd, answer, sizeof(answer), MSG_WAITALL), sizeof(answer));
    (void)close(peer.fd);
    close_end(&node);
}

/* Frames as a dialler sends them, and what their receiver is to take. */
struct frames {
    char at[32 << 10];
    size_t bytes;
    uint64_t count, digest;
};

static void add_frame(struct frames *frames, size_t bytes)
{
    assert_true(frames->bytes + HR_FRAME_HEAD_BYTES + bytes <= sizeof(frames->at));
    char *packet = frames->at + frames->bytes + HR_FRAME_HEAD_BYTES;
    packet[-2] = (char)(bytes >> 8);
    packet[-1] = (char)bytes;
    for (size_t i = 0; i < bytes; i++) {
        packet[i] = (char)((frames->count + i) % 251);
    }
    frames->bytes += HR_FRAME_HEAD_BYTES + bytes;
    frames->count++;
    frames->digest = hr_plain_hash(packet, bytes, frames->digest);
}

static void several_frames_in_one_read_all_arrive_also_when_an_acknowledgement_is_due(void **state)
{
    (void)state;
    static const size_t sizes[] = {1, 2, 300, 2031, 2040, 2048, 2049, 7, 9000, 8, 1};
    struct frames frames = {.bytes = 0};
    for (size_t i = 0; i < COUNT(sizes); i++) {
        add_frame(&frames, sizes[i]);
    }
    struct end node;
    open_plain(&node);
    struct pollfd peer = {.fd = open_silent(&node, true), .events = POLLIN};
    assert_int_equal(poll(&peer, 1, HR_FRAME_ACK_MS + 50), 0);
    assert_int_equal(send(peer.fd, frames.at, frames.bytes, 0), frames.bytes);
    assert_true(await(&node, frames.count, ARRIVAL_S));
    assert_int_equal(node.digest, frames.digest);
    assert_int_equal(poll(&peer, 1, ARRIVAL_S * 1000), 1);
    (void)close(peer.fd);
    close_end(&node);
}

/* The first write has a whole frame and a part of the next. When that frame is taken, the part has been read too. */
static void a_frame_may_be_split_across_reads_at_any_byte(void **state)
{
    (void)state;
    const size_t frame_bytes = HR_FRAME_HEAD_BYTES + 5;
    struct frames frames = {.bytes = 0};
    struct end node;
    open_plain(&node);
    int fd = open_silent(&node, true);
    assert_int_equal(setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)), 0);
    for (size_t part = 1; part < frame_bytes; part++) {
        const char *first = frames.at + frames.bytes;
        add_frame(&frames, frame_bytes - HR_FRAME_HEAD_BYTES);
        add_frame(&frames, frame_bytes - HR_FRAME_HEAD_BYTES);
        assert_int_equal(send(fd, first, frame_bytes + part, 0), frame_bytes + part);
        assert_true(await(&node, frames.count - 1, ARRIVAL_S));
        assert_int_equal(send(fd, first + frame_bytes + part, frame_bytes - part, 0), frame_bytes - part);
        assert_true(await(&node, frames.count, ARRIVAL_S));
        assert_int_equal(node.digest, frames.digest);
    }
    (void)close(fd);
    close_end(&node);
}

static void nothing_is_taken_from_behind_a_length_that_is_too_long(void **state)
{
    (void)state;
    struct frames frames = {.bytes = 0};
    struct end node;
    add_frame(&frames, 1);
    frames.at[frames.bytes] = 1;
    frames.bytes += HR_FRAME_HEAD_BYTES;
    add_frame(&frames, 1);
    open_plain(&node);
    struct pollfd peer = {.fd = open_silent(&node, true), .events = POLLRDHUP};
    assert_int_equal(send(peer.fd, frames.at, frames.bytes, 0), frames.bytes);
    assert_int_equal(poll(&peer, 1, ARRIVAL_S * 1000), 1);
    assert_int_equal(hr_gossip_counts(node.gossip).received, 1);
    (void)close(peer.fd);
    close_end(&node);
}

/* TLS, with certificates made here. */

struct identities {
    struct temp_dir temp;
    const char *dir;                    /* its path */
    char files[8][TEMP_PATH_BYTES + 8]; /* ca, ca.key, node, node.key, other ca, ..., other node, ... */
};

enum { CA, CA_KEY, NODE, NODE_KEY, OTHER_CA, OTHER_CA_KEY, OTHER_NODE, OTHER_NODE_KEY };

__attribute__((format(printf, 1, 2))) static bool run(const char *format, ...)
{
    char command[1024];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(command, sizeof(command), format, args);
    va_end(args);
    return system(command) == 0; /* NOLINT(bugprone-command-processor) */
}

static bool make_identity(struct identities *ids, unsigned ca, unsigned node)
{
    return run("openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=ca%u -days 2 -out %s -keyout %s 2>/dev/null", ca,
               ids->files[ca], ids->files[ca + 1]) &&
           run("openssl req -newkey rsa:2048 -nodes -subj /CN=node -out %s/csr -keyout %s 2>/dev/null", ids->dir,
               ids->files[node + 1]) &&
           run("openssl x509 -req -in %s/csr -CA %s -CAkey %s -CAcreateserial -days 2 -out %s 2>/dev/null", ids->dir,
               ids->files[ca], ids->files[ca + 1], ids->files[node]);
}

static bool make_identities(struct identities *ids)
{
    temp_dir_make(&ids->temp);
    ids->dir = ids->temp.path;
    for (unsigned i = 0; i < 8; i++) {
        (void)snprintf(ids->files[i], sizeof(ids->files[i]), "%s/%u.pem", ids->dir, i);
    }
    return make_identity(ids, CA, NODE) && make_identity(ids, OTHER_CA, OTHER_NODE);
}

static void remove_identities(struct identities *ids)
{
    (void)run("rm -r %s", ids->dir);
}

static struct hr_gossip_config secure(const struct identities *ids, unsigned ca, unsigned node)
{
    return (struct hr_gossip_config){
        .listen = "tls+tcp://127.0.0.1:0",
        .ca = ids->files[ca],
        .certificate = ids->files[node],
        .key = ids->files[node + 1],
    };
}

static bool await_tls_failure(struct end *end)
{
    for (int i = 0; i < 100 * ARRIVAL_S && hr_gossip_counts(end->gossip).tls_failures == 0; i++) {
        (void)usleep(10000);
    }
    return hr_gossip_counts(end->gossip).tls_failures > 0;
}

static void send_as(struct end *from, const char *scheme, const struct end *to, struct hr_span packet)
{
    char address[64];
    (void)snprintf(address, sizeof(address), "%s://127.0.0.1:%u", scheme, hr_gossip_port(to->gossip));
    assert_true(hr_gossip_send(from->gossip, hr_span_of(address), packet));
}

static void a_port_that_accepts_both_still_checks_certificates(void **state)
{
    (void)state;
    static char large[40000] = "large";
    struct identities ids;
    if (!run("openssl version >/dev/null 2>&1")) {
        print_message("skipped: openssl is not installed\n");
        skip();
    }
    assert_true(make_identities(&ids));
    struct end both, strict, gullible, plain;
    struct hr_gossip_config config = secure(&ids, CA, NODE);
    config.accepts_both = true;
    open_end(&both, config);
    open_end(&strict, secure(&ids, CA, NODE));
    open_end(&gullible, secure(&ids, CA, OTHER_NODE));
    open_plain(&plain);
    send_as(&gullible, "tls+tcp", &both, HR_SPAN("untrusted"));
    assert_true(await_tls_failure(&both));
    send_as(&plain, "tcp", &both, HR_SPAN("in clear"));
    send_as(&strict, "tls+tcp", &both, (struct hr_span){large, sizeof(large)});
    assert_true(await(&both, 2, ARRIVAL_S));
    send_as(&strict, "tls+tcp", &both, HR_SPAN("in private"));
    assert_true(await(&both, 3, ARRIVAL_S));
    assert_string_equal(both.last, "in private");
    send_as(&both, "tcp", &strict, HR_SPAN("over TLS, whatever the address says"));
    assert_true(await(&strict, 1, ARRIVAL_S));
    send_as(&plain, "tcp", &strict, HR_SPAN("refused"));
    send_as(&strict, "tls+tcp", &plain, HR_SPAN("refused"));
    assert_true(await_tls_failure(&strict) && await_tls_failure(&plain));
    assert_int_equal(hr_gossip_counts(both.gossip).received, 3);
    close_end(&both);
    close_end(&strict);
    close_end(&gullible);
    close_end(&plain);
    remove_identities(&ids);
}

static void over_tls_only_nodes_under_the_same_ca_meet(void **state)
{
    (void)state;
    struct identities ids;
    if (!run("openssl version >/dev/null 2>&1")) {
        print_message("skipped: openssl is not installed\n");
        skip();
    }
    assert_true(make_identities(&ids));
    struct end a, b, stranger, gullible, plain;
    struct hr_gossip_problem problem;
    open_end(&a, secure(&ids, CA, NODE));
    open_end(&b, secure(&ids, CA, NODE));
    open_end(&stranger, secure(&ids, OTHER_CA, OTHER_NODE));
    open_end(&gullible, secure(&ids, CA, OTHER_NODE)); /* trusts them, and is not trusted */
    open_plain(&plain);
    assert_true(send_text(&a, &b, "in private"));
    assert_true(await(&b, 1, ARRIVAL_S));
    assert_string_equal(b.last, "in private");
    (void)send_text(&stranger, &b, "stranger");
    (void)send_text(&gullible, &b, "gullible");
    (void)send_text(&a, &stranger, "to a stranger");
    (void)send_text(&a, &gullible, "only the sender's own check stops this one");
    assert_false(send_text(&a, &plain, "in clear")); /* never */
    char disguise[64];
    (void)snprintf(disguise, sizeof(disguise), "tcp://127.0.0.1:%u", hr_gossip_port(b.gossip));
    (void)hr_gossip_send(plain.gossip, hr_span_of(disguise), HR_SPAN("plain"));
    assert_false(await(&b, 2, 2)); /* none of the three comes */
    assert_false(await(&stranger, 1, 0));
    assert_false(await(&gullible, 1, 0));
    assert_true(send_text(&a, &b, "again"));
    assert_true(await(&b, 2, ARRIVAL_S));
    assert_string_equal(b.last, "again");
    struct end *const all[] = {&a, &b, &stranger, &gullible, &plain};
    for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++) {
        hr_gossip_leave(
            all[i]->gossip); /* those in vain are being connected still, which nng's close may not outlive */
    }
    assert_false(
        try_open(&a, (struct hr_gossip_config){.listen = "tls+tcp://127.0.0.1:0", .ca = ids.files[CA]}, &problem));
    struct hr_gossip_config mixed = secure(&ids, CA, NODE);
    mixed.certificate = ids.files[NODE_KEY]; /* no certificate */
    assert_false(try_open(&a, mixed, &problem));
    remove_identities(&ids);
}

/* The pauses are 10, 80, 640 and then 2,000 ms or more. */
static void a_refused_handshake_is_repeated_less_and_less_often(void **state)
{
    (void)state;
    struct identities ids;
    if (!run("openssl version >/dev/null 2>&1")) {
        print_message("skipped: openssl is not installed\n");
        skip();
    }
    assert_true(make_identities(&ids));
    static struct end node, stranger;
    open_end(&node, secure(&ids, CA, NODE));
    open_end(&stranger, secure(&ids, CA, OTHER_NODE));
    assert_true(send_text(&stranger, &node, "in vain"));
    assert_true(await_tls_failure(&node));
    assert_false(await(&node, 1, 3));
    assert_in_range(hr_gossip_counts(node.gossip).tls_failures, 1, 6);
    hr_gossip_leave(node.gossip);
    hr_gossip_leave(stranger.gossip);
    remove_identities(&ids);
}

static bool exchanges_keys_on(const struct identities *ids, const struct end *end, const char *bits)
{
    return run("openssl s_client -tls1_2 -curves P-256:P-384:P-521 -connect 127.0.0.1:%u -cert %s -key %s "
               "</dev/null 2>&1 | grep -q 'Temp Key: .* %s bits'",
               hr_gossip_port(end->gossip), ids->files[NODE], ids->files[NODE_KEY], bits);
}

static void keys_are_exchanged_on_p256_and_certificates_may_have_other_curves(void **state)
{
    (void)state;
    struct identities ids;
    if (!run("openssl version >/dev/null 2>&1")) {
        print_message("skipped: openssl is not installed\n");
        skip();
    }
    assert_true(make_identities(&ids));
    static const char *const curves[] = {"P-256", "P-384", "P-521"};
    static struct end rsa, ends[COUNT(curves)];
    open_end(&rsa, secure(&ids, CA, NODE));
    for (size_t i = 0; i < COUNT(curves); i++) {
        assert_true(run("openssl req -newkey ec -pkeyopt ec_paramgen_curve:%s -nodes -subj /CN=node -keyout %s "
                        "2>/dev/null | openssl x509 -req -CA %s -CAkey %s -days 2 -out %s 2>/dev/null",
                        curves[i], ids.files[OTHER_NODE_KEY], ids.files[CA], ids.files[CA_KEY], ids.files[OTHER_NODE]));
        open_end(&ends[i], secure(&ids, CA, OTHER_NODE));
        assert_true(send_text(&ends[i], &rsa, "there") && send_text(&rsa, &ends[i], "back"));
        assert_true(await(&rsa, i + 1, ARRIVAL_S) && await(&ends[i], 1, ARRIVAL_S));
        assert_true(exchanges_keys_on(&ids, &ends[i], i > 0 && MBEDTLS_VERSION_MAJOR < 3 ? "521" : "256"));
        hr_gossip_leave(ends[i].gossip);
    }
    assert_true(exchanges_keys_on(&ids, &rsa, "256"));
    hr_gossip_leave(rsa.gossip);
    remove_identities(&ids);
}

static bool swap_tls(struct end *end, struct hr_gossip_config files)
{
    struct hr_gossip_tls tls;
    struct hr_gossip_problem problem;
    assert_true(hr_gossip_tls_load(&files, &tls, &problem));
    bool is_swapped = hr_gossip_swap_tls(end->gossip, &tls);
    hr_gossip_tls_free(&tls);
    return is_swapped;
}

/* The new credentials are under another CA, so an end shows which ones it uses by whom it meets. */
static void new_credentials_serve_new_connections_and_open_ones_stay(void **state)
{
    (void)state;
    static struct end node, old, renewed;
    struct identities ids;
    if (!run("openssl version >/dev/null 2>&1")) {
        print_message("skipped: openssl is not installed\n");
        skip();
    }
    assert_true(make_identities(&ids));
    open_end(&node, secure(&ids, CA, NODE));
    open_end(&old, secure(&ids, CA, NODE));
    open_end(&renewed, secure(&ids, OTHER_CA, OTHER_NODE));
    assert_false(swap_tls(&node, secure(&ids, CA, OTHER_NODE)));
    assert_true(send_text(&node, &old, "before") && send_text(&old, &node, "before"));
    assert_true(await(&old, 1, ARRIVAL_S) && await(&node, 1, ARRIVAL_S));
    assert_true(send_text(&node, &renewed, "in vain"));
    assert_true(await_tls_failure(&renewed));

    assert_true(swap_tls(&node, secure(&ids, OTHER_CA, OTHER_NODE)));
    hr_gossip_heard(node.gossip, hr_span_of(old.address));
    hr_gossip_heard(old.gossip, hr_span_of(node.address));
    assert_true(send_text(&node, &old, "after") && send_text(&old, &node, "after"));
    assert_true(await(&old, 2, ARRIVAL_S) && await(&node, 2, ARRIVAL_S));
    assert_true(send_text(&node, &renewed, "renewed") && send_text(&renewed, &node, "renewed"));
    assert_true(await(&renewed, 1, ARRIVAL_S) && await(&node, 3, ARRIVAL_S));
    hr_gossip_leave(node.gossip);
    hr_gossip_leave(old.gossip);
    hr_gossip_leave(renewed.gossip);
    remove_identities(&ids);
}

static void a_file_of_tls_that_cannot_be_read_is_a_problem_with_a_reason(void **state)
{
    static const struct {
        const char *path, *why;
    } rows[] = {{"/nowhere/ca.pem", "No such file"}, {"/dev/null/ca.pem", "Not a directory"}, {"/dev/null", "no PEM"}};
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct end end;
        struct hr_gossip_problem problem;
        struct hr_gossip_config config = {.listen = "tls+tcp://127.0.0.1:0", .ca = rows[i].path};
        assert_false(try_open(&end, config, &problem));
        assert_non_null(strstr(problem.what, rows[i].path));
        assert_non_null(strstr(problem.what, rows[i].why));
    }
}

/* The last test: its threads end with the process. */
static void who_has_left_takes_nothing_more(void **state)
{
    (void)state;
    static struct end a, b;
    open_plain(&a);
    open_plain(&b);
    assert_true(send_text(&a, &b, "before"));
    assert_true(await(&b, 1, ARRIVAL_S));
    hr_gossip_leave(b.gossip);
    assert_true(send_text(&a, &b, "behind"));
    assert_false(await(&b, 2, 1));
    hr_gossip_leave(a.gossip);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(packets_arrive_in_order_and_whole),
        cmocka_unit_test(a_packet_to_nobody_is_queued_then_dropped_and_never_waits),
        cmocka_unit_test(a_peer_that_comes_back_is_connected_again),
        cmocka_unit_test(who_is_written_to_and_not_heard_is_connected_to_anew),
        cmocka_unit_test(a_peer_of_an_earlier_release_that_is_heard_needs_no_acknowledgement),
        cmocka_unit_test(connections_that_say_nothing_keep_nobody_out),
        cmocka_unit_test(who_says_something_stays_when_a_silent_crowd_comes),
        cmocka_unit_test(a_receiver_that_stands_still_stops_nobody_else),
        cmocka_unit_test(only_tcp_and_tls_addresses_are_dialled),
        cmocka_unit_test(more_addresses_than_places_take_turns),
        cmocka_unit_test(closing_leaves_no_descriptor_and_no_more_threads),
        cmocka_unit_test(an_address_in_use_is_a_problem_with_a_reason),
        cmocka_unit_test(a_packet_to_a_name_waits_for_its_address),
        cmocka_unit_test(both_ends_have_keepalive_and_no_delay),
        cmocka_unit_test(a_packet_that_is_too_long_closes_its_connection),
        cmocka_unit_test(a_part_of_a_packet_is_acknowledged),
        cmocka_unit_test(several_frames_in_one_read_all_arrive_also_when_an_acknowledgement_is_due),
        cmocka_unit_test(a_frame_may_be_split_across_reads_at_any_byte),
        cmocka_unit_test(nothing_is_taken_from_behind_a_length_that_is_too_long),
        cmocka_unit_test(a_port_that_accepts_both_still_checks_certificates),
        cmocka_unit_test(over_tls_only_nodes_under_the_same_ca_meet),
        cmocka_unit_test(a_refused_handshake_is_repeated_less_and_less_often),
        cmocka_unit_test(keys_are_exchanged_on_p256_and_certificates_may_have_other_curves),
        cmocka_unit_test(new_credentials_serve_new_connections_and_open_ones_stay),
        cmocka_unit_test(a_file_of_tls_that_cannot_be_read_is_a_problem_with_a_reason),
        cmocka_unit_test(who_has_left_takes_nothing_more),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
