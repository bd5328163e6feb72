/* Cover state: private to the files that implement cover.h. */
#ifndef HR_REGION_GLOBAL_STRICT_COVER_STATE_H
#define HR_REGION_GLOBAL_STRICT_COVER_STATE_H

#include "region/global/strict/cover.h"

/* While an epoch is being adopted, a region reports at least this much to spare if it can pay a debt from there. */
#define HR_COVER_HAS_RESERVE 1
#define HR_COVER_HAS_GAIN 2

/* NULL if the window is not kept. */
struct hr_cover_window *hr_cover_window(struct hr_cover *cover, int64_t label);

/* By how much the region's base share will grow when the epoch is adopted. */
int64_t hr_cover_gain(const struct hr_cover *cover, const struct hr_cover_window *window, uint32_t region);

/* True for another region that has a weight in this epoch or the previous one, and is not lost. */
bool hr_cover_is_member(const struct hr_cover *cover, uint32_t region);

/* True if the region's report about the window was made under this epoch. */
bool hr_cover_has_entered(const struct hr_cover *cover, const struct hr_cover_row *row);

/* True if all members have reported under this epoch, and none has more than that to spare. */
bool hr_cover_others_spare_at_most(const struct hr_cover *cover, const struct hr_cover_window *window, int64_t units);

int64_t hr_cover_rights(const struct hr_cover *cover, const struct hr_cover_window *window);
int64_t hr_cover_keep(const struct hr_cover *cover, const struct hr_cover_window *window);

/* As in hr_cover_usage. Over all regions, these and their rights, gains and units in transit add up to the total. */
int64_t hr_cover_spent(const struct hr_cover *cover, const struct hr_cover_window *window);

/* True if the epoch cuts this region's base share, or raises the reserve of an unchanged one. Only then does the region
 * ask for the reserve that it lacks: the others cannot tell that from a debt, and may pay it out of their own. */
bool hr_cover_recalls_reserve(const struct hr_cover *cover);

/* True if the region has lowered to the base share in force. Spending from its own reserve does not count against
 * it. */
bool hr_cover_has_lowered_share(const struct hr_cover *cover, const struct hr_cover_window *window);
int64_t hr_cover_spare(const struct hr_cover *cover, const struct hr_cover_window *window);

/* Reads the escrow's usage and sets its permission. */
void hr_cover_sync_escrow(struct hr_cover *cover);

#endif
