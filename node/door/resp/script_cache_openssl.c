#include <openssl/sha.h>
#include <pthread.h>
#include <strings.h>

#include "node/door/resp/resp.h"

struct entry {
    struct hr_script_name name;
    struct hr_script script;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* locking a default mutex cannot fail */
static struct entry entries[HR_SCRIPTS_MAX];
static uint64_t added; /* ever; the next goes to this index, modulo HR_SCRIPTS_MAX */

struct hr_script_name hr_script_name_of(struct hr_span text)
{
    static const char digits[] = "0123456789abcdef";
    uint8_t digest[SHA_DIGEST_LENGTH] = {0};
    struct hr_script_name name = {0};
    (void)SHA1((const uint8_t *)text.at, text.bytes, digest);
    for (size_t i = 0; i < sizeof(digest); i++) {
        name.hex[2 * i] = digits[digest[i] >> 4];
        name.hex[2 * i + 1] = digits[digest[i] & 15];
    }
    return name;
}

static const struct entry *find(const char *hex)
{
    for (uint32_t i = 0; i < added && i < HR_SCRIPTS_MAX; i++) {
        if (strncasecmp(entries[i].name.hex, hex, sizeof(entries[i].name.hex)) == 0) {
            return &entries[i];
        }
    }
    return NULL;
}

void hr_script_cache_put(const struct hr_script_name *name, const struct hr_script *script, bool may_replace)
{
    (void)pthread_mutex_lock(&lock);
    if ((may_replace || added < HR_SCRIPTS_MAX) && find(name->hex) == NULL) {
        entries[added++ % HR_SCRIPTS_MAX] = (struct entry){*name, *script};
    }
    (void)pthread_mutex_unlock(&lock);
}

bool hr_script_cache_find(struct hr_span hex, struct hr_script *ret_script)
{
    (void)pthread_mutex_lock(&lock);
    const struct entry *entry = hex.bytes == sizeof(struct hr_script_name) ? find(hex.at) : NULL;
    if (entry != NULL) {
        *ret_script = entry->script;
    }
    (void)pthread_mutex_unlock(&lock);
    return entry != NULL;
}
