/* Overview: what the dashboard shows besides samples, as MessagePack. No attribute value is part of it, not even one
 * from the limits file.
 *
 * Thread: any worker's, while all others are paused. Memory: none. */
#ifndef HR_NODE_ADMIN_DASHBOARD_OVERVIEW_H
#define HR_NODE_ADMIN_DASHBOARD_OVERVIEW_H

#include "node/admin/control.h"

#define HR_OVERVIEW_LIMITS_MAX 256U
#define HR_OVERVIEW_CAPS_MAX 64U

/* A map: this node's health, and its part of the strict caps. */
void hr_overview_pack_node(const struct hr_control *control, struct hr_now now, struct hr_packer *out);

/* An array: the regions that share global caps; empty if there is only this one. */
void hr_overview_pack_regions(const struct hr_control *control, hr_ns now, struct hr_packer *out);

/* An array: the limits' numbers and modes. Shadow, canary and global limits come first. */
void hr_overview_pack_limits(const struct hr_limit_set *set, struct hr_packer *out);

#endif
