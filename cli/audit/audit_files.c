/* `headroom audit` on files: the search that a node would make, with the secret and the policy read from files too. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "cli/audit/audit.h"
#include "node/audit/log_file.h"
#include "node/audit/search.h"
#include "node/audit/writer_uv.h"
#include "node/config/limits/limits_yaml.h"
#include "node/config/node/config_yaml.h"
#include "node/daemon/start/secret.h"

struct files {
    struct hr_node_config config; /* zero-filled without --config */
    char log[HR_LOG_PATH_BYTES], secret[HR_LOG_PATH_BYTES];
    struct hr_query query;
};

static bool find_secret(const struct hr_audit_request *request, struct files *files, struct hr_problem *problem)
{
    const char *given = request->secret_file != NULL ? request->secret_file : files->config.secret_file;
    if (given[0] != '\0') {
        (void)snprintf(files->secret, sizeof(files->secret), "%s", given);
    } else if (request->config != NULL) {
        (void)snprintf(files->secret, sizeof(files->secret), "%s/secret", files->config.data);
    } else {
        const char *path = request->paths[0], *slash = strrchr(path, '/');
        (void)snprintf(files->secret, sizeof(files->secret), "%.*ssecret", slash == NULL ? 0 : (int)(slash - path + 1),
                       path);
        return access(files->secret, F_OK) == 0 ||
               hr_problem_set(problem, path, "values are logged as keyed hashes: give --secret-file or --config");
    }
    return true;
}

/* A search without attributes needs neither the secret nor the policy. */
static bool read_query(const struct hr_audit_request *request, struct files *files, struct hr_problem *problem)
{
    struct timespec now = {0};
    (void)clock_gettime(CLOCK_REALTIME, &now); /* this clock exists */
    struct hr_query_context context = {.now = {now.tv_sec * HR_NS_PER_S + now.tv_nsec}};
    const char *limits_path = request->limits != NULL ? request->limits : files->config.limits;
    struct hr_limits_file *limits = NULL;
    if (request->params.attribute_count > 0) {
        struct hr_hash_key secret;
        if (!find_secret(request, files, problem) || !hr_secret_read(files->secret, &secret, problem) ||
            (limits_path[0] != '\0' && (limits = hr_limits_file_load(limits_path, problem)) == NULL)) {
            return false;
        }
        context.key = hr_attribute_hash_key(&secret);
        context.policy = limits != NULL ? limits->policy : NULL;
    }
    struct hr_fault fault;
    bool is_read =
        hr_query_read(hr_audit_request_pack(request, &(struct hr_audit_source){0}), &context, &files->query, &fault);
    hr_limits_file_free(limits);
    if (!is_read) {
        hr_problem_what(problem, "%.*s", (int)fault.bytes, fault.text);
        hr_problem_where(problem, "%s", "");
    }
    return is_read;
}

/* The search of one log with its rotated files. */
struct log_search {
    const struct hr_query *query;
    size_t count_max; /* of `found`, at which it stops */
    struct hr_audit_found *found;
    char reached[HR_INSTANT_TEXT_BYTES];
};

/* 0 or an errno; ENOMSG: the file has lines, but no entry. */
static int search_plain(int fd, struct log_search *search)
{
    uint64_t offset = 0;
    bool has_bytes = false, has_entry = false;
    int error = 0;
    do {
        struct hr_search_step step;
        error = hr_search_step(fd, search->query, offset, &step);
        for (uint32_t i = 0; error == 0 && i < step.count; i++) {
            error = hr_audit_found_add(search->found, step.lines[i]) ? 0 : ENOMEM;
        }
        if (step.reached.bytes > 0) {
            (void)snprintf(search->reached, sizeof(search->reached), "%.*s", (int)step.reached.bytes, step.reached.at);
        }
        has_bytes |= step.memory != NULL;
        has_entry |= step.reached.bytes > 0;
        offset = step.offset;
        hr_search_step_free(&step);
    } while (error == 0 && offset > 0 && search->found->count < search->count_max);
    return error == 0 && has_bytes && !has_entry ? ENOMSG : error;
}

/* Closes `fd`. */
static int search_file(int fd, const char *path, struct log_search *search)
{
    int plain = hr_is_gzip(fd) ? hr_gunzip(fd) : dup(fd);
    int error = plain < 0 ? errno : search_plain(plain, search);
    (void)close(fd); /* both were only read */
    if (plain >= 0) {
        (void)close(plain);
    }
    if (error == ENOMSG || error == EBADMSG) {
        struct hr_problem problem;
        hr_problem_set(&problem, path,
                       error == ENOMSG ? "this is no decision log, plain or compressed with gzip"
                                       : "the compressed log is damaged or cut short");
        return hr_cmd_fail(&problem);
    }
    errno = error;
    return error == 0 ? HR_EXIT_DONE : hr_cmd_fail_errno("cannot read the log", path);
}

/* True if it was given by itself too, as by a shell's audit.jsonl*. */
static bool is_given(const struct hr_audit_request *request, const char *path)
{
    for (uint32_t i = 0; i < request->path_count; i++) {
        if (strcmp(request->paths[i], path) == 0) {
            return true;
        }
    }
    return false;
}

static int search_log(const struct hr_audit_request *request, const struct hr_query *query, const char *log,
                      struct hr_audit_found *found)
{
    char rotated[HR_LOG_PATH_BYTES + 16], path[sizeof(rotated) + sizeof(".gz")];
    struct log_search search = {query, request->last == 0 ? SIZE_MAX : found->count + (size_t)request->last, found, ""};
    int status = HR_EXIT_DONE;
    for (uint32_t age = 0; status == HR_EXIT_DONE && found->count < search.count_max; age++) {
        hr_log_file_path(log, age, rotated);
        (void)snprintf(path, sizeof(path), "%s%s", rotated, age == 0 || access(rotated, F_OK) == 0 ? "" : ".gz");
        if (age > 0 && is_given(request, path)) {
            continue;
        }
        int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
        if (fd < 0 && age > 0 && errno == ENOENT) {
            break;
        }
        status = fd < 0 ? hr_cmd_fail_errno("cannot read the log", path) : search_file(fd, path, &search);
    }
    hr_audit_found_note_reach(found, log, search.reached);
    return status;
}

int hr_audit_search_files(const struct hr_audit_request *request, struct hr_audit_found *found)
{
    static struct files files;
    struct hr_problem problem;
    if ((request->config != NULL && !hr_node_config_load(request->config, &files.config, &problem)) ||
        !read_query(request, &files, &problem)) {
        return hr_cmd_fail(&problem);
    }
    if (request->path_count == 0) {
        hr_audit_path(&files.config.audit, files.config.data, files.log, sizeof(files.log));
        return search_log(request, &files.query, files.log, found);
    }
    int status = HR_EXIT_DONE;
    for (uint32_t i = 0; i < request->path_count && status == HR_EXIT_DONE; i++) {
        status = search_log(request, &files.query, request->paths[i], found);
    }
    return status;
}
