// 40: a broker reports the corruption that its recovery or a read meets.
// Peers cover for a broker that drops corrupt data in silence, until one of them fails too. This checker knows which bytes are
// corrupt and which of them a start must read. It asks for the report when the broker next speaks for that data, and before it
// writes a corrupt segment anew.
#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <map>
#include <set>

#include "sim/checkers/disk_checkers.h"

namespace mortar::sim {
namespace {

constexpr std::string_view JOURNAL_SUBJECT = "journal";
constexpr std::string_view METADATA_SUBJECT = "metadata";

// An empty segment is its header block and an END mark.
constexpr std::uint64_t EMPTY_SEGMENT_BYTES = PAGE_BYTES + 16;

// What is corrupt (the journal, the metadata, or a log by its name), with a place for people.
using Findings = std::map<std::string, std::string, std::less<>>;

std::vector<std::string> names_ending(const Image& image, const std::string& directory,
                                      std::string_view ending) {
    std::vector<std::string> names = image.names(directory);
    std::erase_if(names, [ending](const std::string& name) { return !name.ends_with(ending); });
    std::ranges::sort(names);
    return names;
}

std::uint64_t number_in(const std::string& name) {
    return std::strtoull(name.c_str() + name.find_first_of("0123456789"), nullptr, 10);
}

// The corruption that a start on this image must read.
class StartSurvey {
  public:
    explicit StartSurvey(BrokerNode& broker)
        : disk_(broker.node().disk()), image_(broker.cached_image()) {}

    Findings run() {
        survey_journal();
        survey_metadata();
        for (const std::string& topic : image_.names("topics")) {
            for (const std::string& partition : image_.names("topics/" + topic))
                survey_log(fmt::format("topics/{}/{}", topic, partition));
        }
        return std::move(found_);
    }

  private:
    void note(std::string_view subject, const std::string& path, std::uint64_t from,
              std::uint64_t to) {
        for (const std::uint64_t offset : disk_.corrupt_offsets(path)) {
            if (offset >= from && offset < to)
                found_.try_emplace(std::string(subject),
                                   fmt::format("{} at offset {}", path, offset));
        }
    }

    void survey_journal() {
        constexpr std::uint64_t HEAD_SIZE = 33;
        // Until a directory's creation or conversion is complete, its journal is unused and will be created again.
        const ByteVector identity = image_.read("identity", 0, 64);
        if (identity.empty() || as_string_view(identity).starts_with("mortarmq identity 1\n"))
            return;
        note(JOURNAL_SUBJECT, "journal/manifest", 0, UINT64_MAX);
        const ByteVector manifest = read_checked_file(image_, "journal/manifest");
        const std::vector<std::string> names = names_ending(image_, "journal", ".jnl");
        std::uint64_t end = UINT64_MAX;
        for (auto name = names.rbegin();
             name != names.rend() && number_in(*name) >= ByteReader(manifest).u64(); ++name) {
            note(JOURNAL_SUBJECT, "journal/" + *name, 0, end);
            const ByteVector head = read_checked_file(image_, "journal/" + *name, HEAD_SIZE);
            ByteReader reader(head);
            (void)reader.bytes(2 * sizeof(std::uint64_t));  // number and salt
            end = reader.u64();
        }
    }

    // What a snapshot covers is not read.
    void survey_metadata() {
        const auto newest = [this](std::string_view ending) {
            std::uint64_t number = 0;
            for (const std::string& name : names_ending(image_, "metadata", ending))
                number = std::max(number, number_in(name));
            return number;
        };
        if (newest(".mml") > newest(".bin"))
            note(METADATA_SUBJECT, fmt::format("metadata/log-{}.mml", newest(".mml")), 0,
                 UINT64_MAX);
    }

    // The last segment, from the checkpoint on.
    void survey_log(const std::string& directory) {
        constexpr std::uint64_t DURABLE_OFFSET_AT = 17;
        constexpr std::uint64_t HEAD_SIZE = 6;
        const std::optional<PartitionKey> key = log_of_folder(directory);
        const std::vector<std::string> names = names_ending(image_, directory, ".seg");
        if (!key || names.empty()) return;
        // A log that still has its first record loses nothing with its start file, which is removed with a plain warning.
        if (number_in(names.front()) > 1)
            note(log_name(*key), directory + "/start.mqs", 0, UINT64_MAX);
        const std::uint64_t base = number_in(names.back());
        if (base <= read_start_file(image_, directory + "/start.mqs").sequence) return;
        const ByteVector offset =
            image_.read(directory + "/checkpoint.mqc", DURABLE_OFFSET_AT, sizeof(std::uint32_t));
        const bool is_covered = checkpointed_through(image_, *key).value >= base;
        note(log_name(*key), directory + "/" + names.back(),
             is_covered ? HEAD_SIZE + ByteReader(offset).u32() : 0, UINT64_MAX);
    }

    const SimDisk& disk_;
    Image image_;
    Findings found_;
};

class CorruptionReported final : public DiskChecker {
  public:
    explicit CorruptionReported(Violations& violations) : DiskChecker(40, violations) {}

    void on_rot(std::size_t broker) override { lives_[broker].has_rotted = true; }

    void on_disk(BrokerNode& broker, const DiskOperation& done) override {
        if (done.op == DiskOp::READ) return on_read(broker, done);
        // Nobody reads what a journal file held before it was reused.
        if (done.op == DiskOp::RENAME && done.path.ends_with(".jnl"))
            broker.node().disk().forget_corrupt(std::string(done.to_path));
        if (done.op != DiskOp::LOCK && done.op != DiskOp::SYNC_DATA) return;
        Life& life = lives_[broker.index()];
        if (done.op == DiskOp::LOCK) {
            life.reported.clear();
            life.read_corrupt.clear();
            if (life.has_rotted) life.met = StartSurvey(broker).run();
        } else if (life.has_rotted && broker.is_ready() && done.path.ends_with(".seg.tmp")) {
            on_segment_written(broker, std::string(done.path));
        }
    }

    void on_alarm(std::size_t broker, Alarm alarm, std::string_view detail) override {
        const std::string_view name = alarm_name(alarm);
        for (const std::string_view subject : {JOURNAL_SUBJECT, METADATA_SUBJECT}) {
            if (name.starts_with(subject)) lives_[broker].reported.emplace(subject);
        }
        if (alarm != Alarm::LOG_DAMAGED && alarm != Alarm::LOG_TAIL_CUT) return;
        for (const std::string_view prefix : {"log=", "log."}) {
            if (detail.starts_with(prefix)) detail.remove_prefix(prefix.size());
        }
        const std::string_view next_field =
            alarm == Alarm::LOG_DAMAGED ? " faulty_from=" : " next_sequence=";
        lives_[broker].reported.emplace(detail.substr(0, detail.find(next_field)));
    }

    void on_log_removed(std::size_t broker, PartitionKey log) override {
        lives_[broker].met.erase(log_name(log));
    }

    void on_peer_frame(const PeerFrameSent& frame) override {
        if (frame.op != peer::Op::FLUSHED && frame.op != peer::Op::PROMISE) return;
        if (lives_[frame.from].met.empty()) return;
        on_spoken_for(frame.from, JOURNAL_SUBJECT);
        on_spoken_for(frame.from, METADATA_SUBJECT);
        if (frame.op == peer::Op::FLUSHED) {
            for (const peer::FlushedLog& each : frame.as<peer::Flushed>().logs)
                on_spoken_for(frame.from, log_name(each.log));
            return;
        }
        for (const peer::CopyReport& copy : frame.as<peer::PromiseGiven>().copies) {
            if (!peer::is_faulty(copy.state)) on_spoken_for(frame.from, log_name(copy.log));
        }
    }

  private:
    struct Life {
        bool has_rotted = false;  // also in an earlier one
        Findings met;             // by its recovery, and not judged yet
        std::set<std::string, std::less<>> reported;
        std::set<std::string> read_corrupt;  // segments
    };

    void on_read(BrokerNode& broker, const DiskOperation& read) {
        Life& life = lives_[broker.index()];
        if (!life.has_rotted || !read.path.ends_with(".seg")) return;
        const std::string path(read.path);
        for (const std::uint64_t offset : broker.node().disk().corrupt_offsets(path)) {
            if (offset >= read.file_offset && offset < read.file_offset + read.bytes)
                life.read_corrupt.insert(path);
        }
    }

    void on_spoken_for(std::size_t broker, std::string_view subject) {
        Findings& met = lives_[broker].met;
        const auto found = met.find(subject);
        if (found == met.end()) return;
        judge_reported(broker, subject, found->second,
                       "a broker reports the corruption that its recovery meets");
        met.erase(found);
    }

    // A truncation replaces a segment without reading it, but with an empty one. Recovery replaces one with the records that it
    // has read, and cannot know of corruption after that.
    void on_segment_written(BrokerNode& broker, const std::string& temporary) {
        const SimDisk& disk = broker.node().disk();
        const std::string path = temporary.substr(0, temporary.rfind('.'));
        const std::optional<PartitionKey> key = log_of_folder(path.substr(0, path.rfind('/')));
        if (!key || disk.corrupt_offsets(path).empty() ||
            disk.cached_read_part(temporary, EMPTY_SEGMENT_BYTES, 1).empty())
            return;
        const bool was_read = lives_[broker.index()].read_corrupt.contains(path);
        MORTAR_SOMETIMES(!was_read && !lives_[broker.index()].reported.contains(log_name(*key)),
                         "checker: a segment is corrupted while recovery copies it");
        if (!was_read) return;
        judge_reported(broker.index(), log_name(*key), path,
                       "a broker reports a corrupt segment before it repairs it");
    }

    void judge_reported(std::size_t broker, std::string_view subject, const std::string& place,
                        const char* promise) {
        judge(lives_[broker].reported.contains(subject), promise,
              [&] { return Seen{fmt::format("broker{} says nothing of {}", broker + 1, place)}; });
    }

    std::map<std::size_t, Life> lives_;  // by broker
};

}  // namespace

std::unique_ptr<DiskChecker> make_corruption_checker(Violations& violations) {
    return std::make_unique<CorruptionReported>(violations);
}

}  // namespace mortar::sim
