/* A listener keeps accepting after allocations have failed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uv.h>

#include <cmocka.h>

#include "node/net/connection_uv.h"

static volatile bool is_out_of_memory;

void *real_calloc(size_t count, size_t bytes) __asm__("__real_calloc");
void *failing_calloc(size_t count, size_t bytes) __asm__("__wrap_calloc");

__attribute__((used)) void *failing_calloc(size_t count, size_t bytes)
{
    return is_out_of_memory ? NULL : real_calloc(count, bytes);
}

static void on_connection(uv_stream_t *listener, int status)
{
    hr_connections_accept(listener->data, HR_DOOR_RPC, listener, status);
}

static int connect_to(const uv_tcp_t *listener)
{
    struct sockaddr_in address;
    int bytes = sizeof(address), fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(uv_tcp_getsockname(listener, (struct sockaddr *)&address, &bytes), 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    return fd;
}

static void expect_closed(uv_loop_t *loop, int fd)
{
    char byte;
    for (unsigned ms = 0; recv(fd, &byte, 1, MSG_DONTWAIT) != 0; ms++) {
        assert_true(ms < 10000);
        (void)uv_run(loop, UV_RUN_NOWAIT);
        hr_connections_turn(loop->data, (struct hr_now){0});
        uv_sleep(1);
    }
    (void)close(fd);
}

static void clients_are_closed_without_memory_and_accepted_afterwards(void **state)
{
    uv_loop_t loop;
    uv_tcp_t listener;
    struct sockaddr_in address;
    struct hr_clock clock = {0};
    const struct hr_connections_config config = {
        &loop, &clock, .connections_max = 4, .session = {.frame_bytes_max = HR_FRAME_BYTES_MAX, .in_flight_max = 1}};
    (void)state;
    assert_int_equal(uv_loop_init(&loop), 0);
    struct hr_connections *connections = hr_connections_new(&config);
    assert_int_equal(uv_tcp_init(&loop, &listener), 0);
    listener.data = loop.data = connections;
    assert_int_equal(uv_ip4_addr("127.0.0.1", 0, &address), 0);
    assert_int_equal(uv_tcp_bind(&listener, (struct sockaddr *)&address, 0), 0);
    assert_int_equal(uv_listen((uv_stream_t *)&listener, 8, on_connection), 0);

    is_out_of_memory = true;
    int first = connect_to(&listener), second = connect_to(&listener);
    expect_closed(&loop, first);
    expect_closed(&loop, second);
    is_out_of_memory = false;

    int third = connect_to(&listener);
    while (hr_connections_stats(connections)->open == 0) {
        (void)uv_run(&loop, UV_RUN_ONCE);
    }
    (void)close(third);
    hr_connections_close_all(connections);
    uv_close((uv_handle_t *)&listener, NULL);
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    assert_true(hr_connections_are_gone(connections));
    hr_connections_free(connections);
    assert_int_equal(uv_loop_close(&loop), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(clients_are_closed_without_memory_and_accepted_afterwards),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
