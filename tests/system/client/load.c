/* client_load NODES [TOKEN CA_FILE]: an application under load, on the library's default settings. Its threads make
 * every typed call as fast as they can. It prints its counts as JSON for each line of its input, and once more when the
 * input has ended and the threads have stopped. */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

#include "clients/c/headroom.h"

#define THREADS 6
#define KEYS 16

static struct headroom_options options = {.size = sizeof(options)};
static atomic_bool must_stop;
static atomic_ulong rounds, errors, fallbacks, admitted, charged;

static bool succeeds(struct headroom *client, enum headroom_status status, const char *call)
{
    if (status != HEADROOM_OK) {
        errors++;
        (void)fprintf(stderr, "%s: %s\n", call, headroom_error(client));
    }
    return status == HEADROOM_OK;
}

static void use_lease(struct headroom *client, const struct headroom_decision *decision)
{
    for (size_t i = 0; i < decision->limit_count; i++) {
        const char *lease = decision->limits[i]->lease;
        if (lease != NULL) {
            (void)succeeds(client, headroom_renew(client, lease, NULL), "renew");
            (void)succeeds(client, headroom_release(client, lease, NULL), "release");
        }
    }
}

/* Each call has its own attribute, and so its own limit. */
static void run_round(struct headroom *client, const char *key)
{
    struct headroom_attribute attribute = {"checked", key};
    const struct headroom_request request = {.size = sizeof(request), .attributes = &attribute, .attribute_count = 1};
    const struct headroom_decision *decision;
    (void)succeeds(client, headroom_check(client, &request, 1, &decision), "check");
    admitted += decision->allowed;
    if (decision->failure != HEADROOM_OK) {
        fallbacks++;
        (void)fprintf(stderr, "fallback: %s\n", headroom_error(client));
    } else if (!decision->allowed) {
        (void)fprintf(stderr, "denied: degraded=%d\n", decision->degraded);
    }
    (void)succeeds(client, headroom_report(client, &request, 200), "report");
    attribute.name = "charged";
    charged += succeeds(client, headroom_charge(client, &request, 1, NULL), "charge");
    attribute.name = "job";
    (void)succeeds(client, headroom_check(client, &request, 1, &decision), "check");
    (void)succeeds(client, headroom_refund(client, &request, 1, NULL), "refund");
    use_lease(client, decision);
}

static void *run_thread(void *unused)
{
    struct headroom *client;
    enum headroom_status status = headroom_open(&options, &client);
    while (succeeds(client, status, "open") && !must_stop) {
        char key[16];
        (void)snprintf(key, sizeof(key), "k%lu", rounds++ % KEYS);
        run_round(client, key);
    }
    headroom_close(client);
    return unused;
}

static void print_counts(void)
{
    printf("{\"threads\": %d, \"keys\": %d, \"rounds\": %lu, \"errors\": %lu, \"fallbacks\": %lu, \"checked\": %lu, "
           "\"charged\": %lu}\n",
           THREADS, KEYS, rounds, errors, fallbacks, admitted, charged);
    (void)fflush(stdout);
}

int main(int argc, char **argv)
{
    pthread_t threads[THREADS];
    char line[16];
    if (argc != 2 && argc != 4) {
        return 2;
    }
    options.nodes = argv[1];
    if (argc == 4) {
        options.token = argv[2];
        options.tls_ca = argv[3];
    }
    for (int i = 0; i < THREADS; i++) {
        if (pthread_create(&threads[i], NULL, run_thread, NULL) != 0) {
            return 1;
        }
    }
    while (fgets(line, sizeof(line), stdin) != NULL) {
        print_counts();
    }
    must_stop = true;
    for (int i = 0; i < THREADS; i++) {
        (void)pthread_join(threads[i], NULL);
    }
    print_counts();
    return 0;
}
