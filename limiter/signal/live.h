/* Live state: the run-time data that a decision reads besides the request and the limits file. Each limiter has one.
 *
 * Thread: the limiter's. Pure. Memory: the struct; zero-filled is empty. */
#ifndef HR_LIMITER_SIGNAL_LIVE_H
#define HR_LIMITER_SIGNAL_LIVE_H

#include "limiter/signal/list_edits.h"
#include "limiter/signal/signals.h"

struct hr_override_table;

struct hr_live {
    struct hr_list_edits *lists;               /* borrowed, and shared by a node's workers; NULL: there are no edits */
    const struct hr_override_table *overrides; /* likewise; see hr_limiter_use_overrides */
    struct hr_signal_states signals;
    bool ignores_written_paths; /* an older node would not read them, and so would count under another key */
};

#endif
