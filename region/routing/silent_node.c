#include "region/routing/silent_node.h"

#include "base/minmax.h"
#include "region/ownership/quorum.h"

static void close_if_over(struct hr_silent_node *silent, const struct hr_places *places, hr_ns now)
{
    const hr_ns since_ns = now - silent->timed_out_at;
    if (silent->timeouts > 0 &&
        (since_ns >= HR_LEASE_NS || hr_places_had_contact(places, silent->member, since_ns, now))) {
        silent->timeouts = 0;
    }
}

void hr_silent_node_note_timeout(struct hr_silent_node *silent, const struct hr_places *places, uint64_t member,
                                 hr_ns now)
{
    if (hr_places_had_contact(places, member, 2 * HR_HEARTBEAT_NS, now)) {
        return;
    }
    close_if_over(silent, places, now);
    silent->member = member;
    silent->timeouts = hr_min(silent->timeouts + 1, HR_SILENT_NODE_TIMEOUTS);
    silent->timed_out_at = now;
}

uint64_t hr_silent_node_to_skip(struct hr_silent_node *silent, const struct hr_places *places, hr_ns now)
{
    close_if_over(silent, places, now);
    return silent->timeouts == HR_SILENT_NODE_TIMEOUTS ? silent->member : 0;
}
