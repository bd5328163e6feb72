#include "node/core/peer_wire.h"

#include "rpc/api/response.h"
#include "rpc/msgpack/unpack.h"

/* [2, "peer", [{ */
#define HEAD       \
    "\x93\x02\xa4" \
    "peer\x91\x81"

void hr_pack_peer(struct hr_packer *packer, struct hr_span packet)
{
    hr_pack_raw(packer, HEAD "\xa1m", sizeof(HEAD "\xa1m") - 1);
    hr_pack_bin(packer, packet);
}

void hr_pack_peer_listens(struct hr_packer *packer)
{
    hr_pack_raw(packer, HEAD, sizeof(HEAD) - 1);
    hr_pack_text(packer, HR_SPAN("listens"));
    hr_pack_bool(packer, true);
}

bool hr_unpack_peer_listens(struct hr_span params)
{
    bool listens = false;
    return hr_unpack_flag(params, HR_SPAN("listens"), &listens) == HR_OK && listens;
}

enum hr_err hr_unpack_peer(struct hr_span params, struct hr_span *ret_packet)
{
    struct hr_unpacker in = {params};
    struct hr_span key, packet, skipped;
    uint32_t left;
    enum hr_err err = hr_unpack_map(&in, &left);
    while (err == HR_OK && left-- > 0 && (err = hr_unpack_text(&in, &key)) == HR_OK) {
        if (!hr_span_equal(key, HR_SPAN("m"))) {
            err = hr_unpack_skip(&in, &skipped);
            continue;
        }
        err = hr_unpack_text(&in, &packet);
        if (err == HR_OK && packet.bytes > HR_PEER_PACKET_BYTES_MAX) {
            return HR_E_RANGE;
        }
        if (err == HR_OK) {
            *ret_packet = packet;
        }
        return err;
    }
    return err == HR_OK ? HR_E_NOT_FOUND : err;
}
