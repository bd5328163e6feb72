#include "cli/backup/session.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/minmax.h"
#include "node/text/json_stream.h"
#include "rpc/msgpack/pairs.h"

#define TIMEOUTS_OF_PATIENCE 6
#define RESEND_NS HR_NS_PER_S

/* The pause before a poll is a part of the time waited so far, within these bounds. */
#define PAUSE_NS_MIN (200 * HR_NS_PER_US)
#define PAUSE_NS_MAX (50 * HR_NS_PER_MS)

static hr_ns steady_now(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_MONOTONIC, &now); /* cannot fail on Linux */
    return now.tv_sec * HR_NS_PER_S + now.tv_nsec;
}

static void pause_since(hr_ns since)
{
    const struct timespec pause = {.tv_nsec = hr_min(PAUSE_NS_MIN + (steady_now() - since) / 4, PAUSE_NS_MAX)};
    (void)nanosleep(&pause, NULL);
}

static bool unpack_data(struct hr_span result, struct hr_span *ret_data)
{
    struct hr_pairs pairs;
    struct hr_pair pair;
    return hr_pairs_begin(&pairs, result) == HR_OK && hr_pairs_next(&pairs, &pair) == HR_OK &&
           hr_unpack_text(&(struct hr_unpacker){pair.value}, ret_data) == HR_OK;
}

static int begin(struct hr_backup_session *session, enum hr_method method)
{
    static const struct hr_params none;
    struct hr_client *client = &session->client;
    struct hr_span result, data;
    struct hr_backup_origin origin;
    enum hr_client_end end = hr_client_call(client, method, &none, &result);
    if (client->status == HEADROOM_UNIMPLEMENTED) {
        (void)hr_problem_set(&client->problem, client->where,
                             "the node is too old for backups: upgrade the whole region first");
    }
    if (end != HR_CLIENT_ANSWERED) {
        return hr_ask_fail(client, end);
    }
    if (!unpack_data(result, &data) || data.bytes > sizeof(session->origin_bytes)) {
        return hr_ask_garbage(client);
    }
    data.at = memcpy(session->origin_bytes, data.at, data.bytes);
    struct hr_le_reader in = hr_le_reader_of(data);
    bool is_sound = hr_backup_record_read(&in, &session->origin) && session->origin.kind == HR_BACKUP_ORIGIN &&
                    hr_backup_origin_decode(session->origin.payload, &origin);
    return is_sound ? HR_EXIT_DONE : hr_ask_garbage(client);
}

int hr_backup_session_open(struct hr_backup_session *session, const struct hr_ask *ask, enum hr_method method)
{
    int status = hr_ask_open(ask, &session->client);
    if (status == HR_EXIT_DONE && (status = begin(session, method)) != HR_EXIT_DONE) {
        hr_client_close(&session->client);
    }
    session->patience_ns = TIMEOUTS_OF_PATIENCE * HR_NS_PER_MS * ask->timeout_ms;
    session->progress_at = session->shown_at = steady_now();
    session->id = hr_plain_hash(&session->progress_at, sizeof(hr_ns), (uint64_t)getpid());
    return status;
}

static int give_up(struct hr_backup_session *session, const struct hr_backup_step *request)
{
    struct hr_problem problem;
    const char *cause = request->op == HR_BACKUP_SYNC
                            ? "has not stored the counters: see `headroom members` and the nodes' logs"
                            : "has no owner for some counters, or its nodes disagree on the limits that were put: see "
                              "`headroom members`";
    hr_problem_what(&problem, "gave up after %" PRId64 " ms without progress; the region %s",
                    session->patience_ns / HR_NS_PER_MS, cause);
    hr_problem_where(&problem, "%s", session->client.where);
    (void)hr_cmd_fail(session->client.status == HEADROOM_OK ? &problem : &session->client.problem);
    return HR_EXIT_UNREACHABLE;
}

/* Sends the request or a poll. *ret_data is empty if there is no answer yet. */
static int send_step(struct hr_backup_session *session, const struct hr_backup_step *step, struct hr_span *ret_data)
{
    static struct hr_params params = {.present = HR_PARAM_BIT(HR_PARAM_DATA)};
    struct hr_span result;
    params.data = hr_backup_step_encode(step, session->request);
    *ret_data = HR_SPAN("");
    enum hr_client_end end = hr_client_call(&session->client, HR_METHOD_BACKUP_STEP, &params, &result);
    if (end == HR_CLIENT_REFUSED && session->client.status != HEADROOM_UNAVAILABLE) {
        return hr_ask_fail(&session->client, end);
    }
    return end != HR_CLIENT_ANSWERED || unpack_data(result, ret_data) ? HR_EXIT_DONE : hr_ask_garbage(&session->client);
}

int hr_backup_session_step(struct hr_backup_session *session, struct hr_backup_step *request,
                           struct hr_backup_step *ret_answer)
{
    request->id = ++session->id;
    request->origin = hr_plain_hash(session->origin.payload.at, session->origin.payload.bytes, 0);
    const struct hr_backup_step poll = {HR_BACKUP_POLL, request->id, request->origin, .data = HR_SPAN("")};
    struct hr_span data = HR_SPAN("");
    for (hr_ns resend_at = 0; data.bytes == 0;) {
        hr_ns now = steady_now();
        if (now - session->progress_at > session->patience_ns) {
            return give_up(session, request);
        }
        int status = send_step(session, now >= resend_at ? request : &poll, &data);
        if (status != HR_EXIT_DONE) {
            return status;
        }
        if (now >= resend_at) {
            resend_at = steady_now() + RESEND_NS;
        }
        if (data.bytes == 0) {
            pause_since(session->progress_at);
        }
    }
    if (!hr_backup_step_decode(data, ret_answer) || ret_answer->op != HR_BACKUP_ANSWER) {
        return hr_ask_garbage(&session->client);
    }
    HR_BACKUP_EACH_PART (part, &ret_answer->parts) {
        hr_backup_parts_set(&request->parts, part, false);
    }
    if (hr_backup_parts_next(&ret_answer->parts, 0) < HR_BACKUP_PARTS || ret_answer->token != 0) {
        session->progress_at = steady_now();
    } else {
        pause_since(session->progress_at);
    }
    return HR_EXIT_DONE;
}

void hr_backup_session_show(struct hr_backup_session *session, uint64_t percent, uint64_t counters)
{
    if (steady_now() - session->shown_at >= HR_NS_PER_S) {
        session->shown_at = steady_now();
        (void)fprintf(stderr, "%3" PRIu64 "%%  %" PRIu64 " counters\n", percent, counters);
    }
}

void hr_backup_print(const struct hr_ask *ask, const char *verb, const uint64_t *counts, uint64_t left_out)
{
    const uint64_t counters = counts[HR_BACKUP_COUNTERS] + counts[HR_BACKUP_STRICT];
    if (!ask->json) {
        (void)printf("%s: %" PRIu64 " counters, %" PRIu64 " leases, %" PRIu64 " limits put or deleted, %" PRIu64
                     " list edits, %" PRIu64 " overrides set or ended, %" PRIu64 " gauges; %" PRIu64 " left out\n",
                     verb, counters, counts[HR_BACKUP_LEASES], counts[HR_BACKUP_LIMITS], counts[HR_BACKUP_LIST_EDITS],
                     counts[HR_BACKUP_OVERRIDES], counts[HR_BACKUP_GAUGES], left_out);
        return;
    }
    struct hr_json json = hr_json_stream(stdout);
    hr_json_begin_object(&json);
    hr_json_whole(&json, "counters", counters);
    hr_json_whole(&json, "leases", counts[HR_BACKUP_LEASES]);
    hr_json_whole(&json, "limits", counts[HR_BACKUP_LIMITS]);
    hr_json_whole(&json, "list_edits", counts[HR_BACKUP_LIST_EDITS]);
    hr_json_whole(&json, "overrides", counts[HR_BACKUP_OVERRIDES]);
    hr_json_whole(&json, "gauges", counts[HR_BACKUP_GAUGES]);
    hr_json_whole(&json, "left_out", left_out);
    hr_json_end_object(&json);
    hr_json_end_line(&json);
}
