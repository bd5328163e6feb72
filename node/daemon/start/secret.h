/* Secret: the value that only the nodes of a cluster know. Every keyed hash derives from it, so a counter has the same
 * id on every node, and an outsider cannot predict one.
 *
 * A secret file holds 16 to 4,096 arbitrary bytes, not counting one trailing line end. It must be hard to guess: use a
 * random generator, not a password. Users other than its owner and group must not be able to read or change it.
 *
 * Thread: any. Reads and writes files. */
#ifndef HR_NODE_DAEMON_START_SECRET_H
#define HR_NODE_DAEMON_START_SECRET_H

#include "base/err.h"
#include "base/hash.h"
#include "base/span.h"
#include "node/text/problem.h"

#define HR_SECRET_BYTES_MIN 16
#define HR_SECRET_BYTES_MAX 4096
#define HR_SECRET_TEXT_BYTES 65

/* The key for a secret: its 128-bit BLAKE2b hash (RFC 7693). Pure. */
struct hr_hash_key hr_secret_key(struct hr_span secret);

/* Reads a secret file's key. False: it cannot be read, is too short or too long, or is open to other users;
 * *ret_problem says which, and never quotes the secret. */
HR_MUST bool hr_secret_read(const char *path, struct hr_hash_key *ret_key, struct hr_problem *ret_problem);

/* Writes a new secret: 32 random bytes in hex and a newline, without a NUL. False: errno says why not. */
HR_MUST bool hr_secret_make_text(char ret_text[HR_SECRET_TEXT_BYTES]);

/* Reads the key of FOLDER/secret. If that file is missing, first creates and syncs it, with 32 random bytes in hex. If
 * several processes create it at once, all get the same key. A copy can serve as another node's secret_file. The folder
 * must exist. */
HR_MUST bool hr_secret_keep(const char *folder, struct hr_hash_key *ret_key, struct hr_problem *ret_problem);

#endif
