/* Values of a node file: paths, amounts and durations, for the readers of its sections. Each function is false with
 * the source's problem filled in. `what` names the key: "node.data".
 *
 * Thread: any. Memory: none. */
#ifndef HR_NODE_CONFIG_NODE_CONFIG_VALUES_H
#define HR_NODE_CONFIG_NODE_CONFIG_VALUES_H

#include <stdbool.h>
#include <stdint.h>

#include "node/config/doc/doc_yaml.h"
#include "node/text/problem.h"

#define HR_CONFIG_PATH_BYTES_MAX 4095

struct hr_config_source {
    const struct hr_doc *doc;
    const char *path; /* of the node file */
    struct hr_problem *problem;
};

struct hr_amount_bounds {
    const char *what;
    uint64_t min, max;
};

struct hr_duration_bounds {
    const char *what;
    uint64_t max_s;
    const char *range; /* the bounds in words */
};

/* Always false: "WHAT must be FORM, not ...". */
bool hr_config_fault_of_form(const struct hr_config_source *source, hr_doc_node node, const char *what,
                             const char *form);

/* A relative path begins at the folder of the node file. */
bool hr_config_read_path(const struct hr_config_source *source, hr_doc_node node, const char *what,
                         char ret_path[HR_CONFIG_PATH_BYTES_MAX + 1]);

/* Where node is 0, *amount stays as it is. */
bool hr_config_read_amount(const struct hr_config_source *source, hr_doc_node node,
                           const struct hr_amount_bounds *bounds, uint64_t *amount);

/* From 1 ms on. Where node is 0, *duration_ns stays as it is. */
bool hr_config_read_duration(const struct hr_config_source *source, hr_doc_node node,
                             const struct hr_duration_bounds *bounds, uint64_t *duration_ns);

#endif
