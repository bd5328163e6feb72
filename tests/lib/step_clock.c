#include "tests/lib/step_clock.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

/* No steady clock gets this far, so a later deadline is one of the wall clock. */
#define WALL_S_MIN 500000000

static _Atomic int64_t own_offset_s;
static _Atomic int64_t *shared_offset_s = &own_offset_s;

/* STEP_CLOCK_FILE holds the offset as a native 64-bit integer. It is mapped, so reading it needs no descriptor. */
__attribute__((constructor)) static void map_offset(void)
{
    const char *path = getenv("STEP_CLOCK_FILE");
    if (path == NULL) {
        return;
    }
    int file = open(path, O_RDONLY | O_CLOEXEC);
    void *mapped = mmap(NULL, sizeof(*shared_offset_s), PROT_READ, MAP_SHARED, file, 0);
    if (mapped == MAP_FAILED) {
        abort();
    }
    (void)close(file);
    shared_offset_s = mapped;
}

void step_clock_set(int64_t offset_s)
{
    atomic_store(&own_offset_s, offset_s);
}

/* NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): the C library's names are reserved */
int clock_gettime(clockid_t clock, struct timespec *ret_time)
{
    int status = (int)syscall(SYS_clock_gettime, clock, ret_time);
    if (status == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) {
        ret_time->tv_sec += atomic_load(shared_offset_s);
    }
    return status;
}

int gettimeofday(struct timeval *restrict ret_time, void *restrict zone)
{
    (void)zone;
    struct timespec now;
    int status = clock_gettime(CLOCK_REALTIME, &now);
    *ret_time = (struct timeval){now.tv_sec, now.tv_nsec / 1000};
    return status;
}

time_t(time)(time_t *ret_seconds)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_REALTIME, &now);
    if (ret_seconds != NULL) {
        *ret_seconds = now.tv_sec;
    }
    return now.tv_sec;
}

/* A wait that is pending at a step ends when it would have. A caller that then reads the clock waits on. */
int pthread_cond_timedwait(pthread_cond_t *restrict condition, pthread_mutex_t *restrict mutex,
                           const struct timespec *restrict until)
{
    if (until->tv_sec < WALL_S_MIN) {
        return pthread_cond_clockwait(condition, mutex, CLOCK_MONOTONIC, until);
    }
    const struct timespec real = {until->tv_sec - atomic_load(shared_offset_s), until->tv_nsec};
    return pthread_cond_clockwait(condition, mutex, CLOCK_REALTIME, &real);
}
/* NOLINTEND(readability-inconsistent-declaration-parameter-name) */
