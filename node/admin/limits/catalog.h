/* Catalog: the limits in force on a node: those of its limits file, and over them those that were put or deleted at run
 * time.
 *
 * A limit that was put takes the place of the file's limit of that name, or comes behind all; one that was deleted
 * hides it, until the name is reverted. A limit that was put may use the file's attributes, lists and signals, and a
 * new file must suit it. Whatever is wrong with a new file or a new limit, the old set stays in force, whole. Changes
 * are prepared first and take effect by commit, so that the shards and the store can be told in between.
 *
 * Thread: one at a time (the node's control plane). Memory: heap. Reads files. */
#ifndef HR_NODE_ADMIN_LIMITS_CATALOG_H
#define HR_NODE_ADMIN_LIMITS_CATALOG_H

#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "limiter/policy/limit_set.h"
#include "node/admin/limits/limit_record.h"
#include "node/config/limits/limits_yaml.h"
#include "node/text/problem.h"

struct hr_catalog;

/* limits_path NULL: no limits file. The text is copied. NULL, with the problem filled in: the file is wrong, or memory
 * ran out. */
struct hr_catalog *hr_catalog_new(const char *limits_path, struct hr_problem *ret_problem);

/* The same, but begins with this file, which it takes, also on failure. */
struct hr_catalog *hr_catalog_new_with(const char *limits_path, struct hr_limits_file *file,
                                       struct hr_problem *ret_problem);
void hr_catalog_free(struct hr_catalog *catalog);

/* The set in force; borrowed until the commit after next. */
const struct hr_limit_set *hr_catalog_set(const struct hr_catalog *catalog);

/* The limits file that it was made of. */
const struct hr_limits_file *hr_catalog_file(const struct hr_catalog *catalog);

/* The limit of this name in the set in force, or NULL. */
const struct hr_limit *hr_catalog_find(const struct hr_catalog *catalog, struct hr_span name);

/* Reads the limits file anew. Any thread, whatever else goes on. NULL: *ret_problem says why. */
struct hr_limits_file *hr_catalog_read_file(const struct hr_catalog *catalog, struct hr_problem *ret_problem);

/* Prepares a new set of such a file, which it takes. NULL: nothing was prepared, and *ret_problem says why. A prepared
 * set that is not committed is dropped by the next one. */
const struct hr_limit_set *hr_catalog_prepare_reload(struct hr_catalog *catalog, struct hr_limits_file *file,
                                                     struct hr_problem *ret_problem);

/* Adds a put, delete or revert to those that the next hr_catalog_prepare_staged applies. False: the record is invalid,
 * and is left out. */
bool hr_catalog_stage(struct hr_catalog *catalog, const struct hr_limit_record *record, struct hr_problem *ret_problem);
void hr_catalog_unstage(struct hr_catalog *catalog);

/* Prepares one set with all staged changes, in time linear in the number of limits, and unstages them. Limits that are
 * in no file come in the order of their versions. Of two changes to one name the later counts. */
const struct hr_limit_set *hr_catalog_prepare_staged(struct hr_catalog *catalog, struct hr_problem *ret_problem);

/* Prepares a set with these limits, which it takes, behind all others and in place of those derived before: the strict
 * caps of envoy.config. They use no policy. A limit, put or delete of the same name overrules one. */
const struct hr_limit_set *hr_catalog_prepare_derived(struct hr_catalog *catalog, struct hr_limits_file *file,
                                                      struct hr_problem *ret_problem);

/* Puts the prepared set in force. The one before stays until the next commit. */
void hr_catalog_commit(struct hr_catalog *catalog);

enum hr_overruled { HR_NOT_OVERRULED, HR_OVERRULED_BY_PUT, HR_OVERRULED_BY_DELETE };

/* Tells whether a limits file has no effect on this name, and why. */
enum hr_overruled hr_catalog_overruled(const struct hr_catalog *catalog, struct hr_span name);

/* True if the limits file in force has a limit of this name, even if a put or a delete overrules it. */
bool hr_catalog_is_in_file(const struct hr_catalog *catalog, struct hr_span name);

/* How many limits of the file are not in force as it has them, for a put or a delete of their name. */
uint32_t hr_catalog_overruled_count(const struct hr_catalog *catalog);

#endif
