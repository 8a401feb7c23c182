// FetchRotation reads partitions with a backlog in turns, a few at a time, and all others continuously.
// Shape:  Kafka reads from the log of every partition that a fetch names, though one of them fills the response. With all at once,
//         each response would cost the source as many reads as it has partitions.
// Errors: those of SourceReader. After any, call stop_all.
#pragma once

#include <chrono>

#include "tools/programs/migrate/source_reader.h"

namespace mortar::migrate {

class FetchRotation {
  public:
    explicit FetchRotation(std::unique_ptr<SourceReader> reader) : reader_(std::move(reader)) {}

    // These are as in SourceReader, except that a partition must be stopped before it starts again.
    Result<void> start(const SourceTopic& topic, std::uint16_t partition, std::uint64_t offset);
    void stop(const TopicPartition& partition);
    void stop_all();
    void update_leaders(const SourceTopic& topic);
    Result<const SourceEvent*> poll(Duration wait);
    kafka::Compression codec_of(const std::string& topic) { return reader_->codec_of(topic); }

  private:
    struct Backlog {
        TopicPartition partition;
        std::uint64_t position = 0;
        std::uint64_t end = 0;
        std::uint64_t turn_count = 0;
        bool has_advanced = false;  // in this turn
        bool is_overdue = false;    // it got nothing in its turn, and runs on without a place
    };

    void enqueue(Backlog backlog);
    void end_turn();
    Result<void> fill_places();
    void on_event(const SourceEvent& event);

    std::unique_ptr<SourceReader> reader_;
    std::map<std::string, SourceTopic> topics_;  // those that have had a backlog
    // By turns taken, and then the smallest first, so that small partitions are soon safe from the source's retention.
    std::multimap<std::pair<std::uint64_t, std::uint64_t>, Backlog> waiting_;
    std::vector<Backlog> running_;
    std::chrono::steady_clock::time_point turn_ends_at_;
};

}  // namespace mortar::migrate
