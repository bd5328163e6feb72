/* Lines of access logs, as nginx, Apache, Envoy, HAProxy, Caddy and Traefik write them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "cli/replay/replay.h"

#define TIME "[10/Oct/2024:13:55:36 +0200]"
#define TIME_US INT64_C(1728561336000000)

static char room[HR_ACCESS_LINE_BYTES_MAX];

/* As NAME=VALUE with a '|' behind each. */
static const char *attributes_of(const struct hr_access_line *line)
{
    static struct hr_access_request request;
    static char text[8192];
    char *at = text;
    hr_access_request_read(line, &request);
    for (uint32_t i = 0; i < request.attribute_count; i++) {
        const struct hr_attribute *attribute = &request.attributes[i];
        assert_true(hr_attribute_value_is_valid(attribute->value));
        at = stpcpy(mempcpy(at, attribute->name.at, attribute->name.bytes), "=");
        at = stpcpy(mempcpy(at, attribute->value.at, attribute->value.bytes), "|");
    }
    return text;
}

static void a_line_gives_its_attributes_and_status(void **state)
{
    static const struct {
        const char *text, *attributes;
        uint32_t status;
    } rows[] = {
        {"192.0.2.1 - - " TIME " \"GET /a?b=c HTTP/1.1\" 200 612 \"-\" \"curl/8\"",
         "ip=192.0.2.1|method=GET|path=/a|user_agent=curl/8|", 200},
        {"2001:db8::1 - ann " TIME " \"POST //x/../%6Cogin HTTP/2.0\" 401 -\r",
         "ip=2001:db8::1|method=POST|path=/login|user=ann|", 401},
        {"::1 - - " TIME " \"GET / HTTP/1.1\" 200 1 \"http://r/\" \"a\" \"203.0.113.7, 10.0.0.1\" 0.002",
         "ip=::1|method=GET|path=/|referer=http://r/|user_agent=a|", 200},
        {"example.com:443 ::1 - - " TIME " \"GET http://h/p HTTP/1.1\" 301 1",
         "ip=::1|method=GET|path=/p|host=example.com|", 301},
        {"192.0.2.1:5001 - \"\" " TIME " \"GET /a b\" 400 1", "ip=192.0.2.1|method=GET|path=/a b|", 400},
        {"h.example - ann [01/Jan/2030:00:00:00 +0000] lee " TIME " \"HEAD / HTTP/1.0\" 499 0",
         "ip=h.example|method=HEAD|path=/|user=ann [01/Jan/2030:00:00:00 +0000] lee|", 499},
        {"::1 - - " TIME " \"GET /\\x22\\xC3\\xA9 HTTP/1.1\" 404 1 \"-\" \"\\\"a\\\" \\\\\"",
         "ip=::1|method=GET|path=/\"\xc3\xa9|user_agent=\"a\" \\|", 404},
        {"::1 - - " TIME " \"\\x16\\x03\\x01 \\x00\" 400 150 \"-\" \"-\"", "ip=::1|", 400},
        {"::1 - - " TIME " \"-\" 408 -", "ip=::1|", 408},
        {"::1 - - " TIME " \"\" 000 0 \"-\" \"cut off", "ip=::1|", 0},
        {"::1 - - [2024-10-10T11:55:36+00:00] \"quit\" - -", "ip=::1|", 0},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct hr_access_line line;
        assert_null(hr_access_line_parse(hr_span_of(rows[i].text), 0, room, &line));
        assert_string_equal(attributes_of(&line), rows[i].attributes);
        assert_int_equal(line.status, rows[i].status);
        assert_int_equal(line.at_us, TIME_US);
        assert_false(line.has_fraction);
    }
}

#define REST TIME " \"-\" 200 1 \"-\" \"a, b\""

static void the_lines_of_proxies_give_the_same(void **state)
{
    static const struct {
        const char *text, *attributes;
        uint32_t status;
    } rows[] = {
        {"[2024-10-10T11:55:36.000Z] \"GET /\"a\" HTTP/1.1\" 404 NR 0 0 1 - \"6.6.6.6,192.0.2.1\" \"a\" \"b\\x41\" "
         "\"id\" "
         "\"H.example:80\" \"-\"",
         "ip=192.0.2.1|method=GET|path=/\"a\"|host=h.example|user_agent=a\" \"b\\x41|", 404},
        {"[2024-10-10T11:55:36.000Z] \"- - HTTP/1.1\" 400 DPE 0 11 0 - \"::1\" \"-\" \"-\" \"-\" \"-\"", "ip=::1|",
         400},
        {"[2024-10-10T11:55:36.000Z] \"GET /a HTTP/1.1\" 200 - via_upstream - \"-\" 0 437 142 141 \"192.0.2.1\" \"a\" "
         "\"id\" \"h:80\" \"10.0.0.2:80\" outbound|80||h 10.0.0.3:5002 10.0.0.4:80 10.0.0.5:5001 - default",
         "ip=192.0.2.1|method=GET|path=/a|host=h|user_agent=a|", 200},
        {"pod-1 | [2024-10-10T11:55:36.000Z] \"GET /a HTTP/2\" 503 UF reset - \"TLS error: 1\" 0 91 2 - \"-\" \"a\" "
         "\"id\" \"h\" \"[::2]:80\" inbound|80|| - [::4]:80 [2001:db8::5]:5001 - default",
         "ip=2001:db8::5|method=GET|path=/a|host=h|user_agent=a|", 503},
        {"Oct  7 11:55:36 h haproxy[7]: ::1:5001 [10/Oct/2024:11:55:36.000] f~ b/s 0/0/0/0/0 429 93 - - ---- 1/1/0/0/0 "
         "0/0 "
         "{a #22b|} \"GET https://h/#22\\x41 HTTP/2.0\" 0/0/0/0/0 h/TLSv1.3/A",
         "ip=::1|method=GET|path=/\"/x41|", 429},
        {"192.0.2.1:5001 [10/Oct/2024:11:55:36.000] f f/<NOSRV> -1/-1/-1/-1/0 -1 0 - - CR-- 1/1/0/0/0 0/0 \"<BADREQ>\"",
         "ip=192.0.2.1|", 0},
        {"{\"ts\":1728561338,\"duration\":2.0,\"logger\":\"http.log.access.log0\",\"request\":{\"remote_ip\":\"10.0.0."
         "1\","
         "\"client_ip\":\"::1\",\"method\":\"GET\",\"uri\":\"/"
         "\\u0061?b\",\"headers\":{\"User-Agent\":[\"\\\\n\"]}},\"status\":200}",
         "ip=::1|method=GET|path=/a|user_agent=\\n|", 200},
        {"{\"ClientHost\":\"192.0.2.1, "
         "10.0.0.1\",\"ClientUsername\":\"ann\",\"DownstreamStatus\":502,\"RequestAddr\":\"h:80\","
         "\"RequestMethod\":\"PUT\",\"RequestPath\":\"/%61\",\"StartUTC\":\"2024-10-10T11:55:36.000000001Z\"}",
         "ip=192.0.2.1|method=PUT|path=/a|host=h|user=ann|", 502},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct hr_access_line line;
        assert_null(hr_access_line_parse(hr_span_of(rows[i].text), 0, room, &line));
        assert_string_equal(attributes_of(&line), rows[i].attributes);
        assert_int_equal(line.status, rows[i].status);
        assert_int_equal(line.at_us, TIME_US);
        assert_true(line.has_fraction);
    }
}

static void the_client_is_found_in_each_shape_of_line(void **state)
{
    static const struct {
        const char *text, *attributes;
        uint32_t ip_field;
        bool has_address, is_forwarded;
    } rows[] = {
        {"6.6.6.6, 192.0.2.1 - ann " REST, "ip=192.0.2.1|user=ann|", 0, true, false},
        {"unknown,192.0.2.1 - - " REST, "ip=192.0.2.1|", 0, true, false},
        {"\"6.6.6.6, 2001:DB8::1\" - - " REST, "ip=2001:db8::1|", 0, true, false},
        {"6.6.6.6, 192.0.2.1 10.0.0.1 - ann " REST, "ip=192.0.2.1|user=ann|", 0, true, false},
        {"6.6.6.6, 192.0.2.1, 172.16.0.1, 10.0.0.1 - - " REST, "ip=192.0.2.1|", 0, true, false},
        {"10.0.0.2, 10.0.0.1 - - " REST, "ip=10.0.0.1|", 0, true, false},
        {"6.6.6.6, unknown, 10.0.0.1 - - " REST, "ip=10.0.0.1|", 0, true, false},
        {"10.0.0.1 - - " REST " \"192.0.2.1, 10.0.0.2\"", "ip=192.0.2.1|", HR_ACCESS_FIELD_LAST, true, false},
        {"10.0.0.1 - - " REST " \"192.0.2.1\" 0.002", "ip=10.0.0.1|", 0, true, true},
        {"- 10.0.0.1 - - " REST, "ip=10.0.0.1|", 0, true, false},
        {"example.com 192.0.2.1 - ann " REST, "ip=192.0.2.1|host=example.com|user=ann|", 0, true, false},
        {"example.com:80 6.6.6.6, 192.0.2.1 - - " REST, "ip=192.0.2.1|host=example.com|", 0, true, false},
        {"[2001:db8::1]:5001 - - " REST, "ip=2001:db8::1|", 0, true, false},
        {"- - - " REST, "ip=-|", 0, false, false},
        {"10.0.0.1 - - " REST " \"-\"", "ip=10.0.0.1|", 0, true, false},
        {"10.0.0.1 - - " REST " \"6.6.6.6, 192.0.2.1\"", "ip=10.0.0.1|", 0, true, true},
        {"10.0.0.1 - - " REST " \"6.6.6.6, 192.0.2.1\"", "ip=192.0.2.1|", HR_ACCESS_FIELD_LAST, true, false},
        {"10.0.0.1 - - " REST " 6.6.6.6, 192.0.2.1 0.002", "ip=192.0.2.1|", 10, true, false},
        {"10.0.0.1 - - " REST " \"-\"", "ip=10.0.0.1|", HR_ACCESS_FIELD_LAST, true, false},
        {"10.0.0.1 - - " REST " 0.002", "ip=0.002|", HR_ACCESS_FIELD_LAST, false, false},
        /* Each search for a closing bracket ends at the next opening one, which keeps the work linear. */
        {"10.0.0.1 - - " REST " [ [ [a b] 192.0.2.1", "ip=192.0.2.1|", 13, true, false},
        {"10.0.0.1 - - " REST, "ip=-|", 10, false, false},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct hr_access_line line;
        char expected[128];
        (void)snprintf(expected, sizeof(expected), "%suser_agent=a, b|", rows[i].attributes);
        assert_null(hr_access_line_parse(hr_span_of(rows[i].text), rows[i].ip_field, room, &line));
        assert_string_equal(attributes_of(&line), expected);
        assert_int_equal(line.has_address, rows[i].has_address);
        assert_int_equal(line.is_forwarded, rows[i].is_forwarded);
    }
}

static void a_time_may_have_a_fraction(void **state)
{
    struct hr_access_line line;
    (void)state;
    assert_null(hr_access_line_parse(HR_SPAN("::1 - - [10/Oct/2024:06:25:36.025 -0530] \"-\" 200 1"), 0, room, &line));
    assert_int_equal(line.at_us, TIME_US + 25000);
    assert_true(line.has_fraction);
}

static void caddy_may_log_times_in_any_unit(void **state)
{
    static const struct {
        const char *end, *duration;
        int64_t after_us;
        bool has_fraction;
    } rows[] = {
        {"1728561337.5", "0.25", 1250000, true},
        {"1728561337.5", "250000000", 1250000, true},
        {"1728561337500.0", "0.25", 1250000, true},
        {"1728561337500000000", "250000000", 1250000, true},
        {"1728561337.5", "250", 1499999, true}, /* milliseconds are taken for nanoseconds */
        {"1728561337.5", "\"250ms\"", 1500000, true},
        {"\"2024-10-10T11:55:37.500Z\"", "0.25", 1500000, true},
        {"\"2024-10-10T11:55:37Z\"", "0.25", 1000000, false},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct hr_access_line line;
        char text[256];
        (void)snprintf(text, sizeof(text),
                       "{\"ts\":%s,\"duration\":%s,\"logger\":\"http.log.access\",\"request\":{\"remote_ip\":\"::1\"}}",
                       rows[i].end, rows[i].duration);
        assert_null(hr_access_line_parse(hr_span_of(text), 0, room, &line));
        assert_int_equal(line.at_us - TIME_US, rows[i].after_us);
        assert_int_equal(line.has_fraction, rows[i].has_fraction);
    }
}

static void other_lines_are_refused_with_the_reason(void **state)
{
    static const struct {
        const char *text, *says;
    } rows[] = {
        {"2024/10/10 13:55:36 [error] 7#7: open() failed", "no [TIME]"},
        {"::1 - - [10/Okt/2024:13:55:36 +0200] \"-\" 200 1", "the time"},
        {"::1 - - [31/Sep/2024:13:55:36 +0200] \"-\" 200 1", "the time"},
        {"::1 - - [10/Oct/2024:13:55:36] \"-\" 200 1", "the time"},
        {TIME " \"-\" 200 1", "address"},
        {"{\"ts\":1,\"logger\":\"http.log.error\",\"request\":{\"remote_ip\":\"::1\"},\"status\":502}", "no entry"},
        {"{\"ts\":1e300,\"logger\":\"http.log.access\",\"request\":{\"remote_ip\":\"::1\"}}", "time"},
        {"{\"RequestMethod\":\"GET\",\"StartUTC\":\"2024-10-10T11:55:36Z\"}", "address"},
        {"::1 - - " TIME " \"GET /a\\\"", "closing quote"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct hr_access_line line;
        const char *fault = hr_access_line_parse(hr_span_of(rows[i].text), 0, room, &line);
        assert_non_null(fault);
        assert_non_null(strstr(fault, rows[i].says));
    }
}

static void no_prefix_of_a_line_is_read_past_its_end(void **state)
{
    static const char text[] = "h:80 ::1 - u " TIME " \"GET /\\xff\\x00%zz HTTP/1.1\" 200 1 \"r\\x4\" \"\\xfe\\\"\"";
    (void)state;
    for (size_t cut = 1; cut < sizeof(text); cut++) {
        struct hr_access_line line;
        char *copy = malloc(cut);
        assert_non_null(copy);
        memcpy(copy, text, cut);
        if (hr_access_line_parse((struct hr_span){copy, cut}, 0, room, &line) == NULL) {
            assert_non_null(strstr(attributes_of(&line), "ip=::1|method=GET|"));
        }
        free(copy);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_line_gives_its_attributes_and_status),
        cmocka_unit_test(the_lines_of_proxies_give_the_same),
        cmocka_unit_test(the_client_is_found_in_each_shape_of_line),
        cmocka_unit_test(a_time_may_have_a_fraction),
        cmocka_unit_test(caddy_may_log_times_in_any_unit),
        cmocka_unit_test(other_lines_are_refused_with_the_reason),
        cmocka_unit_test(no_prefix_of_a_line_is_read_past_its_end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
