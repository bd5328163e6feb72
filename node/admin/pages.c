#include "node/admin/admin.h"
#include "node/admin/dashboard/dashboard.h"
#include "node/admin/status/status.h"
#include "node/door/http/dashboard.h"

#define ACTIVITY HR_HTTP_DASHBOARD_ROOT "activity/"
#define CURSOR_DIGITS_MAX 16

static struct hr_page text_page(unsigned status, const char *text)
{
    return (struct hr_page){status, "text/plain; charset=utf-8", hr_span_of(text)};
}

static struct hr_page not_ready_page(enum hr_wait_reason reason)
{
    static const char *const texts[] = {
#define X(name, text) "not ready\n" text "\n",
        HR_WAIT_REASON_LIST(X)
#undef X
    };
    return text_page(503, reason == HR_WAIT_NONE ? "not ready\n" : texts[reason]);
}

static struct hr_page data_page(const char *content_type, struct hr_span text)
{
    return text.bytes > 0 ? (struct hr_page){200, content_type, text} : text_page(500, "not enough memory\n");
}

/* /dashboard/activity/CURSOR */
static bool parse_activity_path(struct hr_span path, uint64_t *ret_cursor)
{
    const size_t start = sizeof(ACTIVITY) - 1;
    uint64_t cursor = 0;
    if (path.bytes <= start || path.bytes > start + CURSOR_DIGITS_MAX || !HR_SPAN_IS(path, ACTIVITY)) {
        return false;
    }
    for (size_t i = start; i < path.bytes; i++) {
        if (path.at[i] < '0' || path.at[i] > '9') {
            return false;
        }
        cursor = 10 * cursor + (uint64_t)(path.at[i] - '0');
    }
    *ret_cursor = cursor;
    return true;
}

bool hr_pages_find(struct hr_control *control, uint32_t worker, struct hr_span path, struct hr_page_buffer *buffer,
                   struct hr_page *ret_page)
{
    if (hr_span_equal(path, HR_SPAN("/livez"))) {
        *ret_page = text_page(200, "ok\n");
        return true;
    }
    const bool needs_owner = hr_span_equal(path, HR_SPAN("/ownerz"));
    if (needs_owner || hr_span_equal(path, HR_SPAN("/readyz"))) {
        *ret_page = !hr_is_ready(control)               ? not_ready_page(hr_core_wait_reason(control->cores[0]))
                    : needs_owner && !control->is_owner ? text_page(503, "not an owner\n")
                                                        : text_page(200, "ok\n");
        return true;
    }
    if (hr_span_equal(path, HR_SPAN("/metrics"))) {
        *ret_page = data_page(HR_METRICS_CONTENT_TYPE, hr_metrics_scrape(control, worker, buffer));
        return true;
    }
    uint64_t cursor = 0;
    if (parse_activity_path(path, &cursor)) {
        *ret_page = data_page("application/json", hr_dashboard_read(control->dashboard, worker, cursor, buffer));
        return true;
    }
    return false;
}
