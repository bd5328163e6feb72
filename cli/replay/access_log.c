#include <stdio.h>
#include <string.h>

#include "cli/replay/replay.h"
#include "limiter/policy/address.h"
#include "limiter/policy/match.h"
#include "node/config/node/node.h"
#include "node/door/common/common.h"
#include "node/text/time_text.h"

#define TIME_BYTES_MAX 48
#define METHOD_BYTES_MAX 32

static struct hr_span from(struct hr_span text, size_t at)
{
    return (struct hr_span){text.at + at, text.bytes - at};
}

static struct hr_span skip_spaces(struct hr_span text)
{
    while (text.bytes > 0 && text.at[0] == ' ') {
        text = from(text, 1);
    }
    return text;
}

/* Takes what stands before the next space. */
static struct hr_span take_word(struct hr_span *rest)
{
    struct hr_span text = skip_spaces(*rest);
    const char *space = memchr(text.at, ' ', text.bytes);
    size_t bytes = space != NULL ? (size_t)(space - text.at) : text.bytes;
    *rest = from(text, bytes);
    return (struct hr_span){text.at, bytes};
}

/* Takes a quoted field, without its quotes. False: none starts here, or it does not end. */
static bool take_quoted(struct hr_span *rest, struct hr_span *ret_field)
{
    struct hr_span text = skip_spaces(*rest);
    if (text.bytes == 0 || text.at[0] != '"') {
        return false;
    }
    for (size_t at = 1; at < text.bytes; at += text.at[at] == '\\' ? 2 : 1) {
        if (text.at[at] == '"') {
            *ret_field = (struct hr_span){text.at + 1, at - 1};
            *rest = from(text, at + 1);
            return true;
        }
    }
    return false;
}

static bool is_digits(struct hr_span text)
{
    for (size_t i = 0; i < text.bytes; i++) {
        if (text.at[i] < '0' || text.at[i] > '9') {
            return false;
        }
    }
    return text.bytes > 0;
}

/* Time */

/* 1 to 12, or 0. */
static size_t month_of(const char name[3])
{
    static const char names[] = "JanFebMarAprMayJunJulAugSepOctNovDec";
    for (size_t i = 0; i < 12; i++) {
        if (memcmp(names + 3 * i, name, 3) == 0) {
            return i + 1;
        }
    }
    return 0;
}

/* "10/Oct/2000:13:55:36 -0700", perhaps with a fraction; or RFC 3339, as in nginx's $time_iso8601. */
static bool parse_time(struct hr_span text, int64_t *ret_us)
{
    const size_t date_bytes = sizeof("10/Oct/2000:") - 1, zone_bytes = sizeof(" -0700") - 1;
    if (text.bytes <= date_bytes + zone_bytes || text.at[2] != '/') {
        return hr_instant_parse(text, ret_us);
    }
    const char *zone = text.at + text.bytes - zone_bytes;
    if (text.bytes > TIME_BYTES_MAX || text.at[6] != '/' || text.at[11] != ':' || zone[0] != ' ') {
        return false;
    }
    char instant[2 * TIME_BYTES_MAX];
    (void)snprintf(instant, sizeof(instant), "%.4s-%02zu-%.2sT%.*s%.3s:%.2s", text.at + 7, month_of(text.at + 3),
                   text.at, (int)(text.bytes - date_bytes - zone_bytes), text.at + date_bytes, zone + 1, zone + 4);
    return hr_instant_parse(hr_span_of(instant), ret_us);
}

/* Fields */

/* The bracket that closes the one at the start, or NULL. The search ends at the next opening one, so that no byte of a
 * line is searched twice. */
static const char *closing_bracket(struct hr_span text)
{
    for (size_t at = 1; at < text.bytes && text.at[0] == '[' && text.at[at] != '['; at++) {
        if (text.at[at] == ']') {
            return text.at + at;
        }
    }
    return NULL;
}

/* Takes a quoted text, a time in brackets, or a word. A list such as "a, b" is one field. */
static struct hr_span take_field(struct hr_span *rest)
{
    struct hr_span field = skip_spaces(*rest);
    const char *close = closing_bracket(field);
    if (take_quoted(rest, &field)) {
        return field;
    }
    *rest = close != NULL ? from(field, (size_t)(close - field.at)) : field;
    for (struct hr_span word = take_word(rest); word.bytes > 0 && word.at[word.bytes - 1] == ',';) {
        word = take_word(rest);
    }
    return (struct hr_span){field.at, (size_t)(rest->at - field.at)};
}

static struct hr_span last_entry(struct hr_span field)
{
    const char *comma = field.bytes > 0 ? memrchr(field.at, ',', field.bytes) : NULL;
    return hr_http_trim(comma != NULL ? from(field, (size_t)(comma - field.at) + 1) : field);
}

static bool is_address(struct hr_span text)
{
    struct hr_cidr address;
    return hr_ip_parse_endpoint(text, &address);
}

static bool is_private(struct hr_span text)
{
    struct hr_api_config defaults;
    bool is = false;
    hr_api_config_init(&defaults);
    for (uint32_t i = 0; i < defaults.proxy_count; i++) {
        is |= hr_cidr_matches(&defaults.proxies[i], text);
    }
    return is;
}

/* A forwarded-for list is read from the right, since a client can forge its start. Private addresses after a public one
 * are the site's own proxies. */
static struct hr_span client_in(struct hr_span list)
{
    const struct hr_span last = last_entry(list);
    struct hr_span entry = last;
    for (const char *comma;
         list.bytes > 0 && (comma = memrchr(list.at, ',', list.bytes)) != NULL && is_private(entry);) {
        list.bytes = (size_t)(comma - list.at);
        entry = last_entry(list);
    }
    return entry.at == last.at || (is_address(entry) && !is_private(entry)) ? entry : last;
}

/* The length of ":PORT" at the end; 0 if there is none. */
static size_t port_bytes(struct hr_span text)
{
    struct hr_cidr address;
    const char *colon = memrchr(text.at, ':', text.bytes);
    bool has_port = colon != NULL && is_digits(from(text, (size_t)(colon - text.at) + 1));
    return has_port && !hr_ip_parse(text, &address) ? text.bytes - (size_t)(colon - text.at) : 0;
}

/* A log of virtual hosts begins with HOST or HOST:PORT, and has the client where IDENT would be. */
static bool is_virtual_host(struct hr_span first, struct hr_span second)
{
    return port_bytes(first) > 0
               ? memchr(second.at, '.', second.bytes) != NULL || memchr(second.at, ':', second.bytes) != NULL
               : !is_address(last_entry(first)) && is_address(last_entry(second));
}

/* What stands before the time. The user is all that is left, as it may contain spaces. */
static void parse_head(struct hr_span head, struct hr_access_line *line)
{
    struct hr_span first = take_field(&head), second = take_field(&head);
    bool has_host = is_virtual_host(first, second);
    line->client = client_in(has_host ? second : first);
    if (has_host) {
        line->host = (struct hr_span){first.at, first.bytes - port_bytes(first)};
    }
    if (has_host || is_address(last_entry(second))) { /* the balancer's address may follow a forwarded-for list */
        (void)take_word(&head);
    }
    line->user = hr_http_trim(head);
}

/* Field `number` of a text, counted from 1, or its last one. Empty if it has fewer. */
static struct hr_span field_of(struct hr_span text, uint32_t number)
{
    struct hr_span field = HR_SPAN("");
    uint32_t count = 0;
    for (; count < number && skip_spaces(text).bytes > 0; count++) {
        field = take_field(&text);
    }
    return count == number || number == HR_ACCESS_FIELD_LAST ? field : HR_SPAN("");
}

static uint32_t parse_status(struct hr_span text)
{
    if (text.bytes != 3 || !is_digits(text)) {
        return 0;
    }
    uint32_t status = (uint32_t)((text.at[0] - '0') * 100 + (text.at[1] - '0') * 10 + (text.at[2] - '0'));
    return status >= 100 && status <= 599 ? status : 0;
}

/* What stands behind the time. */
static const char *parse_tail(struct hr_span tail, struct hr_access_line *line)
{
    if (!take_quoted(&tail, &line->request)) {
        return "the request has no closing quote";
    }
    line->status = parse_status(take_word(&tail));
    (void)take_word(&tail);
    if (take_quoted(&tail, &line->referer)) {
        (void)take_quoted(&tail, &line->user_agent);
    }
    line->forwarded = client_in(field_of(tail, 1));
    if (!is_address(line->forwarded)) {
        line->forwarded = client_in(field_of(tail, HR_ACCESS_FIELD_LAST));
    }
    return NULL;
}

/* Formats */

/* Takes what follows the last `" "` of a text. Empty if it has none. */
static struct hr_span take_last_quoted(struct hr_span *rest)
{
    for (size_t at = rest->bytes; at >= 3; at--) {
        if (memcmp(rest->at + at - 3, "\" \"", 3) == 0) {
            const struct hr_span field = from(*rest, at);
            rest->bytes = at - 3;
            return field;
        }
    }
    return HR_SPAN("");
}

/* Behind the request and the status, Envoy has flags and a size, and Istio flags, two details and a quoted reason. The
 * combined format has a size and a referer. */
static bool has_envoy_fields(struct hr_span tail)
{
    for (int i = 0; i < 4; i++) {
        (void)take_word(&tail);
    }
    struct hr_span reason;
    const struct hr_span flags = take_word(&tail), next = take_word(&tail);
    (void)take_word(&tail);
    return !is_digits(flags) &&
           (is_digits(next) || (next.bytes > 0 && next.at[0] != '"' && take_quoted(&tail, &reason)));
}

/* What follows the request's opening quote. Envoy escapes nothing. But a target has no space, and the user agent is
 * whatever the other fields leave. Without X-Forwarded-For the client is the peer, which Istio has as the fourth word
 * after the upstream host. */
static const char *parse_envoy(struct hr_span tail, struct hr_access_line *line)
{
    line->request.at = tail.at;
    (void)take_word(&tail);
    (void)take_word(&tail);
    line->request.bytes = (size_t)(tail.at - line->request.at);
    (void)take_word(&tail);
    line->status = parse_status(take_word(&tail));
    const struct hr_span peer = field_of(take_last_quoted(&tail), 5);
    line->host = take_last_quoted(&tail);
    (void)take_last_quoted(&tail);
    const char *close = memmem(tail.at, tail.bytes, "\" \"", 3);
    const char *open = close != NULL ? memrchr(tail.at, '"', (size_t)(close - tail.at)) : NULL;
    if (open == NULL) {
        return "the line lacks the client's address, and fields of Envoy's default format";
    }
    line->client = line->forwarded = (struct hr_span){open + 1, (size_t)(close - open) - 1};
    if (hr_span_equal(line->client, HR_SPAN("-")) && is_address(peer)) {
        line->client = peer;
    }
    line->user_agent = from(tail, (size_t)(close - tail.at) + 3);
    return NULL;
}

/* False: this is no line of HAProxy's. It escapes quotes, braces and bars in the headers that it captures. */
static bool parse_haproxy(struct hr_span text, struct hr_access_line *line)
{
    const size_t time_bytes = sizeof("[10/Oct/2000:13:55:36.123]") - 1;
    struct hr_span word = take_word(&text);
    do {
        line->client = word;
        word = take_word(&text);
    } while (word.bytes > 0 && (word.bytes != time_bytes || word.at[0] != '[' || word.at[3] != '/'));
    char stamp[TIME_BYTES_MAX];
    (void)snprintf(stamp, sizeof(stamp), "%.24s +0000", word.bytes > 0 ? word.at + 1 : "");
    const char *port = memrchr(line->client.at, ':', line->client.bytes), *quote = memchr(text.at, '"', text.bytes);
    if (port == NULL || quote == NULL || !parse_time(hr_span_of(stamp), &line->at_us)) {
        return false;
    }
    line->client.bytes = (size_t)(port - line->client.at);
    line->request = hr_http_before(from(text, (size_t)(quote - text.at) + 1), '"');
    text.bytes = (size_t)(quote - text.at);
    line->status = parse_status(field_of(text, 4));
    const struct hr_span head = hr_http_before(text, '}');
    for (size_t at = 0; head.bytes < text.bytes && at < head.bytes; at++) { /* the last captured request header */
        if (head.at[at] == '{' || head.at[at] == '|') {
            line->forwarded = from(head, at + 1);
        }
    }
    line->has_fraction = line->lacks_zone = true;
    line->escape = '#';
    return true;
}

/* The client chooses the user's name, and may put a time into it. But nginx and Apache escape quotes there, so the
 * first `] "` is the one behind the real time. */
static const char *parse_text(struct hr_span text, struct hr_access_line *line)
{
    const char *close = text.bytes > 0 ? memmem(text.at, text.bytes, "] \"", 3) : NULL;
    const char *open = close != NULL ? memrchr(text.at, '[', (size_t)(close - text.at)) : NULL;
    if (open == NULL) {
        return text.bytes > 0 && parse_haproxy(text, line) ? NULL : "there is no [TIME] \"REQUEST\"";
    }
    const struct hr_span time = {open + 1, (size_t)(close - open) - 1};
    if (!parse_time(time, &line->at_us)) {
        return "the time is not like [10/Oct/2024:13:55:36 +0200]";
    }
    line->has_fraction = memchr(time.at, '.', time.bytes) != NULL;
    const struct hr_span request = from(text, (size_t)(close - text.at) + 3);
    if (open == text.at || (close[-1] == 'Z' && has_envoy_fields(request))) {
        return parse_envoy(request, line);
    }
    line->escape = '\\';
    parse_head((struct hr_span){text.at, (size_t)(open - text.at)}, line);
    return parse_tail(from(text, (size_t)(close - text.at) + 1), line);
}

/* A request that did not come through the balancer has "-" in the named field, and keeps its usual client. */
static void choose_client(struct hr_span text, uint32_t ip_field, struct hr_access_line *line)
{
    line->client = client_in(line->client);
    line->forwarded = line->forwarded.bytes > 0 ? client_in(line->forwarded) : HR_SPAN("-");
    struct hr_span named = line->escape == '\\' ? client_in(field_of(text, ip_field)) : line->forwarded;
    if (ip_field != 0 && !hr_span_equal(named, HR_SPAN("-"))) {
        line->client = named.bytes > 0 ? named : HR_SPAN("-");
    }
    line->has_address = is_address(line->client);
    line->is_forwarded = ip_field == 0 && is_address(line->forwarded) && !hr_span_equal(line->forwarded, line->client);
}

/* Without the prefix that syslog or a container's log may add. Empty: the line is no JSON. */
static struct hr_span json_in(struct hr_span text)
{
    const size_t quote = text.bytes > 0 ? hr_http_before(text, '"').bytes : 0;
    if (quote > 0 && text.at[0] == '{') {
        return text;
    }
    return from(text, quote > 0 && text.at[quote - 1] == '{' ? quote - 1 : text.bytes);
}

const char *hr_access_line_parse(struct hr_span text, uint32_t ip_field, char room[HR_ACCESS_LINE_BYTES_MAX],
                                 struct hr_access_line *ret_line)
{
    struct hr_access_line line = {.host = HR_SPAN("")};
    if (text.bytes > HR_ACCESS_LINE_BYTES_MAX) {
        return "the line is longer than 256 KiB";
    }
    text.bytes -= text.bytes > 0 && text.at[text.bytes - 1] == '\r';
    const struct hr_span json = json_in(text);
    const char *fault = json.bytes > 0 ? hr_access_json_parse(json, room, &line) : parse_text(text, &line);
    if (fault == NULL && line.client.bytes == 0) {
        return "the client's address is missing";
    }
    if (fault == NULL) {
        choose_client(text, ip_field, &line);
        *ret_line = line;
    }
    return fault;
}

/* Attributes */

static int hex_value(char digit)
{
    if (digit >= '0' && digit <= '9') {
        return digit - '0';
    }
    int letter = digit | 0x20;
    return letter >= 'a' && letter <= 'f' ? letter - 'a' + 10 : -1;
}

/* Takes one byte of a field. nginx escapes as \xHH, Apache also as in C, and HAProxy as #HH. */
static char take_byte(struct hr_span *rest, char escape)
{
    static const char letters[] = "\"\\bfnrtv", bytes[] = "\"\\\b\f\n\r\t\v";
    const char *at = rest->at;
    const bool is_escape = escape != 0 && at[0] == escape && rest->bytes >= 2;
    const size_t hex = escape == '#' ? 1 : 2;
    if (is_escape && rest->bytes >= hex + 2 && (escape == '#' || at[1] == 'x') && hex_value(at[hex]) >= 0 &&
        hex_value(at[hex + 1]) >= 0) {
        *rest = from(*rest, hex + 2);
        return (char)(hex_value(at[hex]) * 16 + hex_value(at[hex + 1]));
    }
    const char *letter = is_escape && escape == '\\' ? memchr(letters, at[1], sizeof(letters) - 1) : NULL;
    *rest = from(*rest, letter != NULL ? 2 : 1);
    return *(letter != NULL ? &bytes[letter - letters] : at);
}

/* The result is valid until the next call. */
static struct hr_span unescape(struct hr_access_request *request, struct hr_span field, char escape)
{
    size_t bytes = 0;
    while (field.bytes > 0) {
        request->unescaped[bytes++] = take_byte(&field, escape);
    }
    return (struct hr_span){request->unescaped, bytes};
}

static void add(struct hr_access_request *request, const char *name, struct hr_span bytes)
{
    char *room = request->values[request->attribute_count];
    struct hr_span value = hr_attribute_text(bytes, room);
    value.at = memmove(room, value.at, value.bytes);
    request->attributes[request->attribute_count++] = (struct hr_attribute){hr_span_of(name), value};
}

static void add_field(struct hr_access_request *request, const char *name, struct hr_span field, char escape)
{
    if (field.bytes > 0 && !hr_span_equal(field, HR_SPAN("-")) && !hr_span_equal(field, HR_SPAN("\"\""))) {
        add(request, name, unescape(request, field, escape));
    }
}

static bool is_method(struct hr_span word)
{
    for (size_t i = 0; i < word.bytes; i++) {
        int letter = word.at[i] | 0x20;
        if ((letter < 'a' || letter > 'z') && word.at[i] != '-' && word.at[i] != '_') {
            return false;
        }
    }
    return word.bytes > 0 && word.bytes <= METHOD_BYTES_MAX;
}

/* "METHOD TARGET HTTP/1.1". Servers also log lines without a version, and targets with spaces. */
static void add_request_line(struct hr_access_request *request, struct hr_span field, char escape)
{
    char room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    struct hr_span target = unescape(request, field, escape);
    struct hr_span method = take_word(&target);
    const char *space = memrchr(target.at, ' ', target.bytes);
    if (space != NULL && target.at + target.bytes - space > 5 && memcmp(space, " HTTP/", 6) == 0) {
        target.bytes = (size_t)(space - target.at);
    }
    target = hr_http_trim(target);
    if (is_method(method) && !hr_span_equal(method, HR_SPAN("-")) && target.bytes > 0) {
        add(request, "method", method);
        add(request, "path", hr_http_path(target, room));
    }
}

void hr_access_request_read(const struct hr_access_line *line, struct hr_access_request *ret_request)
{
    char room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    struct hr_cidr address;
    ret_request->attribute_count = 0;
    add(ret_request, "ip", hr_ip_parse_endpoint(line->client, &address) ? hr_cidr_text(&address, room) : line->client);
    add_request_line(ret_request, line->request, line->escape);
    add_field(ret_request, "host", hr_http_host(line->host, room), line->escape);
    add_field(ret_request, "user", line->user, line->escape);
    add_field(ret_request, "referer", line->referer, line->escape);
    add_field(ret_request, "user_agent", line->user_agent, line->escape);
}
