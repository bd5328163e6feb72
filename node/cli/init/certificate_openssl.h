/* Certificates for `headroom init`: a CA, and one certificate for each node, with ECDSA P-256 keys. They have the
 * extensions that RFC 5280 asks for, because strict verifiers such as Python 3.13 refuse a chain without them.
 *
 * Thread: any. Memory: heap; the caller frees both texts of a result, also after a failure. */
#ifndef HR_NODE_CLI_INIT_CERTIFICATE_OPENSSL_H
#define HR_NODE_CLI_INIT_CERTIFICATE_OPENSSL_H

#include <stdint.h>

#include "node/text/file_bytes.h"

#define HR_CERTIFICATE_YEARS 10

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

#endif
