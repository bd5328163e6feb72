/* Pipeline: sends several requests on a client's connection without waiting for each answer.
 *
 * Thread: the main one. Memory: heap. */
#ifndef HR_NODE_CLI_CLIENT_PIPELINE_H
#define HR_NODE_CLI_CLIENT_PIPELINE_H

#include "node/cli/client/client.h"

/* Runs `count` idempotent requests. Each result is the caller's to free. A request
 * that has failed or is unanswered leaves NULL: repeat it with hr_client_call, which fails over and names the cause. */
struct hr_pipelined {
    const struct hr_params *params; /* NULL: it is left out */
    char *result;
    size_t result_bytes;
};
void hr_client_pipeline(struct hr_client *client, enum hr_method method, struct hr_pipelined *requests, uint32_t count);

#endif
