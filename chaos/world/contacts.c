#include "chaos/world/contacts.h"

static bool sends(const uint8_t *cut, uint32_t from, uint32_t to)
{
    return (cut[from] >> to & 1) == 0;
}

static bool are_linked(const uint8_t *cut, uint32_t a, uint32_t b)
{
    return sends(cut, a, b) && sends(cut, b, a);
}

/* In both functions the relay may be one of the two regions, which stands for the direct link. */
static bool are_in_contact(uint32_t regions, const uint8_t *cut, uint32_t a, uint32_t b)
{
    for (uint32_t relay = 0; relay < regions; relay++) {
        if (are_linked(cut, a, relay) && are_linked(cut, relay, b)) {
            return true;
        }
    }
    return false;
}

static bool has_path(uint32_t regions, const uint8_t *cut, uint32_t from, uint32_t to)
{
    for (uint32_t relay = 0; relay < regions; relay++) {
        if (sends(cut, from, relay) && sends(cut, relay, to)) {
            return true;
        }
    }
    return false;
}

struct hr_contacts hr_contacts_of(uint32_t regions, const uint8_t cut[HR_SIM_REGIONS_MAX])
{
    struct hr_contacts contacts = {.is_complete = true};
    uint32_t reached[HR_SIM_REGIONS_MAX] = {0};
    for (uint32_t a = 0; a < regions; a++) {
        for (uint32_t b = 0; b < regions; b++) {
            if (are_in_contact(regions, cut, a, b)) {
                reached[a] |= 1U << b;
                contacts.has_relay |= !are_linked(cut, a, b);
            } else {
                contacts.is_complete = false;
                contacts.is_uncertain |= has_path(regions, cut, a, b) && has_path(regions, cut, b, a);
            }
        }
    }

    for (uint32_t a = 0; a < regions; a++) {
        for (uint32_t b = 0; b < regions; b++) {
            if (reached[a] == reached[b]) {
                contacts.sides[a] |= (uint8_t)(1U << b);
            }
        }
    }
    return contacts;
}
