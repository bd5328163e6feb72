/* Layout: how a region's partitions are placed on its nodes (docs/internals/adr/0062). Pure. */
#ifndef HR_REGION_LAYOUT_H
#define HR_REGION_LAYOUT_H

#include <string.h>

enum hr_layout {
    HR_LAYOUT_SPREAD,       /* every node owns a share */
    HR_LAYOUT_SINGLE_OWNER, /* one owner and one standby for all */
};

#define HR_LAYOUT_NAMES "spread", "single-owner"
#define HR_LAYOUT_MUST "be spread or single-owner"

static inline const char *hr_layout_name(enum hr_layout layout)
{
    return (const char *const[]){HR_LAYOUT_NAMES}[layout];
}

/* The parser of a command-line option. `to` is an enum hr_layout. */
static inline bool hr_layout_parse(const char *text, void *to)
{
    enum hr_layout *layout = to;
    *layout = strcmp(text, hr_layout_name(HR_LAYOUT_SPREAD)) == 0 ? HR_LAYOUT_SPREAD : HR_LAYOUT_SINGLE_OWNER;
    return strcmp(text, hr_layout_name(*layout)) == 0;
}

#endif
