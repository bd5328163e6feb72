/* Live watch: what control remembers of the signals and the list edits, for live_status.c and live_store.c. */
#ifndef HR_NODE_ADMIN_LISTS_LIVE_WATCH_H
#define HR_NODE_ADMIN_LISTS_LIVE_WATCH_H

#include <stdint.h>

#include "limiter/signal/signals.h"

/* Zero-filled at start. */
struct hr_live_watch {
    hr_ns save_at;             /* nothing is saved before this, unless somebody waits for it */
    uint64_t saved_signals;    /* a hash of their versions */
    uint64_t store_failures;   /* as last seen */
    uint32_t next_segments[2]; /* of the list edits and the overrides: where the last batch was full */
    struct {
        uint64_t id;
        uint32_t state;
    } logged[HR_SIGNALS_MAX];
};

#endif
