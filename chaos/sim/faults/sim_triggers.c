/* Begins the faults that wait for a message of a transfer (struct hr_trigger). When one strikes, its line in the run's
 * own schedule becomes an ordinary one, with that time and node. So no checker has a rule for triggers. */
#include "chaos/sim/faults/sim_triggers.h"

#include "gossip/message/envelope.h"
#include "region/transfer/handover_message.h"

static enum hr_transfer_kind transfer_of(struct hr_span message)
{
    struct hr_le_reader reader = hr_le_reader_of(message);
    struct hr_hand_head head;
    uint64_t cluster_id, version;
    if (!hr_hand_read_head(&reader, &head, &cluster_id, &version)) {
        return HR_TRANSFER_NONE;
    }
    switch (head.kind) {
    case HR_HAND_BEGIN:
    case HR_HAND_SNAPSHOTS:
    case HR_HAND_END:
        return (head.flags & HR_HAND_GIVES) != 0 ? HR_TRANSFER_HANDOVER : HR_TRANSFER_COPY;
    case HR_HAND_MERGE:
    case HR_HAND_MERGED:
    case HR_HAND_RETURN:
        return HR_TRANSFER_MERGE;
    default:
        return HR_TRANSFER_NONE;
    }
}

static uint32_t count_messages(struct hr_span packet, enum hr_transfer_kind transfer)
{
    uint64_t to;
    enum hr_peer_message_kind kind;
    if (!hr_envelope_peek(packet, &to, &kind) || kind != HR_PEER_MESSAGE_STREAM) {
        return 0;
    }
    struct hr_stream_packet stream = {packet.at + HR_ENVELOPE_HEAD_BYTES, packet.bytes - HR_ENVELOPE_BYTES,
                                      HR_STREAM_HEAD_BYTES};
    struct hr_span message;
    uint32_t count = 0;
    while (hr_stream_next_message(&stream, &message)) {
        count += transfer_of(message) == transfer;
    }
    return count;
}

static void strike(struct hr_sim *sim, struct hr_striking *line, uint32_t node)
{
    const uint32_t index = (uint32_t)(line - sim->schedule->all);
    line->until += sim->at - line->from;
    line->from = sim->at;
    line->places[0] = (struct hr_sim_place){HR_SIM_PLACE_NODE, node};
    line->trigger = (struct hr_trigger){0};
    hr_sim_put(sim, line->from, HR_SIM_BEGIN, 0, index);
    hr_sim_put(sim, line->until, HR_SIM_END, 0, index);
    sim->outcome->untriggered--;
    if (sim->err == HR_OK) {
        sim->err = hr_schedule_add(&sim->outcome->triggered, line);
    }
}

void hr_sim_watch_transfers(struct hr_sim *sim, const struct hr_sim_packet *packet)
{
    if (sim->outcome->untriggered == 0 || sim->at >= sim->options->lasts_ns) {
        return;
    }
    for (uint32_t i = 0; i < sim->schedule->count; i++) {
        struct hr_striking *line = &sim->schedule->all[i];
        const uint32_t node = line->trigger.strikes_sender ? packet->from : packet->to;
        if (!hr_striking_has_trigger(line) || sim->at < line->from || sim->at >= line->from + HR_TRIGGER_WAITS_NS ||
            !hr_sim_place_holds(line->places[0], sim->options->shape, node)) {
            continue;
        }
        const uint32_t count = count_messages(packet->bytes, line->trigger.transfer);
        if (count < line->trigger.message) {
            line->trigger.message -= count;
        } else {
            strike(sim, line, node);
        }
    }
}
