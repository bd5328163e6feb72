/* Routes: what each path does. Private to the codec. */
#ifndef HR_NODE_DOOR_HTTP_ROUTES_H
#define HR_NODE_DOOR_HTTP_ROUTES_H

#include "node/door/http/session.h"

/* path: of a request's target (path.h). */
enum hr_http_route hr_http_route_of(enum hr_door door, struct hr_span path);

/* Handles a request by its head. True: it needs its body, and hr_http_route_body follows. */
bool hr_http_route_head(struct hr_http_session *session, const struct hr_http_request *request, struct hr_span path);
void hr_http_route_body(struct hr_http_session *session, struct hr_span body);

void hr_http_route_answer(struct hr_http_session *session, const struct hr_call_answer *answer);

#endif
