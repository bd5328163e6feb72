#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/backup/session.h"
#include "cli/commands.h"
#include "node/text/file_bytes.h"
#include "region/view/partition_map.h"

#define CHUNK_BYTES (32U << 10) /* a request ends with the record that passes this size */
#define PASSES_MAX 5
#define TALLIES_MAX 64

static const struct hr_help help = {
    .before = "usage: headroom restore FILE... [OPTION...]\n"
              "\n"
              "Merges backups into the node's region, which keeps serving. It lowers no count, and is safe to\n"
              "repeat. The region needs the names and the secret that it had.\n",
    .after = "Exit status: 0 done, 1 some of the backup was left out, 2 wrong usage, or FILE was refused and nothing\n"
             "was changed, 3 the region did not answer.\n",
};

/* The notes of one cause and limit. */
struct tally {
    uint8_t cause;
    uint64_t limit, count;
};

/* A file is read once, so what is restored is what was checked. It is far smaller than the nodes' memory. */
struct input {
    const char *path;
    struct hr_file_bytes file;
    bool is_of_store;     /* of a stopped node */
    bool may_be_outdated; /* its region may have gone on without that node */
    uint64_t member;      /* that node; 0: the file has no map */
    struct hr_partition_map map;
};

/* One pass over the file. */
struct pass {
    struct hr_backup_session *session;
    struct hr_span file;
    struct hr_wall ended_at;
    uint64_t generations[HR_BACKUP_PARTS]; /* of each partition's owner when it first answered; 0: it has not */
    bool is_disturbed;                     /* an owner has changed, and may have lost what it had merged */
    uint64_t counts[HR_BACKUP_KIND_MAX + 1], left_out;
    struct hr_backup_parts gaps; /* see HR_BACKUP_GAPS */
    bool lacks_strict, has_forfeited;
    struct tally tallies[TALLIES_MAX];
};

/* The last tally takes all notes that find no other. */
static void take_notes(struct pass *pass, struct hr_span notes)
{
    struct hr_le_reader in = hr_le_reader_of(notes);
    while (!in.failed && !hr_le_is_at_end(&in)) {
        uint8_t cause = hr_le_read_u8(&in);
        uint64_t limit = hr_le_read_u64(&in);
        struct tally *tally = pass->tallies;
        if (cause == HR_BACKUP_FORFEITED) {
            pass->has_forfeited = true;
            continue;
        }
        while (tally < &pass->tallies[TALLIES_MAX - 1] && tally->count > 0 &&
               (tally->cause != cause || tally->limit != limit)) {
            tally++;
        }
        *tally = (struct tally){cause, tally == &pass->tallies[TALLIES_MAX - 1] ? 0 : limit, tally->count + 1};
        pass->left_out++;
        pass->lacks_strict |=
            cause == HR_BACKUP_INVALID || cause == HR_BACKUP_OTHER_FORM || (limit != 0 && limit <= UINT32_MAX);
    }
}

/* Repeats a request until all its parts are finished. */
static int run(struct pass *pass, struct hr_backup_step *request)
{
    struct hr_backup_step answer;
    request->ended_at = pass->ended_at;
    while (hr_backup_parts_next(&request->parts, 0) < HR_BACKUP_PARTS) {
        int status = hr_backup_session_step(pass->session, request, &answer);
        if (status != HR_EXIT_DONE) {
            return status;
        }
        HR_BACKUP_EACH_PART (part, &answer.parts) {
            pass->is_disturbed |= pass->generations[part] != 0 && pass->generations[part] != answer.generation;
            pass->generations[part] = answer.generation;
        }
        take_notes(pass, answer.data);
    }
    return HR_EXIT_DONE;
}

static int await_stores(struct pass *pass)
{
    struct hr_backup_step request = {HR_BACKUP_SYNC, .data = HR_SPAN("")};
    hr_backup_parts_fill(&request.parts);
    return run(pass, &request);
}

/* Asks each owner for just the partitions that it has confirmed under one generation. */
static int reclaim_shares(struct pass *pass)
{
    struct hr_backup_parts left;
    int status = HR_EXIT_DONE;
    hr_backup_parts_fill(&left);
    HR_BACKUP_EACH_PART (part, &pass->gaps) {
        hr_backup_parts_set(&left, part, false);
    }
    HR_BACKUP_EACH_PART (first, &left) {
        struct hr_backup_step request = {HR_BACKUP_RECLAIM, .generation = pass->generations[first],
                                         .data = HR_SPAN("")};
        HR_BACKUP_EACH_PART (part, &left) {
            hr_backup_parts_set(&request.parts, part, pass->generations[part] == request.generation);
            hr_backup_parts_set(&left, part, pass->generations[part] != request.generation);
        }
        if (status == HR_EXIT_DONE && !pass->is_disturbed) {
            status = run(pass, &request);
        }
    }
    pass->has_forfeited = false;
    return status == HR_EXIT_DONE ? await_stores(pass) : status;
}

static void take_gaps(struct pass *pass, struct hr_span bits)
{
    for (uint32_t part = 0; part < HR_BACKUP_SETTINGS; part++) {
        hr_backup_parts_set(&pass->gaps, part,
                            part / 8 >= bits.bytes || ((uint8_t)bits.at[part / 8] >> part % 8 & 1) != 0);
    }
}

/* Sends the records of the settings, or those of the partitions. */
static int send_records(struct pass *pass, bool are_settings)
{
    static uint8_t chunk[CHUNK_BYTES + HR_BACKUP_RECORD_BYTES_MAX];
    struct hr_backup_step request = {HR_BACKUP_RESTORE, .data = HR_SPAN("")};
    struct hr_le_writer out = hr_le_writer_of(chunk, sizeof(chunk));
    struct hr_backup_record record;
    int status = HR_EXIT_DONE;
    for (size_t offset = 0; status == HR_EXIT_DONE && hr_backup_file_next(pass->file, &offset, &record);) {
        if (record.kind == HR_BACKUP_GAPS) {
            take_gaps(pass, record.payload);
        } else if ((record.part == HR_BACKUP_SETTINGS) == are_settings) {
            hr_backup_record_write(&out, &record);
            hr_backup_parts_set(&request.parts, record.part, true);
            pass->counts[record.kind] += record.count;
        }
        if (out.used >= CHUNK_BYTES || record.kind == HR_BACKUP_END) {
            pass->ended_at = record.saved_at;
            request.data = (struct hr_span){(const char *)chunk, out.used};
            status = run(pass, &request);
            out.used = 0;
            hr_backup_session_show(pass->session, are_settings ? 0 : 100 * offset / pass->file.bytes,
                                   pass->counts[HR_BACKUP_COUNTERS] + pass->counts[HR_BACKUP_STRICT]);
        }
    }
    return status;
}

/* Shares are reclaimed only when all that the backup knows of their usage is stored. */
static int run_pass(struct pass *pass, bool reclaims)
{
    int status = send_records(pass, true);
    if (status == HR_EXIT_DONE) {
        status = send_records(pass, false);
    }
    if (status == HR_EXIT_DONE) {
        status = await_stores(pass);
    }
    if (status == HR_EXIT_DONE && reclaims && pass->has_forfeited && !pass->is_disturbed && !pass->lacks_strict) {
        status = reclaim_shares(pass);
    }
    return status;
}

static struct hr_span name_of(struct hr_span file, uint64_t limit)
{
    struct hr_backup_record record;
    for (size_t offset = 0; limit != 0 && hr_backup_file_next(file, &offset, &record);) {
        struct hr_le_reader in = hr_le_reader_of(record.payload);
        while (record.kind == HR_BACKUP_NAMES && !in.failed && !hr_le_is_at_end(&in)) {
            uint64_t id = hr_le_read_u64(&in), cap_number = hr_le_read_u32(&in);
            const struct hr_span name = hr_backup_name_read(&in);
            if (limit == id || limit == cap_number) {
                return name;
            }
        }
    }
    return HR_SPAN("");
}

static const char *cause_text(uint8_t cause)
{
    switch (cause) {
    case HR_BACKUP_NO_LIMIT:
        return "the region lacks the limit, or has it with another key, algorithm or scope";
    case HR_BACKUP_NO_SIGNAL:
        return "the limits file lacks the gauge";
    case HR_BACKUP_NO_ROOM:
        return "a node has no room; see `memory` in `headroom status --all`";
    case HR_BACKUP_LISTS_FULL:
        return "the table of list edits is full";
    case HR_BACKUP_OVERRIDES_FULL:
        return "the table of overrides is full";
    case HR_BACKUP_OTHER_FORM:
        return "a strict cap needs the `regions` and the scope that it had at the backup";
    default:
        return "the record is malformed";
    }
}

/* `input` is NULL if a later file may still end the forfeit. */
static void report(const struct pass *pass, const struct input *input, bool reclaims)
{
    struct hr_problem problem;
    for (const struct tally *tally = pass->tallies; tally < pass->tallies + TALLIES_MAX && tally->count > 0; tally++) {
        const struct hr_span name = name_of(pass->file, tally->limit);
        hr_problem_what(&problem, "%" PRIu64 " left out: %s", tally->count, cause_text(tally->cause));
        hr_problem_where(&problem, "%s%.*s", name.bytes > 0 ? "limit " : "", (int)name.bytes, name.at);
        (void)hr_cmd_fail(&problem);
    }
    if (pass->has_forfeited && input != NULL) {
        (void)fprintf(stderr,
                      "note: the region has lost stores since the backup, so it forfeits its share of the running "
                      "strict quotas; %s\n",
                      !reclaims                ? "see --reclaim-shares"
                      : pass->lacks_strict     ? "it was not reclaimed, because strict counters were left out"
                      : input->may_be_outdated ? "it was not reclaimed, because the region may have gone on without "
                                                 "this node: name the files of a majority of its nodes together"
                                               : "it was reclaimed only for the partitions that these backups have");
    }
}

static int check_origin(const struct hr_backup_session *session, struct hr_span file, const char *path)
{
    struct hr_backup_record first = {0};
    struct hr_backup_origin theirs, ours;
    struct hr_problem problem;
    (void)hr_backup_file_next(file, &(size_t){0}, &first); /* both records have been checked */
    (void)hr_backup_origin_decode(first.payload, &theirs);
    (void)hr_backup_origin_decode(session->origin.payload, &ours);
    if (!hr_span_equal(theirs.cluster, ours.cluster) || !hr_span_equal(theirs.region, ours.region)) {
        hr_problem_what(&problem,
                        "the backup is of region %.*s in cluster %.*s, but the node is in region %.*s of %.*s",
                        (int)theirs.region.bytes, theirs.region.at, (int)theirs.cluster.bytes, theirs.cluster.at,
                        (int)ours.region.bytes, ours.region.at, (int)ours.cluster.bytes, ours.cluster.at);
    } else if (!hr_id128_equal(theirs.fingerprint, ours.fingerprint)) {
        hr_problem_what(&problem, "the backup was made with another secret, so no request would find its counters");
    } else {
        return HR_EXIT_DONE;
    }
    hr_problem_where(&problem, "%s", path);
    return hr_cmd_fail(&problem);
}

static struct hr_span bytes_of(const struct input *input)
{
    return (struct hr_span){input->file.at, input->file.bytes};
}

/* A wrong file may be far larger than memory, so its start is judged first. If that cannot be read, hr_file_read will
 * say why. */
static const char *preamble_fault(const char *path)
{
    char start[64];
    const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        return NULL;
    }
    const ssize_t bytes = pread(fd, start, sizeof(start), 0);
    (void)close(fd);
    return bytes == (ssize_t)sizeof(start) ? hr_backup_preamble_fault((struct hr_span){start, sizeof(start)}) : NULL;
}

static int read_input(struct input *input)
{
    struct hr_problem problem;
    struct hr_backup_record record;
    struct stat about;
    const char *fault = preamble_fault(input->path);
    if (fault == NULL) {
        const size_t bytes = stat(input->path, &about) == 0 ? (size_t)about.st_size : 0;
        if (!hr_file_read(input->path, bytes, &input->file, &problem)) {
            return hr_cmd_fail(&problem);
        }
        fault = hr_backup_file_fault(bytes_of(input));
    }
    if (fault != NULL) {
        (void)hr_problem_set(&problem, input->path, fault);
        return hr_cmd_fail(&problem);
    }
    for (size_t offset = 0; hr_backup_file_next(bytes_of(input), &offset, &record);) {
        if (record.kind == HR_BACKUP_GAPS) {
            struct hr_le_reader in = hr_le_reader_of(record.payload);
            (void)hr_le_read_bytes(&in, HR_PARTITION_SET_BYTES);
            const uint64_t member = hr_le_read_u64(&in);
            const struct hr_span map = hr_le_read_bytes(&in, in.bytes - in.used);
            input->is_of_store = true;
            input->member = hr_partition_map_decode(map, &input->map) == HR_OK ? member : 0;
        }
    }
    return HR_EXIT_DONE;
}

/* True if no store has a later map, and the members whose stores are missing could not have agreed on one. */
static bool has_last_map(const struct input *input, const struct input *all, size_t count)
{
    const struct hr_partition_map *map = &input->map;
    hr_node_set present = 0;
    bool has = input->member != 0;
    for (const struct input *other = all; has && other < all + count; other++) {
        has = other->member == 0 || (other->map.cluster_id == map->cluster_id && other->map.version <= map->version);
        present |= hr_node_bit(hr_partition_map_find(map, other->member));
    }
    return has && !hr_partition_map_is_majority(map, ~present, 0);
}

static int restore_file(struct hr_backup_session *session, const struct input *input, bool reclaims, struct pass *pass)
{
    for (int i = 0; i < PASSES_MAX; i++) {
        *pass = (struct pass){.session = session, .file = bytes_of(input)};
        const int status = run_pass(pass, reclaims);
        if (status != HR_EXIT_DONE || !pass->is_disturbed) {
            return status;
        }
    }
    (void)hr_problem_set(&session->client.problem, session->client.where,
                         "partitions keep moving: restore again when `headroom members` shows a stable region");
    return hr_ask_fail(&session->client, HR_CLIENT_UNREACHABLE);
}

static int restore(const struct hr_ask *ask, struct input *all, size_t count, bool reclaims)
{
    static struct hr_backup_session session;
    static struct pass pass;
    uint64_t counts[HR_BACKUP_KIND_MAX + 1] = {0}, left_out = 0;
    int status = hr_backup_session_open(&session, ask, HR_METHOD_RESTORE_BEGIN);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    for (struct input *input = all; input < all + count && status == HR_EXIT_DONE; input++) {
        input->may_be_outdated = input->is_of_store && !has_last_map(input, all, count);
        status = check_origin(&session, bytes_of(input), input->path);
    }
    for (const struct input *input = all; input < all + count && status == HR_EXIT_DONE; input++) {
        status = restore_file(&session, input, reclaims && !input->may_be_outdated, &pass);
        if (status == HR_EXIT_DONE) {
            report(&pass, input == &all[count - 1] ? input : NULL, reclaims);
        }
        for (size_t kind = 0; kind <= HR_BACKUP_KIND_MAX; kind++) {
            counts[kind] += pass.counts[kind];
        }
        left_out += pass.left_out;
    }
    hr_client_close(&session.client);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    hr_backup_print(ask, "restored", counts, left_out);
    return left_out > 0 ? HR_EXIT_FAILED : HR_EXIT_DONE;
}

int hr_cmd_restore(int argc, char **argv)
{
    static struct input inputs[HR_REGION_NODES_MAX];
    struct hr_ask ask;
    bool reclaims = false;
    const struct hr_option options[] = {
        {"reclaim-shares", NULL,
         "give a region that has lost its stores its unspent share of strict quotas back. A quota can then be exceeded "
         "by what the region spent or lent after the backup",
         .flag = &reclaims},
        {0},
    };
    const struct hr_operands operands = hr_ask_parse(argc, argv, &help, options, &ask);
    const size_t count = (size_t)operands.count;
    if (count < 1 || count > HR_REGION_NODES_MAX) {
        return hr_cmd_usage("restore takes the name of one FILE, or one for each stopped node");
    }
    int status = HR_EXIT_DONE;
    for (size_t i = 0; i < count && status == HR_EXIT_DONE; i++) {
        inputs[i].path = operands.at[i];
        status = read_input(&inputs[i]);
    }
    if (status == HR_EXIT_DONE) {
        status = restore(&ask, inputs, count, reclaims);
    }
    for (size_t i = 0; i < count; i++) {
        free(inputs[i].file.at);
    }
    return status;
}
