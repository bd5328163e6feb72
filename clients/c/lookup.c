#include "clients/c/lookup.h"

#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "clients/c/clock.h"

struct hrc_lookup {
    struct hrc_host host;
    pid_t process; /* after a fork the child has the struct, but not the thread */
    pthread_mutex_t mutex;
    pthread_cond_t finished;
    bool is_finished, is_abandoned; /* whoever sets the second of these frees the struct */
    int status;
    struct hrc_addresses addresses;
};

static int compare_addresses(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(union hrc_address));
}

/* Returns getaddrinfo's status. */
static int resolve(const struct hrc_host *host, int flags, struct hrc_addresses *ret_addresses)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV | flags};
    struct addrinfo *list = NULL;
    int status = getaddrinfo(host->name, host->port, &hints, &list);
    if (status != 0) {
        return status;
    }
    memset(ret_addresses, 0, sizeof(*ret_addresses));
    for (const struct addrinfo *one = list; one != NULL && ret_addresses->count < HRC_ADDRESSES_MAX;
         one = one->ai_next) {
        memcpy(&ret_addresses->at[ret_addresses->count++], one->ai_addr, one->ai_addrlen);
    }
    freeaddrinfo(list);
    qsort(ret_addresses->at, ret_addresses->count, sizeof(ret_addresses->at[0]), compare_addresses);
    return 0;
}

/* Sets one side's flag. The side that comes last frees the lookup. */
static void leave(struct hrc_lookup *lookup, bool *flag)
{
    (void)pthread_mutex_lock(&lookup->mutex);
    *flag = true;
    bool is_last = lookup->is_finished && lookup->is_abandoned;
    (void)pthread_cond_signal(&lookup->finished);
    (void)pthread_mutex_unlock(&lookup->mutex);
    if (is_last) {
        (void)pthread_cond_destroy(&lookup->finished);
        (void)pthread_mutex_destroy(&lookup->mutex);
        free(lookup);
    }
}

static void *run(void *argument)
{
    struct hrc_lookup *lookup = argument;
    lookup->status = resolve(&lookup->host, 0, &lookup->addresses);
    leave(lookup, &lookup->is_finished);
    return NULL;
}

static struct hrc_lookup *start(const struct hrc_host *host, struct hrc_error *error)
{
    struct hrc_lookup *lookup = malloc(sizeof(*lookup));
    if (lookup == NULL) {
        (void)hrc_fail_memory(error);
        return NULL;
    }
    *lookup = (struct hrc_lookup){
        .host = *host, .process = getpid(), .mutex = PTHREAD_MUTEX_INITIALIZER, .finished = PTHREAD_COND_INITIALIZER};
    pthread_t thread;
    sigset_t all, before;
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    int status = pthread_create(&thread, NULL, run, lookup);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (status != 0) {
        free(lookup);
        (void)hrc_fail_errno(error, HEADROOM_UNREACHABLE, "cannot start a thread to look the name up", status);
        return NULL;
    }
    (void)pthread_detach(thread);
    return lookup;
}

static bool wait_until_finished(struct hrc_lookup *lookup, int64_t deadline_ms)
{
    const struct timespec deadline = hrc_timespec(deadline_ms);
    int status = 0;
    (void)pthread_mutex_lock(&lookup->mutex);
    while (!lookup->is_finished && status == 0) {
        status = pthread_cond_clockwait(&lookup->finished, &lookup->mutex, CLOCK_MONOTONIC, &deadline);
    }
    bool is_finished = lookup->is_finished;
    (void)pthread_mutex_unlock(&lookup->mutex);
    return is_finished;
}

bool hrc_lookup(struct hrc_lookup **pending, const struct hrc_host *host, int64_t deadline_ms,
                struct hrc_addresses *ret_addresses, struct hrc_error *error)
{
    if (resolve(host, AI_NUMERICHOST, ret_addresses) == 0) {
        return true;
    }
    if (*pending != NULL && (*pending)->process != getpid()) {
        hrc_lookup_abandon(pending);
    }
    if (*pending == NULL && (*pending = start(host, error)) == NULL) {
        return false;
    }
    if (!wait_until_finished(*pending, deadline_ms)) {
        return hrc_fail(error, HEADROOM_TIMEOUT, "the node's name was not resolved");
    }
    int status = (*pending)->status;
    if (status == 0) {
        *ret_addresses = (*pending)->addresses;
    }
    hrc_lookup_abandon(pending);
    return status == 0 || hrc_fail(error, HEADROOM_UNREACHABLE, "the node cannot be reached: %s", gai_strerror(status));
}

void hrc_lookup_abandon(struct hrc_lookup **pending)
{
    struct hrc_lookup *lookup = *pending;
    *pending = NULL;
    if (lookup != NULL && lookup->process == getpid()) {
        leave(lookup, &lookup->is_abandoned);
    } else {
        free(lookup);
    }
}
