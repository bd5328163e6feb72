/* Log order: puts the lines of an access log into the order of their times.
 *
 * A server writes a line when the request ends, and its workers buffer, so times run slightly out of order. Each line
 * is held until the log has moved HR_LOG_ORDER_WINDOW_US past it. Lines with equal times keep their order.
 *
 * Most logs tell whole seconds. If all requests of a second came at one instant, a limit with a small burst would deny
 * clients that were steady. So the n lines of such a second are spread evenly over it.
 *
 * Thread: one. Memory: heap, about HR_LOG_ORDER_BYTES_MAX at most; beyond that, lines leave early. */
#ifndef HR_NODE_CLI_REPLAY_LOG_ORDER_H
#define HR_NODE_CLI_REPLAY_LOG_ORDER_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/span.h"

#define HR_LOG_ORDER_WINDOW_US (INT64_C(300) * 1000000)
#define HR_LOG_ORDER_BYTES_MAX ((size_t)256 * 1024 * 1024)

struct hr_log_entry {
    int64_t at_us;
    bool is_whole_second;
    uint64_t number; /* of the line; rises with each put */
    struct hr_span text;
};

struct hr_log_order;

/* NULL: no memory. Free accepts NULL. */
struct hr_log_order *hr_log_order_new(void);
void hr_log_order_free(struct hr_log_order *order);

/* Copies the text. False: no memory. */
HR_MUST bool hr_log_order_put(struct hr_log_order *order, const struct hr_log_entry *entry);

/* True if a line with a later time has been taken already. */
bool hr_log_order_is_late(const struct hr_log_order *order, int64_t at_us);

/* Takes the next line that is due; once the log has ended, all are. Its text is valid until the next take. */
bool hr_log_order_take(struct hr_log_order *order, bool has_ended, struct hr_log_entry *ret_entry);

#endif
