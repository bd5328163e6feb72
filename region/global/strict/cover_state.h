/* Cover state: private to the files that implement cover.h. */
#ifndef HR_REGION_GLOBAL_STRICT_COVER_STATE_H
#define HR_REGION_GLOBAL_STRICT_COVER_STATE_H

#include "region/global/strict/cover.h"

/* NULL if the window is not kept. */
struct hr_cover_window *hr_cover_window(struct hr_cover *cover, int64_t label);

/* The base share in force: the smaller of the old and the new while an epoch is being adopted. */
int64_t hr_cover_base_share(const struct hr_cover *cover, const struct hr_cover_window *window, uint32_t region);
int64_t hr_cover_rights(const struct hr_cover *cover, const struct hr_cover_window *window);
int64_t hr_cover_keep(const struct hr_cover *cover, const struct hr_cover_window *window);

/* True if the region has lowered to the base share in force. Spending from its own reserve does not count against
 * it. */
bool hr_cover_is_down(const struct hr_cover *cover, const struct hr_cover_window *window);
int64_t hr_cover_spare(const struct hr_cover *cover, const struct hr_cover_window *window);

/* Reads the escrow's usage and sets its permission. */
void hr_cover_sync_escrow(struct hr_cover *cover);

#endif
