#include <errno.h>
#include <inttypes.h>
#include <maxminddb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "node/config/limits/limits.h"
#include "node/text/file_bytes.h"

#define DATABASE_BYTES_MAX ((size_t)1 << 31)
#define FIELD_BYTES_MAX 255
#define FIELD_PARTS_MAX 8

struct hr_geoip_database {
    struct hr_geoip_database *next;
    MMDB_s mmdb;
    char path[];
};

struct hr_geoip_field {
    struct hr_geoip_field *next;
    const MMDB_s *mmdb;
    const char *parts[FIELD_PARTS_MAX + 1]; /* ends with NULL */
    char text[FIELD_BYTES_MAX + 1];
};

/* False for a map, an array or raw bytes. */
static bool text_of(const MMDB_entry_data_s *data, char *buffer, struct hr_span *ret_text)
{
    switch (data->type) {
    case MMDB_DATA_TYPE_UTF8_STRING:
        *ret_text = (struct hr_span){data->utf8_string, data->data_size};
        return true;
    case MMDB_DATA_TYPE_BOOLEAN:
        *ret_text = hr_span_of(data->boolean ? "true" : "false");
        return true;
    case MMDB_DATA_TYPE_UINT16:
        (void)snprintf(buffer, HR_NUMBER_TEXT_BYTES, "%u", (unsigned)data->uint16);
        break;
    case MMDB_DATA_TYPE_UINT32:
        (void)snprintf(buffer, HR_NUMBER_TEXT_BYTES, "%" PRIu32, data->uint32);
        break;
    case MMDB_DATA_TYPE_INT32:
        (void)snprintf(buffer, HR_NUMBER_TEXT_BYTES, "%" PRId32, data->int32);
        break;
    case MMDB_DATA_TYPE_UINT64:
        (void)snprintf(buffer, HR_NUMBER_TEXT_BYTES, "%" PRIu64, data->uint64);
        break;
    case MMDB_DATA_TYPE_DOUBLE:
        (void)snprintf(buffer, HR_NUMBER_TEXT_BYTES, "%.15g", data->double_value);
        break;
    case MMDB_DATA_TYPE_FLOAT:
        (void)snprintf(buffer, HR_NUMBER_TEXT_BYTES, "%.6g", (double)data->float_value);
        break;
    default:
        return false;
    }
    *ret_text = hr_span_of(buffer);
    return true;
}

static bool find_record(const MMDB_s *mmdb, const struct hr_cidr *address, MMDB_entry_s *ret_record)
{
    struct sockaddr_in v4 = {.sin_family = AF_INET};
    struct sockaddr_in6 v6 = {.sin6_family = AF_INET6};
    int status = MMDB_SUCCESS;
    memcpy(&v4.sin_addr, address->address, sizeof(v4.sin_addr));
    memcpy(&v6.sin6_addr, address->address, sizeof(v6.sin6_addr));
    MMDB_lookup_result_s result = MMDB_lookup_sockaddr(
        mmdb, address->family_bytes == 4 ? (const struct sockaddr *)&v4 : (const struct sockaddr *)&v6, &status);
    *ret_record = result.entry;
    return status == MMDB_SUCCESS && result.found_entry;
}

static bool read_field(const struct hr_geoip_field *field, MMDB_entry_s record, char *buffer, struct hr_span *ret_value)
{
    MMDB_entry_data_s data;
    return MMDB_aget_value(&record, &data, field->parts) == MMDB_SUCCESS && data.has_data &&
           text_of(&data, buffer, ret_value);
}

static bool look_up(const void *context, const struct hr_cidr *address, char *buffer, struct hr_span *ret_value)
{
    const struct hr_geoip_field *field = context;
    MMDB_entry_s record;
    return find_record(field->mmdb, address, &record) && read_field(field, record, buffer, ret_value);
}

static bool write_all(int fd, const struct hr_file_bytes *file)
{
    for (size_t done = 0; done < file->bytes;) {
        ssize_t count = write(fd, file->at + done, file->bytes - done);
        if (count < 0 && errno != EINTR) {
            return false;
        }
        done += count < 0 ? 0 : (size_t)count;
    }
    return true;
}

/* The library maps whatever it opens, and a mapped file that is cut short ends the process. So it gets a copy. */
static bool open_copy(const char *path, MMDB_s *mmdb, struct hr_problem *problem)
{
    struct hr_problem cause;
    struct hr_file_bytes file;
    char copy[32];
    if (!hr_file_read(path, DATABASE_BYTES_MAX, &file, &cause)) {
        hr_problem_what(problem, "%s: %s", path, cause.what);
        return false;
    }
    int fd = memfd_create("geoip", MFD_CLOEXEC);
    (void)snprintf(copy, sizeof(copy), "/proc/self/fd/%d", fd);
    int status = fd >= 0 && write_all(fd, &file) ? MMDB_open(copy, MMDB_MODE_MMAP, mmdb) : MMDB_OUT_OF_MEMORY_ERROR;
    free(file.at);
    if (fd >= 0) {
        (void)close(fd);
    }
    if (status != MMDB_SUCCESS) {
        hr_problem_what(problem, "%s cannot be read as a MaxMind DB: %s", path,
                        file.bytes == 0 ? "it is empty" : MMDB_strerror(status));
    }
    return status == MMDB_SUCCESS;
}

static const MMDB_s *database_of(struct hr_geoip_files *files, const char *path, struct hr_problem *problem)
{
    for (const struct hr_geoip_database *known = files->databases; known != NULL; known = known->next) {
        if (strcmp(known->path, path) == 0) {
            return &known->mmdb;
        }
    }
    struct hr_geoip_database *database = calloc(1, sizeof(*database) + strlen(path) + 1);
    if (database == NULL) {
        hr_problem_what(problem, "not enough memory for %s", path);
        return NULL;
    }
    if (!open_copy(path, &database->mmdb, problem)) {
        free(database);
        return NULL;
    }
    memcpy(database->path, path, strlen(path) + 1);
    database->next = files->databases;
    files->databases = database;
    return &database->mmdb;
}

static bool split_field(struct hr_span text, struct hr_geoip_field *field)
{
    size_t count = 0;
    if (text.bytes > FIELD_BYTES_MAX || memchr(text.at, '\0', text.bytes) != NULL) {
        return false;
    }
    memcpy(field->text, text.at, text.bytes);
    for (char *rest = field->text; rest != NULL; count++) {
        const char *part = strsep(&rest, ".");
        if (count == FIELD_PARTS_MAX || part[0] == '\0') {
            return false;
        }
        field->parts[count] = part;
    }
    return true;
}

/* A misspelt field would be absent from every request, and so switch off whatever depends on it. The search ends at
 * the first record that has the field, which is almost always among the first few. */
static bool is_in_some_record(const struct hr_geoip_field *field)
{
    char buffer[HR_NUMBER_TEXT_BYTES];
    struct hr_span value;
    MMDB_search_node_s node;
    for (uint32_t i = 0; i < field->mmdb->metadata.node_count; i++) {
        if (MMDB_read_node(field->mmdb, i, &node) != MMDB_SUCCESS) {
            return false;
        }
        if ((node.left_record_type == MMDB_RECORD_TYPE_DATA &&
             read_field(field, node.left_record_entry, buffer, &value)) ||
            (node.right_record_type == MMDB_RECORD_TYPE_DATA &&
             read_field(field, node.right_record_entry, buffer, &value))) {
            return true;
        }
    }
    return false;
}

enum hr_err hr_geoip_open(struct hr_geoip_files *files, const char *path, struct hr_span field,
                          struct hr_geoip *ret_geoip, struct hr_problem *ret_problem)
{
    struct hr_geoip_field *opened = calloc(1, sizeof(*opened));
    if (opened == NULL) {
        hr_problem_what(ret_problem, "not enough memory for %s", path);
        return HR_E_MEMORY;
    }
    opened->next = files->fields;
    files->fields = opened;
    if (!split_field(field, opened)) {
        hr_problem_what(ret_problem, "field must be 1 to %d names with dots between them, as country.iso_code",
                        FIELD_PARTS_MAX);
        return HR_E_NOT_FOUND;
    }
    opened->mmdb = database_of(files, path, ret_problem);
    if (opened->mmdb == NULL) {
        return HR_E_IO;
    }
    if (!is_in_some_record(opened)) {
        hr_problem_what(ret_problem, "no record of %s has a text, number or boolean at %.*s", path, (int)field.bytes,
                        field.at);
        return HR_E_NOT_FOUND;
    }
    *ret_geoip = (struct hr_geoip){look_up, opened};
    return HR_OK;
}

void hr_geoip_files_free(struct hr_geoip_files *files)
{
    while (files->fields != NULL) {
        struct hr_geoip_field *field = files->fields;
        files->fields = field->next;
        free(field);
    }
    while (files->databases != NULL) {
        struct hr_geoip_database *database = files->databases;
        files->databases = database->next;
        MMDB_close(&database->mmdb);
        free(database);
    }
}
