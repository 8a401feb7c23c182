// Translates between the native LOCATE and READ with their results, and the TopicReader.
#pragma once

#include <vector>

#include "core/read/topic_reader.h"
#include "core/wire/queries.h"

namespace mortar {

LocateRequest to_locate_request(const wire::Locate& locate);
ByteVector encode_locations(const std::vector<ReadLocation>& locations, bool by_record_time);

// Applies the protocol's defaults and limits. arrived_at: when the request's wait began.
ReadRequest to_read_request(const wire::Read& read, MonoTime arrived_at);

class ReadResultSink final : public MessageSink {
  public:
    explicit ReadResultSink(const wire::Read& read)
        : peek_bytes_(read.peek_bytes), wants_kafka_fields_(read.wants_kafka_fields) {}
    std::size_t count() const override { return writer_.count(); }
    std::size_t size_with(const ReadMessage& message) const override;
    void add(const ReadMessage& message) override;
    // next: what TopicReader::read has returned for the request.
    void finish(const ReadRequest& request, const std::vector<ReadPosition>& next);
    ByteSpan bytes() const { return writer_.bytes(); }

  private:
    ByteVector wanted_kafka_fields(const ReadMessage& message) const;

    std::optional<std::uint32_t> peek_bytes_;
    bool wants_kafka_fields_;
    wire::ReadResultWriter writer_;
    std::vector<ReadPosition> last_added_;  // of each partition that has a message, in order
};

}  // namespace mortar
