/* Whose address counts, by the node file's trusted proxies; and what that section refuses. */
#include <arpa/inet.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/door/common/common.h"

#define LOOPBACK "::ffff:127.0.0.1"
#define NAMED "trusted_proxies: [loopback, 10.0.0.0/8, 203.0.113.9, \"2001:db8:f::/48\"]"

static bool read_section(const char *text, struct hr_api_config *config, struct hr_problem *problem)
{
    struct hr_doc *doc = hr_doc_parse(hr_span_of(text), "node.yaml", problem);
    assert_non_null(doc);
    const struct hr_config_value api = {doc, "node.yaml", problem, hr_doc_root(doc), "api", NULL, config};
    hr_api_config_init(config);
    bool is_read = hr_config_read_keys(&api, hr_api_keys, "api");
    hr_doc_free(doc);
    return is_read;
}

static void the_client_is_the_first_untrusted_from_the_right(void **state)
{
    (void)state;
    static const struct {
        const char *section, *peer, *lines[2], *client;
    } rows[] = {
        {"{}", LOOPBACK, {NULL}, "127.0.0.1"},
        {"{}", LOOPBACK, {"1.1.1.1, 2.2.2.2"}, "2.2.2.2"},
        {"{}", "::ffff:192.168.1.1", {"1.1.1.1, 10.0.0.1"}, "10.0.0.1"},
        {"{}", "fd00::1", {"1.1.1.1", "2.2.2.2:8080 , "}, "2.2.2.2"},
        {"{}", "::ffff:8.8.8.8", {"1.1.1.1"}, "8.8.8.8"},
        {"{}", "::1", {"[2001:DB8:0::1]:443"}, "2001:db8::1"},
        {"{}", "::1", {"::ffff:1.2.3.4"}, "1.2.3.4"},
        {"{}", "::1", {"fe80::1%eth0"}, "fe80::1"},
        {"{}", "::1", {"1.1.1.1, unknown"}, "::1"},
        {"{}", "::1", {"01.1.1.1"}, "::1"},
        {NAMED, LOOPBACK, {"1.1.1.1, 2.2.2.2, 203.0.113.9", "2001:db8:f::2,10.0.0.1"}, "2.2.2.2"},
        {NAMED, LOOPBACK, {"10.0.0.2, 10.0.0.1"}, "10.0.0.2"},
        {NAMED, LOOPBACK, {"1.1.1.1, [, 10.0.0.1"}, "10.0.0.1"},
        {NAMED, "::ffff:192.168.1.1", {"1.1.1.1"}, "192.168.1.1"},
        {"trusted_proxies: private", "::ffff:172.16.0.1", {"1.1.1.1, 10.0.0.1"}, "1.1.1.1"},
        {"trusted_proxies: []", LOOPBACK, {"1.1.1.1"}, "127.0.0.1"},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct hr_api_config config;
        struct hr_problem problem;
        struct hr_forwarded_lines forwarded = {0};
        uint8_t address[16];
        assert_true(read_section(rows[i].section, &config, &problem));
        assert_int_equal(inet_pton(AF_INET6, rows[i].peer, address), 1);
        for (; forwarded.count < 2 && rows[i].lines[forwarded.count] != NULL; forwarded.count++) {
            forwarded.lines[forwarded.count] = hr_span_of(rows[i].lines[forwarded.count]);
        }
        struct hr_http_peer peer = hr_http_peer_of(address, &config);
        struct hr_ip_text client = hr_http_client_address(&peer, &forwarded, &config);
        assert_string_equal(client.at, rows[i].client);
    }
}

static void a_bad_section_says_why(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"trusted_proxies: [proxy.example]", "an address, a network"},
        {"trusted_proxies: [10.0.0.1/8]", "no bits set"},
        {"trusted_proxies: [[a]]", "trusted_proxies"},
        {"attributes: {user: \"X User\"}", "a header's name"},
        {"attributes: {user: [[a]]}", "a header's name"},
        {"attributes: {user: []}", "{query: NAME}"},
        {"attributes: {user: {}}", "one key"},
        {"attributes: {user: {query: a, cookie: b}}", "list several"},
        {"attributes: {user: {param: a}}", "query"},
        {"attributes: {user: {query: \"\"}}", "1 to 64"},
        {"attributes: {user: {cookie: \"a=b\"}}", "1 to 64"},
        {"attributes: {user: {bearer: false}}", "leave the source out"},
        {"attributes: {ip: {query: ip}}", "ip is read from one header"},
        {"attributes: {path: [A, B]}", "path is read from one header"},
        {"attributes: {user: [a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a,a]}", "at most 27"},
        {"attributes: {\"a b\": X-User}", "an attribute's name"},
        {"attributes: {user: A, user: B}", "twice"},
        {"max_delay: 2m", "1m"},
        {"hold_slot: true", "hold_slot"},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct hr_api_config config;
        struct hr_problem problem;
        assert_false(read_section(rows[i][0], &config, &problem));
        if (strstr(problem.what, rows[i][1]) == NULL) {
            fail_msg("%s: %s", rows[i][0], problem.what);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_client_is_the_first_untrusted_from_the_right),
        cmocka_unit_test(a_bad_section_says_why),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
