/* Credentials: how a command proves itself to a node, and checks the node: from its options, else the environment
 * or a profile.
 * Thread: the main one. */
#ifndef HR_NODE_CLI_CLIENT_CREDENTIALS_H
#define HR_NODE_CLI_CLIENT_CREDENTIALS_H

#include "base/span.h"
#include "clients/c/headroom.h"
#include "node/cli/client/profile.h"
#include "node/net/tls_openssl.h"
#include "rpc/api/params.h"

/* As given on the command line; NULL: not given. */
struct hr_credentials {
    const char *token;
    const char *ca, *certificate, *key;
    bool tls;
    const struct hr_profile *profile; /* never NULL */
};

/* Empty: there is none. */
struct hr_span hr_credentials_token(const struct hr_credentials *credentials);

/* Room for a token that is one byte too long, which the node will refuse, and a NUL. */
#define HR_CREDENTIALS_TOKEN_BYTES (HR_TOKEN_BYTES_MAX + 2)

/* Sets the token, which is kept in `token`, and TLS in libheadroom's options. Returns an exit status (cmd.h). */
HR_MUST int hr_credentials_options(const struct hr_credentials *credentials, char token[HR_CREDENTIALS_TOKEN_BYTES],
                                   struct headroom_options *options);

/* The same for the load generator, which has its own connections. *ret_context is the caller's to free; NULL: TLS is
 * not wanted. */
HR_MUST int hr_credentials_tls(const struct hr_credentials *credentials, struct hr_tls_context **ret_context);

#endif
