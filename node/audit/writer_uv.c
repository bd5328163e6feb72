#include "node/audit/writer_uv.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include <uv.h>

#include "base/ring.h"
#include "node/audit/log_file.h"

/* The time between two flushes while entries come, and while none do. */
#define PERIOD_NS (25 * HR_NS_PER_MS)
#define IDLE_PERIOD_NS HR_NS_PER_S

#define BATCH_BYTES ((size_t)2 * HR_ENTRY_BYTES_MAX)

/* A disk that has failed is well again when it has taken everything for so long. */
#define CALM_NS (10 * HR_NS_PER_S)

/* Twenty digits and a newline. */
#define LOST_TEXT_BYTES 21

enum cause { CAUSE_OVERFLOW, CAUSE_DISK, CAUSE_EARLIER_RUN, CAUSES };

struct queue {
    struct hr_ring ring;
    void *memory;
    struct hr_span head;      /* taken from the ring, and not written yet */
    _Atomic uint64_t dropped; /* and not collected yet */
};

struct hr_writer {
    struct hr_writer_config config;
    struct queue *queues;
    _Atomic uint64_t written, lost, unwritten;
    uv_thread_t thread;
    _Atomic bool is_idle; /* the next entry wakes the thread */
    _Atomic bool is_stopping;
    uv_cond_t wake;
    uv_mutex_t wake_lock; /* never held during I/O, so a worker may take it */
    uv_mutex_t lock;      /* of all that follows, and of taking from the queues */
    bool is_failing;
    struct hr_wall failed_at;
    struct hr_wall flushed_at;           /* the start of the last flush: what is dropped is no older */
    struct hr_audit_loss losses[CAUSES]; /* of which the log has not been told */
    uint64_t saved_lost;                 /* what the file of lost entries says */
    int lost_fd;
    struct hr_log_file file;
    char batch[BATCH_BYTES];
};

void hr_audit_path(const struct hr_audit_config *audit, const char *data_folder, char *ret_path, size_t room)
{
    bool is_given = audit->file[0] != '\0';
    (void)snprintf(ret_path, room, "%s%s", is_given ? audit->file : data_folder,
                   is_given ? "" : "/" HR_AUDIT_FILE_NAME);
}

static struct hr_wall wall_of(const struct hr_writer *writer)
{
    return writer->config.wall(writer->config.user);
}

/* --- what is lost --- */

static void note_loss(struct hr_writer *writer, enum cause cause, uint64_t count)
{
    struct hr_audit_loss *loss = &writer->losses[cause];
    if (loss->count == 0) {
        loss->since = writer->flushed_at;
    }
    loss->count += count;
    writer->lost += count;
}

static void save_lost(struct hr_writer *writer, bool is_forced)
{
    char text[LOST_TEXT_BYTES + 1];
    uint64_t count = 0;
    for (enum cause cause = 0; cause < CAUSES; cause++) {
        count += writer->losses[cause].count;
    }
    if (count == writer->saved_lost && !is_forced) {
        return;
    }
    (void)snprintf(text, sizeof(text), "%20" PRIu64 "\n", count);
    if (pwrite(writer->lost_fd, text, LOST_TEXT_BYTES, 0) == LOST_TEXT_BYTES) {
        writer->saved_lost = count;
    }
}

/* Without that file the log works all the same. */
static void restore_lost(struct hr_writer *writer)
{
    char path[HR_LOG_PATH_BYTES], text[LOST_TEXT_BYTES + 1] = "";
    (void)snprintf(path, sizeof(path), "%s/" HR_AUDIT_LOST_NAME, writer->config.data_folder);
    writer->lost_fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (pread(writer->lost_fd, text, LOST_TEXT_BYTES, 0) == LOST_TEXT_BYTES) {
        writer->losses[CAUSE_EARLIER_RUN].count = strtoull(text, NULL, 10);
    }
    save_lost(writer, true);
}

/* --- writing --- */

static void note_outcome(struct hr_writer *writer, int error)
{
    struct hr_wall now = wall_of(writer);
    if (error != 0 && !writer->is_failing) {
        const char *why = uv_strerror(uv_translate_sys_error(error));
        hr_log_write(writer->config.log,
                     &(struct hr_log_event){now, HR_LOG_ERROR, "audit_failing",
                                            HR_LOG_FIELDS(hr_log_text("why", hr_span_of(why)),
                                                          hr_log_text("where", hr_span_of(writer->file.path)))});
    }
    if (error != 0) {
        writer->is_failing = true;
        writer->failed_at = now;
    } else if (writer->is_failing && now.ns - writer->failed_at.ns >= CALM_NS) {
        writer->is_failing = false;
        hr_log_write(writer->config.log, &(struct hr_log_event){now, HR_LOG_INFO, "audit_recovered", 0, NULL});
    }
}

/* Returns how many bytes were written. */
static size_t append(struct hr_writer *writer, struct hr_span lines)
{
    size_t bytes = 0;
    note_outcome(writer, hr_log_file_append(&writer->file, lines, &bytes));
    return bytes;
}

/* False: the disk did not take that either. */
static bool report_losses(struct hr_writer *writer)
{
    char line[512];
    for (enum cause cause = 0; cause < CAUSES; cause++) {
        struct hr_packer out = {.at = line, .room = sizeof(line)};
        if (writer->losses[cause].count == 0) {
            continue;
        }
        hr_entry_loss(&writer->config.author, &writer->losses[cause], wall_of(writer), &out);
        if (append(writer, hr_packer_bytes(&out)) < out.wanted) {
            return false;
        }
        writer->losses[cause].count = 0;
    }
    return true;
}

static uint64_t count_lines(const char *text, size_t bytes)
{
    uint64_t count = 0;
    for (size_t i = 0; i < bytes; i++) {
        count += text[i] == '\n';
    }
    return count;
}

/* No entry goes into the file before the report of a gap in front of it. */
static void write_entries(struct hr_writer *writer, struct hr_span lines, uint64_t count)
{
    size_t bytes = report_losses(writer) && count > 0 ? append(writer, lines) : 0;
    uint64_t failed = count_lines(lines.at + bytes, lines.bytes - bytes);
    writer->written += count - failed;
    writer->unwritten += failed;
    note_loss(writer, CAUSE_DISK, failed);
}

/* Takes the next entry of each queue that has none waiting. True if there was any. */
static bool take_heads(struct hr_writer *writer)
{
    bool has_taken = false;
    for (uint32_t i = 0; i < writer->config.queue_count; i++) {
        struct queue *queue = &writer->queues[i];
        uint8_t kind;
        has_taken |= queue->head.bytes == 0 && hr_ring_next(&queue->ring, &kind, &queue->head);
    }
    return has_taken;
}

/* The queue with the oldest entry; NULL if all are empty. The queues are read until nothing new appears, so that an
 * entry is never written before one that another worker had published earlier. */
static struct queue *oldest_queue(struct hr_writer *writer)
{
    struct queue *oldest = NULL;
    while (take_heads(writer)) {
    }
    for (uint32_t i = 0; i < writer->config.queue_count; i++) {
        struct queue *queue = &writer->queues[i];
        if (queue->head.bytes > 0 && (oldest == NULL || hr_entry_compare_times(queue->head.at, oldest->head.at) < 0)) {
            oldest = queue;
        }
    }
    return oldest;
}

/* Merges the queues by time: a search for the newest entries reads the file from its end. Returns the bytes taken. */
static size_t write_batch(struct hr_writer *writer)
{
    struct hr_packer batch = {.at = writer->batch, .room = BATCH_BYTES};
    struct queue *queue;
    uint64_t count = 0;
    for (; batch.wanted <= BATCH_BYTES - HR_ENTRY_BYTES_MAX && (queue = oldest_queue(writer)) != NULL; count++) {
        hr_pack_raw(&batch, queue->head.at, queue->head.bytes);
        queue->head.bytes = 0;
    }
    if (count > 0) {
        write_entries(writer, hr_packer_bytes(&batch), count);
    }
    return batch.wanted;
}

/* Takes no more than the queues can hold, so that it ends. The caller holds the lock. Returns whether more is left. */
static bool flush(struct hr_writer *writer)
{
    struct hr_wall began = wall_of(writer);
    uint64_t bytes_max = writer->config.queue_count * writer->queues[0].ring.bytes_max;
    bool has_more = true;
    for (uint64_t taken = 0; has_more && taken < bytes_max;) {
        taken += write_batch(writer);
        has_more = oldest_queue(writer) != NULL;
    }
    for (uint32_t i = 0; i < writer->config.queue_count; i++) {
        note_loss(writer, CAUSE_OVERFLOW, atomic_exchange(&writer->queues[i].dropped, 0));
    }
    (void)report_losses(writer); /* else next time */
    save_lost(writer, false);
    writer->flushed_at = began;
    return has_more;
}

static void write_mark(struct hr_writer *writer, const char *event)
{
    struct hr_packer out = {.at = writer->batch, .room = BATCH_BYTES};
    hr_entry_mark(&writer->config.author, event, wall_of(writer), &out);
    write_entries(writer, hr_packer_bytes(&out), 1);
    save_lost(writer, false);
}

/* Called and returns with the lock. The thread announces that it is idle before it looks into the queues, and a worker
 * publishes its entry before it looks at that flag, so one of them sees the other. */
static void wait_for_entries(struct hr_writer *writer, hr_ns period_ns)
{
    if (period_ns == IDLE_PERIOD_NS) {
        (void)atomic_exchange(&writer->is_idle, true); /* acquires what was published before the last exchange */
        period_ns = oldest_queue(writer) == NULL ? IDLE_PERIOD_NS : PERIOD_NS;
    }
    uv_mutex_unlock(&writer->lock);
    uv_mutex_lock(&writer->wake_lock);
    if (!writer->is_stopping && (period_ns != IDLE_PERIOD_NS || writer->is_idle)) {
        (void)uv_cond_timedwait(&writer->wake, &writer->wake_lock, (uint64_t)period_ns);
    }
    (void)atomic_exchange(&writer->is_idle, false);
    uv_mutex_unlock(&writer->wake_lock);
    uv_mutex_lock(&writer->lock);
}

static void wake(struct hr_writer *writer)
{
    uv_mutex_lock(&writer->wake_lock);
    uv_cond_signal(&writer->wake);
    uv_mutex_unlock(&writer->wake_lock);
}

/* It polls while entries come, so that a worker makes a system call only for the first entry after a lull. */
static void run(void *user)
{
    struct hr_writer *writer = user;
    uv_mutex_lock(&writer->lock);
    write_mark(writer, "started");
    while (!writer->is_stopping) {
        const uint64_t before = writer->written + writer->lost;
        const bool has_more = flush(writer);
        const bool had_entries = writer->written + writer->lost != before;
        if (has_more) {
            wait_for_entries(writer, HR_NS_PER_MS / 10); /* a search needs the lock in between */
        } else {
            wait_for_entries(writer, had_entries ? PERIOD_NS : IDLE_PERIOD_NS);
        }
    }
    (void)flush(writer);
    write_mark(writer, "stopped");
    uv_mutex_unlock(&writer->lock);
}

bool hr_writer_put(struct hr_writer *writer, uint32_t queue, const struct hr_packer *entry)
{
    struct queue *own = &writer->queues[queue];
    const bool is_queued = hr_packer_fits(entry) &&
                           entry->wanted <= hr_ring_message_bytes_max((uint32_t)own->ring.bytes_max) &&
                           hr_ring_put(&own->ring, 0, hr_packer_bytes(entry));
    if (is_queued) {
        (void)hr_ring_publish(&own->ring);
    } else {
        own->dropped++;
    }
    if (atomic_exchange(&writer->is_idle, false)) {
        wake(writer);
    }
    return is_queued;
}

int hr_writer_open_file(struct hr_writer *writer, uint64_t *generation)
{
    char path[HR_LOG_PATH_BYTES + 16];
    uv_mutex_lock(&writer->lock);
    if (*generation == 0) {
        (void)flush(writer);
        *generation = writer->file.generation;
    }
    uint64_t age = writer->file.generation - *generation;
    int fd = -1, error = writer->file.is_stream ? ESPIPE : ENOENT;
    if (!writer->file.is_stream && age < writer->file.file_count) {
        hr_log_file_path(writer->file.path, (uint32_t)age, path);
        fd = open(path, O_RDONLY | O_CLOEXEC);
        error = errno;
    }
    uv_mutex_unlock(&writer->lock);
    errno = error;
    return fd;
}

struct hr_writer_counts hr_writer_counts(const struct hr_writer *writer)
{
    return (struct hr_writer_counts){writer->written, writer->lost, writer->unwritten};
}

/* --- from start to end --- */

static bool make_queues(struct hr_writer *writer)
{
    uint32_t bytes = HR_RING_BYTES_MIN;
    while (bytes < writer->config.audit->buffer_bytes) {
        bytes *= 2;
    }
    size_t all_bytes = writer->config.queue_count * sizeof(struct queue);
    writer->queues = aligned_alloc(alignof(struct queue), all_bytes);
    if (writer->queues == NULL) {
        return false;
    }
    memset(writer->queues, 0, all_bytes);
    for (uint32_t i = 0; i < writer->config.queue_count; i++) {
        struct queue *queue = &writer->queues[i];
        queue->memory = malloc(bytes);
        if (queue->memory == NULL) {
            return false;
        }
        hr_ring_init(&queue->ring, queue->memory, bytes);
    }
    return true;
}

static void free_writer(struct hr_writer *writer)
{
    for (uint32_t i = 0; writer->queues != NULL && i < writer->config.queue_count; i++) {
        free(writer->queues[i].memory);
    }
    if (writer->lost_fd >= 0) {
        (void)close(writer->lost_fd);
    }
    hr_log_file_close(&writer->file);
    free(writer->queues);
    free(writer);
}

/* A disk that is full, or a pipe without a reader, may be well later. */
static bool open_log(struct hr_writer *writer, struct hr_problem *problem)
{
    const struct hr_audit_config *audit = writer->config.audit;
    struct hr_log_file *file = &writer->file;
    hr_audit_path(audit, writer->config.data_folder, file->path, sizeof(file->path));
    file->bytes_max = audit->file_bytes_max;
    file->file_count = audit->file_count;
    file->generation =
        (uint64_t)(writer->flushed_at.ns / HR_NS_PER_US) + HR_AUDIT_FILES_MAX; /* no earlier run had it */
    int error = hr_log_file_open(file);
    errno = error;
    return error == 0 || error == ENOSPC || error == EDQUOT || error == ENXIO ||
           hr_problem_errno(problem, file->path, "cannot open the decision log");
}

static bool start_thread(struct hr_writer *writer)
{
    if (uv_mutex_init(&writer->lock) != 0) {
        return false;
    }
    if (uv_mutex_init(&writer->wake_lock) == 0) {
        if (uv_cond_init(&writer->wake) == 0) {
            if (uv_thread_create(&writer->thread, run, writer) == 0) {
                return true;
            }
            uv_cond_destroy(&writer->wake);
        }
        uv_mutex_destroy(&writer->wake_lock);
    }
    uv_mutex_destroy(&writer->lock);
    return false;
}

struct hr_writer *hr_writer_open(const struct hr_writer_config *config, struct hr_problem *ret_problem)
{
    struct hr_writer *writer = calloc(1, sizeof(*writer));
    hr_problem_set(ret_problem, "audit.buffer", "not enough memory for the decision log");
    if (writer == NULL) {
        return NULL;
    }
    writer->config = *config;
    writer->flushed_at = wall_of(writer);
    writer->losses[CAUSE_OVERFLOW].cause = "overflow";
    writer->losses[CAUSE_DISK].cause = "disk";
    writer->losses[CAUSE_EARLIER_RUN].cause = "earlier_run";
    restore_lost(writer);
    if (!make_queues(writer) || !open_log(writer, ret_problem) || !start_thread(writer)) {
        free_writer(writer);
        return NULL;
    }
    return writer;
}

void hr_writer_close(struct hr_writer *writer)
{
    if (writer == NULL) {
        return;
    }
    writer->is_stopping = true;
    wake(writer);
    (void)uv_thread_join(&writer->thread); /* fails only for what is no thread */
    uv_cond_destroy(&writer->wake);
    uv_mutex_destroy(&writer->wake_lock);
    uv_mutex_destroy(&writer->lock);
    free_writer(writer);
}
