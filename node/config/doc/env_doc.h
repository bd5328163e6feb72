/* Env doc: a YAML document whose scalars may refer to environment variables, as node files do.
 *
 *   ${NAME}           the variable's value; a problem if it is not set
 *   ${NAME:-DEFAULT}  DEFAULT if the variable is not set or empty
 *   $${               a literal ${
 *
 * Any other $ or ${ is literal. References are replaced after parsing, once, so a value is always part of one scalar,
 * whatever it holds, and comments are left alone. They need no quotes, even within {...} and [...].
 *
 * Thread: any, while nobody changes the environment. Memory: as doc_yaml.h. */
#ifndef HR_NODE_CONFIG_DOC_ENV_DOC_H
#define HR_NODE_CONFIG_DOC_ENV_DOC_H

#include "node/config/doc/doc_yaml.h"

#define HR_ENV_NAME_BYTES_MAX 128
#define HR_ENV_SCALAR_BYTES_MAX 65536 /* of a scalar with references, once they are replaced */

/* As hr_doc_load and hr_doc_parse. */
struct hr_doc *hr_env_doc_load(const char *path, struct hr_problem *ret_problem);
struct hr_doc *hr_env_doc_parse(struct hr_span text, const char *path, struct hr_problem *ret_problem);

/* References stay in the scalars as they are written. */
struct hr_doc *hr_env_doc_load_unexpanded(const char *path, struct hr_problem *ret_problem);

#endif
