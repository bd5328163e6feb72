/* The node file's `audit` section and `safe_attributes` (docs/reference/logs.md).
 *
 * Thread: any. Memory: plain data. */
#ifndef HR_NODE_CONFIG_NODE_AUDIT_CONFIG_H
#define HR_NODE_CONFIG_NODE_AUDIT_CONFIG_H

#include <stdbool.h>
#include <stdint.h>

#include "node/config/node/config_values.h"
#include "node/metrics/safe_attributes.h"

#define HR_AUDIT_FILES_MAX 1000

struct hr_audit_config {
    bool is_on;
    char file[HR_CONFIG_PATH_BYTES_MAX + 1]; /* empty: audit.jsonl in the data folder */
    uint32_t admitted_ppm, denied_ppm;
    bool is_denied_auto; /* instead of denied_ppm: all denials while they are few */
    uint64_t file_bytes_max;
    uint32_t file_count;   /* the current one and the rotated ones */
    uint64_t buffer_bytes; /* of each worker */
};

void hr_audit_config_init(struct hr_audit_config *config);

hr_config_reader hr_audit_config_read;   /* a map or a bool, into a struct hr_audit_config */
hr_config_reader hr_safe_attribute_read; /* one name, into a struct hr_safe_attributes */

#endif
