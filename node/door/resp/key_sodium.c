#include <sodium.h>

#include "base/le.h"
#include "limiter/policy/limit.h"
#include "node/door/resp/resp.h"

/* Begins a digest. A key that begins with it is digested too, so no key can pose as another. */
#define MARK '\x01'

struct hr_span hr_resp_key(struct hr_span key, uint32_t database, struct hr_resp_key_room *room)
{
    if (database == 0 && key.bytes > 0 && key.at[0] != MARK && hr_attribute_value_is_valid(key)) {
        return key;
    }
    uint8_t prefix[4], digest[crypto_hash_sha256_BYTES];
    struct hr_le_writer writer = hr_le_writer_of(prefix, sizeof(prefix));
    crypto_hash_sha256_state state;
    hr_le_write_u32(&writer, database);
    (void)crypto_hash_sha256_init(&state); /* none of these can fail */
    (void)crypto_hash_sha256_update(&state, prefix, sizeof(prefix));
    (void)crypto_hash_sha256_update(&state, (const uint8_t *)key.at, key.bytes);
    (void)crypto_hash_sha256_final(&state, digest);
    room->text[0] = MARK;
    (void)sodium_bin2hex(room->text + 1, sizeof(room->text) - 1, digest, sizeof(digest));
    return (struct hr_span){room->text, sizeof(room->text) - 1};
}
