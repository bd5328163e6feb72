#include "gossip/transport/inbound.h"

#include <stddef.h>

static struct hr_inbound_connection *find(struct hr_inbound *inbound, uint32_t id)
{
    for (uint32_t i = 0; i < inbound->count; i++) {
        if (inbound->all[i].id == id) {
            return &inbound->all[i];
        }
    }
    return NULL;
}

static struct hr_inbound_connection *find_most_silent(struct hr_inbound *inbound)
{
    struct hr_inbound_connection *silent = &inbound->all[0];
    for (uint32_t i = 1; i < inbound->count; i++) {
        if (inbound->all[i].heard < silent->heard) {
            silent = &inbound->all[i];
        }
    }
    return silent;
}

uint32_t hr_inbound_enter(struct hr_inbound *inbound, uint32_t id)
{
    uint32_t leaves = 0;
    struct hr_inbound_connection *place = &inbound->all[inbound->count];
    if (inbound->count < HR_INBOUND_MAX) {
        inbound->count++;
    } else {
        place = find_most_silent(inbound);
        leaves = place->id;
    }
    *place = (struct hr_inbound_connection){++inbound->heard, id};
    return leaves;
}

void hr_inbound_hear(struct hr_inbound *inbound, uint32_t id)
{
    struct hr_inbound_connection *connection = find(inbound, id);
    if (connection != NULL) {
        connection->heard = ++inbound->heard;
    }
}

void hr_inbound_leave(struct hr_inbound *inbound, uint32_t id)
{
    struct hr_inbound_connection *connection = find(inbound, id);
    if (connection != NULL) {
        *connection = inbound->all[--inbound->count];
    }
}
