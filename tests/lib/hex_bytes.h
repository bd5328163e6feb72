/* Recorded bytes, written as hexadecimal text. Include it after cmocka.h. */
#ifndef HR_TESTS_LIB_HEX_BYTES_H
#define HR_TESTS_LIB_HEX_BYTES_H

#include <stdlib.h>
#include <string.h>

#include "base/span.h"

/* The result points into `bytes`. */
static inline struct hr_span hex_bytes(const char *hex, uint8_t *bytes, size_t room)
{
    const size_t count = strlen(hex) / 2;
    assert_true(count <= room);
    for (size_t i = 0; i < count; i++) {
        bytes[i] = (uint8_t)strtoul((const char[]){hex[2 * i], hex[2 * i + 1], '\0'}, NULL, 16);
    }
    return (struct hr_span){(const char *)bytes, count};
}

#endif
