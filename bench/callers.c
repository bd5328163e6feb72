/* Callers as applications are: each is a thread with its own connections, and has one request under way at a time.
 *
 * usage: callers PROTOCOL HOST:PORT[,HOST:PORT]... REQUEST_FILE CALLERS RATE WARM_UP_MS MS
 *
 *   PROTOCOL      library: libheadroom on its defaults; plain: without direct routing and remembered denials;
 *                 resp: a Redis script whose first result is 1 if it admits; http: forward auth
 *   REQUEST_FILE  requests, which are drawn at random. Each is a server's number u16, a length u16, and the bytes to
 *                 send. The library chooses the server itself; its bytes are names and values, each ended by a NUL
 *   RATE          requests a second of all callers; 0: as answers come. A caller's request is due at a random moment of
 *                 its interval, and its latency counts from then
 *
 * Prints an empty line after the warm-up, and a line of JSON at the end. Exit status: 0 done, 1 failed. */
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/histogram.h"
#include "base/le.h"
#include "base/units.h"
#include "bench/codec.h"
#include "clients/c/headroom.h"
#include "node/text/json_stream.h"

#define CALLERS_MAX 256
#define SERVERS_MAX 8
#define ATTRIBUTES_MAX 8
#define REQUESTS_MAX (1U << 20)
#define ANSWER_BYTES_MAX 4096
#define SILENCE_S 5

enum outcome { ADMITTED, DENIED, DEGRADED, FAILED, OUTCOME_COUNT, INCOMPLETE };

struct request {
    uint16_t server;
    struct hr_span bytes;
};

struct plan {
    const char *servers;
    bool is_library, is_plain, is_http;
    hr_ns interval_ns, begin, end;
    uint32_t request_count;
    struct request requests[REQUESTS_MAX];
};

struct caller {
    const struct plan *plan;
    pthread_t thread;
    unsigned short dice[3];
    struct headroom *client;
    int sockets[SERVERS_MAX];
    uint32_t socket_count;
    struct codec_stream stream;
    uint64_t outcomes[OUTCOME_COUNT];
    struct hr_histogram latency;
};

static void require(bool is_fine, const char *what)
{
    if (!is_fine) {
        (void)fprintf(stderr, "callers: %s\n", what);
        _exit(1);
    }
}

static hr_ns now_ns(void)
{
    struct timespec now;
    require(clock_gettime(CLOCK_MONOTONIC, &now) == 0, "no clock");
    return now.tv_sec * HR_NS_PER_S + now.tv_nsec;
}

static void sleep_until(hr_ns at)
{
    const struct timespec time = {at / HR_NS_PER_S, at % HR_NS_PER_S};
    while (now_ns() < at) {
        (void)clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &time, NULL);
    }
}

static enum outcome ask_library(struct caller *caller, struct hr_span texts)
{
    struct headroom_attribute attributes[ATTRIBUTES_MAX];
    struct headroom_request request = {.size = sizeof(request), .attributes = attributes};
    const struct headroom_decision *decision;
    for (const char *name = texts.at; name < texts.at + texts.bytes;) {
        const char *value = name + strlen(name) + 1;
        require(request.attribute_count < ATTRIBUTES_MAX, "too many attributes");
        attributes[request.attribute_count++] = (struct headroom_attribute){name, value};
        name = value + strlen(value) + 1;
    }
    if (headroom_check(caller->client, &request, 1, &decision) != HEADROOM_OK || decision->failure != HEADROOM_OK) {
        return FAILED;
    }
    return decision->degraded ? DEGRADED : decision->allowed ? ADMITTED : DENIED;
}

static enum outcome read_answer(struct caller *caller, struct hr_span arrived)
{
    struct codec_answer answer;
    size_t consumed;
    enum codec_took took = codec_take(&caller->stream, arrived, &consumed, &answer);
    require(took != CODEC_BROKEN, "an answer is in another protocol");
    if (took == CODEC_MORE) {
        return INCOMPLETE;
    }
    enum codec_outcome outcome = codec_outcome(caller->stream.codec, arrived);
    return outcome == CODEC_ADMITTED ? ADMITTED : outcome == CODEC_FAILED ? FAILED : DENIED;
}

static enum outcome ask_socket(struct caller *caller, const struct request *request)
{
    char answer[ANSWER_BYTES_MAX];
    struct hr_span arrived = {answer, 0};
    enum outcome outcome = INCOMPLETE;
    int fd = caller->sockets[request->server % caller->socket_count];
    require(send(fd, request->bytes.at, request->bytes.bytes, MSG_NOSIGNAL) == (ssize_t)request->bytes.bytes,
            "the server does not read");
    while (outcome == INCOMPLETE) {
        ssize_t received = recv(fd, answer + arrived.bytes, sizeof(answer) - arrived.bytes, 0);
        require(received > 0, "the server does not answer");
        arrived.bytes += (size_t)received;
        outcome = read_answer(caller, arrived);
    }
    return outcome;
}

static void *run_caller(void *user)
{
    struct caller *caller = user;
    const struct plan *plan = caller->plan;
    for (hr_ns now = now_ns(), slot = now; now < plan->end; slot += plan->interval_ns) {
        const struct request *request = &plan->requests[nrand48(caller->dice) % plan->request_count];
        hr_ns due = plan->interval_ns > 0 ? slot + nrand48(caller->dice) % plan->interval_ns : now;
        sleep_until(due);
        enum outcome outcome = plan->is_library ? ask_library(caller, request->bytes) : ask_socket(caller, request);
        now = now_ns();
        if (now >= plan->begin) {
            caller->outcomes[outcome]++;
            hr_histogram_add(&caller->latency, (uint64_t)(now - due));
        }
    }
    return NULL;
}

static int64_t number_of(const char *text, int64_t least, int64_t most)
{
    char *end;
    int64_t number = strtoll(text, &end, 10);
    require(end != text && *end == '\0' && number >= least && number <= most, "a number is out of range");
    return number;
}

static int connect_to(char *server)
{
    const int on = 1;
    const struct timeval silence = {.tv_sec = SILENCE_S};
    struct sockaddr_in address = {.sin_family = AF_INET};
    require(inet_pton(AF_INET, strsep(&server, ":"), &address.sin_addr) == 1 && server != NULL, "not HOST:PORT");
    address.sin_port = htons((uint16_t)number_of(server, 1, UINT16_MAX));
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    require(fd >= 0 && setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)) == 0 &&
                setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &silence, sizeof(silence)) == 0 &&
                connect(fd, (struct sockaddr *)&address, sizeof(address)) == 0,
            "a server cannot be reached");
    return fd;
}

static void open_caller(struct caller *caller, const struct plan *plan)
{
    static const struct codec resp = {.kind = CODEC_RESP}, http = {.kind = CODEC_HTTP};
    caller->plan = plan;
    require(getentropy(caller->dice, sizeof(caller->dice)) == 0, "no entropy");
    if (plan->is_library) {
        const struct headroom_options options = {.size = sizeof(options),
                                                 .nodes = plan->servers,
                                                 .flags =
                                                     plan->is_plain ? HEADROOM_NO_DIRECT | HEADROOM_NO_REMEMBER : 0};
        require(headroom_open(&options, &caller->client) == HEADROOM_OK &&
                    headroom_connect(caller->client) == HEADROOM_OK,
                "no node can be reached");
        return;
    }
    char *servers = strdup(plan->servers);
    require(servers != NULL, "no memory");
    for (char *rest = servers; rest != NULL;) {
        require(caller->socket_count < SERVERS_MAX, "too many servers");
        caller->sockets[caller->socket_count++] = connect_to(strsep(&rest, ","));
    }
    free(servers);
    codec_stream_init(&caller->stream, plan->is_http ? &http : &resp);
}

static void read_requests(struct plan *plan, const char *path)
{
    struct stat file;
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    require(fd >= 0 && fstat(fd, &file) == 0, "cannot open the requests");
    const char *bytes = mmap(NULL, (size_t)file.st_size, PROT_READ, MAP_PRIVATE | MAP_POPULATE, fd, 0);
    require(bytes != MAP_FAILED && close(fd) == 0, "cannot read the requests");
    struct hr_le_reader in = hr_le_reader_of((struct hr_span){bytes, (size_t)file.st_size});
    while (!hr_le_is_at_end(&in)) {
        require(!in.failed && plan->request_count < REQUESTS_MAX, "the requests are malformed, or too many");
        struct request *request = &plan->requests[plan->request_count++];
        request->server = hr_le_read_u16(&in);
        request->bytes = hr_le_read_bytes(&in, hr_le_read_u16(&in));
    }
}

static void join_and_print(struct caller *callers, int64_t count, hr_ns begin)
{
    struct hr_histogram latency = {0};
    uint64_t outcomes[OUTCOME_COUNT] = {0};
    for (int64_t i = 0; i < count; i++) {
        require(pthread_join(callers[i].thread, NULL) == 0, "a caller is lost");
        hr_histogram_merge(&latency, &callers[i].latency);
        for (int outcome = 0; outcome < OUTCOME_COUNT; outcome++) {
            outcomes[outcome] += callers[i].outcomes[outcome];
        }
    }
    struct hr_json json = hr_json_stream(stdout);
    json.is_spaced = true;
    hr_json_begin_object(&json);
    hr_json_signed(&json, "ns", now_ns() - begin);
    hr_json_whole(&json, "answers", latency.count);
    hr_json_whole(&json, "denied", outcomes[DENIED]);
    hr_json_whole(&json, "degraded", outcomes[DEGRADED]);
    hr_json_whole(&json, "errors", outcomes[FAILED]);
    hr_json_whole(&json, "p50_ns", hr_histogram_quantile(&latency, 500));
    hr_json_whole(&json, "p99_ns", hr_histogram_quantile(&latency, 990));
    hr_json_end_object(&json);
    hr_json_end_line(&json);
}

int main(int argc, char **argv)
{
    static struct plan plan;
    static struct caller callers[CALLERS_MAX];
    require(argc == 8, "usage: callers PROTOCOL HOST:PORT[,HOST:PORT]... REQUEST_FILE CALLERS RATE WARM_UP_MS MS");
    plan.is_plain = strcmp(argv[1], "plain") == 0;
    plan.is_library = plan.is_plain || strcmp(argv[1], "library") == 0;
    plan.is_http = strcmp(argv[1], "http") == 0;
    require(plan.is_library || plan.is_http || strcmp(argv[1], "resp") == 0, "no such protocol");
    plan.servers = argv[2];
    read_requests(&plan, argv[3]);
    int64_t count = number_of(argv[4], 1, CALLERS_MAX), rate = number_of(argv[5], 0, HR_NS_PER_S);
    plan.interval_ns = rate > 0 ? count * HR_NS_PER_S / rate : 0;
    for (int64_t i = 0; i < count; i++) {
        open_caller(&callers[i], &plan);
    }
    require(prctl(PR_SET_TIMERSLACK, 1UL) == 0, "no exact timers"); /* slack would count as latency */
    plan.begin = now_ns() + number_of(argv[6], 0, INT32_MAX) * HR_NS_PER_MS;
    plan.end = plan.begin + number_of(argv[7], 1, INT32_MAX) * HR_NS_PER_MS;
    for (int64_t i = 0; i < count; i++) {
        require(pthread_create(&callers[i].thread, NULL, run_caller, &callers[i]) == 0, "no thread");
    }
    sleep_until(plan.begin);
    require(puts("") >= 0 && fflush(stdout) == 0, "cannot print");
    join_and_print(callers, count, plan.begin);
    return 0;
}
