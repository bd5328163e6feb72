/* A preload library that takes a node to the time of the store fixtures, so that nothing in them ever expires.
 *
 * SHIFT_WALL_S and SHIFT_BOOT_S are added to the wall clock and to the time since boot; libfaketime cannot set the two
 * apart. The boot id is hidden, so on every machine a start looks like the first one after a reboot. */
#undef _FORTIFY_SOURCE /* its inline open() would clash with ours */

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

/* NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): the C library's names are reserved */
int clock_gettime(clockid_t clock, struct timespec *ret_time)
{
    int status = (int)syscall(SYS_clock_gettime, clock, ret_time);
    if (status == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_BOOTTIME)) {
        const char *shift = getenv(clock == CLOCK_REALTIME ? "SHIFT_WALL_S" : "SHIFT_BOOT_S");
        ret_time->tv_sec += shift != NULL ? strtol(shift, NULL, 10) : 0;
    }
    return status;
}

int open(const char *path, int flags, ...)
{
    va_list more;
    va_start(more, flags);
    mode_t mode = (flags & O_CREAT) != 0 || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(more, mode_t) : 0;
    va_end(more);
    if (strcmp(path, "/proc/sys/kernel/random/boot_id") == 0) {
        errno = ENOENT;
        return -1;
    }
    return openat(AT_FDCWD, path, flags, mode);
}
/* NOLINTEND(readability-inconsistent-declaration-parameter-name) */
