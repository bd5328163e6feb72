/* Local links: the connections between the regions of a cluster on loopback, which a program of its own delays and
 * cuts:
 *
 *   headroom-chaos links FILE
 *
 * The file is text, an entry a line:
 *
 *   delay 80ms                             between regions, each way
 *   loss 20%                               of what goes between regions, each way; as late as a retransmission is
 *   region eu 127.0.1.1                    who connects from this address belongs to the region
 *   relay eu 127.0.1.1:4001 127.0.1.1:4002 of a node of the region: listen at the first, lead to the second
 *   cut us                                 nothing passes between the region and the others, either way
 *   mute us                                nothing that the region sends reaches the others
 *   deaf us                                nothing that the others send reaches the region
 *   cut eu us                              nothing passes between these two regions, either way
 *   cut-one-way eu us                      nothing that the first sends reaches the second
 *   bandwidth 2Mbit/s                      between two regions, each way; only with --netns
 *   dead_flow us                           one of the region's connections loses all packets; only with --netns
 *
 * Whoever connects to a relay is told from its region's address; within a region bytes pass at once. The file is
 * replaced as a whole, by a rename, when something is to change, and the program then goes by the new one.
 *
 * Thread: any. Memory: the stack; heap while a file is read or changed. */
#ifndef HR_CLI_LOCAL_LOCAL_LINKS_H
#define HR_CLI_LOCAL_LOCAL_LINKS_H

#include <netinet/in.h>
#include <stdint.h>
#include <stdio.h>

#include "base/err.h"
#include "base/units.h"
#include "cli/local/local_plan.h"
#include "node/text/problem.h"

enum hr_local_cut { HR_LOCAL_HEALED, HR_LOCAL_CUT, HR_LOCAL_MUTE, HR_LOCAL_DEAF };

/* As written: "heal", "cut", "mute" or its other name "cut-one-way", "deaf". False: it is none of them. */
bool hr_local_cut_find(const char *word, enum hr_local_cut *ret_cut);

/* The links between pairs of regions that are cut, by sender and then receiver. */
struct hr_local_cuts {
    bool is_cut[HR_LOCAL_REGIONS_MAX][HR_LOCAL_REGIONS_MAX];
};

/* Makes a region cut off, mute or deaf towards one peer, in addition to earlier cuts; or heals both directions. */
void hr_local_cuts_change(struct hr_local_cuts *cuts, uint32_t region, enum hr_local_cut cut, uint32_t peer);

/* Whether all could be written is for the caller to ask of `out`. */
void hr_local_links_write(const struct hr_local_plan *plan, const char *delay, FILE *out);

/* Cuts a region off in one of the ways, instead of any before, or heals it, in the links file at `path`: at once, or
 * not at all. Healing also ends its cuts with single regions. False: *ret_problem says why. */
HR_MUST bool hr_local_links_set(const char *path, const char *region, enum hr_local_cut cut,
                                struct hr_problem *ret_problem);

/* Does hr_local_cuts_change in the same way. It refuses to heal a link that a whole region's cut would keep down. */
HR_MUST bool hr_local_links_set_pair(const char *path, const char *region, enum hr_local_cut cut, const char *peer,
                                     struct hr_problem *ret_problem);

/* Replaces all cuts between pairs, in the same way. */
HR_MUST bool hr_local_links_set_cuts(const char *path, const struct hr_local_cuts *cuts,
                                     struct hr_problem *ret_problem);

/* Sets "delay" or "loss", as the file has it, in the same way. */
HR_MUST bool hr_local_links_tune(const char *path, const char *what, const char *value, struct hr_problem *ret_problem);

/* What a file says. */
struct hr_local_links {
    hr_ns delay_ns;
    uint32_t loss_ppm;
    uint64_t bits_per_s; /* 0: no bound */
    uint32_t region_count, relay_count;
    struct hr_local_region {
        char name[HR_CONFIG_NAME_BYTES_MAX + 1];
        struct in_addr at;
        enum hr_local_cut cut;
        bool has_dead_flow;
    } regions[HR_LOCAL_REGIONS_MAX];
    struct hr_local_cuts cuts;
    struct hr_local_relay {
        uint32_t region;
        struct sockaddr_in from, to;
    } relays[HR_LOCAL_NODES_MAX];
};

/* True if nothing passes from the one region to the other. */
bool hr_local_links_are_cut(const struct hr_local_links *links, uint32_t from, uint32_t to);

/* "500kbit/s", "2Mbit/s": from 1kbit/s to 100Gbit/s. */
HR_MUST bool hr_local_bandwidth_parse(struct hr_span text, uint64_t *ret_bits_per_s);

/* False: it cannot be read, or a line is none of the above; *ret_problem says why. */
HR_MUST bool hr_local_links_read(const char *path, struct hr_local_links *ret_links, struct hr_problem *ret_problem);

#endif
