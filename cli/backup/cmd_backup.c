#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/minmax.h"
#include "cli/backup/session.h"
#include "cli/commands.h"
#include "node/core/backup/backup.h"
#include "node/daemon/daemon_uv.h"

static const struct hr_help help = {
    .before = "usage: headroom backup FILE [OPTION...]\n"
              "\n"
              "Writes all counters of the node's region to FILE, with the limits, list edits and gauges that were\n"
              "set at run time. The region keeps serving. FILE is replaced only by a complete backup.\n",
    .after = "Exit status: 0 done, 1 the store has damaged records, and FILE has the others, 2 wrong usage, the store\n"
             "cannot be read, or FILE cannot be written, 3 the region did not answer.\n",
};

/* How far the file has come. Going back to an earlier position discards what was written since. */
struct position {
    off_t bytes;
    uint64_t checksum;
    uint64_t counts[HR_BACKUP_KIND_MAX + 1];
    struct hr_wall newest;
};

struct output {
    const char *path;
    int fd;
    struct position at;
    int status;      /* of the reading of a store */
    bool is_damaged; /* that store */
};

static char temporary[PATH_MAX];

static void remove_temporary(int signal_number)
{
    (void)unlink(temporary);
    (void)signal(signal_number, SIG_DFL);
    (void)raise(signal_number); /* so that a calling script stops too */
}

static void remove_temporary_on_signals(void)
{
    static const int numbers[] = {SIGHUP, SIGINT, SIGTERM};
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        if (signal(numbers[i], remove_temporary) == SIG_IGN) { /* as under nohup */
            (void)signal(numbers[i], SIG_IGN);
        }
    }
    (void)signal(SIGXFSZ, SIG_IGN); /* the write fails instead */
}

static int append(struct output *output, const void *data, size_t bytes)
{
    for (size_t done = 0; done < bytes;) {
        ssize_t written = pwrite(output->fd, (const char *)data + done, bytes - done, output->at.bytes);
        if (written < 0) {
            return hr_cmd_fail_errno("cannot write the backup", output->path);
        }
        done += (size_t)written;
        output->at.bytes += written;
    }
    return HR_EXIT_DONE;
}

static int append_record(struct output *output, const struct hr_backup_record *record)
{
    static uint8_t bytes[HR_BACKUP_RECORD_BYTES_MAX + 8];
    struct hr_le_writer writer = hr_le_writer_of(bytes, sizeof(bytes));
    hr_backup_file_write(&writer, record, &output->at.checksum);
    output->at.counts[record->kind] += record->count;
    output->at.newest.ns = hr_max(output->at.newest.ns, record->saved_at.ns);
    return append(output, bytes, writer.used);
}

/* Appends an answer's records. *last is the part of the last one, and *begin the position where that begins. */
static int append_answer(struct hr_backup_session *session, struct output *output, struct hr_span data, uint32_t *last,
                         struct position *begin)
{
    struct hr_le_reader in = hr_le_reader_of(data);
    struct hr_backup_record record;
    int status = HR_EXIT_DONE;
    while (status == HR_EXIT_DONE && hr_backup_record_read(&in, &record)) {
        if (record.part != *last) {
            *begin = output->at;
        }
        *last = record.part;
        status = append_record(output, &record);
    }
    return in.failed ? hr_ask_garbage(&session->client) : status;
}

/* Reads some of the wanted parts. A part that spans several answers is discarded if its owner cannot finish it. */
static int read_some(struct hr_backup_session *session, struct output *output, struct hr_backup_step *wanted)
{
    struct hr_backup_step answer, rest = {HR_BACKUP_READ, .data = HR_SPAN("")};
    struct position begin = output->at;
    uint32_t last = HR_BACKUP_PARTS;
    const hr_ns progress_at = session->progress_at;
    int status = hr_backup_session_step(session, wanted, &answer);
    while (status == HR_EXIT_DONE &&
           (status = append_answer(session, output, answer.data, &last, &begin)) == HR_EXIT_DONE && answer.token != 0 &&
           last < HR_BACKUP_PARTS) {
        rest.token = answer.token;
        hr_backup_parts_set(&rest.parts, last, true);
        status = hr_backup_session_step(session, &rest, &answer);
    }
    if (status == HR_EXIT_DONE && rest.token != 0) {
        bool is_finished = !hr_backup_parts_has(&rest.parts, last);
        hr_backup_parts_set(&wanted->parts, last, !is_finished);
        if (!is_finished) {
            output->at = begin;
            session->progress_at = progress_at;
        }
    }
    return status;
}

static int append_start(struct output *output, const struct hr_backup_record *origin)
{
    int status = append(output, HR_BACKUP_PREAMBLE.at, HR_BACKUP_PREAMBLE.bytes);
    return status == HR_EXIT_DONE ? append_record(output, origin) : status;
}

static int append_end(struct output *output)
{
    const struct hr_backup_record end = {HR_BACKUP_END, HR_BACKUP_SETTINGS, 0, output->at.newest, HR_SPAN("")};
    return append_record(output, &end);
}

/* The settings come last: a node that has just started has them only once it has met the owners. */
static int read_region(struct hr_backup_session *session, struct output *output)
{
    struct hr_backup_step wanted = {HR_BACKUP_READ, .data = HR_SPAN("")};
    int status = append_start(output, &session->origin);
    hr_backup_parts_fill(&wanted.parts);
    for (uint32_t left = HR_BACKUP_PARTS; left > 0 && status == HR_EXIT_DONE;) {
        hr_backup_parts_set(&wanted.parts, HR_BACKUP_SETTINGS, left == 1);
        status = read_some(session, output, &wanted);
        left = left > 1; /* the settings */
        HR_BACKUP_EACH_PART (part, &wanted.parts) {
            left++;
        }
        hr_backup_session_show(session, 100 * (HR_BACKUP_PARTS - left) / HR_BACKUP_PARTS,
                               output->at.counts[HR_BACKUP_COUNTERS] + output->at.counts[HR_BACKUP_STRICT]);
    }
    return status == HR_EXIT_DONE ? append_end(output) : status;
}

static void append_stored(void *user, struct hr_span records)
{
    struct output *output = user;
    struct hr_le_reader in = hr_le_reader_of(records);
    struct hr_backup_record record;
    while (output->status == HR_EXIT_DONE && hr_backup_record_read(&in, &record)) {
        output->status = append_record(output, &record);
    }
}

static void read_store(void *user, struct hr_core *first, bool is_damaged, struct hr_now now)
{
    struct output *output = user;
    const struct hr_backup_record origin = hr_core_backup_origin(first, now);
    output->is_damaged = is_damaged;
    output->status = append_start(output, &origin);
    const uint32_t partitions = hr_core_backup_stored(first, is_damaged, now, append_stored, output);
    if (output->status == HR_EXIT_DONE) {
        output->status = append_end(output);
    }
    if (partitions < HR_PARTITIONS) {
        (void)fprintf(stderr, "note: this node has %u of its region's %u partitions\n", partitions, HR_PARTITIONS);
    }
}

/* The folder is synced too, so that the new name survives a power cut. */
static int publish(const struct output *output)
{
    if (ftruncate(output->fd, output->at.bytes) != 0 || fsync(output->fd) != 0 ||
        rename(temporary, output->path) != 0) {
        return hr_cmd_fail_errno("cannot write the backup", output->path);
    }
    char copy[PATH_MAX];
    (void)snprintf(copy, sizeof(copy), "%s", output->path);
    int folder = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int status = folder >= 0 && fsync(folder) == 0 ? HR_EXIT_DONE
                                                   : hr_cmd_fail_errno("cannot sync the backup's folder", output->path);
    if (folder >= 0) {
        (void)close(folder);
    }
    return status;
}

static int back_up(const struct hr_ask *ask, struct output *output)
{
    static struct hr_backup_session session;
    int status = hr_backup_session_open(&session, ask, HR_METHOD_BACKUP_BEGIN);
    if (status == HR_EXIT_DONE) {
        status = read_region(&session, output);
        hr_client_close(&session.client);
    }
    return status == HR_EXIT_DONE ? publish(output) : status;
}

static int back_up_store(const char *node_file, struct output *output)
{
    static struct hr_node_config config;
    struct hr_problem problem;
    if (!hr_node_config_load(node_file, &config, &problem) || !hr_daemon_read(&config, read_store, output, &problem)) {
        return hr_cmd_fail(&problem);
    }
    return output->status == HR_EXIT_DONE ? publish(output) : output->status;
}

int hr_cmd_backup(int argc, char **argv)
{
    struct hr_ask ask;
    struct stat old;
    const char *stopped = NULL;
    const struct hr_option options[] = {
        {"stopped", "NODE-FILE", "ask no node, and save what the store of this stopped node has", .text = &stopped,
         .min = 1},
        {0},
    };
    const struct hr_operands operands = hr_ask_parse(argc, argv, &help, options, &ask);
    if (operands.count != 1 || hr_span_equal(hr_span_of(operands.at[0]), HR_SPAN("-"))) {
        return hr_cmd_usage("backup takes the name of one FILE");
    }
    struct output output = {.path = operands.at[0]};
    if (lstat(output.path, &old) == 0 && !S_ISREG(old.st_mode)) {
        return hr_cmd_usage("FILE is replaced, so it must be a regular file, which \"%s\" is not", output.path);
    }
    (void)snprintf(temporary, sizeof(temporary), "%s.partial-XXXXXX", output.path);
    output.fd = mkstemp(temporary); /* with mode 0600 */
    if (output.fd < 0) {
        return hr_cmd_fail_errno("cannot create the backup", output.path);
    }
    remove_temporary_on_signals();
    int status = stopped != NULL ? back_up_store(stopped, &output) : back_up(&ask, &output);
    (void)close(output.fd); /* it has been synced, or is removed */
    if (status == HR_EXIT_DONE) {
        hr_backup_print(&ask, "backed up", output.at.counts, 0);
    } else {
        (void)unlink(temporary);
    }
    return status == HR_EXIT_DONE && output.is_damaged ? HR_EXIT_FAILED : status;
}
