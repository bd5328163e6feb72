/* Dashboard: the page's files, and the calls that it may make. All of it is on the operator's port only.
 * Thread: any. Pure. */
#ifndef HR_NODE_DOOR_HTTP_DASHBOARD_H
#define HR_NODE_DOOR_HTTP_DASHBOARD_H

#include "base/err.h"
#include "node/door/http/response.h"
#include "rpc/api/method.h"

#define HR_HTTP_DASHBOARD_ROOT "/dashboard/"

/* The files hold no data, so they need no token. False: there is none at that path. */
bool hr_http_dashboard_file(struct hr_span path, struct hr_http_response *ret_response);

/* HR_METHOD_UNKNOWN: no call has that path. */
enum hr_method hr_http_dashboard_method(struct hr_span path);

/* The role that the page needs for one of its calls. Whatever changes something needs `admin`, even a reset. */
enum hr_role hr_http_dashboard_role(enum hr_method method);

/* A check becomes a peek, and an explanation leaves out its text, which quotes the limits file. Other calls stay as
 * they are. `params` holds one whole map. False: that of a check or an explanation has a key besides `attributes` and
 * `cost`. */
HR_MUST bool hr_http_dashboard_restrict(enum hr_method method, struct hr_packer *params, struct hr_fault *ret_fault);

#endif
