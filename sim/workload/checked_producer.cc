#include "sim/workload/checked_producer.h"

#include "core/wire/envelope.h"

namespace mortar::sim {

CheckedProducer::CheckedProducer(const Env& env, const client::LinkOptions& link,
                                 const client::ProducerOptions& options, ProducerChecker& checker)
    : checker_(checker),
      producer_(client::client_env(env), link, options),
      id_(checker.on_started(producer_, options)) {
    producer_.start();
}

void CheckedProducer::publish(Fiber& fiber, Message message) {
    if (message.is_replay) {
        const wire::Hop hop{.sequence = Sequence(1)};
        const ByteVector letter = wire::encode_envelope({&hop, 1}, as_byte_span(message.value));
        message.value = as_string_view(letter);
    }
    const ByteSpan key = as_byte_span(message.key);
    const ByteSpan value = as_byte_span(message.value);
    const std::uint64_t digest = payload_digest(key.data(), key.size(), value.data(), value.size());
    checker_.on_call(id_, {digest, message.topic, message.key, key.size() + value.size(),
                           message.partition_count, message.is_replay});
    const auto tell = [this, digest](const Result<client::Published>& result) {
        checker_.on_result(digest, result);
    };
    const auto call =
        message.is_replay ? &client::Producer::replay_async : &client::Producer::publish_async;
    checker_.on_returned(digest,
                         (producer_.*call)(fiber, message.topic, message.key, message.value, tell));
}

void CheckedProducer::flush(Fiber& fiber, MonoTime deadline) {
    checker_.on_flushed(id_, producer_.flush(fiber, deadline), deadline);
}

void CheckedProducer::close(Fiber& fiber) {
    checker_.on_closing(id_);
    producer_.close(fiber);
    checker_.on_closed(id_);
}

}  // namespace mortar::sim
