#include "node/config/node/tokens_sodium.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/random.h>

#include "base/hash.h"
#include "node/text/file_bytes.h"

#define FILE_BYTES_MAX (1U << 20)
#define HEX_BYTES (2 * (size_t)HR_TOKEN_DIGEST_BYTES)

struct hr_tokens {
    uint32_t count;
    struct hr_token all[HR_TOKENS_MAX];
};

static const char *const role_names[] = {[HR_ROLE_CHECK] = "check", [HR_ROLE_READ] = "read", [HR_ROLE_ADMIN] = "admin"};

const char *hr_role_name(enum hr_role role)
{
    return role <= HR_ROLE_ADMIN ? role_names[role] : "";
}

struct hr_token_digest hr_token_digest(struct hr_span token)
{
    struct hr_token_digest digest;
    (void)crypto_hash_sha256(digest.bytes, (const unsigned char *)token.at, token.bytes); /* it never fails */
    return digest;
}

const struct hr_token *hr_tokens_find(const struct hr_tokens *tokens, const struct hr_token_digest *digest)
{
    uint32_t found = 0;
    for (uint32_t i = 0; i < tokens->count; i++) {
        uint32_t differs = (uint32_t)crypto_verify_32(tokens->all[i].digest.bytes, digest->bytes); /* 0, or all ones */
        found |= (i + 1) & ~differs;
    }
    return found == 0 ? NULL : &tokens->all[found - 1];
}

uint64_t hr_tokens_digest(const struct hr_tokens *tokens)
{
    uint64_t sum = 1; /* an empty file is not the same as none */
    for (const struct hr_token *token = tokens->all; token < tokens->all + tokens->count; token++) {
        const uint64_t owner = hr_plain_hash(token->name, strlen(token->name), token->role);
        sum += hr_plain_hash(token->digest.bytes, sizeof(token->digest.bytes), owner);
    }
    return sum;
}

/* --- one line --- */

static bool is_blank(char byte)
{
    return byte == ' ' || byte == '\t' || byte == '\r';
}

/* Empty at the end of the line, and at a comment. */
static struct hr_span next_word(struct hr_span *line)
{
    size_t from = 0;
    while (from < line->bytes && is_blank(line->at[from])) {
        from++;
    }
    size_t to = from;
    while (to < line->bytes && !is_blank(line->at[to]) && line->at[to] != '#') {
        to++;
    }
    struct hr_span word = {line->at + from, to - from};
    *line = (struct hr_span){line->at + to, line->bytes - to};
    return word;
}

static bool read_role(struct hr_span word, enum hr_role *ret_role)
{
    for (enum hr_role role = HR_ROLE_CHECK; role <= HR_ROLE_ADMIN; role++) {
        if (word.bytes == strlen(role_names[role]) && strncasecmp(word.at, role_names[role], word.bytes) == 0) {
            *ret_role = role;
            return true;
        }
    }
    return false;
}

static bool is_name(struct hr_span word)
{
    for (size_t i = 0; i < word.bytes; i++) {
        if (word.at[i] <= ' ' || word.at[i] > '~' || word.at[i] == '#') {
            return false;
        }
    }
    return word.bytes > 0 && word.bytes <= HR_TOKEN_NAME_BYTES_MAX;
}

/* Returns what is wrong; NULL: nothing. */
static const char *read_owner(struct hr_span role, struct hr_span name, struct hr_token *token)
{
    if (!read_role(role, &token->role)) {
        return "the role must be check, read or admin";
    }
    if (!is_name(name)) {
        return "the name must be 1 to 64 printable ASCII characters, without spaces or #";
    }
    memcpy(token->name, name.at, name.bytes);
    token->name[name.bytes] = '\0';
    return NULL;
}

static const char *read_digest(struct hr_span word, struct hr_token_digest *digest)
{
    if (word.bytes != HEX_BYTES ||
        sodium_hex2bin(digest->bytes, sizeof(digest->bytes), word.at, word.bytes, NULL, NULL, NULL) != 0) {
        return "expected the token's SHA-256 as 64 hex digits, not the token itself";
    }
    struct hr_token_digest of_nothing = hr_token_digest(HR_SPAN(""));
    return memcmp(digest, &of_nothing, sizeof(*digest)) == 0 ? "this is the SHA-256 of an empty token" : NULL;
}

static const char *read_line(struct hr_tokens *tokens, struct hr_span line)
{
    struct hr_span role = next_word(&line), name = next_word(&line), hex = next_word(&line);
    struct hr_token token = {0};
    if (role.bytes == 0) {
        return NULL;
    }
    if (hex.bytes == 0 || next_word(&line).bytes > 0) {
        return "expected ROLE NAME SHA256-HEX, as `headroom token new` prints it";
    }
    const char *wrong = read_owner(role, name, &token);
    if (wrong == NULL) {
        wrong = read_digest(hex, &token.digest);
    }
    if (wrong != NULL) {
        return wrong;
    }
    if (hr_tokens_find(tokens, &token.digest) != NULL) {
        return "this token is listed twice; a token has one role";
    }
    if (tokens->count == HR_TOKENS_MAX) {
        return "a file may hold at most 1024 tokens";
    }
    tokens->all[tokens->count++] = token;
    return NULL;
}

/* --- the file --- */

struct hr_tokens *hr_tokens_parse(struct hr_span text, const char *path, struct hr_problem *ret_problem)
{
    struct hr_tokens *tokens = calloc(1, sizeof(*tokens));
    if (tokens == NULL) {
        (void)hr_problem_set(ret_problem, path, "not enough memory");
        return NULL;
    }
    size_t at = text.bytes >= 3 && memcmp(text.at, "\xef\xbb\xbf", 3) == 0 ? 3 : 0; /* a byte order mark */
    for (uint32_t number = 1; at < text.bytes; number++) {
        const char *end = memchr(text.at + at, '\n', text.bytes - at);
        struct hr_span line = {text.at + at, end == NULL ? text.bytes - at : (size_t)(end - text.at) - at};
        const char *wrong = read_line(tokens, line);
        if (wrong != NULL) {
            hr_problem_what(ret_problem, "%s", wrong);
            hr_problem_where(ret_problem, "%s:%u", path, number);
            free(tokens);
            return NULL;
        }
        at += line.bytes + 1;
    }
    return tokens;
}

struct hr_tokens *hr_tokens_load(const char *path, struct hr_problem *ret_problem)
{
    struct hr_file_bytes file;
    if (!hr_file_read(path, FILE_BYTES_MAX, &file, ret_problem)) {
        return NULL;
    }
    struct hr_tokens *tokens = hr_tokens_parse((struct hr_span){file.at, file.bytes}, path, ret_problem);
    free(file.at);
    return tokens;
}

void hr_tokens_free(struct hr_tokens *tokens)
{
    free(tokens);
}

bool hr_token_new(struct hr_span role, struct hr_span name, struct hr_new_token *ret_token,
                  struct hr_problem *ret_problem)
{
    struct hr_token token;
    uint8_t random[HR_TOKEN_DIGEST_BYTES];
    char hex[HEX_BYTES + 1];
    const char *wrong = read_owner(role, name, &token);
    if (wrong != NULL) {
        return hr_problem_set(ret_problem, "a new token", wrong);
    }
    if (getrandom(random, sizeof(random), 0) != sizeof(random)) {
        return hr_problem_errno(ret_problem, "a new token", "cannot draw random numbers");
    }
    (void)snprintf(ret_token->token, sizeof(ret_token->token), "hr_%s",
                   sodium_bin2hex(hex, sizeof(hex), random, sizeof(random)));
    token.digest = hr_token_digest(hr_span_of(ret_token->token));
    (void)snprintf(ret_token->line, sizeof(ret_token->line), "%.5s %s %s", role_names[token.role], token.name,
                   sodium_bin2hex(hex, sizeof(hex), token.digest.bytes, sizeof(token.digest.bytes)));
    return true;
}
