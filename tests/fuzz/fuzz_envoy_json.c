/* Feeds arbitrary bytes to POST /json. Each gets a page, and a refusal charges nothing. */
#include "base/utf8.h"
#include "node/door/envoy/envoy.h"
#include "tests/fuzz/envoy_channel.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static unsigned expected_status(const struct hr_envoy_exchange *exchange)
{
    struct hr_envoy_response response;
    if (hr_envoy_exchange_result(exchange, &response) != NULL) {
        return 503;
    }
    if (response.complaint != NULL) { /* such as a path with a control character */
        return 400;
    }
    return response.is_over ? 429 : 200;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static struct fake_channel fake;
    struct hr_page page;
    fake_init(&fake);
    struct hr_envoy_exchange *exchange =
        hr_envoy_json_begin(&fake.channel, (struct hr_span){(const char *)data, bytes}, 0, &page);
    if (exchange == NULL) {
        require(fake.call_count == 0 && (page.status == 400 || page.status == 503));
    } else {
        while (!hr_envoy_exchange_is_done(exchange)) {
            const struct hr_call_answer answer = fake_answer(&fake);
            hr_envoy_exchange_answer(exchange, &answer);
        }
        page = hr_envoy_json_page(&fake.channel, exchange);
        require(fake.call_count == 0 && page.status == expected_status(exchange));
        hr_envoy_exchange_free(exchange);
    }
    require(page.body.bytes > 0 && hr_utf8_is_valid(page.body) && fake.reserved_bytes == 0);
    return 0;
}
