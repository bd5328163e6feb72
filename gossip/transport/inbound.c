#include "gossip/transport/inbound.h"

#include <stddef.h>

static struct hr_inbound_connection *find(struct hr_inbound *guests, uint32_t id)
{
    for (uint32_t i = 0; i < guests->count; i++) {
        if (guests->all[i].id == id) {
            return &guests->all[i];
        }
    }
    return NULL;
}

static struct hr_inbound_connection *find_most_silent(struct hr_inbound *guests)
{
    struct hr_inbound_connection *silent = &guests->all[0];
    for (uint32_t i = 1; i < guests->count; i++) {
        silent = guests->all[i].heard < silent->heard ? &guests->all[i] : silent;
    }
    return silent;
}

uint32_t hr_inbound_enter(struct hr_inbound *guests, uint32_t id)
{
    uint32_t leaves = 0;
    struct hr_inbound_connection *place = &guests->all[guests->count];
    if (guests->count < HR_INBOUND_MAX) {
        guests->count++;
    } else {
        place = find_most_silent(guests);
        leaves = place->id;
    }
    *place = (struct hr_inbound_connection){++guests->heard, id};
    return leaves;
}

void hr_inbound_hear(struct hr_inbound *guests, uint32_t id)
{
    struct hr_inbound_connection *guest = find(guests, id);
    if (guest != NULL) {
        guest->heard = ++guests->heard;
    }
}

void hr_inbound_leave(struct hr_inbound *guests, uint32_t id)
{
    struct hr_inbound_connection *guest = find(guests, id);
    if (guest != NULL) {
        *guest = guests->all[--guests->count];
    }
}
