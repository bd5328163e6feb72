#include "chaos/live/syncs.h"

#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <pthread.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/minmax.h"
#include "node/net/clock.h"

#define PATH_BYTES (HR_CONFIG_PATH_BYTES_MAX + HR_CONFIG_NAME_BYTES_MAX + 4)

#define LOOK_NS (50 * HR_NS_PER_MS) /* for a changed delay */

static uint32_t node_of(const struct hr_syncs *syncs, const struct seccomp_notif *call)
{
    char link[64], file[PATH_BYTES], folder[PATH_BYTES];
    (void)snprintf(link, sizeof(link), "/proc/%u/fd/%d", call->pid, (int)call->data.args[0]);
    ssize_t file_bytes = readlink(link, file, sizeof(file));
    for (uint32_t i = 0; i < syncs->local->plan.node_count; i++) {
        int bytes = snprintf(folder, sizeof(folder), "%s/%s/", syncs->local->folder, syncs->local->plan.nodes[i].name);
        if (bytes <= file_bytes && memcmp(file, folder, (size_t)bytes) == 0) {
            return i;
        }
    }
    return syncs->local->plan.node_count;
}

static void let_go(const struct hr_syncs *syncs, uint64_t id)
{
    struct seccomp_notif_resp response = {.id = id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
    (void)ioctl(syncs->listener, SECCOMP_IOCTL_NOTIF_SEND, &response); /* fails where the caller has been killed */
}

static void take_call(struct hr_syncs *syncs)
{
    struct seccomp_notif call = {0};
    if (ioctl(syncs->listener, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) {
        return; /* the caller has been killed */
    }
    if (syncs->held_count == HR_SYNCS_HELD_MAX) {
        let_go(syncs, call.id);
        return;
    }
    syncs->held[syncs->held_count++] = (struct hr_held_sync){call.id, node_of(syncs, &call), hr_clock_steady()};
}

/* Returns the milliseconds until the next is due; -1: none waits. */
static int let_due_go(struct hr_syncs *syncs, hr_ns now)
{
    hr_ns next = INT64_MAX;
    for (uint32_t i = syncs->held_count; i-- > 0;) {
        uint32_t node = syncs->held[i].node;
        hr_ns until = syncs->held[i].since + (node < syncs->local->plan.node_count ? syncs->delays[node] : 0);
        if (until <= now) {
            let_go(syncs, syncs->held[i].id);
            syncs->held[i] = syncs->held[--syncs->held_count];
        } else if (until < next) {
            next = until;
        }
    }
    return next == INT64_MAX ? -1 : (int)hr_ms_ceil(hr_min(next - now, LOOK_NS));
}

static void *supervise(void *user)
{
    struct hr_syncs *syncs = user;
    struct pollfd calls = {.fd = syncs->listener, .events = POLLIN};
    while ((calls.revents & (POLLHUP | POLLNVAL)) == 0) {
        if (poll(&calls, 1, let_due_go(syncs, hr_clock_steady())) > 0 && (calls.revents & POLLIN) != 0) {
            take_call(syncs);
        }
    }
    return NULL;
}

/* It guards nothing, so it need not mind the numbers of other architectures. Returns the listener, or -1. */
static int install_filter(void)
{
    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 2, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
    };
    const struct sock_fprog filter = {sizeof(steps) / sizeof(steps[0]), steps};
    if (prctl(PR_SET_NO_NEW_PRIVS, 1UL, 0UL, 0UL, 0UL) != 0) {
        return -1;
    }
    return (int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER, &filter);
}

/* Signals are for the thread that waits for them (local_run.h). Returns an errno, or 0. */
static int start_thread(struct hr_syncs *syncs)
{
    pthread_t thread;
    sigset_t all, before;
    (void)sigfillset(&all); /* none of these three can fail */
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    int error = pthread_create(&thread, NULL, supervise, syncs);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    return error != 0 ? error : pthread_detach(thread);
}

bool hr_syncs_open(struct hr_syncs *syncs, const struct hr_local *local)
{
    syncs->local = local;
    syncs->listener = install_filter();
    if (syncs->listener < 0) {
        return false;
    }
    errno = start_thread(syncs);
    return errno == 0;
}
