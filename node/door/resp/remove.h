/* Remove: DEL and HR.RELEASE, which make one call for each argument and reply with how many found something. Private
 * to the codec. */
#ifndef HR_NODE_DOOR_RESP_REMOVE_H
#define HR_NODE_DOOR_RESP_REMOVE_H

#include "node/door/resp/session.h"

void hr_resp_del(const struct hr_resp_command *command);
void hr_resp_release(const struct hr_resp_command *command);
void hr_resp_remove_answer(struct hr_resp_session *session, uint32_t ticket, const struct hr_call_answer *answer);

#endif
