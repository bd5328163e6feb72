#include "node/admin/pages.h"

#include "node/admin/readiness.h"

static struct hr_page text_page(unsigned status, const char *text)
{
    return (struct hr_page){status, "text/plain; charset=utf-8", hr_span_of(text)};
}

bool hr_pages_find(struct hr_control *control, uint32_t worker, struct hr_span path, struct hr_page_buffer *buffer,
                   struct hr_page *ret_page)
{
    if (hr_span_equal(path, HR_SPAN("/livez"))) {
        *ret_page = text_page(200, "ok\n");
        return true;
    }
    if (hr_span_equal(path, HR_SPAN("/readyz"))) {
        *ret_page = hr_is_ready(control) ? text_page(200, "ok\n") : text_page(503, "not ready\n");
        return true;
    }
    if (hr_span_equal(path, HR_SPAN("/metrics"))) {
        struct hr_span text = hr_metrics_scrape(control, worker, buffer);
        *ret_page = text.bytes > 0 ? (struct hr_page){200, HR_METRICS_CONTENT_TYPE, text}
                                   : text_page(500, "not enough memory\n");
        return true;
    }
    return false;
}
