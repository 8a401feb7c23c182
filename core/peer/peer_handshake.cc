#include "core/peer/peer_handshake.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/peer/cluster_id.h"

namespace mortar::peer {
namespace {

constexpr std::string_view DIALING_LABEL = "mortarmq peer v1: dialing";
constexpr std::string_view ACCEPTING_LABEL = "mortarmq peer v1: accepting";
constexpr std::string_view NONCE_LABEL = "mortarmq peer v1: nonce";

struct Agreed {
    Hello hello;
    Challenge challenge;
    Lane lane = Lane::CONTROL;
    NodeId dialing;
    NodeId accepting;
};

ByteVector transcript(std::string_view label, const Agreed& agreed) {
    ByteVector bytes;
    ByteWriter writer(bytes);
    writer.u32(static_cast<std::uint32_t>(label.size()));
    writer.bytes(as_byte_span(label));
    writer.bytes(encode(agreed.hello));
    writer.bytes(encode(agreed.challenge));
    writer.u8(static_cast<std::uint8_t>(agreed.lane));
    writer.id(agreed.dialing);
    writer.id(agreed.accepting);
    return bytes;
}
Mac dialing_mac(const SecretKey& key, const Agreed& agreed) {
    return keyed_hash(key, transcript(DIALING_LABEL, agreed));
}
Mac accepting_mac(const SecretKey& key, const Agreed& agreed, const Identity& identity) {
    ByteVector bytes = transcript(ACCEPTING_LABEL, agreed);
    ByteWriter(bytes).bytes(encode(identity));
    return keyed_hash(key, bytes);
}

class Talk {
  public:
    Talk(Fiber& fiber, Conn& conn, PeerFrameReader& reader, MonoTime deadline)
        : fiber_(fiber), conn_(conn), reader_(reader), deadline_(deadline) {}

    template <class Message>
    Result<void> say(const Message& message) {
        const ByteVector frame = encode(message);
        const ByteSpan parts[] = {frame};
        return conn_.write(fiber_, parts, deadline_);
    }
    template <class Message>
    Result<Message> hear() {
        const Op wanted = OP_OF<Message>;
        const Result<FrameView> frame =
            reader_.read(fiber_, {HANDSHAKE_FRAME_LEN_MAX, deadline_, {}});
        if (!frame.ok()) {
            if (frame.is(ErrorCode::CANCELLED)) return frame.error();
            return make_error(frame.error().code,
                              fmt::format("no {}: {}", op_name(wanted), frame.error().detail));
        }
        if (frame->op != wanted) {
            return make_error(ErrorCode::MALFORMED_PAYLOAD,
                              fmt::format("{} instead of {}", op_name(frame->op), op_name(wanted)));
        }
        return decode<Message>(frame->payload);
    }

  private:
    Fiber& fiber_;
    Conn& conn_;
    PeerFrameReader& reader_;
    MonoTime deadline_;
};

Error wrong_key() {
    return make_error(ErrorCode::AUTH_FAILED,
                      "it does not know our auth/peer.key; the file must be the same on all nodes");
}
// others: the newest version that the other node speaks, or the oldest if it is too new.
Error no_common_version(const HandshakeSelf& self, std::uint16_t others) {
    if (others < PEER_VERSION_MIN) {
        return make_error(ErrorCode::UNSUPPORTED_VERSION,
                          fmt::format("it runs a release before 0.5.0, with peer protocol {}: stop "
                                      "it, install this release, and start it on the same data_dir",
                                      others));
    }
    return make_error(
        ErrorCode::UNSUPPORTED_VERSION,
        fmt::format(
            "it needs peer protocol {} or later, and this node speaks {} to {}: upgrade this node",
            others, PEER_VERSION_MIN, self.identity.version_max));
}

Result<void> check_cluster(const HandshakeSelf& self, const Identity& other) {
    if (self.on_identity) MORTAR_TRY(self.on_identity(other));
    if (may_connect(self.identity, other)) return {};
    const ClusterId& own = self.identity.cluster_id;
    if (is_same_archive(own, other.cluster_id) &&
        (self.identity.is_unwritten || other.is_unwritten)) {
        return make_error(ErrorCode::INVALID_CONFIG,
                          "one of the two nodes is freshly restored, and the other has newer "
                          "records; a restored node joins "
                          "once a majority of the nodes runs in one cluster");
    }
    if (is_same_archive(own, other.cluster_id)) {
        return make_error(
            ErrorCode::INVALID_CONFIG,
            fmt::format(
                "it comes from another restore of the same backup (cluster {}, this node {}); "
                "start the node that does not belong with an empty data_dir",
                to_hex(other.cluster_id), to_hex(own)));
    }
    // Only the ids of restored clusters have these bytes in common.
    if (archive_epoch(own) == archive_epoch(other.cluster_id)) {
        return make_error(
            ErrorCode::INVALID_CONFIG,
            fmt::format("it was restored with other nodes in peers, with other options or from "
                        "another archive (cluster {}, this node {}); correct peers on the node "
                        "that does not belong, and start it with an empty data_dir",
                        to_hex(other.cluster_id), to_hex(own)));
    }
    return make_error(ErrorCode::INVALID_CONFIG,
                      fmt::format("it belongs to cluster {}, this node to {}; check peers, or the "
                                  "data_dir of that node",
                                  to_hex(other.cluster_id), to_hex(own)));
}

}  // namespace

Nonce make_nonce(const SecretKey& key, std::uint64_t first, std::uint64_t second) {
    ByteVector bytes;
    ByteWriter writer(bytes);
    writer.bytes(as_byte_span(NONCE_LABEL));
    writer.u64(first);
    writer.u64(second);
    return keyed_hash(key, bytes);
}

Result<HandshakeResult> handshake_dialing(Fiber& fiber, Conn& conn, PeerFrameReader& reader,
                                          const HandshakeSelf& self, NodeId dialed, Lane lane,
                                          MonoTime deadline) {
    Talk talk(fiber, conn, reader, deadline);
    Agreed agreed;
    agreed.hello = {PEER_VERSION_MIN, self.identity.version_max, self.nonce};
    agreed.lane = lane;
    agreed.dialing = self.identity.node_id;
    agreed.accepting = dialed;
    MORTAR_TRY(talk.say(agreed.hello));
    agreed.challenge = MORTAR_TRY(talk.hear<Challenge>());
    const std::uint16_t version = agreed.challenge.version;
    if (version < PEER_VERSION_MIN || version > self.identity.version_max)
        return no_common_version(self, version);
    Proof proof{agreed.dialing, dialed, lane, dialing_mac(self.key, agreed)};
    if (self.knows_change) proof.knows_change = true;
    MORTAR_TRY(talk.say(proof));

    Result<Welcome> heard = talk.hear<Welcome>();
    if (heard.is(ErrorCode::CONNECTION_CLOSED)) {
        return make_error(ErrorCode::AUTH_FAILED,
                          "it refused this node, and its log says why: another auth/peer.key, a "
                          "wrong node_id, or a new node that cluster change has not added yet");
    }
    if (!heard.ok()) return std::move(heard).error();
    Welcome welcome = std::move(heard).value();
    agreed.accepting = welcome.identity.node_id;
    if (!equal_constant_time(welcome.mac, accepting_mac(self.key, agreed, welcome.identity)))
        return wrong_key();
    if (welcome.identity.node_id != dialed) {
        return make_error(ErrorCode::INVALID_CONFIG,
                          fmt::format("node {} answers at the address of node {}; check peers",
                                      welcome.identity.node_id.value, dialed.value));
    }
    MORTAR_TRY(check_cluster(self, welcome.identity));
    MORTAR_TRY(talk.say(self.identity));
    return HandshakeResult{lane, version, std::move(welcome.identity)};
}

Result<HandshakeResult> handshake_accepting(Fiber& fiber, Conn& conn, PeerFrameReader& reader,
                                            const HandshakeSelf& self,
                                            const std::function<bool(NodeId)>& is_peer,
                                            MonoTime deadline) {
    Talk talk(fiber, conn, reader, deadline);
    const NodeId own = self.identity.node_id;
    Agreed agreed;
    agreed.hello = MORTAR_TRY(talk.hear<Hello>());
    agreed.accepting = own;
    const Hello& hello = agreed.hello;
    agreed.challenge.nonce = self.nonce;
    agreed.challenge.version = std::min(hello.version_max, self.identity.version_max);
    if (agreed.challenge.version < std::max(hello.version_min, PEER_VERSION_MIN)) {
        // A version that the other side cannot speak tells it why.
        const bool too_old = hello.version_max < PEER_VERSION_MIN;
        agreed.challenge.version = too_old ? PEER_VERSION_MIN : self.identity.version_max;
        MORTAR_TRY(talk.say(agreed.challenge));
        return no_common_version(self, too_old ? hello.version_max : hello.version_min);
    }
    MORTAR_TRY(talk.say(agreed.challenge));

    const Proof proof = MORTAR_TRY(talk.hear<Proof>());
    agreed.lane = proof.lane;
    agreed.dialing = proof.node_id;
    agreed.accepting = proof.dialed_node_id;
    if (!equal_constant_time(proof.mac, dialing_mac(self.key, agreed))) return wrong_key();
    const bool may_be_new = self.knows_change || proof.knows_change.value_or(false);
    if (proof.node_id == own || !(may_be_new || is_peer(proof.node_id))) {
        return make_error(
            ErrorCode::INVALID_CONFIG,
            fmt::format("it says that it is node {}, which is {}; check node_id and peers there{}",
                        proof.node_id.value, proof.node_id == own ? "this node" : "not in peers",
                        proof.node_id == own ? "" : ", or add it with cluster change --add"));
    }
    agreed.accepting = own;
    // Whoever dialed another node by this address reads here who answers.
    MORTAR_TRY(talk.say(Welcome{accepting_mac(self.key, agreed, self.identity), self.identity}));
    if (proof.dialed_node_id != own) {
        return make_error(ErrorCode::INVALID_CONFIG,
                          fmt::format("node {} dialed node {}, this is node {}; check peers there",
                                      proof.node_id.value, proof.dialed_node_id.value, own.value));
    }
    Identity identity = MORTAR_TRY(talk.hear<Identity>());
    if (identity.node_id != proof.node_id) {
        return make_error(ErrorCode::INVALID_CONFIG,
                          fmt::format("IDENTITY of node {} behind the PROOF of node {}",
                                      identity.node_id.value, proof.node_id.value));
    }
    MORTAR_TRY(check_cluster(self, identity));
    return HandshakeResult{proof.lane, agreed.challenge.version, std::move(identity)};
}

}  // namespace mortar::peer
