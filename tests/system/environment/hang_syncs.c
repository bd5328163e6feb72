/* Preloaded into a node: fdatasync waits for as long as the file named by HANG_SYNCS exists. Each one also takes
 * SLOW_SYNCS_MS longer. */
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int fildes)
{
    const char *flag = getenv("HANG_SYNCS");
    while (flag != NULL && access(flag, F_OK) == 0) {
        (void)usleep(10000);
    }
    const char *slow_ms = getenv("SLOW_SYNCS_MS");
    if (slow_ms != NULL) {
        (void)usleep((useconds_t)strtoul(slow_ms, NULL, 10) * 1000);
    }
    return (int)syscall(SYS_fdatasync, fildes);
}
