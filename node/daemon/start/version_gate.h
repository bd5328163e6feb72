/* Version gate: holds the limits file against the versions of the other members as they become known. A reload is
 * checked at once (admin/upgrade.h), but a node that starts knows nobody yet.
 *
 * Thread: the first worker's. Memory: the struct, zero-filled at first. */
#ifndef HR_NODE_DAEMON_START_VERSION_GATE_H
#define HR_NODE_DAEMON_START_VERSION_GATE_H

#include "node/admin/control.h"
#include "node/admin/limits/reload_uv.h"

struct hr_version_gate {
    uint64_t view;  /* of the members, when they were last looked at */
    uint32_t level; /* of the cluster then */
    bool is_closed; /* the node must not run with its limits file; `problem` says why */
    struct hr_problem problem;
};

/* In each turn of a node that has peers, before its readiness is decided. False, once: a member is too old for the
 * limits file, and the node, which was never ready, is to stop. One that is ready serves on, and logs an error.
 * When the last old member is upgraded, a watched file that was refused is reloaded. */
bool hr_version_gate_turn(struct hr_version_gate *gate, const struct hr_control *control, struct hr_reload *reload);

#endif
