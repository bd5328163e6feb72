#include "gossip/transport/inbound.h"

#include <stddef.h>

static struct hr_guest *find(struct hr_guests *guests, uint32_t id)
{
    for (uint32_t i = 0; i < guests->count; i++) {
        if (guests->all[i].id == id) {
            return &guests->all[i];
        }
    }
    return NULL;
}

static struct hr_guest *find_most_silent(struct hr_guests *guests)
{
    struct hr_guest *silent = &guests->all[0];
    for (uint32_t i = 1; i < guests->count; i++) {
        silent = guests->all[i].heard < silent->heard ? &guests->all[i] : silent;
    }
    return silent;
}

uint32_t hr_guests_enter(struct hr_guests *guests, uint32_t id)
{
    uint32_t leaves = 0;
    struct hr_guest *place = &guests->all[guests->count];
    if (guests->count < HR_GUESTS_MAX) {
        guests->count++;
    } else {
        place = find_most_silent(guests);
        leaves = place->id;
    }
    *place = (struct hr_guest){++guests->heard, id};
    return leaves;
}

void hr_guests_hear(struct hr_guests *guests, uint32_t id)
{
    struct hr_guest *guest = find(guests, id);
    if (guest != NULL) {
        guest->heard = ++guests->heard;
    }
}

void hr_guests_leave(struct hr_guests *guests, uint32_t id)
{
    struct hr_guest *guest = find(guests, id);
    if (guest != NULL) {
        *guest = guests->all[--guests->count];
    }
}
