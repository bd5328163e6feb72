/* Where gossip goes under cluster.direct_gossip. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "gossip/swim/direct_address.h"

static void assert_direct(const char *region, const char *rpc, const char *gossip, const char *expected)
{
    struct hr_member all[2] = {{.region = "eu"}};
    char room[HR_MEMBER_ADDRESS_BYTES_MAX], text[HR_MEMBER_ADDRESS_BYTES_MAX + 1];
    (void)snprintf(all[1].region, sizeof(all[1].region), "%s", region);
    (void)snprintf(all[1].rpc, sizeof(all[1].rpc), "%s", rpc);
    (void)snprintf(all[1].gossip, sizeof(all[1].gossip), "%s", gossip);
    const struct hr_span address = hr_direct_address(&(struct hr_members){.all = all, .count = 2}, 1, room);
    (void)snprintf(text, sizeof(text), "%.*s", (int)address.bytes, address.at);
    assert_string_equal(text, expected);
}

static void a_node_of_the_region_is_dialled_at_its_rpc_host(void **state)
{
    (void)state;
    assert_direct("eu", "10.0.0.2:7400", "tcp://lb.example:7401", "tcp://10.0.0.2:7401");
    assert_direct("eu", "[fd00::2]:7400", "tls+tcp://[2001:db8::1]:9", "tls+tcp://[fd00::2]:9");
    assert_direct("eu", "eu-2:7400", "tcp://eu-2:7401", "tcp://eu-2:7401");
    assert_direct("us", "10.0.0.2:7400", "tcp://lb.example:7401", "tcp://lb.example:7401");
}

/* A member may advertise any text. */
static void an_address_that_cannot_be_formed_stays_as_advertised(void **state)
{
    (void)state;
    static const char *const malformed[] = {"", "x", "/", ":/", "tcp://", "tcp://lb", "tcp://:1", "lb:7401"};
    char longest[HR_MEMBER_ADDRESS_BYTES_MAX + 1];
    for (size_t i = 0; i < sizeof(malformed) / sizeof(malformed[0]); i++) {
        assert_direct("eu", "10.0.0.2:7400", malformed[i], malformed[i]);
    }
    (void)snprintf(longest, sizeof(longest), "%0250d:7400", 0);
    assert_direct("eu", longest, "tcp://lb:7401", "tcp://lb:7401");
    assert_direct("eu", "no-port", "tcp://lb:7401", "tcp://lb:7401");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_node_of_the_region_is_dialled_at_its_rpc_host),
        cmocka_unit_test(an_address_that_cannot_be_formed_stays_as_advertised),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
