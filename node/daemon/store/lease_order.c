#include <stdlib.h>

#include "node/daemon/store/store.h"

#define ROOM_AT_FIRST 256

static bool has_room(struct hr_lease_order *order)
{
    if (order->count < order->room) {
        return true;
    }
    size_t room = order->room == 0 ? ROOM_AT_FIRST : 2 * order->room;
    struct hr_lease_snapshot *snapshots = reallocarray(order->snapshots, room, sizeof(*snapshots));
    if (snapshots != NULL) {
        order->snapshots = snapshots;
        order->room = room;
    }
    return snapshots != NULL;
}

enum hr_err hr_lease_order_add(struct hr_lease_order *order, const struct hr_lease_snapshot *snapshot,
                               int64_t elapsed_ns)
{
    if (!has_room(order)) {
        return HR_E_MEMORY;
    }
    struct hr_lease_snapshot *added = &order->snapshots[order->count++];
    *added = *snapshot;
    added->remaining_ns -= elapsed_ns;
    return HR_OK;
}

static int compare(const void *a, const void *b)
{
    const struct hr_lease_snapshot *one = a, *other = b;
    return (one->remaining_ns > other->remaining_ns) - (one->remaining_ns < other->remaining_ns);
}

void hr_lease_order_sort(struct hr_lease_order *order)
{
    if (order->count > 0) {
        qsort(order->snapshots, order->count, sizeof(*order->snapshots), compare);
    }
}

void hr_lease_order_free(struct hr_lease_order *order)
{
    free(order->snapshots);
    *order = (struct hr_lease_order){.snapshots = NULL};
}
