/* Handshake: the commands that Redis clients send to set up and watch a connection. None of them reaches the core, and
 * none needs a token. Private to the codec, which has checked the number of arguments. */
#ifndef HR_NODE_DOOR_RESP_HANDSHAKE_H
#define HR_NODE_DOOR_RESP_HANDSHAKE_H

#include "node/door/resp/session.h"

void hr_resp_auth(const struct hr_resp_command *command);
void hr_resp_client(const struct hr_resp_command *command);
void hr_resp_command(const struct hr_resp_command *command);
void hr_resp_config(const struct hr_resp_command *command);
void hr_resp_hello(const struct hr_resp_command *command);
void hr_resp_info(const struct hr_resp_command *command);
void hr_resp_ping(const struct hr_resp_command *command); /* and ECHO */
void hr_resp_quit(const struct hr_resp_command *command);
void hr_resp_select(const struct hr_resp_command *command);

#endif
