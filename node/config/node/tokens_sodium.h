/* Tokens: who may use a node. Each line of the tokens file is `ROLE NAME SHA256-HEX`; empty lines and comments from `#`
 * on are skipped. The file holds digests only, so reading it gives no access. No problem quotes it, because a token may
 * have been pasted there by mistake.
 *
 * Thread: any; a loaded set never changes. Memory: heap, freed by hr_tokens_free. */
#ifndef HR_NODE_CONFIG_NODE_TOKENS_SODIUM_H
#define HR_NODE_CONFIG_NODE_TOKENS_SODIUM_H

#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "node/text/problem.h"
#include "rpc/api/method.h"

#define HR_TOKENS_MAX 1024
#define HR_TOKEN_NAME_BYTES_MAX 64
#define HR_TOKEN_DIGEST_BYTES 32

struct hr_token_digest {
    uint8_t bytes[HR_TOKEN_DIGEST_BYTES];
};

struct hr_token {
    struct hr_token_digest digest;
    enum hr_role role; /* CHECK, READ or ADMIN */
    char name[HR_TOKEN_NAME_BYTES_MAX + 1];
};

struct hr_tokens;

/* NULL: *ret_problem says why. `path` is what problems call the text. A file without tokens lets nobody in. */
HR_MUST struct hr_tokens *hr_tokens_load(const char *path, struct hr_problem *ret_problem);
HR_MUST struct hr_tokens *hr_tokens_parse(struct hr_span text, const char *path, struct hr_problem *ret_problem);

/* NULL is allowed. */
void hr_tokens_free(struct hr_tokens *tokens);

struct hr_token_digest hr_token_digest(struct hr_span token);

/* NULL: there is none. Compares with every digest, each in constant time. */
const struct hr_token *hr_tokens_find(const struct hr_tokens *tokens, const struct hr_token_digest *digest);

/* Of all tokens with their roles and names, in any order. It is not keyed, so a weak token could be guessed from
 * it: never show or send it. */
uint64_t hr_tokens_digest(const struct hr_tokens *tokens);

/* "check", "read" or "admin". */
const char *hr_role_name(enum hr_role role);

struct hr_new_token {
    char token[sizeof("hr_") + 64];                              /* for the client: 256 random bits */
    char line[sizeof("admin  ") + HR_TOKEN_NAME_BYTES_MAX + 64]; /* for the tokens file, without a newline */
};

/* False: the role or the name is not valid, or the system has no random numbers; ret_problem->what says which. */
HR_MUST bool hr_token_new(struct hr_span role, struct hr_span name, struct hr_new_token *ret_token,
                          struct hr_problem *ret_problem);

#endif
