#include "chaos/sim/state/routes.h"

#include <stdlib.h>
#include <string.h>

enum hr_err hr_routes_init(struct hr_routes *routes, struct hr_sim_shape shape,
                           const char (*names)[HR_SIM_PLACE_BYTES_MAX], uint32_t request_count)
{
    *routes = (struct hr_routes){
        .shape = shape,
        .names = names,
        .request_count = request_count,
        .of = calloc((size_t)shape.regions * request_count, sizeof(*routes->of)),
    };
    return routes->of == NULL ? HR_E_MEMORY : HR_OK;
}

void hr_routes_deinit(struct hr_routes *routes)
{
    free(routes->of);
    routes->of = NULL;
}

static uint8_t *route_of(const struct hr_routes *routes, uint32_t region, uint32_t request)
{
    return &routes->of[(size_t)region * routes->request_count + request];
}

uint32_t hr_routes_find(const struct hr_routes *routes, uint32_t region, uint32_t request)
{
    uint8_t number = *route_of(routes, region, request);
    return number == 0 ? HR_ROUTE_NONE : region * routes->shape.nodes + number - 1;
}

static bool is_name_of(const struct hr_routes *routes, uint32_t node, struct hr_span name)
{
    const char *own = routes->names[node];
    return name.bytes < HR_SIM_PLACE_BYTES_MAX && own[name.bytes] == '\0' && memcmp(own, name.at, name.bytes) == 0;
}

/* Mostly the node that was asked is the one. */
void hr_routes_learn(struct hr_routes *routes, uint32_t asked, uint32_t request, struct hr_span name)
{
    uint32_t region = hr_sim_region_of(routes->shape, asked), first = region * routes->shape.nodes;
    uint32_t at = asked, end = first + routes->shape.nodes;
    if (!is_name_of(routes, asked, name)) {
        for (at = first; at < end && !is_name_of(routes, at, name); at++) {
        }
    }
    if (at < end) {
        *route_of(routes, region, request) = (uint8_t)(at - first + 1);
    }
}

void hr_routes_forget(struct hr_routes *routes, uint32_t node, uint32_t request)
{
    uint32_t region = hr_sim_region_of(routes->shape, node);
    if (hr_routes_find(routes, region, request) == node) {
        *route_of(routes, region, request) = 0;
    }
}
