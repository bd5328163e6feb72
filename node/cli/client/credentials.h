/* Credentials: how a command proves itself to a node, and checks the node: from its options, else the environment.
 * Thread: the main one. */
#ifndef HR_NODE_CLI_CLIENT_CREDENTIALS_H
#define HR_NODE_CLI_CLIENT_CREDENTIALS_H

#include "base/span.h"
#include "node/net/tls_openssl.h"

/* As given on the command line; NULL: not given. */
struct hr_credentials {
    const char *token;
    const char *ca, *certificate, *key;
    bool tls;
};

/* Empty: there is none. */
struct hr_span hr_credentials_token(const struct hr_credentials *credentials);

/* An exit status (cmd.h). *ret_context is the caller's to free; NULL: TLS is not wanted. */
HR_MUST int hr_credentials_tls(const struct hr_credentials *credentials, struct hr_tls_context **ret_context);

#endif
