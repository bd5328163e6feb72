/* Client: libheadroom for the commands, which hold a request as struct hr_params and a failure as struct hr_problem.
 *
 * Opening, and each call, has the whole timeout. With one node a request is sent once. With several, one that is safe
 * to repeat fails over.
 *
 * Thread: the main one; every call blocks. */
#ifndef HR_NODE_CLI_CLIENT_CLIENT_H
#define HR_NODE_CLI_CLIENT_CLIENT_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "clients/c/headroom.h"
#include "node/text/address_text.h"
#include "node/text/problem.h"
#include "rpc/api/method.h"
#include "rpc/api/params.h"

struct hr_client {
    struct headroom *library;
    bool has_several_nodes;
    int fd;                            /* the connection's, to ask for its addresses */
    char where[HR_ADDRESS_TEXT_BYTES]; /* the node that was asked last */
    enum headroom_status status;       /* of the last call */
    struct hr_problem problem;         /* why it failed */
};

/* Both connect. False: client->problem says why, and there is nothing to close. */
HR_MUST bool hr_client_open(struct hr_client *client, const struct hr_address *node, uint32_t timeout_ms);
HR_MUST bool hr_client_open_with(struct hr_client *client, struct headroom_options options);

void hr_client_close(struct hr_client *client);

enum hr_client_end {
    HR_CLIENT_ANSWERED,    /* with a result */
    HR_CLIENT_REFUSED,     /* with an error */
    HR_CLIENT_UNREACHABLE, /* no answer */
};

/* The result is borrowed until the next call; it is one whole value, nested no deeper than HR_NESTING_MAX. */
HR_MUST enum hr_client_end hr_client_call(struct hr_client *client, enum hr_method method,
                                          const struct hr_params *params, struct hr_span *ret_result);

#endif
