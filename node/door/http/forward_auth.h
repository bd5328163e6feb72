/* Forward auth: a gateway asks whether a request may pass. Private to the codec.
 *
 * A response is held back for a leaky bucket's delay. A gateway does not say when its request has ended, so the slots
 * of a concurrency limit are released before the response, unless api.hold_slots leaves that to the gateway. */
#ifndef HR_NODE_DOOR_HTTP_FORWARD_AUTH_H
#define HR_NODE_DOOR_HTTP_FORWARD_AUTH_H

#include "node/door/http/session.h"

/* path_below: as in attributes.h. */
void hr_forward_auth_begin(struct hr_http_session *session, const struct hr_http_request *request,
                           struct hr_span path_below);

void hr_forward_auth_answer(struct hr_http_session *session, struct hr_http_pending *pending,
                            const struct hr_call_answer *answer);

/* Ends the delays that are over, or all while the node drains, and sets the timer for the next. */
void hr_forward_auth_wake(struct hr_http_session *session);

#endif
