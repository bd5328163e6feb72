#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/client/client.h"
#include "node/text/file_bytes.h"

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

static const char *filled(const char *text)
{
    return text != NULL && text[0] != '\0' ? text : NULL;
}

/* Copies the file's words, with one comma between them. */
static void read_words(const char *path, char ret_words[HR_PROFILE_FILE_BYTES_MAX + 1], struct hr_problem *ret_problem)
{
    struct hr_file_bytes file;
    if (!hr_file_read(path, HR_PROFILE_FILE_BYTES_MAX, &file, ret_problem)) {
        return;
    }
    size_t used = 0, i = file.bytes >= 3 && memcmp(file.at, BYTE_ORDER_MARK, 3) == 0 ? 3 : 0;
    for (bool is_after_word = false; i < file.bytes; i++) {
        bool is_in_word = strchr(", \t\r\n", file.at[i]) == NULL;
        if (is_in_word || is_after_word) {
            ret_words[used++] = (char)(is_in_word ? file.at[i] : ',');
        }
        is_after_word = is_in_word;
    }
    ret_words[used - (used > 0 && ret_words[used - 1] == ',')] = '\0';
    if (used == 0 || memchr(file.at, '\0', file.bytes) != NULL) {
        ret_words[0] = '\0';
        (void)hr_problem_set(ret_problem, path, used == 0 ? "the file is empty" : "the file is not UTF-8 text");
    }
    free(file.at);
}

static bool is_missing(const char *path)
{
    return access(path, F_OK) != 0 && errno == ENOENT;
}

void hr_profile_read(struct hr_profile *profile, const char *folder, bool has_node)
{
    char path[PATH_MAX];
    profile->overrides_environment = folder != NULL;
    if (folder == NULL) {
        folder = filled(getenv("HEADROOM_PROFILE"));
    }
    if (folder == NULL) {
        if (has_node || filled(getenv("HEADROOM_NODE")) != NULL || access(HR_PROFILE_DEFAULT "/nodes", R_OK) != 0) {
            return;
        }
        folder = HR_PROFILE_DEFAULT;
    }
    (void)snprintf(path, sizeof(path), "%s/nodes", folder);
    struct stat file;
    if (stat(path, &file) == 0 ? S_ISDIR(file.st_mode) : errno == ENOENT || errno == ENOTDIR) {
        (void)hr_problem_set(&profile->nodes_problem, folder,
                             "a profile is a folder with the file nodes, such as prod/clients/eu/admin");
        return;
    }
    read_words(path, profile->nodes, &profile->nodes_problem);
    (void)snprintf(path, sizeof(path), "%s/token", folder);
    if (!is_missing(path)) {
        read_words(path, profile->token, &profile->token_problem);
    }
    (void)snprintf(path, sizeof(path), "%s/ca.pem", folder);
    if (!is_missing(path)) {
        memcpy(profile->ca, path, sizeof(path));
    }
}

const char *hr_profile_choose(const struct hr_profile *profile, const char *option, const char *variable,
                              const char *from_profile)
{
    if (option != NULL) {
        return filled(option);
    }
    const char *from_environment = profile->overrides_environment ? NULL : filled(getenv(variable));
    return from_environment != NULL ? from_environment : filled(from_profile);
}
