#include "sim/workload/hostile.h"

#include <algorithm>

#include "core/fiber/deadline.h"
#include "core/wire/codec.h"
#include "sim/base/broker_node.h"
#include "sim/workload/raw_connection.h"

namespace mortar::sim {
namespace {

ByteVector random_bytes(Rng& rng, std::size_t count) {
    ByteVector bytes(count);
    for (std::byte& b : bytes)
        b = static_cast<std::byte>(rng.below(256));
    return bytes;
}

ByteVector connect_frame(TopicId target) {
    ByteVector bytes;
    wire::encode(bytes, oldest_connect_for(target));
    return bytes;
}

ByteVector pub_frame(Rng& rng, PartitionKey log) {
    const ByteVector value = random_bytes(rng, 40);
    ByteVector bytes;
    wire::encode(bytes, wire::Pub{.topic_id = log.topic_id,
                                  .partition = log.partition,
                                  .producer_id = ProducerId(0),
                                  .producer_seq = ProducerSeq(0),
                                  .flags = 0,
                                  .key = {},
                                  .value = value});
    return bytes;
}

// Turns the id of any topic but the target into one that no run reaches.
void spare_other_topics(ByteVector& pub, TopicId target) {
    constexpr std::uint16_t UNUSED_TOPIC_BIT = 0x4000;
    std::byte* const field = &pub[wire::FRAME_HEAD_BYTES];
    const auto topic_id = load_be<std::uint16_t>(field);
    if (is_long(target)) {
        std::byte* const long_id = field + sizeof(topic_id);
        if (load_be<std::uint32_t>(long_id) != target.value) store_be(long_id, UNUSED_TOPIC_BIT);
        return;
    }
    if (topic_id == 0 || topic_id == target.value || topic_id >= UNUSED_TOPIC_BIT) return;
    MORTAR_SOMETIMES(true, "hostile: a flipped bit would name another client's topic");
    store_be<std::uint16_t>(field, topic_id | UNUSED_TOPIC_BIT);
}

// What goes out in one round.
ByteVector bad_bytes(Rng& rng, TopicId target) {
    const PartitionKey log{target, PartitionIndex(0)};
    ByteVector bytes = rng.one_in(3) ? ByteVector() : connect_frame(target);
    ByteWriter writer(bytes);
    switch (rng.below(8)) {
        case 0:  // noise
            writer.bytes(random_bytes(rng, 1 + rng.below(200)));
            break;
        case 1:  // impossible lengths
            writer.u32(rng.one_in(2) ? 0 : wire::MAX_FRAME_LEN + 1);
            break;
        case 2:  // a frame that never ends
            writer.u32(wire::MAX_FRAME_LEN);
            writer.u8(static_cast<std::uint8_t>(wire::Op::PUB));
            writer.bytes(random_bytes(rng, 100));
            break;
        case 3: {  // any op with any short payload
            const std::uint64_t op = rng.below(256);
            const ByteVector payload = random_bytes(rng, rng.below(64));
            writer.u32(static_cast<std::uint32_t>(payload.size() + 1));
            writer.u8(static_cast<std::uint8_t>(op));
            writer.bytes(payload);
            break;
        }
        case 4: {  // a PUB with one bit flipped in its payload
            ByteVector pub = pub_frame(rng, log);
            const std::size_t at = wire::FRAME_HEAD_BYTES + rng.below(wire::PUB_FIXED_BYTES);
            pub[at] ^= static_cast<std::byte>(1u << rng.below(8));
            spare_other_topics(pub, target);
            writer.bytes(pub);
            break;
        }
        case 5:  // CONNECT again
            writer.bytes(connect_frame(target));
            writer.bytes(connect_frame(target));
            break;
        case 6: {  // the tail of a PUB cut off, then another frame
            ByteVector pub = pub_frame(rng, log);
            pub.resize(pub.size() - 1 - rng.below(30));
            writer.bytes(pub);
            writer.bytes(pub_frame(rng, log));
            break;
        }
        default:  // half a frame, then nothing
            writer.bytes(ByteSpan(pub_frame(rng, log)).first(3 + rng.below(20)));
            break;
    }
    return bytes;
}

ByteVector ledger_pubs(Rng& rng) {
    constexpr std::uint64_t GENERATIONS_TRIED = 4;
    ByteVector bytes = connect_frame(LEDGER_TOPIC);
    for (std::uint64_t generation = 0; generation < GENERATIONS_TRIED; ++generation)
        ByteWriter(bytes).bytes(pub_frame(rng, ledger_log(generation)));
    return bytes;
}

ByteVector false_proof(std::size_t dialed, std::size_t broker_count) {
    peer::Proof proof;
    proof.dialed_node_id = NodeId(static_cast<std::uint16_t>(dialed + 1));
    proof.node_id = NodeId(static_cast<std::uint16_t>((dialed + 1) % broker_count + 1));
    ByteVector bytes = peer::encode(peer::Hello{});
    ByteWriter(bytes).bytes(peer::encode(proof));
    return bytes;
}

Result<void> try_on(Fiber& fiber, Env& env, const std::string& address,
                    const std::function<ByteVector()>& make_bytes) {
    const MonoTime deadline = deadline_after(env.clock, seconds(1));
    std::unique_ptr<Conn> conn = MORTAR_TRY(env.net.connect(fiber, address, deadline));
    const ByteVector bytes = make_bytes();
    const ByteSpan parts[] = {bytes};
    MORTAR_TRY(conn->write(fiber, parts, deadline));
    std::byte buffer[512];
    while (true) {
        const std::size_t count = MORTAR_TRY(conn->read(fiber, buffer, deadline));
        if (count == 0) break;
    }
    return {};
}

// False when the process ends.
bool one_round(Fiber& fiber, Env& env, const std::string& address, Rng& rng,
               const std::function<ByteVector()>& make_bytes) {
    if (try_on(fiber, env, address, make_bytes).is(ErrorCode::CANCELLED)) return false;
    const Duration pause = milliseconds(static_cast<std::int64_t>(50 + rng.below(2000)));
    return env.scheduler.sleep_until(fiber, env.clock.now() + pause).ok();
}

}  // namespace

void run_hostile(Fiber& fiber, Env& env, const std::string& address, MonoTime until,
                 const std::function<TopicId()>& target) {
    Rng rng = env.rng.stream("hostile");
    while (env.clock.now() < until) {
        if (!one_round(fiber, env, address, rng, [&] { return bad_bytes(rng, target()); })) return;
    }
}

void run_intruder(Fiber& fiber, Env& env, std::size_t broker_count, MonoTime until) {
    Rng rng = env.rng.stream("intruder");
    while (env.clock.now() < until) {
        const auto broker = static_cast<std::size_t>(rng.below(broker_count));
        const bool as_peer = broker_count > 1 && rng.one_in(2);
        const std::string address = broker_name(broker, broker_count) + ":" +
                                    std::to_string(as_peer ? PEER_PORT : CLIENT_PORT);
        const auto make_bytes = [&] {
            return as_peer ? false_proof(broker, broker_count) : ledger_pubs(rng);
        };
        if (!one_round(fiber, env, address, rng, make_bytes)) return;
    }
}

}  // namespace mortar::sim
