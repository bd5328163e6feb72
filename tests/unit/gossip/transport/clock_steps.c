/* The gossip transport while the wall clock steps. A program of its own, since it replaces that clock. */
#include <arpa/inet.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "gossip/transport/frame.h"
#include "gossip/transport/gossip_nng.h"
#include "tests/lib/step_clock.h"

#define STEP_US 20000
#define STEPS_MAX 500 /* for what must happen; a machine may be slow */
#define DESCRIPTORS_MAX 256

static int64_t offset_s;

static void step_back_an_hour(void)
{
    offset_s -= 3600;
    step_clock_set(offset_s);
}

static void ignore(void *user, struct hr_span packet)
{
    (void)user;
    (void)packet;
}

static struct hr_gossip *open_gossip(void)
{
    struct hr_gossip_problem problem;
    struct hr_gossip *gossip =
        hr_gossip_open(&(struct hr_gossip_config){.listen = "tcp://127.0.0.1:0", .take = ignore}, &problem);
    assert_non_null(gossip);
    return gossip;
}

static struct sockaddr_in loopback(uint16_t port)
{
    return (struct sockaddr_in){
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

static uint16_t port_of(int fd)
{
    struct sockaddr_in at = {0};
    socklen_t bytes = sizeof(at);
    return getsockname(fd, (struct sockaddr *)&at, &bytes) == 0 ? ntohs(at.sin_port) : 0;
}

/* It refuses connections until the test calls listen. */
static int open_peer(void)
{
    const struct sockaddr_in at = loopback(0);
    int peer = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(bind(peer, (const struct sockaddr *)&at, sizeof(at)), 0);
    return peer;
}

static void connect_to(int fd, uint16_t port)
{
    const struct sockaddr_in at = loopback(port);
    assert_int_equal(connect(fd, (const struct sockaddr *)&at, sizeof(at)), 0);
}

static void send_and_wait(struct hr_gossip *gossip, int peer)
{
    char address[64];
    (void)snprintf(address, sizeof(address), "tcp://127.0.0.1:%u", port_of(peer));
    hr_gossip_heard(gossip, hr_span_of(address));
    (void)hr_gossip_send(gossip, hr_span_of(address), HR_SPAN("x"));
    (void)usleep(STEP_US);
}

static bool is_readable(int fd)
{
    return poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 0) == 1;
}

static void await_connection(struct hr_gossip *gossip, int peer)
{
    for (int step = 0; !is_readable(peer); step++) {
        assert_true(step < STEPS_MAX);
        send_and_wait(gossip, peer);
    }
}

static void a_pause_between_attempts_ends(void **state)
{
    (void)state;
    struct hr_gossip *gossip = open_gossip();
    int peer = open_peer();
    for (int step = 0; step < 25; step++) {
        send_and_wait(gossip, peer);
    }
    step_back_an_hour();
    assert_int_equal(listen(peer, 1), 0);
    await_connection(gossip, peer);
    hr_gossip_leave(gossip);
}

/* The local port of this process's connection that awaits an answer; 0: there is none. */
static uint16_t dialling_port(void)
{
    for (int fd = 0; fd < DESCRIPTORS_MAX; fd++) {
        struct tcp_info info;
        socklen_t bytes = sizeof(info);
        if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &bytes) == 0 && info.tcpi_state == TCP_SYN_SENT) {
            return port_of(fd);
        }
    }
    return 0;
}

static uint16_t await_another_dial(struct hr_gossip *gossip, int peer, uint16_t last)
{
    uint16_t port = 0;
    for (int step = 0; port == 0 || port == last; step++) {
        assert_true(step < STEPS_MAX);
        send_and_wait(gossip, peer);
        port = dialling_port();
    }
    return port;
}

/* A listener whose backlog is full answers nothing, like a cut network. */
static void a_dial_without_an_answer_is_given_up(void **state)
{
    (void)state;
    struct hr_gossip *gossip = open_gossip();
    int peer = open_peer();
    assert_int_equal(listen(peer, 0), 0);
    connect_to(socket(AF_INET, SOCK_STREAM, 0), port_of(peer));
    uint16_t first = await_another_dial(gossip, peer, 0);
    step_back_an_hour();
    (void)await_another_dial(gossip, peer, first);
    hr_gossip_leave(gossip);
}

static void a_connection_that_awaits_its_greeting_stays(void **state)
{
    (void)state;
    struct hr_gossip *gossip = open_gossip();
    int peer = open_peer();
    assert_int_equal(listen(peer, 4), 0);
    await_connection(gossip, peer);
    struct pollfd connection = {.fd = accept(peer, NULL, NULL), .events = POLLIN};
    assert_int_equal(poll(&connection, 1, STEPS_MAX * STEP_US / 1000), 1);
    step_back_an_hour();
    send_and_wait(gossip, peer);
    connection.events = POLLRDHUP;
    assert_int_equal(poll(&connection, 1, 200), 0);
    hr_gossip_leave(gossip);
}

static void accepting_resumes_after_a_lack_of_descriptors(void **state)
{
    (void)state;
    struct hr_gossip *gossip = open_gossip();
    struct pollfd connection = {.fd = socket(AF_INET, SOCK_STREAM, 0), .events = POLLIN};
    struct rlimit limit;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){1, limit.rlim_max}), 0);
    connect_to(connection.fd, hr_gossip_port(gossip));
    assert_int_equal(send(connection.fd, HR_FRAME_PUSH_GREETING, HR_FRAME_HEAD_BYTES, 0), HR_FRAME_HEAD_BYTES);
    int early = poll(&connection, 1, 220);
    step_back_an_hour();
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
    assert_int_equal(early, 0);
    assert_int_equal(poll(&connection, 1, STEPS_MAX * STEP_US / 1000), 1);
    hr_gossip_leave(gossip);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_dial_without_an_answer_is_given_up), /* first: it would see other tests' dials */
        cmocka_unit_test(accepting_resumes_after_a_lack_of_descriptors),
        cmocka_unit_test(a_pause_between_attempts_ends),
        cmocka_unit_test(a_connection_that_awaits_its_greeting_stays),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
