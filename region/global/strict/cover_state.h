/* Cover state: what the files of COVER share about a counter. Nobody else includes this. */
#ifndef HR_REGION_GLOBAL_STRICT_COVER_STATE_H
#define HR_REGION_GLOBAL_STRICT_COVER_STATE_H

#include "region/global/strict/cover.h"

/* NULL: it is not kept (any more). */
struct hr_cover_window *hr_cover_window(struct hr_cover *cover, int64_t label);

/* The home in force: while an epoch is being adopted, the smaller of both. */
int64_t hr_cover_base_share(const struct hr_cover *cover, const struct hr_cover_window *window, uint32_t region);
int64_t hr_cover_rights(const struct hr_cover *cover, const struct hr_cover_window *window);
int64_t hr_cover_keep(const struct hr_cover *cover, const struct hr_cover_window *window);

/* Has the region come down to the home in force? What it has spent of its own reserve does not count against it. */
bool hr_cover_is_down(const struct hr_cover *cover, const struct hr_cover_window *window);
int64_t hr_cover_spare(const struct hr_cover *cover, const struct hr_cover_window *window);

/* Takes in what was spent, and sets what may be. */
void hr_cover_expose(struct hr_cover *cover);

#endif
