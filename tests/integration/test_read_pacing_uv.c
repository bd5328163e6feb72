/* Read pacing: whose turn it is, and which waits are reported to the core. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uv.h>

#include <cmocka.h>

#include "base/minmax.h"
#include "node/net/connection_uv.h"
#include "rpc/api/message.h"

#define IN_FLIGHT_MAX 4
#define TURNS_MAX 100000U
#define MANY 250

struct node {
    uv_loop_t loop;
    uv_tcp_t listener;
    struct hr_clock clock;
    struct hr_connections *connections;
    hr_ns longest_wait_ns;
    uint32_t served;
    bool keeps_waiting; /* requests wait, as for a disk */
    struct hr_call waiting[IN_FLIGHT_MAX];
    uint32_t waiting_count;
};

/* [0, 1, "check", [{}]] */
static const char request[] = "\x94\x00\x01\xa5"
                              "check\x91\x80";
#define REQUEST_BYTES (sizeof(request) - 1)

static void pack_answer(const struct hr_call *call, struct hr_packer *out)
{
    hr_pack_result_head(out, call->msgid);
    hr_pack_array(out, 0);
}

static enum hr_served serve(void *user, const struct hr_call *call, struct hr_now now, struct hr_packer *out)
{
    struct node *node = user;
    (void)now;
    node->served++;
    if (node->keeps_waiting) {
        assert_true(node->waiting_count < IN_FLIGHT_MAX);
        node->waiting[node->waiting_count++] = *call;
        return HR_SERVED_WAITING;
    }
    pack_answer(call, out);
    return HR_SERVED_ANSWERED;
}

static void take_a_millisecond(void *user)
{
    struct node *node = user;
    node->clock.steady_offset_ns += HR_NS_PER_MS;
}

static bool ignore_peer(void *user, uint64_t inbound, struct hr_span params, struct hr_now now)
{
    (void)user, (void)inbound, (void)params, (void)now;
    return false;
}

static void on_connection(uv_stream_t *listener, int status)
{
    hr_connections_accept(listener->data, HR_DOOR_RPC, listener, status);
}

/* Each read takes longer than a turn has for reading. */
static void open_node(struct node *node)
{
    const struct hr_connections_config config = {
        .loop = &node->loop,
        .clock = &node->clock,
        .connections_max = 256,
        .session = {.frame_bytes_max = HR_FRAME_BYTES_MAX, .in_flight_max = IN_FLIGHT_MAX},
        .serve = serve,
        .yield = take_a_millisecond,
        .peer = ignore_peer,
        .user = node};
    struct sockaddr_in address;
    assert_int_equal(uv_loop_init(&node->loop), 0);
    node->connections = hr_connections_new(&config);
    assert_non_null(node->connections);
    assert_int_equal(uv_tcp_init(&node->loop, &node->listener), 0);
    node->listener.data = node->connections;
    assert_int_equal(uv_ip4_addr("127.0.0.1", 0, &address), 0);
    assert_int_equal(uv_tcp_bind(&node->listener, (struct sockaddr *)&address, 0), 0);
    int room = 1 << 20; /* so that a backlog takes several reads */
    assert_int_equal(uv_recv_buffer_size((uv_handle_t *)&node->listener, &room), 0);
    assert_int_equal(uv_listen((uv_stream_t *)&node->listener, 128, on_connection), 0);
}

static void close_node(struct node *node)
{
    hr_connections_close_all(node->connections);
    uv_close((uv_handle_t *)&node->listener, NULL);
    (void)uv_run(&node->loop, UV_RUN_DEFAULT);
    hr_connections_free(node->connections);
    assert_int_equal(uv_loop_close(&node->loop), 0);
}

static void take_turn(struct node *node)
{
    (void)uv_run(&node->loop, UV_RUN_NOWAIT);
    while (hr_connections_resume(node->connections, hr_clock_now(&node->clock))) {
    }
    hr_connections_turn(node->connections, hr_clock_now(&node->clock));
    node->longest_wait_ns = hr_max(node->longest_wait_ns, hr_connections_read_wait(node->connections));
}

static int connect_to(const struct node *node)
{
    struct sockaddr_in address;
    int bytes = sizeof(address), fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(uv_tcp_getsockname(&node->listener, (struct sockaddr *)&address, &bytes), 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    return fd;
}

static void ask(int fd)
{
    assert_int_equal(send(fd, request, REQUEST_BYTES, 0), REQUEST_BYTES);
}

static bool take_answers(int fd)
{
    char answers[4096];
    return recv(fd, answers, sizeof(answers), MSG_DONTWAIT) > 0;
}

static void answer_waiting(struct node *node)
{
    while (node->waiting_count > 0) {
        const struct hr_call call = node->waiting[--node->waiting_count];
        struct hr_packer out = hr_connections_begin_answer(node->connections);
        pack_answer(&call, &out);
        hr_connections_end_answer(node->connections, &call, &out);
    }
}

/* The node is nearly idle, so other clients must not be refused for the time that this one is held back. */
static void back_pressure_on_one_client_is_no_wait_to_be_read(void **state)
{
    (void)state;
    static char requests[1000 * REQUEST_BYTES];
    const uint32_t count = 40000; /* several reads */
    struct node node = {0};
    for (size_t at = 0; at < sizeof(requests); at += REQUEST_BYTES) {
        memcpy(requests + at, request, REQUEST_BYTES);
    }
    open_node(&node);
    const int fd = connect_to(&node), room = 1 << 20;
    assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &room, sizeof(room)), 0);

    size_t sent = 0;
    for (uint32_t turns = 0; node.served < count; turns++) {
        assert_true(turns < TURNS_MAX);
        ssize_t bytes = 1;
        while (bytes > 0 && sent < count * REQUEST_BYTES) {
            const size_t at = sent % sizeof(requests);
            bytes = send(fd, requests + at, sizeof(requests) - at, MSG_DONTWAIT);
            sent += (size_t)hr_max(bytes, (ssize_t)0);
        }
        node.keeps_waiting = node.served > 0; /* the disk slows down after the first read */
        take_turn(&node);
        take_a_millisecond(&node);
        answer_waiting(&node);
        (void)take_answers(fd);
    }
    assert_in_range(node.longest_wait_ns, 0, 24 * HR_NS_PER_MS);
    (void)close(fd);
    close_node(&node);
}

static void a_turn_serves_only_a_part_of_a_backlog_and_is_then_full(void **state)
{
    (void)state;
    static char requests[3000 * REQUEST_BYTES];
    struct node node = {0};
    for (size_t at = 0; at < sizeof(requests); at += REQUEST_BYTES) {
        memcpy(requests + at, request, REQUEST_BYTES);
    }
    open_node(&node);
    const int fd = connect_to(&node);
    assert_int_equal(send(fd, requests, sizeof(requests), 0), sizeof(requests));

    for (uint32_t turns = 0; node.served < sizeof(requests) / REQUEST_BYTES; turns++) {
        assert_true(turns < TURNS_MAX);
        const uint32_t before = node.served;
        take_turn(&node);
        assert_in_range(node.served - before, 0, (16U << 10) / REQUEST_BYTES + 1);
        assert_true(node.served == before || hr_connections_was_turn_full(node.connections));
    }
    take_turn(&node);
    assert_false(hr_connections_was_turn_full(node.connections));
    (void)close(fd);
    close_node(&node);
}

/* Three clients ask at once, and each turn reads from one. Returns the longest wait that the node has measured. */
static hr_ns wait_with_turns_of(hr_ns first_ns, hr_ns second_ns)
{
    struct node node = {0};
    int fds[3];
    open_node(&node);
    for (uint32_t i = 0; i < 3; i++) {
        fds[i] = connect_to(&node);
        take_turn(&node);
    }
    for (uint32_t i = 0; i < 3; i++) {
        ask(fds[i]);
    }

    node.clock.steady_offset_ns += first_ns;
    take_turn(&node);
    node.clock.steady_offset_ns += second_ns;
    take_turn(&node);
    take_turn(&node);
    assert_int_equal(node.served, 3);

    for (uint32_t i = 0; i < 3; i++) {
        (void)close(fds[i]);
    }
    close_node(&node);
    return node.longest_wait_ns;
}

static void slow_turns_count_in_a_wait_and_a_pause_only_as_one_of_them(void **state)
{
    (void)state;
    assert_in_range(wait_with_turns_of(30 * HR_NS_PER_MS, 30 * HR_NS_PER_MS), 60 * HR_NS_PER_MS, 80 * HR_NS_PER_MS);
    assert_in_range(wait_with_turns_of(0, 5 * HR_NS_PER_S), 40 * HR_NS_PER_MS, 80 * HR_NS_PER_MS);
}

static void new_connections_do_not_keep_an_old_one_from_its_turn(void **state)
{
    (void)state;
    int newcomers[100];
    struct node node = {0};
    open_node(&node);
    const int old = connect_to(&node);
    uint32_t answers = 0;
    ask(old);
    for (size_t i = 0; i < sizeof(newcomers) / sizeof(*newcomers); i++) {
        newcomers[i] = connect_to(&node);
        ask(newcomers[i]);
        take_turn(&node);
        if (take_answers(old)) {
            answers++;
            ask(old);
        }
    }
    assert_in_range(answers, 5, 100);
    for (size_t i = 0; i < sizeof(newcomers) / sizeof(*newcomers); i++) {
        (void)close(newcomers[i]);
    }
    (void)close(old);
    close_node(&node);
}

static void ask_on_many_connections(struct node *node, int ret_fds[MANY])
{
    for (size_t i = 0; i < MANY; i++) {
        ret_fds[i] = connect_to(node);
        take_turn(node);
    }
    take_turn(node);
    for (size_t i = 0; i < MANY; i++) {
        ask(ret_fds[i]);
    }
    for (int i = 0; i < 3; i++) { /* libuv stops polling a socket when that is reported once more */
        take_turn(node);
    }
}

/* Each client asks again as soon as it has its answer. */
static void many_connections_take_turns_and_few_are_polled(void **state)
{
    (void)state;
    int fds[MANY];
    uint32_t answers[MANY] = {0};
    struct epoll_event events[MANY];
    struct node node = {0};
    open_node(&node);
    ask_on_many_connections(&node, fds);
    for (uint32_t turns = 0; node.served < 4 * MANY; turns++) {
        assert_true(turns < TURNS_MAX);
        take_turn(&node);
        assert_in_range(epoll_wait(uv_backend_fd(&node.loop), events, MANY, 0), 0, MANY / 2);
        for (size_t i = 0; i < MANY; i++) {
            if (take_answers(fds[i])) {
                answers[i]++;
                ask(fds[i]);
            }
        }
    }
    assert_true(node.longest_wait_ns >= 200 * HR_NS_PER_MS);
    for (size_t i = 0; i < MANY; i++) {
        assert_in_range(answers[i], 3, 5);
        (void)close(fds[i]);
    }
    close_node(&node);
}

static void a_stop_also_ends_the_reads_of_queued_connections(void **state)
{
    (void)state;
    int fds[MANY];
    struct node node = {0};
    open_node(&node);
    ask_on_many_connections(&node, fds);
    const uint32_t served = node.served;
    assert_int_equal(hr_connections_deadline(node.connections), 0);

    hr_connections_stop_reading(node.connections);
    assert_int_not_equal(hr_connections_deadline(node.connections), 0);
    for (size_t i = 0; i < MANY; i++) {
        take_turn(&node);
        (void)close(fds[i]);
    }
    assert_int_equal(node.served, served);
    close_node(&node);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(back_pressure_on_one_client_is_no_wait_to_be_read),
        cmocka_unit_test(a_turn_serves_only_a_part_of_a_backlog_and_is_then_full),
        cmocka_unit_test(slow_turns_count_in_a_wait_and_a_pause_only_as_one_of_them),
        cmocka_unit_test(new_connections_do_not_keep_an_old_one_from_its_turn),
        cmocka_unit_test(many_connections_take_turns_and_few_are_polled),
        cmocka_unit_test(a_stop_also_ends_the_reads_of_queued_connections),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
