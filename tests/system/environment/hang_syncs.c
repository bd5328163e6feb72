/* Preloaded into a node: fdatasync waits for as long as the file named by HANG_SYNCS exists. */
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int fildes)
{
    const char *flag = getenv("HANG_SYNCS");
    while (flag != NULL && access(flag, F_OK) == 0) {
        (void)usleep(10000);
    }
    return (int)syscall(SYS_fdatasync, fildes);
}
