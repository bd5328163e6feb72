/* Addresses: every spelling of one becomes the same text, which is the C library's. */
#include <arpa/inet.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/rng.h"
#include "limiter/policy/address.h"

static void ports_brackets_and_zones_are_dropped(void **state)
{
    (void)state;
    static const struct {
        const char *text, *normal;
    } rows[] = {
        {"192.0.2.1", "192.0.2.1"},
        {"192.0.2.1:5001", "192.0.2.1"},
        {"::ffff:192.0.2.1", "192.0.2.1"},
        {"::FFFF:c000:201", "192.0.2.1"},
        {"[::ffff:192.0.2.1]:80", "192.0.2.1"},
        {"::ffff:192.0.2.1:80", "192.0.2.1"},
        {"2001:DB8:0::2", "2001:db8::2"},
        {"[2001:db8::2]", "2001:db8::2"},
        {"[2001:0db8::2]:443", "2001:db8::2"},
        {"2001:db8::2:443", "2001:db8::2:443"},
        {"fe80::1%eth0", "fe80::1"},
        {"[fe80::1%25eth0]:1", "fe80::1"},
        {"::", "::"},
        {"::1", "::1"},
        {"1::", "1::"},
        {"", NULL},
        {"[", NULL},
        {"[]", NULL},
        {"[::1]80", NULL},
        {"192.0.2.1:", NULL},
        {"192.0.2.1:65536", NULL},
        {"192.0.2.01", NULL},
        {"192.0.2", NULL},
        {"192.0.2.1, 192.0.2.2", NULL},
        {"unknown", NULL},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        char buffer[HR_NETWORK_TEXT_BYTES];
        struct hr_cidr address;
        bool is_address = hr_ip_parse_endpoint(hr_span_of(rows[i].text), &address);
        if (is_address != (rows[i].normal != NULL) ||
            (is_address && !hr_span_equal(hr_cidr_text(&address, buffer), hr_span_of(rows[i].normal)))) {
            fail_msg("%s", rows[i].text);
        }
    }
}

static void texts_are_those_of_inet_ntop_and_read_back(void **state)
{
    (void)state;
    struct hr_rng rng = {1};
    for (int round = 0; round < 20000; round++) {
        char wanted[INET6_ADDRSTRLEN], buffer[HR_NETWORK_TEXT_BYTES];
        uint8_t bytes = round % 4 == 0 ? 4 : 16;
        struct hr_cidr address = {.family_bytes = bytes, .prefix_bits = (uint8_t)(bytes * 8)}, again;
        for (size_t i = 0; i < bytes; i++) {
            address.address[i] = hr_rng_below(&rng, 3) == 0 ? (uint8_t)hr_rng_below(&rng, 255) : 0;
        }
        assert_non_null(inet_ntop(bytes == 4 ? AF_INET : AF_INET6, address.address, wanted, sizeof(wanted)));
        bool is_obsolete_form = bytes == 16 && strchr(wanted, '.') != NULL; /* ::192.0.2.1 */
        assert_true(is_obsolete_form || hr_span_equal(hr_cidr_text(&address, buffer), hr_span_of(wanted)));
        struct hr_cidr network = hr_cidr_truncate(&address, (unsigned)hr_rng_below(&rng, address.prefix_bits));
        assert_int_equal(hr_cidr_parse(hr_cidr_text(&network, buffer), &again), HR_OK);
        assert_memory_equal(&network, &again, sizeof(again));
        assert_true(hr_cidr_contains(&network, &address) && !hr_cidr_contains(&address, &network));
    }
}

static void ipv4_is_read_as_inet_pton_reads_it(void **state)
{
    (void)state;
    static const char *const parts[] = {"0", "7", "10", "99", "255", "256", "00", "01", "1000", "", "1x", "1.1"};
    const size_t count = sizeof(parts) / sizeof(parts[0]);
    for (size_t i = 0; i < count * count * count * count; i++) {
        char text[32];
        uint8_t wanted[4];
        struct hr_cidr address;
        (void)snprintf(text, sizeof(text), "%s.%s.%s.%s", parts[i % count], parts[i / count % count],
                       parts[i / count / count % count], parts[i / count / count / count]);
        bool is_address = hr_ip_parse(hr_span_of(text), &address);
        assert_int_equal(is_address, inet_pton(AF_INET, text, wanted) == 1);
        assert_true(!is_address || memcmp(address.address, wanted, sizeof(wanted)) == 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ports_brackets_and_zones_are_dropped),
        cmocka_unit_test(ipv4_is_read_as_inet_pton_reads_it),
        cmocka_unit_test(texts_are_those_of_inet_ntop_and_read_back),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
