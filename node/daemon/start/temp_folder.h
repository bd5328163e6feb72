/* Temp folder: creates a private folder under TMPDIR or the system's default. Thread: the main one. */
#ifndef HR_NODE_DAEMON_START_TEMP_FOLDER_H
#define HR_NODE_DAEMON_START_TEMP_FOLDER_H

#include <stddef.h>

/* Creates headroom-PURPOSE-xxxxxx and writes its path. False: errno says why not. */
bool hr_temp_folder(const char *purpose, char *ret_path, size_t room);

#endif
