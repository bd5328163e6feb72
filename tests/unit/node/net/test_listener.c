/* The listener: who may take connections on a port that others listen on. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "node/net/listener.h"

static struct hr_address here(uint16_t port)
{
    return (struct hr_address){.host = "127.0.0.1", .port = port};
}

static void workers_of_one_process_share_a_port_and_nobody_else_does(void **state)
{
    int first, second, other;
    struct hr_problem problem;
    struct hr_address address = here(0);
    (void)state;
    assert_int_equal(hr_listener_open(&address, HR_PORT_SHARED_FIRST, &first, &problem), HR_OK);
    address = here(hr_listener_port(first));
    assert_int_not_equal(address.port, 0);
    assert_int_equal(hr_listener_open(&address, HR_PORT_SHARED, &second, &problem), HR_OK);
    assert_int_equal(hr_listener_port(second), address.port);
    assert_int_equal(hr_listener_open(&address, HR_PORT_ALONE, &other, &problem), HR_E_IO);
    assert_int_equal(hr_listener_open(&address, HR_PORT_SHARED_FIRST, &other, &problem), HR_E_IO);
    assert_string_equal(problem.what, "cannot listen: Address already in use");
    assert_non_null(strstr(problem.where, "127.0.0.1:"));
    assert_int_equal(close(first), 0);
    assert_int_equal(close(second), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(workers_of_one_process_share_a_port_and_nobody_else_does),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
