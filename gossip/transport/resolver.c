#include "gossip/transport/resolver.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define HOST_BYTES 256
#define WAIT_NS_MAX (2 * HR_NS_PER_S)

struct entry {
    char host[HOST_BYTES];
    bool is_refreshing; /* its thread reads host without the lock */
    hr_ns refreshed_at; /* 0: never */
    struct hr_host_addresses resolved;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct entry entries[HR_RESOLVER_NAMES_MAX];
static uint32_t entry_count;

static hr_ns now_ns(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * HR_NS_PER_S + now.tv_nsec;
}

static int compare_addresses(const void *a, const void *b)
{
    return strcmp(a, b);
}

/* Blocks for as long as the system's resolver does. */
static void query(const char *host, struct hr_host_addresses *resolved)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *infos;
    if (getaddrinfo(host, NULL, &hints, &infos) != 0) {
        return;
    }
    for (const struct addrinfo *info = infos; info != NULL && resolved->count < HR_RESOLVER_ADDRESSES_MAX;
         info = info->ai_next) {
        char *address = resolved->addresses[resolved->count];
        resolved->count += getnameinfo(info->ai_addr, info->ai_addrlen, address, HR_RESOLVER_ADDRESS_BYTES, NULL, 0,
                                       NI_NUMERICHOST) == 0;
    }
    freeaddrinfo(infos);
    qsort(resolved->addresses, resolved->count, HR_RESOLVER_ADDRESS_BYTES, compare_addresses);
}

static void *refresh(void *user)
{
    struct entry *entry = user;
    struct hr_host_addresses resolved = {0};
    query(entry->host, &resolved);
    (void)pthread_mutex_lock(&lock);
    if (resolved.count > 0) {
        entry->resolved = resolved;
    }
    entry->refreshed_at = now_ns();
    entry->is_refreshing = false;
    (void)pthread_mutex_unlock(&lock);
    return NULL;
}

/* The thread may outlive the process's signal handlers, so it takes no signals. */
static void start_refresh(struct entry *entry)
{
    pthread_t thread;
    sigset_t all, before;
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    entry->is_refreshing = pthread_create(&thread, NULL, refresh, entry) == 0;
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (entry->is_refreshing) {
        (void)pthread_detach(thread);
    }
}

/* NULL: every entry is being refreshed. */
static struct entry *find_or_add(const char *host)
{
    struct entry *oldest = NULL;
    for (struct entry *entry = entries; entry < entries + entry_count; entry++) {
        if (strcmp(entry->host, host) == 0) {
            return entry;
        }
        if (!entry->is_refreshing && (oldest == NULL || entry->refreshed_at < oldest->refreshed_at)) {
            oldest = entry;
        }
    }
    struct entry *added = entry_count < HR_RESOLVER_NAMES_MAX ? &entries[entry_count++] : oldest;
    if (added != NULL) {
        *added = (struct entry){0};
        (void)snprintf(added->host, sizeof(added->host), "%s", host);
    }
    return added;
}

bool hr_host_is_numeric(const char *host)
{
    struct in6_addr address;
    return inet_pton(AF_INET, host, &address) == 1 || inet_pton(AF_INET6, host, &address) == 1;
}

void hr_resolver_lookup(const char *host, hr_ns age_ns_max, struct hr_host_addresses *ret_resolved)
{
    ret_resolved->count = 0;
    if (hr_host_is_numeric(host)) {
        (void)snprintf(ret_resolved->addresses[ret_resolved->count++], HR_RESOLVER_ADDRESS_BYTES, "%.63s", host);
        return;
    }
    (void)pthread_mutex_lock(&lock);
    struct entry *entry = strlen(host) < HOST_BYTES ? find_or_add(host) : NULL;
    if (entry != NULL) {
        if (!entry->is_refreshing && (entry->refreshed_at == 0 || now_ns() - entry->refreshed_at > age_ns_max)) {
            start_refresh(entry);
        }
        *ret_resolved = entry->resolved;
    }
    (void)pthread_mutex_unlock(&lock);
}

static bool is_any_refreshing(void)
{
    bool is_refreshing = false;
    (void)pthread_mutex_lock(&lock);
    for (uint32_t i = 0; i < entry_count; i++) {
        is_refreshing |= entries[i].is_refreshing;
    }
    (void)pthread_mutex_unlock(&lock);
    return is_refreshing;
}

void hr_resolver_wait(void)
{
    const hr_ns deadline = now_ns() + WAIT_NS_MAX;
    while (is_any_refreshing() && now_ns() < deadline) {
        (void)nanosleep(&(struct timespec){.tv_nsec = HR_NS_PER_MS}, NULL);
    }
}

bool hr_resolver_pick(const char *host, uint32_t attempt, char ret_address[HR_RESOLVER_ADDRESS_BYTES])
{
    struct hr_host_addresses resolved;
    hr_resolver_lookup(host, HR_NS_PER_S, &resolved);
    if (resolved.count == 0) {
        return false;
    }
    const char *address = resolved.addresses[attempt % resolved.count];
    memcpy(ret_address, address, strlen(address) + 1);
    return true;
}

bool hr_resolver_has_moved(const char *host, const char *address)
{
    struct hr_host_addresses resolved;
    hr_resolver_lookup(host, 5 * HR_NS_PER_S, &resolved);
    return resolved.count > 0 &&
           bsearch(address, resolved.addresses, resolved.count, HR_RESOLVER_ADDRESS_BYTES, compare_addresses) == NULL;
}
