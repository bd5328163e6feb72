/* Asks whether an API key may make a request, as a server would before it does the work.
 *
 *   cc example.c $(pkg-config --cflags --libs headroom) -o example
 *   ./example 127.0.0.1:7400,127.0.0.1:7410 k1 */
#include <headroom.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

static int handle_request(struct headroom *client, const char *api_key)
{
    const struct headroom_attribute attributes[] = {{"api_key", api_key}, {"route", "search"}};
    const struct headroom_request request = {.size = sizeof(request), .attributes = attributes, .attribute_count = 2};
    const struct headroom_decision *decision;

    if (headroom_check(client, &request, 1, &decision) != HEADROOM_OK) {
        fprintf(stderr, "%s\n", headroom_error(client));
        return 2;
    }
    if (decision->failure != HEADROOM_OK) {
        fprintf(stderr, "failing open: %s\n", headroom_error(client));
    }
    if (!decision->allowed) {
        printf("denied, retry after %" PRId64 " ms\n", decision->retry_after_ms);
        return 1;
    }

    printf("allowed\n"); /* The work goes here, after decision->delay_ms. */

    for (size_t i = 0; i < decision->limit_count; i++) {
        const struct headroom_limit *limit = decision->limits[i];
        printf("%s: %" PRId64 " of %" PRId64 " left\n", limit->name, limit->remaining, limit->limit);
        if (limit->lease != NULL && headroom_release(client, limit->lease, NULL) != HEADROOM_OK) {
            fprintf(stderr, "the slot stays taken until its ttl: %s\n", headroom_error(client));
        }
    }
    return 0;
}

int main(int argc, char **argv)
{
    if (argc != 3) {
        fprintf(stderr, "usage: example HOST:PORT[,HOST:PORT...] API_KEY\n");
        return 2;
    }
    const struct headroom_options options = {
        .size = sizeof(options), .nodes = argv[1], .token = getenv("HEADROOM_TOKEN")};
    struct headroom *client;
    int status = 2;
    if (headroom_open(&options, &client) == HEADROOM_OK) {
        status = handle_request(client, argv[2]);
    } else {
        fprintf(stderr, "%s\n", headroom_error(client));
    }
    headroom_close(client);
    return status;
}
