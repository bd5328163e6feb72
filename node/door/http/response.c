#include "node/door/http/response.h"

#include "limiter/calendar/civil.h"
#include "node/text/time_text.h"
#include "rpc/msgpack/json_out.h"
#include "rpc/msgpack/scalar.h"

struct hr_span hr_http_status_text(unsigned status)
{
    static const struct {
        unsigned status;
        const char *text;
    } texts[] = {
        {200, "OK"},
        {429, "Too Many Requests"},
        {403, "Forbidden"},
        {400, "Bad Request"},
        {401, "Unauthorized"},
        {402, "Payment Required"},
        {404, "Not Found"},
        {405, "Method Not Allowed"},
        {408, "Request Timeout"},
        {413, "Content Too Large"},
        {414, "URI Too Long"},
        {431, "Request Header Fields Too Large"},
        {501, "Not Implemented"},
        {503, "Service Unavailable"},
        {505, "HTTP Version Not Supported"},
    };
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        if (texts[i].status == status) {
            return hr_span_of(texts[i].text);
        }
    }
    return HR_SPAN("Internal Server Error");
}

unsigned hr_http_status_of(enum hr_code code)
{
    static const unsigned statuses[HR_CODE_COUNT] = {
        [HR_CODE_INVALID_ARGUMENT] = 400, [HR_CODE_UNAUTHENTICATED] = 401,    [HR_CODE_PERMISSION_DENIED] = 403,
        [HR_CODE_NOT_FOUND] = 404,        [HR_CODE_UNIMPLEMENTED] = 404,      [HR_CODE_INTERNAL] = 500,
        [HR_CODE_UNAVAILABLE] = 503,      [HR_CODE_RESOURCE_EXHAUSTED] = 503, [HR_CODE_DEADLINE_EXCEEDED] = 503,
    };
    return statuses[code];
}

static void put(struct hr_packer *text, struct hr_span bytes)
{
    hr_pack_raw(text, bytes.at, bytes.bytes);
}

void hr_http_put_number(struct hr_packer *text, uint64_t number)
{
    struct hr_digits digits;
    put(text, hr_digits_of(number, &digits));
}

void hr_http_date_set(struct hr_http_date *date, struct hr_wall now)
{
    static const char days[] = "ThuFriSatSunMonTueWed", months[] = "JanFebMarAprMayJunJulAugSepOctNovDec";
    const int64_t second = hr_clamp_time(now.ns) / HR_NS_PER_S, day = second / HR_S_PER_DAY;
    if (date->text[0] != '\0' && date->second == second) {
        return;
    }
    char instant[HR_INSTANT_TEXT_BYTES];
    hr_instant_text(now, instant);
    const int64_t month = hr_civil_month_of(hr_civil_year_of(day), day) - 1;
    date->second = second;
    memcpy(date->text, "Www, DD Mmm YYYY hh:mm:ss GMT", sizeof(date->text));
    memcpy(date->text, days + 3 * (day % 7), 3);
    memcpy(date->text + 5, instant + 8, 2);
    memcpy(date->text + 8, months + 3 * month, 3);
    memcpy(date->text + 12, instant, 4);
    memcpy(date->text + 17, instant + 11, 8);
}

void hr_http_write_head(struct hr_packer *text, const struct hr_http_response *response,
                        const struct hr_http_date *date, enum hr_http_persistence persistence)
{
    HR_HTTP_PUT(text, "HTTP/1.1 ");
    hr_http_put_number(text, response->status);
    HR_HTTP_PUT(text, " ");
    put(text, hr_http_status_text(response->status));
    HR_HTTP_PUT(text, "\r\nDate: ");
    hr_pack_raw(text, date->text, sizeof(date->text) - 1);
    if (response->content_type != NULL) {
        HR_HTTP_PUT(text, "\r\nContent-Type: ");
        hr_pack_raw(text, response->content_type, strnlen(response->content_type, 100));
    }
    HR_HTTP_PUT(text, "\r\nContent-Length: ");
    hr_http_put_number(text, response->body.bytes);
    HR_HTTP_PUT(text, "\r\nCache-Control: no-store\r\n");
    if (response->status == 401) {
        HR_HTTP_PUT(text, "WWW-Authenticate: Bearer realm=\"headroom\"\r\n");
    }
    if (persistence == HR_HTTP_CLOSES) {
        HR_HTTP_PUT(text, "Connection: close\r\n");
    } else if (persistence == HR_HTTP_SAYS_KEEP_ALIVE) {
        HR_HTTP_PUT(text, "Connection: keep-alive\r\n");
    }
}

void hr_http_begin_problem(struct hr_packer *text, unsigned status)
{
    HR_HTTP_PUT(text, "{\"type\":\"about:blank\",\"title\":\"");
    put(text, hr_http_status_text(status));
    HR_HTTP_PUT(text, "\",\"status\":");
    hr_http_put_number(text, status);
    HR_HTTP_PUT(text, ",\"detail\":\"");
}

void hr_http_write_problem(struct hr_packer *text, unsigned status, const struct hr_fault *fault)
{
    hr_http_begin_problem(text, status);
    hr_pack_json_characters(text, hr_fault_text(fault));
    HR_HTTP_PUT(text, "\",\"code\":\"");
    put(text, hr_code_name(fault->code));
    HR_HTTP_PUT(text, "\"}\n");
}
