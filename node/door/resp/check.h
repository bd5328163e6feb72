/* Check: HR.CHECK, a request against the limits file. Private to the codec.
 *
 * The reply has CL.THROTTLE's five numbers, of the limit that denies or else of the one with the least left, and then
 * the leases that were granted. To hold it back for a leaky bucket's delay, the command takes two tickets: the reply
 * goes into the second at once, and the first gets an empty one when the delay is over. */
#ifndef HR_NODE_DOOR_RESP_CHECK_H
#define HR_NODE_DOOR_RESP_CHECK_H

#include "node/door/resp/session.h"
#include "rpc/api/response.h"

void hr_resp_check(const struct hr_resp_command *command);
void hr_resp_check_answer(struct hr_resp_session *session, uint32_t ticket,
                          const struct hr_response_decision *decision);
void hr_resp_check_fault(struct hr_resp_session *session, uint32_t ticket, const struct hr_fault *fault);

/* Ends the delays that are over, or all while the node drains, and sets the timer for the next. */
void hr_resp_check_wake(struct hr_resp_session *session);

#endif
