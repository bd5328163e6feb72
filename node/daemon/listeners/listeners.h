/* Listeners: the doors' files and the reload socket, for the daemon and for `headroom reload`.
 *
 * Thread: each section says which. */
#ifndef HR_NODE_DAEMON_LISTENERS_LISTENERS_H
#define HR_NODE_DAEMON_LISTENERS_LISTENERS_H

#include "node/net/doors.h"

/* --- door_files.c ---
 * Door files: assigns a codec to each door, and loads the doors' files: tokens, certificates and the codecs' own. Each
 * part is loaded separately, so that a bad certificate does not delay the revocation of a token.
 * Thread: any. Memory: heap, freed by hr_doors_free. */

enum hr_door_part { HR_DOOR_PART_TOKENS, HR_DOOR_PART_TLS, HR_DOOR_PART_CODECS };
#define HR_DOOR_PARTS (HR_DOOR_PART_CODECS + 1)

/* Sets the codecs and loads nothing. `config` must outlive the doors. */
void hr_doors_init(struct hr_doors *doors, const struct hr_node_config *config);
void hr_doors_free(struct hr_doors *doors);

/* The node file's section that names the part's files. NULL: it names none. */
const char *hr_doors_section(const struct hr_doors *doors, enum hr_door_part part);

/* Loads a part that has not been loaded yet. False: *ret_problem says why; hr_doors_free frees what was loaded by
 * then. */
HR_MUST bool hr_doors_load_part(struct hr_doors *doors, enum hr_door_part part, struct hr_problem *ret_problem);
HR_MUST bool hr_doors_load(struct hr_doors *doors, struct hr_problem *ret_problem);

void hr_doors_swap_part(struct hr_doors *one, struct hr_doors *other, enum hr_door_part part);

/* A value that changes when a codec's files change. */
uint64_t hr_doors_fingerprint(const struct hr_doors *doors);

/* For `headroom config check`, whose user may not be allowed to read secrets: checks the readable files. *ret_note says
 * that some were skipped, or is NULL. */
HR_MUST bool hr_doors_check(const struct hr_node_config *config, const char **ret_note, struct hr_problem *ret_problem);

/* --- reload_socket.c ---
 * Reload socket: how `headroom reload --config` reaches the node of a data folder, whatever its addresses, tokens and
 * TLS. Connecting asks for a reload; the node sends the result of the method `reload`, and closes.
 *
 * It is an abstract Unix socket named after the folder's device and inode, so it leaves no file in the folder. Anybody
 * can bind or reach such a name, so both ends check the other's user. Thread: any. */

#define HR_RELOAD_RESULT_BYTES_MAX 8192

/* Returns a non-blocking listener, or a blocking connection. -1: errno says why not. */
int hr_reload_socket_open(const char *data, bool is_listener);

/* True if the other end runs as root, as this process's user or as the folder's owner. */
bool hr_reload_socket_is_trusted(int fd, const char *data);

#endif
