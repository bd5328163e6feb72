/* Stands in for DNS, by the linker's --wrap: `slow.test` never resolves, `once.test` is 127.0.0.1 the first time only,
 * and any other name is 127.0.0.1 and ::1. */
#include <netdb.h>
#include <stdatomic.h>
#include <stddef.h>
#include <string.h>
#include <unistd.h>

typedef int resolve_fn(const char *host, const char *port, const struct addrinfo *hints, struct addrinfo **ret_list);
resolve_fn system_resolve __asm__("__real_getaddrinfo");
resolve_fn test_resolve __asm__("__wrap_getaddrinfo");

int test_resolve(const char *host, const char *port, const struct addrinfo *hints, struct addrinfo **ret_list)
{
    static atomic_bool was_asked;
    if ((hints->ai_flags & AI_NUMERICHOST) != 0) {
        return system_resolve(host, port, hints, ret_list);
    }
    while (strcmp(host, "slow.test") == 0) {
        (void)pause();
    }
    if (strcmp(host, "once.test") == 0) {
        return atomic_exchange(&was_asked, 1) ? EAI_AGAIN : system_resolve("127.0.0.1", port, hints, ret_list);
    }
    return system_resolve(NULL, port, hints, ret_list);
}
