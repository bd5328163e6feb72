#include "region/transfer/handover_message.h"

#include "base/assert.h"
#include "base/feature_level.h"
#include "base/minmax.h"
#include "limiter/memory/estimates.h"
#include "storage/format/snapshots.h"

#define QUEUE_BYTES_MAX (64U << 10)

/* A sample of a peer's clock expires after this long, which bounds the error if the peer's clock was frozen. */
#define REPLY_STAMP_NS_MAX (60 * HR_NS_PER_S)

#define LEASE_PUT_BYTES (1 + 16 + HR_LEASE_BYTES_MAX)
#define LEASE_ID_BYTES (1 + 16)

static_assert(HR_HAND_HEAD_BYTES + 4 + HR_SEGMENT_BYTES_MAX + HR_HAND_LEASE_BYTES_MAX <= HR_STREAM_MESSAGE_BYTES_MAX,
              "a message of snapshots");
static_assert(HR_HAND_HEAD_BYTES + HR_SEGMENT_BYTES_MAX <= HR_STREAM_MESSAGE_BYTES_MAX, "a message of replies");
static_assert(HR_HAND_HEAD_BYTES + HR_OWNERSHIP_REPLY_BYTES_MAX <= HR_STREAM_MESSAGE_BYTES_MAX, "a message of a reply");

struct hr_le_writer hr_hand_begin(struct hr_hand *hand, struct hr_hand_head head)
{
    struct hr_le_writer writer = hr_le_writer_of(hand->message, HR_STREAM_MESSAGE_BYTES_MAX);
    hr_assert(hand->view->map.cluster_id != 0);
    hr_le_write_u8(&writer, head.kind);
    hr_le_write_u64(&writer, hand->view->map.cluster_id);
    hr_le_write_u64(&writer, hand->view->map.version);
    hr_le_write_u16(&writer, (uint16_t)head.partition);
    hr_le_write_u32(&writer, head.epoch);
    hr_le_write_u8(&writer, head.flags);
    return writer;
}

bool hr_hand_read_head(struct hr_le_reader *reader, struct hr_hand_head *ret_head, uint64_t *ret_cluster_id,
                       uint64_t *ret_version)
{
    ret_head->kind = hr_le_read_u8(reader);
    *ret_cluster_id = hr_le_read_u64(reader);
    *ret_version = hr_le_read_u64(reader);
    ret_head->partition = hr_le_read_u16(reader);
    ret_head->epoch = hr_le_read_u32(reader);
    ret_head->flags = hr_le_read_u8(reader);
    return !reader->failed && ret_head->kind >= HR_HAND_BEGIN && ret_head->kind <= HR_HAND_RECEIPT &&
           ret_head->partition < HR_PARTITIONS && *ret_cluster_id != 0;
}

uint64_t hr_hand_put(struct hr_hand *hand, const struct hr_peer *peer, const struct hr_le_writer *writer)
{
    hr_assert(!writer->failed);
    return hr_stream_put(&hand->streams[peer->slot], (struct hr_span){(char *)hand->message, writer->used});
}

/* A lower bound on a peer's clock, since_ns after its `stamp` arrived here. It allows for clock drift. */
static hr_ns peer_time(hr_ns stamp, hr_ns since_ns)
{
    since_ns = hr_clamp_time(since_ns);
    return hr_clamp_time(stamp) + hr_min(since_ns - since_ns / HR_CLOCKS_APART, HR_TIME_NS_MAX - hr_clamp_time(stamp));
}

struct hr_age hr_hand_age(const struct hr_hand *hand, const struct hr_peer *peer, hr_ns saved_at, hr_ns now)
{
    if (peer->boot != hand->streams[peer->slot].peer_boot) {
        return hr_age_measured(0);
    }
    return hr_age_measured(peer_time(peer->clock.stamp, now - peer->clock.at) - hr_clamp_time(saved_at));
}

struct hr_age hr_hand_reply_age(struct hr_hand *hand, const struct hr_peer *peer, struct hr_span reply, hr_ns now)
{
    struct hr_stream *stream = &hand->streams[peer->slot];
    const hr_ns written_at = hand->replies.written_at == NULL ? -1 : hand->replies.written_at(reply);
    if (written_at < 0) {
        return hr_age_measured(0);
    }
    if (stream->reply_at == 0 || now - stream->reply_at > REPLY_STAMP_NS_MAX ||
        written_at > peer_time(stream->reply_stamp, now - stream->reply_at)) {
        stream->reply_stamp = written_at;
        stream->reply_at = now;
    }
    return hr_age_measured(peer_time(stream->reply_stamp, now - stream->reply_at) - written_at);
}

bool hr_hand_has_receipts(const struct hr_hand *hand, const struct hr_peer *peer)
{
    const struct hr_members *members = hand->view->members;
    return hr_member_level(&members->all[members->self]) >= HR_LEVEL_CUSTODY &&
           (peer == NULL || hr_view_level(hand->view, peer) >= HR_LEVEL_CUSTODY);
}

bool hr_hand_is_queue_short(const struct hr_hand *hand, const struct hr_peer *peer)
{
    const struct hr_stream *stream = &hand->streams[peer->slot];
    return hr_stream_used(stream) <= QUEUE_BYTES_MAX && stream->next - stream->first <= HR_STREAM_MESSAGES_MAX / 2;
}

static struct hr_marks *marks_of(const struct hr_hand *hand)
{
    return hr_limiter_estimates(hr_holdings_limiter(hand->holdings, 0))->marks;
}

/* Entries of segment 0 rely on the other segments, so it is sent last, after a pass in which nothing changed. */
bool hr_hand_send_marks(struct hr_hand *hand, const struct hr_peer *peer)
{
    const struct hr_marks *marks = marks_of(hand);
    struct hr_stream_marks *to = &hand->streams[peer->slot].marks;
    while (marks != NULL && to->sent < marks->changes && hr_view_level(hand->view, peer) >= HR_LEVEL_JOURNAL) {
        if (!hr_hand_is_queue_short(hand, peer)) {
            return false;
        }
        if (to->left == 0) {
            *to = (struct hr_stream_marks){to->sent, marks->changes, HR_LIVE_SEGMENTS - 1};
        }
        struct hr_le_writer writer = hr_hand_begin(hand, (struct hr_hand_head){.kind = HR_HAND_MARKS});
        while (to->left > 0 && writer.used < HR_HAND_CHUNK_BYTES) {
            hr_marks_write_since(marks, to->left--, to->sent, &writer);
        }
        if (to->left == 0) {
            to->sent = to->pass;
        }
        if (to->sent == marks->changes) {
            hr_marks_write_since(marks, 0, 0, &writer);
        }
        (void)hr_hand_put(hand, peer, &writer);
    }
    return true;
}

void hr_hand_receive_marks(struct hr_hand *hand, struct hr_span entries, struct hr_wall now)
{
    struct hr_marks *marks = marks_of(hand);
    hand->view->malformed += marks != NULL && !marks->table.ops->read(&marks->table, entries, now);
}

void hr_hand_clear_snapshots(struct hr_hand *hand)
{
    hr_segment_clear(&hand->segment, hand->memory);
    hand->lease_bytes = 0;
}

bool hr_hand_has_lease_room(const struct hr_hand *hand)
{
    return hand->lease_bytes + LEASE_PUT_BYTES + LEASE_ID_BYTES <= HR_HAND_LEASE_BYTES_MAX;
}

void hr_hand_add_lease_id(struct hr_hand *hand, enum hr_hand_lease kind, struct hr_id128 id)
{
    struct hr_le_writer writer =
        hr_le_writer_of(hand->leases + hand->lease_bytes, HR_HAND_LEASE_BYTES_MAX - hand->lease_bytes);
    hr_le_write_u8(&writer, (uint8_t)kind);
    hr_le_write_id(&writer, id);
    hand->lease_bytes += writer.used;
}

void hr_hand_add_lease(struct hr_hand *hand, const struct hr_lease_snapshot *lease)
{
    hr_assert(hand->lease_bytes + LEASE_PUT_BYTES <= HR_HAND_LEASE_BYTES_MAX);
    hr_hand_add_lease_id(hand, lease->age_ns != 0 ? HR_HAND_LEASE_PUT_AGED : HR_HAND_LEASE_PUT, lease->id);
    hand->lease_bytes += hr_lease_encode(lease, hand->leases + hand->lease_bytes);
}

uint64_t hr_hand_put_snapshots(struct hr_hand *hand, const struct hr_peer *peer, struct hr_hand_head head)
{
    if (hand->segment.used + hand->lease_bytes == 0) {
        return 0;
    }
    struct hr_le_writer writer = hr_hand_begin(hand, head);
    hr_le_write_u32(&writer, (uint32_t)hand->segment.used);
    hr_le_write_bytes(&writer, hand->memory, hand->segment.used);
    hr_le_write_bytes(&writer, hand->leases, hand->lease_bytes);
    hr_hand_clear_snapshots(hand);
    return hr_hand_put(hand, peer, &writer);
}

struct hr_record hr_hand_read_segment(struct hr_le_reader *reader, struct hr_store_key *key)
{
    uint32_t bytes = hr_le_read_u32(reader);
    *key = hr_segment_key(0);
    return (struct hr_record){HR_RECORD_COUNTER, hr_store_key_span(key), hr_le_read_bytes(reader, bytes)};
}
