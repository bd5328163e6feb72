#include <limits.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "node/daemon/start/start.h"

/* Field 0 or 1 of a file of numbers. Not positive if it is missing, "max" or -1. */
static long long read_number(const char *folder, const char *name, unsigned field)
{
    char path[PATH_MAX + 32], text[64] = "", *rest;
    (void)snprintf(path, sizeof(path), "%s/%s", folder, name);
    FILE *file = fopen(path, "re");
    if (file != NULL) {
        text[fread(text, 1, sizeof(text) - 1, file)] = '\0';
        (void)fclose(file);
    }
    long long first = strtoll(text, &rest, 10);
    return field == 0 ? first : strtoll(rest, NULL, 10);
}

/* Rounds down: a worker that is throttled delays requests and heartbeats. */
static uint32_t apply_quota(uint32_t count, long long quota, long long period)
{
    if (quota <= 0 || period <= 0 || quota / period >= count) {
        return count;
    }
    return quota < period ? 1 : (uint32_t)(quota / period);
}

/* line is ID:CONTROLLERS:PATH. Version 1 is mounted in a folder named after the controllers; version 2 names none. */
static uint32_t apply_hierarchy(uint32_t count, char *line, const char *mount_path)
{
    char folder[PATH_MAX];
    (void)strsep(&line, ":");
    const char *controllers = strsep(&line, ":"), *group = strsep(&line, "\n");
    if (group == NULL || snprintf(folder, sizeof(folder), "%s/%s%s/", mount_path, controllers, group) >= PATH_MAX) {
        return count;
    }
    char *below = folder + strlen(mount_path);
    for (char *slash = strrchr(below, '/'); slash != NULL; slash = strrchr(below, '/')) {
        *slash = '\0';
        count = apply_quota(count, read_number(folder, "cpu.max", 0), read_number(folder, "cpu.max", 1));
        count =
            apply_quota(count, read_number(folder, "cpu.cfs_quota_us", 0), read_number(folder, "cpu.cfs_period_us", 0));
    }
    return count;
}

uint32_t hr_cgroup_processors(const char *membership_path, const char *mount_path)
{
    char line[PATH_MAX];
    uint32_t count = UINT32_MAX;
    FILE *file = fopen(membership_path, "re");
    if (file == NULL) {
        return count;
    }
    while (fgets(line, sizeof(line), file) != NULL) {
        count = apply_hierarchy(count, line, mount_path);
    }
    (void)fclose(file);
    return count;
}

uint32_t hr_processor_count(void)
{
    cpu_set_t set;
    long allowed = sched_getaffinity(0, sizeof(set), &set) == 0 ? CPU_COUNT(&set) : sysconf(_SC_NPROCESSORS_ONLN);
    return apply_quota(hr_cgroup_processors("/proc/self/cgroup", "/sys/fs/cgroup"), allowed > 1 ? allowed : 1, 1);
}
