/* Save marks: numbers the changes to the map, the vote and the holdings, and tracks which of them the store has
 * (region/ownership/ownership_record.c). Votes and hand-overs wait for their change. Pure. */
#ifndef HR_REGION_VIEW_SAVE_MARKS_H
#define HR_REGION_VIEW_SAVE_MARKS_H

#include <stdint.h>

#include "base/defect.h"
#include "base/units.h"
#include "region/view/view.h"

struct hr_save_marks {
    bool has_store;               /* without one, every change counts as saved at once */
    uint64_t latest, urgent, map; /* the last change, the last one that is awaited, and the last adoption of a map */
    uint64_t written, saved;      /* the last one in a batch, and the last one acknowledged */
    hr_ns write_at;               /* no write before this time: the last one failed */
    hr_ns counters_due, counters_saved; /* changes to counters before these times must be stored, and are */
    hr_ns refused_due;                  /* likewise as of the last batch of counters that failed */
    uint64_t refused_batches;           /* how many have failed */
    bool is_refused;                    /* the last write of the ownership records failed */
    bool has_unsaved_caps;              /* the store lacks strict counters that have arrived */
};

static inline enum hr_store_state hr_save_marks_state(const struct hr_save_marks *changes)
{
    if (!changes->has_store || hr_defect(STORE_BELIEVED)) {
        return HR_STORE_CURRENT;
    }
    if (changes->is_refused || changes->counters_saved < changes->refused_due) {
        return HR_STORE_FAILING;
    }
    const bool is_behind =
        changes->saved < changes->map || changes->counters_saved < changes->counters_due || changes->has_unsaved_caps;
    return is_behind ? HR_STORE_BEHIND : HR_STORE_CURRENT;
}

/* Notes a change that must be stored, and returns its number. */
static inline uint64_t hr_save_marks_note(struct hr_save_marks *changes, bool is_urgent)
{
    changes->latest++;
    if (is_urgent) {
        changes->urgent = changes->latest;
    }
    if (!changes->has_store) {
        changes->written = changes->saved = changes->latest;
    }
    return changes->latest;
}

#endif
