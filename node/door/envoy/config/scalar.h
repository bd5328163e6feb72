/* Scalar: YAML 1.1's booleans and numbers, which envoyproxy/ratelimit's files are written in.
 * Thread: any. Pure. */
#ifndef HR_NODE_DOOR_ENVOY_CONFIG_SCALAR_H
#define HR_NODE_DOOR_ENVOY_CONFIG_SCALAR_H

#include <stdint.h>

#include "base/span.h"

/* true, yes, on or y, and their opposites, in any letter case. False: it is none of them. */
bool hr_yaml11_bool(struct hr_span text, bool *ret_value);

/* 1000, 1_000, 0x3e8, 01750, 0o1750 or 0b101. False: it is no such number, or above 2^32 - 1. */
bool hr_yaml11_uint32(struct hr_span text, uint32_t *ret_value);

/* True if YAML 1.1 reads the unquoted text as a float, such as 1.5, 1e3 or .inf. */
bool hr_yaml11_is_float(struct hr_span text);

#endif
