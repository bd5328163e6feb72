/* Callers as applications are: each is a thread with its own connections, and has one request under way at a time.
 *
 * usage: callers [OPTION]... PROTOCOL HOST:PORT[,HOST:PORT]... REQUEST_FILE CALLERS RATE WARM_UP_MS MS
 *
 *   PROTOCOL      library: libheadroom on its defaults; plain: without direct routing and remembered denials;
 *                 resp: a Redis script whose first result is 1 if it admits; http: forward auth;
 *                 grpc: Gubernator's GetRateLimits for one limit, in requests of one size
 *   REQUEST_FILE  requests, which are drawn at random. Each is a server's number u16, a length u16, and the bytes to
 *                 send. The library chooses the server itself; its bytes are names and values, each ended by a NUL
 *   RATE          requests a second of all callers; 0: as answers come. A caller's request is due at a random moment of
 *                 its interval, and its latency counts from then
 *
 *   --tls-ca FILE      use TLS, and trust this CA
 *   --token TOKEN      for the library
 *   --peeks N          for the library: each caller first peeks N times, to learn the owners and connect to them
 *   --from HOST        connect from this address; not for the library
 *   --timeout-ms MS    count a request as an error after this silence, and connect anew; not for the library
 *   --pool             the callers share one schedule, so a request waits only if all of them are busy. Every request
 *                      of the schedule is sent, however late
 *   --wait             once all are connected, print an empty line, and begin when a line comes on standard input
 *
 * Prints an empty line after the warm-up, and a line of JSON at the end. Exit status: 0 done, 1 failed. */
#include <arpa/inet.h>
#include <fcntl.h>
#include <getopt.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/histogram.h"
#include "base/le.h"
#include "base/units.h"
#include "bench/codec.h"
#include "bench/connection.h"
#include "clients/c/headroom.h"
#include "node/text/json_stream.h"

#define USAGE "usage: callers [OPTION]... PROTOCOL HOST:PORT[,HOST:PORT]... REQUEST_FILE CALLERS RATE WARM_UP_MS MS"
#define CALLERS_MAX 256
#define CONNECTING_MAX 32 /* callers at a time; more would overflow a server's backlog */
#define SERVERS_MAX 8
#define ATTRIBUTES_MAX 8
#define REQUESTS_MAX (1U << 20)
#define MESSAGE_BYTES_MAX 4096
#define SILENCE_NS (5 * HR_NS_PER_S)  /* the default timeout */
#define CONNECT_NS (30 * HR_NS_PER_S) /* at the start, when many handshakes come at once */

struct request {
    uint16_t server;
    struct hr_span bytes;
};

struct plan {
    const char *servers, *tls_ca, *token, *from;
    bool is_library, is_plain, is_pool, must_wait;
    struct codec codec;
    uint32_t route_count;
    struct connection_route routes[SERVERS_MAX];
    int64_t peeks;
    hr_ns timeout_ns;
    hr_ns interval_ns;       /* of one caller, or of the pool; 0: as answers come */
    hr_ns start, begin, end; /* of the warm-up, and of what is counted */
    atomic_llong pool_slots; /* that callers have taken */
    sem_t may_connect;
    pthread_barrier_t barrier;
    uint32_t request_count;
    struct request requests[REQUESTS_MAX];
};

/* A caller's conversation with one server. */
struct line {
    struct connection connection;
    struct codec_stream stream;
    uint32_t sent;
    size_t arrived_bytes;
    char arrived[MESSAGE_BYTES_MAX];
};

struct caller {
    struct plan *plan;
    pthread_t thread;
    unsigned short dice[3];
    int64_t slots; /* that it has taken, without a pool */
    struct headroom *client;
    struct line lines[SERVERS_MAX];
    uint64_t outcomes[CODEC_OUTCOME_COUNT];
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

static enum codec_outcome ask_library(struct caller *caller, struct hr_span texts, bool is_peek)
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
    const enum headroom_status status =
        (is_peek ? headroom_peek : headroom_check)(caller->client, &request, 1, &decision);
    if (status != HEADROOM_OK || decision->failure != HEADROOM_OK) {
        return CODEC_FAILED;
    }
    if (decision->degraded) {
        return decision->allowed ? CODEC_ADMITTED_DEGRADED : CODEC_DENIED_DEGRADED;
    }
    return decision->allowed ? CODEC_ADMITTED : CODEC_DENIED;
}

static bool open_line(struct line *line, const struct plan *plan, uint32_t server, hr_ns timeout_ns)
{
    codec_stream_init(&line->stream, &plan->codec);
    line->sent = 0;
    line->arrived_bytes = 0;
    return connection_open(&line->connection, &plan->routes[server], timeout_ns) &&
           connection_set_timeout(&line->connection, plan->timeout_ns) &&
           connection_send(&line->connection, codec_hello(&plan->codec));
}

static bool send_request(struct line *line, struct hr_span request)
{
    char copy[MESSAGE_BYTES_MAX];
    memcpy(copy, request.at, request.bytes);
    require(codec_number(&line->stream, copy, line->sent++), "the server takes no more requests");
    return connection_send(&line->connection, (struct hr_span){copy, request.bytes});
}

/* Reads to the end of the next answer, and acknowledges what comes before it. Returns its end; 0: no answer came. */
static size_t await_answer(struct line *line)
{
    struct codec_answer answer = {.is_answer = false};
    size_t taken = 0;
    while (!answer.is_answer) {
        const struct hr_span rest = {line->arrived + taken, line->arrived_bytes - taken};
        size_t consumed;
        const enum codec_took took = codec_take(&line->stream, rest, &consumed, &answer);
        require(took != CODEC_BROKEN, "an answer is in another protocol");
        if (took == CODEC_MORE) {
            const size_t room = sizeof(line->arrived) - line->arrived_bytes;
            require(room > 0, "an answer is too long");
            const size_t received = connection_receive(&line->connection, line->arrived + line->arrived_bytes, room);
            if (received == 0) {
                return 0;
            }
            line->arrived_bytes += received;
        } else if (!connection_send(&line->connection, (struct hr_span){(char *)answer.reply, answer.reply_bytes})) {
            return 0;
        }
        taken += consumed;
    }
    return taken;
}

static enum codec_outcome ask_server(struct caller *caller, const struct request *request)
{
    const struct plan *plan = caller->plan;
    const uint32_t server = request->server % plan->route_count;
    struct line *line = &caller->lines[server];
    const bool is_open = line->connection.is_open || open_line(line, plan, server, plan->timeout_ns);
    const size_t bytes = is_open && send_request(line, request->bytes) ? await_answer(line) : 0;
    if (bytes == 0) {
        connection_close(&line->connection); /* or a late answer would be taken for the next one */
        return CODEC_FAILED;
    }
    const enum codec_outcome outcome = codec_outcome(&plan->codec, (struct hr_span){line->arrived, bytes});
    line->arrived_bytes -= bytes;
    memmove(line->arrived, line->arrived + bytes, line->arrived_bytes);
    return outcome;
}

static const struct request *draw_request(struct caller *caller)
{
    return &caller->plan->requests[nrand48(caller->dice) % caller->plan->request_count];
}

static void connect_caller(struct caller *caller)
{
    const struct plan *plan = caller->plan;
    if (plan->is_library) {
        const struct headroom_options options = {.size = sizeof(options),
                                                 .nodes = plan->servers,
                                                 .token = plan->token,
                                                 .tls_ca = plan->tls_ca,
                                                 .flags =
                                                     plan->is_plain ? HEADROOM_NO_DIRECT | HEADROOM_NO_REMEMBER : 0};
        require(headroom_open(&options, &caller->client) == HEADROOM_OK &&
                    headroom_connect(caller->client) == HEADROOM_OK,
                "no node can be reached");
        for (int64_t i = 0; i < plan->peeks; i++) {
            (void)ask_library(caller, draw_request(caller)->bytes, true);
        }
    }
    for (uint32_t server = 0; server < plan->route_count; server++) {
        require(open_line(&caller->lines[server], plan, server, CONNECT_NS), "a server cannot be reached");
    }
}

/* When the caller's next request is due. False: there is none. */
static bool take_slot(struct caller *caller, hr_ns now, hr_ns *ret_due)
{
    struct plan *plan = caller->plan;
    if (plan->interval_ns == 0) {
        *ret_due = now;
        return now < plan->end;
    }
    const int64_t slot = plan->is_pool ? atomic_fetch_add(&plan->pool_slots, 1) : caller->slots++;
    *ret_due = plan->start + slot * plan->interval_ns + nrand48(caller->dice) % plan->interval_ns;
    return (plan->is_pool ? *ret_due : now) < plan->end;
}

static void *run_caller(void *user)
{
    struct caller *caller = user;
    struct plan *plan = caller->plan;
    require(sem_wait(&plan->may_connect) == 0, "cannot wait");
    connect_caller(caller);
    require(sem_post(&plan->may_connect) == 0, "cannot go on");
    (void)pthread_barrier_wait(&plan->barrier); /* all are connected */
    (void)pthread_barrier_wait(&plan->barrier); /* the plan has its times */
    for (hr_ns now = now_ns(), due; take_slot(caller, now, &due);) {
        const struct request *request = draw_request(caller);
        sleep_until(due);
        enum codec_outcome outcome =
            plan->is_library ? ask_library(caller, request->bytes, false) : ask_server(caller, request);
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

static struct sockaddr_in address_of(const char *host, int64_t port)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
    require(inet_pton(AF_INET, host, &address.sin_addr) == 1, "a host is no IPv4 address");
    return address;
}

static void read_routes(struct plan *plan)
{
    struct connection_route route = {.from = address_of(plan->from, 0)};
    if (plan->tls_ca != NULL) {
        route.tls = connection_tls(plan->tls_ca, plan->codec.kind == CODEC_GRPC);
        require(route.tls != NULL, "cannot read the CA");
    }
    char *servers = strdup(plan->servers);
    require(servers != NULL, "no memory");
    for (char *rest = servers; rest != NULL;) {
        char *port = strsep(&rest, ",");
        const char *host = strsep(&port, ":");
        require(port != NULL, "not HOST:PORT");
        require(plan->route_count < SERVERS_MAX, "too many servers");
        route.to = address_of(host, number_of(port, 1, UINT16_MAX));
        plan->routes[plan->route_count++] = route;
    }
    free(servers);
}

static void read_protocol(struct plan *plan, const char *name)
{
    plan->is_plain = strcmp(name, "plain") == 0;
    plan->is_library = plan->is_plain || strcmp(name, "library") == 0;
    if (plan->is_library) {
        return;
    }
    const struct hr_span first = plan->requests[0].bytes;
    require(codec_init(&plan->codec, name, first) && plan->codec.kind != CODEC_FIXED && plan->codec.kind != CODEC_RPC,
            "no such protocol, or the requests are in another");
    for (uint32_t i = 0; i < plan->request_count; i++) {
        const size_t bytes = plan->requests[i].bytes.bytes;
        require(bytes <= MESSAGE_BYTES_MAX, "a request is too long");
        require(plan->codec.kind != CODEC_GRPC || bytes == first.bytes, "the requests differ in size");
    }
    read_routes(plan);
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

/* Returns the seven operands. */
static char **read_options(struct plan *plan, int argc, char **argv)
{
    static const struct option table[] = {
        {"tls-ca", required_argument, NULL, 'c'},
        {"token", required_argument, NULL, 'k'},
        {"peeks", required_argument, NULL, 'n'},
        {"from", required_argument, NULL, 'f'},
        {"timeout-ms", required_argument, NULL, 't'},
        {"pool", no_argument, NULL, 'p'},
        {"wait", no_argument, NULL, 'w'},
        {0},
    };
    plan->from = "0.0.0.0";
    plan->timeout_ns = SILENCE_NS;
    for (int option; (option = getopt_long(argc, argv, "", table, NULL)) != -1;) {
        switch (option) {
        case 'c':
            plan->tls_ca = optarg;
            break;
        case 'k':
            plan->token = optarg;
            break;
        case 'n':
            plan->peeks = number_of(optarg, 0, INT32_MAX);
            break;
        case 'f':
            plan->from = optarg;
            break;
        case 't':
            plan->timeout_ns = number_of(optarg, 1, INT32_MAX) * HR_NS_PER_MS;
            break;
        case 'p':
            plan->is_pool = true;
            break;
        case 'w':
            plan->must_wait = true;
            break;
        default:
            require(false, USAGE);
        }
    }
    require(argc - optind == 7, USAGE);
    return argv + optind;
}

static void print_empty_line(void)
{
    require(puts("") >= 0 && fflush(stdout) == 0, "cannot print");
}

/* Returns once all are connected. They then wait at the barrier. */
static void start_callers(struct plan *plan, struct caller *callers, int64_t count)
{
    require(signal(SIGPIPE, SIG_IGN) != SIG_ERR, "cannot ignore SIGPIPE");
    require(prctl(PR_SET_TIMERSLACK, 1UL) == 0, "no exact timers"); /* slack would count as latency */
    require(sem_init(&plan->may_connect, 0, CONNECTING_MAX) == 0, "no semaphore");
    require(pthread_barrier_init(&plan->barrier, NULL, (unsigned)count + 1) == 0, "no barrier");
    for (int64_t i = 0; i < count; i++) {
        callers[i].plan = plan;
        require(getentropy(callers[i].dice, sizeof(callers[i].dice)) == 0, "no entropy");
        require(pthread_create(&callers[i].thread, NULL, run_caller, &callers[i]) == 0, "no thread");
    }
    (void)pthread_barrier_wait(&plan->barrier);
}

static void join_and_print(struct caller *callers, int64_t count, hr_ns begin)
{
    struct hr_histogram latency = {0};
    uint64_t outcomes[CODEC_OUTCOME_COUNT] = {0};
    for (int64_t i = 0; i < count; i++) {
        require(pthread_join(callers[i].thread, NULL) == 0, "a caller is lost");
        hr_histogram_merge(&latency, &callers[i].latency);
        for (int outcome = 0; outcome < CODEC_OUTCOME_COUNT; outcome++) {
            outcomes[outcome] += callers[i].outcomes[outcome];
        }
    }
    struct hr_json json = hr_json_stream(stdout);
    json.is_spaced = true;
    hr_json_begin_object(&json);
    hr_json_signed(&json, "ns", now_ns() - begin);
    hr_json_whole(&json, "answers", latency.count);
    hr_json_whole(&json, "admitted", outcomes[CODEC_ADMITTED] + outcomes[CODEC_ADMITTED_DEGRADED]);
    hr_json_whole(&json, "denied", outcomes[CODEC_DENIED] + outcomes[CODEC_REFUSED]);
    hr_json_whole(&json, "degraded", outcomes[CODEC_ADMITTED_DEGRADED] + outcomes[CODEC_DENIED_DEGRADED]);
    hr_json_whole(&json, "errors", outcomes[CODEC_FAILED]);
    hr_json_whole(&json, "p50_ns", hr_histogram_quantile(&latency, 500));
    hr_json_whole(&json, "p99_ns", hr_histogram_quantile(&latency, 990));
    hr_json_end_object(&json);
    hr_json_end_line(&json);
}

int main(int argc, char **argv)
{
    static struct plan plan;
    static struct caller callers[CALLERS_MAX];
    char **operands = read_options(&plan, argc, argv);
    plan.servers = operands[1];
    read_requests(&plan, operands[2]);
    read_protocol(&plan, operands[0]);
    const int64_t count = number_of(operands[3], 1, CALLERS_MAX), rate = number_of(operands[4], 0, HR_NS_PER_S);
    const hr_ns warm_up_ns = number_of(operands[5], 0, INT32_MAX) * HR_NS_PER_MS;
    const hr_ns counted_ns = number_of(operands[6], 1, INT32_MAX) * HR_NS_PER_MS;
    plan.interval_ns = rate > 0 ? (plan.is_pool ? 1 : count) * HR_NS_PER_S / rate : 0;

    start_callers(&plan, callers, count);
    if (plan.must_wait) {
        print_empty_line();
        require(getchar() != EOF, "standard input has ended");
    }
    plan.start = now_ns();
    plan.begin = plan.start + warm_up_ns;
    plan.end = plan.begin + counted_ns;
    (void)pthread_barrier_wait(&plan.barrier);
    sleep_until(plan.begin);
    print_empty_line();
    join_and_print(callers, count, plan.begin);
    return 0;
}
