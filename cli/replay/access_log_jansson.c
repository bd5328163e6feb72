/* The access logs in JSON of Caddy and Traefik. */
#include <jansson.h>
#include <string.h>

#include "cli/replay/replay.h"
#include "node/text/time_text.h"

#define CADDY_LOGGER "http.log.access"

static struct hr_span span_of(const json_t *value)
{
    return json_is_string(value) ? (struct hr_span){json_string_value(value), json_string_length(value)} : HR_SPAN("");
}

/* Of a header with several values, the last. Empty: it is no text. */
static struct hr_span text_of(const json_t *object, const char *key)
{
    const json_t *value = json_object_get(object, key);
    return span_of(json_is_array(value) ? json_array_get(value, json_array_size(value) - 1) : value);
}

/* Takes room for a copy. Each text of a line is copied once at most, so together they are shorter than the line. */
static struct hr_span keep(char **room, struct hr_span text)
{
    const struct hr_span copy = {memcpy(*room, text.at, text.bytes), text.bytes};
    *room += text.bytes;
    return copy;
}

static struct hr_span keep_request(char **room, struct hr_span method, struct hr_span target)
{
    struct hr_span request = keep(room, method);
    request.bytes += keep(room, HR_SPAN(" ")).bytes;
    request.bytes += keep(room, target).bytes;
    return request;
}

/* All values of a header, with commas between them. HAProxy adds a line to X-Forwarded-For, not an entry. */
static struct hr_span keep_list(char **room, const json_t *values)
{
    struct hr_span list = keep(room, span_of(json_array_get(values, 0)));
    for (size_t i = 1; i < json_array_size(values); i++) {
        list.bytes += keep(room, HR_SPAN(",")).bytes;
        list.bytes += keep(room, span_of(json_array_get(values, i))).bytes;
    }
    return list;
}

static uint32_t status_of(const json_t *object, const char *key)
{
    json_int_t status = json_integer_value(json_object_get(object, key));
    return status >= 100 && status <= 599 ? (uint32_t)status : 0;
}

/* Caddy logs the time at which a request ended, as text or in seconds, milliseconds or nanoseconds. A duration with a
 * fraction is in seconds. A whole one is in nanoseconds or milliseconds, and is taken for the smaller: at worst the
 * request then counts at its end, as in the logs of nginx. */
static bool read_caddy_time(const json_t *root, struct hr_access_line *line)
{
    const json_t *end = json_object_get(root, "ts"), *duration = json_object_get(root, "duration");
    const double us_max = (double)HR_TIME_NS_MAX / 1e3, number = json_number_value(end);
    double at_us = number * 1e6 <= us_max ? number * 1e6 : number * 1e3 <= us_max ? number * 1e3 : number / 1e3;
    if (!json_is_number(end)) {
        line->has_fraction = memchr(span_of(end).at, '.', span_of(end).bytes) != NULL;
        return hr_instant_parse(span_of(end), &line->at_us);
    }
    at_us -= json_number_value(duration) * (json_is_real(duration) ? 1e6 : 1e-3);
    line->at_us = at_us >= 0 && at_us <= us_max ? (int64_t)at_us : -1;
    return line->at_us >= 0;
}

static bool read_caddy(const json_t *root, char *room, struct hr_access_line *line)
{
    const json_t *request = json_object_get(root, "request"), *headers = json_object_get(request, "headers");
    const struct hr_span client = text_of(request, "client_ip");
    line->client = keep(&room, client.bytes > 0 ? client : text_of(request, "remote_ip"));
    line->request = keep_request(&room, text_of(request, "method"), text_of(request, "uri"));
    line->host = keep(&room, text_of(request, "host"));
    line->user = keep(&room, text_of(root, "user_id"));
    line->referer = keep(&room, text_of(headers, "Referer"));
    line->user_agent = keep(&room, text_of(headers, "User-Agent"));
    line->forwarded = keep_list(&room, json_object_get(headers, "X-Forwarded-For"));
    line->status = status_of(root, "status");
    return read_caddy_time(root, line);
}

static bool read_traefik(const json_t *root, char *room, struct hr_access_line *line)
{
    line->client = keep(&room, text_of(root, "ClientHost"));
    line->request = keep_request(&room, text_of(root, "RequestMethod"), text_of(root, "RequestPath"));
    line->host = keep(&room, text_of(root, "RequestAddr"));
    line->user = keep(&room, text_of(root, "ClientUsername"));
    line->referer = keep(&room, text_of(root, "request_Referer"));
    line->user_agent = keep(&room, text_of(root, "request_User-Agent"));
    line->forwarded = keep(&room, text_of(root, "request_X-Forwarded-For"));
    line->status = status_of(root, "DownstreamStatus");
    return hr_instant_parse(text_of(root, "StartUTC"), &line->at_us);
}

const char *hr_access_json_parse(struct hr_span text, char room[HR_ACCESS_LINE_BYTES_MAX], struct hr_access_line *line)
{
    json_t *root = json_loadb(text.at, text.bytes, JSON_ALLOW_NUL, NULL);
    const struct hr_span logger = text_of(root, "logger"); /* Caddy's log of errors has the request a second time */
    bool is_caddy = logger.bytes >= strlen(CADDY_LOGGER) && HR_SPAN_IS(logger, CADDY_LOGGER);
    const char *fault = "the JSON is no entry of Caddy's or Traefik's access log";
    line->has_fraction = true;
    if (is_caddy || json_object_get(root, "RequestMethod") != NULL) {
        fault = (is_caddy ? read_caddy : read_traefik)(root, room, line) ? NULL
                                                                         : "the time is not in Unix time or RFC 3339";
    }
    json_decref(root);
    return fault;
}
