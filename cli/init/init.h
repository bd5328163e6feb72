/* `headroom init`: writes the certificates and files of a planned cluster (init_plan.h). For cmd_init.c.
 *
 * Thread: the main one, unless a section differs. */
#ifndef HR_CLI_INIT_INIT_H
#define HR_CLI_INIT_INIT_H

#include <stdint.h>

#include "cli/init/init_plan.h"
#include "cli/init/init_writer.h"
#include "node/text/file_bytes.h"

/* --- certificate_openssl.c ---
 * Certificates for `headroom init`: a CA, and one certificate for each node, with ECDSA P-256 keys. They have the
 * extensions that RFC 5280 asks for, because strict verifiers such as Python 3.13 refuse a chain without them.
 * Thread: any. Memory: heap; the caller frees both texts of a result, also after a failure. */

#define HR_CERTIFICATE_YEARS 10
#define HR_CERTIFICATE_SHARED_NAME "headroom.internal" /* a gateway verifies all nodes by one name */

/* Both as PEM. */
struct hr_certificate {
    struct hr_file_bytes certificate, key;
};

/* These return false with ret_problem->what set. */
HR_MUST bool hr_certificate_new_ca(const char *cluster, struct hr_certificate *ret_ca, struct hr_problem *ret_problem);

/* A certificate for servers and clients. `hosts` are valid names or IP addresses, and end with NULL; the first is the
 * node's own. `sibling` is another node's certificate, or empty: the new one gets all its names but the first. */
HR_MUST bool hr_certificate_new_node(const struct hr_certificate *ca, const char *node, const char *const *hosts,
                                     struct hr_file_bytes sibling, struct hr_certificate *ret_node,
                                     struct hr_problem *ret_problem);

/* Verifies a chain of PEM as a gateway does: by the CA in a file, and by the shared name. Returns the reason why that
 * fails, or NULL. */
const char *hr_certificate_fault(struct hr_file_bytes chain, const char *ca_path);

/* --- init_files.c ---
 * Init files: writes the folders of a plan's new nodes and regions, and for a new cluster its CA, secret and tokens. */

/* Returns an exit status. It replaces no file, and after an error it leaves the folder as it was. */
HR_MUST int hr_init_files_write(const struct hr_init_plan *plan);

/* --- init_node_file.c ---
 * The text of a new node's file. The caller asks `out` whether all was written. */

void hr_init_print_node_file(const struct hr_init_plan *plan, const struct hr_init_node *node, FILE *out);

/* Only its `regions` line. */
void hr_init_print_regions(const struct hr_init_plan *plan, FILE *out);

/* --- init_playbook.c ---
 * What the playbook in deploy/ansible reads besides the nodes' folders. */

#define HR_INIT_INVENTORY "inventory.ini"

/* Appends the new nodes to the inventory. If there is none, writes one with all nodes, and the folder `shared` with the
 * first node's limits and tokens. Call it last. */
void hr_init_playbook_write(const struct hr_init_plan *plan, struct hr_init_writer *w);

#endif
