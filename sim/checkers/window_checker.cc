// 47: saved producer windows agree with their log when they are saved, and so do the open and aborted transactions in them.
// Otherwise a wrong file would show only if its broker restarts, leads, and meets a retry or a reader of just that record.
#include <fmt/format.h>

#include "sim/checkers/checkers.h"
#include "sim/checkers/subjects.h"
#include "sim/image/seen_windows.h"
#include "sim/observe/log_history.h"

namespace mortar::sim {
namespace {

class WindowsTrue final : public Checker {
  public:
    WindowsTrue(const WorldView& world, LogHistory& history, Violations& violations)
        : Checker(47, violations), world_(world), history_(history) {}

    void on_log_folder_synced(std::size_t broker, PartitionKey key) override {
        if (key.topic_id == LEDGER_TOPIC) return;
        const Image& image = world_.durable[broker];
        const std::string path =
            partition_folder(key.topic_id.value, key.partition.value) + "/producers.mqp";
        const std::uint64_t stamp = image.stamp(path);
        // A misdirected write may have put another log's file there.
        if (std::exchange(stamps_[{broker, key}], stamp) == stamp ||
            world_.corruptions.has_file(broker, path))
            return;
        if (std::optional<SeenWindows> windows = parse_windows(image.read(path, 0, UINT32_MAX)))
            unjudged_.push_back({broker, key, std::move(*windows)});
    }

    // A question about the catalogs may reach rare events, and in a broker's fiber those would attract faults.
    void on_idle() override {
        for (SavedFile& file : std::exchange(unjudged_, {})) {
            if (world_.may_be_deleted(file.key.topic_id) ||
                !read_through(file.key, file.windows.through))
                continue;
            file.freed = world_.freed_through(file.key).value;
            judge_runs(file, file.windows.native_runs);
            judge_runs(file, file.windows.kafka_batches);
            judge_last_messages(file);
            judge_transactions(file);
        }
    }

  private:
    static constexpr std::size_t REMEMBERED_PRODUCER_COUNT = 1024;

    struct SavedFile {
        std::size_t broker = 0;
        PartitionKey key;
        SeenWindows windows;
        // A replica that began at a start file knows only some of what lies up to here.
        std::uint64_t freed = 0;
    };
    struct Authored {
        std::uint64_t sequence = 0;
        std::uint64_t producer_seq = 0;
    };
    struct Transaction {
        std::uint64_t producer_id = 0;
        std::uint64_t first = 0;
        std::uint64_t marker = UINT64_MAX;
        bool is_aborted = false;
    };
    struct Producer {
        std::vector<Authored> messages;  // ascending
        bool is_native = false;
        std::optional<std::size_t> open;  // among the log's transactions
    };
    struct Log {
        std::uint64_t read_through = 0;
        std::map<std::uint64_t, Producer> producers;
        std::vector<Transaction> transactions;
    };

    // False if no disk has one of the records.
    bool read_through(PartitionKey key, std::uint64_t through) {
        Log& log = logs_[key];
        while (log.read_through < through) {
            const std::optional<SeenRecord> record = history_.find(key, log.read_through + 1);
            if (!record) return false;
            log.read_through = record->sequence;
            if (record->producer_id == 0) continue;
            Producer& producer = log.producers[record->producer_id];
            if (record->marker != SeenMarker::NONE && producer.open) {
                Transaction& ended = log.transactions[*std::exchange(producer.open, std::nullopt)];
                ended.marker = record->sequence;
                ended.is_aborted = record->marker == SeenMarker::ABORT;
            }
            if (record->is_gap) continue;
            producer.messages.push_back({record->sequence, record->producer_seq});
            producer.is_native = record->is_published;
            if (!record->is_transactional || producer.open) continue;
            producer.open = log.transactions.size();
            log.transactions.push_back({record->producer_id, record->sequence});
        }
        return true;
    }

    void judge_runs(const SavedFile& file, const std::vector<SeenWindows::Run>& runs) {
        Log& log = logs_[file.key];
        for (const SeenWindows::Run& run : runs) {
            const std::vector<Authored>& messages = log.producers[run.producer_id].messages;
            const auto is_stored = [&](std::uint64_t index) {
                const auto found =
                    std::ranges::lower_bound(messages, run.first + index, {}, &Authored::sequence);
                return found != messages.end() && found->sequence == run.first + index &&
                       found->sequence <= file.windows.through &&
                       found->producer_seq == run.first_producer_seq + index;
            };
            expect(is_stored(0) && is_stored(run.count - 1),
                   "a saved producer window names the sequences of its producer's messages", file,
                   run.first);
        }
    }

    void judge_last_messages(const SavedFile& file) {
        if (file.windows.native_producer_count >= REMEMBERED_PRODUCER_COUNT) return;
        std::map<std::uint64_t, std::uint64_t> saved;  // last sequences, by producer
        for (const SeenWindows::Run& run : file.windows.native_runs)
            saved[run.producer_id] = run.first + run.count - 1;
        for (const auto& [producer_id, producer] : logs_[file.key].producers) {
            const auto later = std::ranges::upper_bound(producer.messages, file.windows.through, {},
                                                        &Authored::sequence);
            if (!producer.is_native || later == producer.messages.begin()) continue;
            const std::uint64_t last = std::prev(later)->sequence;
            expect(last <= file.freed || saved[producer_id] == last,
                   "saved producer windows have the last message of each producer", file, last);
        }
    }

    void judge_transactions(const SavedFile& file) {
        constexpr const char* PROMISE =
            "saved producer windows list exactly the open and the aborted transactions";
        const std::uint64_t through = file.windows.through;
        std::set<SeenWindows::Transaction> saved(file.windows.transactions.begin(),
                                                 file.windows.transactions.end());
        for (const Transaction& each : logs_[file.key].transactions) {
            if (each.first > through) break;
            if (each.marker <= through && !each.is_aborted) continue;
            const std::uint64_t marker = each.marker <= through ? each.marker : 0;
            if (each.first > file.freed) {
                expect(saved.erase({each.producer_id, each.first, marker}) > 0, PROMISE, file,
                       each.first);
                continue;
            }
            // The replica may take a later batch for the first one.
            std::erase_if(saved, [&](const SeenWindows::Transaction& listed) {
                return listed.producer_id == each.producer_id && listed.abort_marker == marker;
            });
        }
        for (const SeenWindows::Transaction& left : saved)
            expect(false, PROMISE, file, left.first);
    }

    void expect(bool holds, const char* promise, const SavedFile& file, std::uint64_t sequence) {
        judge(holds, promise, [&] {
            return Seen{
                fmt::format("those of broker{} for partition {} as of {} are wrong about {}",
                            file.broker + 1, name_of(file.key), file.windows.through, sequence),
                about(file.key, sequence)};
        });
    }

    const WorldView& world_;
    LogHistory& history_;
    std::map<std::pair<std::size_t, PartitionKey>, std::uint64_t> stamps_;  // of the judged files
    std::vector<SavedFile> unjudged_;
    std::map<PartitionKey, Log> logs_;
};

}  // namespace

std::unique_ptr<Checker> make_window_checker(const WorldView& world, LogHistory& history,
                                             Violations& violations) {
    return std::make_unique<WindowsTrue>(world, history, violations);
}

}  // namespace mortar::sim
