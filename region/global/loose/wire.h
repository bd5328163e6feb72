/* Usage messages (HR_PEER_MESSAGE_USAGE). Each is a heartbeat, and may also carry or acknowledge reports.
 *
 *     head     flags u8, then as varints: number, sent_at, echo, held_ns, span_ns, side, map_version, known_map,
 *              acked, ticket; if flagged, late_ns in ms
 *     map      if flagged: a byte for each partition (peers.h)
 *     if acked is not 0:  a varint for each rejected report of that message: its position, in rising order.
 *                         From protocol level 6 also for each dropped one, with HR_LOOSE_DROPPED added
 *     else:               reports
 *
 *     report   flags u8, whose low four bits are a rule slot; the rule for that slot, if flagged; id 16 bytes;
 *              epoch, if flagged, and totals (limiter/loose/codec.h); the receiver's totals, if flagged;
 *              then as varints: ttl_ns (concurrency), period (windows, quotas), fresh, level, own (decaying usage);
 *              a snapshot (limiter/loose/codec.h), if its rule says so
 *     rule     name u64, algorithm u8, on_partition u8, then as varints: period, capacity, rate.
 *              The high bits of on_partition say that its reports want an answer, are releases, or have a snapshot
 *
 * From protocol level 5, a flag of the head selects compact reports. Their epoch, sender's totals and period are:
 *
 *     epoch    if flagged: since x 2 + is_reset, as a difference
 *     varint   spent x 4, plus 2 if `refunded` follows, plus 1 if `period` follows; then those two as varints
 *     in a period: the generation's second as a difference, and its random bits as u16; else the generation as a varint
 *
 * A difference is a zigzag varint. It refers to the last report with the same rule slot, as does a missing period.
 *
 * Thread: any. Pure. */
#ifndef HR_REGION_GLOBAL_LOOSE_WIRE_H
#define HR_REGION_GLOBAL_LOOSE_WIRE_H

#include "base/le.h"
#include "limiter/loose/report.h"

#define HR_LOOSE_REPORTS_MAX 2048U /* in one message */
#define HR_LOOSE_DROPPED HR_LOOSE_REPORTS_MAX
#define HR_LOOSE_REPORT_BYTES_MAX 928U
#define HR_LOOSE_RULE_SLOTS 16U

/* Reports that have waited longer than this are late, and their receiver is told so. */
#define HR_LOOSE_LATE_NS (5 * HR_NS_PER_S)

struct hr_loose_head {
    uint64_t number;      /* rises with each message of the sender */
    hr_ns sent_at;        /* by the sender's steady clock */
    hr_ns echo, held_ns;  /* the receiver's latest sent_at (0: none), and how long ago it reached the sender */
    hr_ns span_ns;        /* over which the reports' fresh units were spent */
    hr_ns late_ns;        /* how long the oldest report for the receiver's region has waited; 0: it is not late */
    uint32_t side;        /* hash of the regions that the sender is in contact with */
    uint32_t map_version; /* of the sender's map */
    uint32_t known_map;   /* the version of the receiver's map that the sender has */
    uint64_t acked;       /* the ticket of the message that this one acknowledges */
    uint64_t ticket;      /* of this message, if it has reports */
    bool is_caught_up;    /* the receiver is on the sender's side, and its region's owners have been sent all reports */
    bool is_last;         /* the sender is stopping, and has reported all that it spent */
    bool is_compact;      /* the form of its reports */
    const uint8_t *map;   /* HR_PARTITIONS bytes, or NULL */
};

/* The rules that one message has defined so far. Zero-filled at its start, except for is_compact. */
struct hr_loose_rules {
    bool is_compact;
    struct hr_usage_rule slots[HR_LOOSE_RULE_SLOTS];
    uint8_t extras[HR_LOOSE_RULE_SLOTS];
    struct hr_loose_last {
        uint64_t epoch, period, second;
    } last[HR_LOOSE_RULE_SLOTS];
    uint32_t count;
    struct hr_counter_snapshot snapshot; /* of the report that was read last */
};

void hr_loose_write_head(struct hr_le_writer *out, const struct hr_loose_head *head);
void hr_loose_write_report(struct hr_le_writer *out, struct hr_loose_rules *rules,
                           const struct hr_usage_report *report);

/* False: it is truncated or out of bounds. The map points into the message. */
bool hr_loose_read_head(struct hr_le_reader *in, struct hr_loose_head *head);
bool hr_loose_read_report(struct hr_le_reader *in, struct hr_loose_rules *rules, struct hr_usage_report *report);

#endif
