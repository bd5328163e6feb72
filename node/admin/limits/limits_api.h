/* Limits API: the limits.* methods, reloads, and changes made on other nodes. Threading: see control.h. */
#ifndef HR_NODE_ADMIN_LIMITS_LIMITS_API_H
#define HR_NODE_ADMIN_LIMITS_LIMITS_API_H

#include "node/admin/control.h"

/* A change of the limits as it is kept, under an id made of the limit's name: its version (time and writer,
 * little-endian, 8 bytes each), the name's length (1), the name, and the limit as JSON; nothing more where it was
 * deleted. Its time is its ordinal among all changes. */
struct hr_limit_record {
    struct hr_replicated_entry_version version;
    struct hr_span name, json;
};

struct hr_store_key hr_limit_record_key(struct hr_span name);

/* False: the payload is none. */
bool hr_limit_record_decode(struct hr_span payload, struct hr_limit_record *ret_record);

/* Takes a limits file that was read anew, and puts it in force. NULL, for that problem, changes nothing but what status
 * says. */
void hr_limits_api_reload(struct hr_control *control, struct hr_limits_file *file, const struct hr_problem *problem,
                          struct hr_now now);

/* Puts the catalog's prepared set in force, unless it is NULL or this node cannot hold it. Sets ret_problem->what. */
HR_MUST bool hr_limits_api_adopt(struct hr_control *control, const struct hr_limit_set *set, struct hr_now now,
                                 struct hr_problem *ret_problem);

/* Puts in force, and keeps, what another node put or deleted: one change at most. To be called in each turn. */
void hr_limits_api_turn(struct hr_control *control, struct hr_now now);

void hr_limits_api_list(struct hr_control *control, uint64_t msgid, struct hr_packer *out);
void hr_limits_api_get(struct hr_control *control, const struct hr_params *params, uint64_t msgid,
                       struct hr_packer *out);
void hr_limits_api_put(struct hr_control *control, const struct hr_params *params, uint64_t msgid, struct hr_now now,
                       struct hr_packer *out);
void hr_limits_api_delete(struct hr_control *control, const struct hr_params *params, uint64_t msgid, struct hr_now now,
                          struct hr_packer *out);

#endif
