/* The reserve: places on the RPC port beyond the clients' limit, for other nodes and operators. They share that port
 * with clients, so a newcomer gets such a place first, and loses it if it turns out to be a client. */
#include <stddef.h>

#include "node/net/connection_state.h"

/* A guest keeps its place for this long after it came or was last served. Without that time, clients that reconnect at
 * once would evict each other, and no handshake would finish. */
#define GUEST_GRACE_NS HR_NS_PER_S

static struct hr_connection *of_guest(struct hr_link *link)
{
    return (struct hr_connection *)(void *)((char *)link - offsetof(struct hr_connection, guest));
}

static bool has_place(const struct hr_connections *all)
{
    return all->guest_count < HR_RESERVED_GUESTS_MAX && all->stats.reserved < HR_RESERVED_MAX;
}

bool hr_reserve_make_place(struct hr_connections *all, hr_ns now)
{
    if (!has_place(all) && all->guest_count > 0 && of_guest(all->guests.next)->evictable_at <= now) {
        all->stats.evicted++;
        hr_connection_close(of_guest(all->guests.next));
    }
    return has_place(all);
}

void hr_reserve_end_visit(struct hr_connection *connection)
{
    if (!hr_link_is_alone(&connection->guest)) {
        hr_link_remove(&connection->guest);
        connection->all->guest_count--;
    }
}

static void renew_visit(struct hr_connection *connection, hr_ns now)
{
    hr_reserve_end_visit(connection);
    hr_link_append(&connection->all->guests, &connection->guest);
    connection->all->guest_count++;
    connection->evictable_at = now + GUEST_GRACE_NS;
}

void hr_reserve_enter(struct hr_connection *connection, hr_ns now)
{
    connection->is_reserved = true;
    connection->all->stats.reserved++;
    renew_visit(connection, now);
}

void hr_reserve_leave(struct hr_connection *connection)
{
    if (connection->is_reserved) {
        connection->is_reserved = false;
        connection->all->stats.reserved--;
        hr_reserve_end_visit(connection);
    }
}

static bool is_client(const struct hr_connection *connection, enum hr_method method)
{
    const unsigned roles = connection->roles & (HR_ROLE_BIT(HR_ROLE_CHECK) | HR_ROLE_BIT(HR_ROLE_READ));
    return hr_method_info(method)->role == HR_ROLE_CHECK || roles == HR_ROLE_BIT(HR_ROLE_CHECK);
}

bool hr_reserve_admits(struct hr_connection *connection, enum hr_method method, hr_ns now)
{
    struct hr_connections *all = connection->all;
    if (hr_connections_clients(&all->stats) < all->config.connections_max) {
        hr_reserve_leave(connection);
        return true;
    }
    if (is_client(connection, method)) {
        all->stats.refused++;
        all->stats.refused_guests++;
        all->stats.doors[HR_DOOR_RPC].refused++;
        hr_connection_close(connection);
        return false;
    }
    if (!hr_connection_is_stranger(connection)) {
        renew_visit(connection, now);
    }
    return true;
}
