/* Throttle: CL.THROTTLE with redis-cell's arguments and reply, as a `throttle` call. Private to the codec. */
#ifndef HR_NODE_DOOR_RESP_THROTTLE_H
#define HR_NODE_DOOR_RESP_THROTTLE_H

#include "node/door/resp/session.h"
#include "rpc/api/response.h"

void hr_resp_throttle(const struct hr_resp_command *command);
void hr_resp_throttle_answer(struct hr_resp_session *session, uint32_t ticket,
                             const struct hr_response_decision *decision);

#endif
