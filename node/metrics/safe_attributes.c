#include "node/metrics/safe_attributes.h"

#include "rpc/api/hex.h"

bool hr_attribute_is_safe(const struct hr_safe_attributes *safe, struct hr_span name)
{
    for (uint32_t i = 0; i < safe->count; i++) {
        if (hr_span_equal(hr_span_of(safe->names[i]), name)) {
            return true;
        }
    }
    return false;
}

struct hr_hash_key hr_attribute_hash_key(const struct hr_hash_key *secret)
{
    static const char purpose[] = "attribute value";
    return hr_hash_subkey(secret, purpose, sizeof(purpose) - 1);
}

struct hr_span hr_attribute_hash(const struct hr_hash_key *key, struct hr_span value,
                                 char ret_text[HR_HASHED_VALUE_BYTES])
{
    ret_text[0] = '#';
    hr_hex_write(hr_keyed_hash(key, value.at, value.bytes), ret_text + 1);
    return (struct hr_span){ret_text, HR_HASHED_VALUE_BYTES};
}
