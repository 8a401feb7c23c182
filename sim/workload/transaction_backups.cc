// Takes a few backups of the pipeline while a log stalls, so that they fall between the steps of a commit.
// Source: the records of $kafka.offsets in docs/file-formats.md.
#include "core/backup/copier.h"
#include "sim/base/archive_source.h"
#include "sim/workload/transaction_pipeline.h"

namespace mortar::sim {
namespace {

using Decisions = std::map<std::string, decltype(KafkaBackup::decided)>;  // by transactional id

// A decision names the last sequence of its transaction in each partition. It counts until the next state of its id.
void note_decision(Decisions& decisions, ByteSpan value) {
    constexpr std::uint8_t TYPE_STATE = 7;
    constexpr std::uint8_t TYPE_COMMIT = 9;
    constexpr std::uint8_t STATE_COMMITTING = 2;
    constexpr std::size_t BYTES_BEFORE_STATE = 20;
    constexpr std::size_t BYTES_AFTER_STATE = 37;
    ByteReader reader(value);
    (void)reader.u8();  // version
    const std::uint8_t type = reader.u8();
    if (type != TYPE_STATE && type != TYPE_COMMIT) return;
    auto& decided = decisions[std::string(as_string_view(reader.bytes(reader.u16())))];
    decided.clear();
    (void)reader.bytes(BYTES_BEFORE_STATE);
    if (reader.u8() != STATE_COMMITTING) return;
    (void)reader.bytes(BYTES_AFTER_STATE);
    for (std::uint32_t left = reader.u32(); left > 0 && !reader.failed(); --left) {
        const PartitionKey log{reader.id<TopicId>(), PartitionIndex(reader.u16())};
        decided.emplace(log, static_cast<std::int64_t>(reader.u64()) - 1);
    }
}

Result<KafkaBackup> read_kafka_backup(Fiber& fiber, ByteSpan archive) {
    Decisions decisions;
    const auto visit = [&decisions](Fiber&, const backup::Contents& contents,
                                    const backup::Contents::Place& place, backup::Section section,
                                    ByteSpan payload) -> Result<void> {
        if (section == backup::Section::MANIFEST) decisions.clear();
        if (section != backup::Section::RECORDS ||
            place.log.key.topic_id != contents.manifest().catalog.kafka_offsets_topic())
            return {};
        while (const std::optional<ParsedRecord> record = parse_seen_record(payload)) {
            note_decision(decisions, record->value);
            payload = payload.subspan(record->size_bytes);
        }
        return {};
    };
    const backup::Contents contents =
        MORTAR_TRY(backup::read_archive(fiber, archive_source(archive), visit));
    KafkaBackup found;
    for (auto& [id, decided] : decisions)
        found.decided.merge(decided);
    for (const BackupManifest::Log& log : contents.manifest().logs)
        found.end_offsets[log.key] = static_cast<std::int64_t>(log.last.value);
    return found;
}

class PipelineBackups final : public Episode {
  public:
    PipelineBackups(RunState& state, std::shared_ptr<Pipeline> pipeline)
        : Episode(state, "pipeline-backups"), pipeline_(std::move(pipeline)) {}

  private:
    static constexpr int BACKUP_COUNT_MAX = 3;

    Result<void> run(Fiber& fiber) override {
        link_ = std::make_unique<client::Link>(env_, link_options());
        link_->start();
        MonoTime last_stall;
        for (int left = BACKUP_COUNT_MAX; left > 0 && faults_on();) {
            MORTAR_TRY(sleep(fiber, milliseconds(50)));
            if (std::exchange(last_stall, pipeline_->stalled_until) == pipeline_->stalled_until)
                continue;
            MORTAR_TRY(take_backup(fiber));
            --left;
        }
        link_->close(fiber);
        return {};
    }

    // Checker 35 judges whether backups succeed.
    Result<void> take_backup(Fiber& fiber) {
        ByteVector archive;
        backup::ArchiveWriter writer([&archive](Fiber&, ByteSpan bytes) -> Result<void> {
            ByteWriter(archive).bytes(bytes);
            return {};
        });
        backup::Copier copier(env_, *link_, patience(), writer);
        while (!writer.contents().is_complete()) {
            if (!copier.copy_more(fiber).ok()) return copier.release(fiber, patience());
        }
        const KafkaBackup found = MORTAR_TRY(read_kafka_backup(fiber, archive));
        tell_kafka_checkers(state_.checkers,
                            [&found](KafkaChecker& checker) { checker.on_backup(found); });
        return copier.release(fiber, patience());
    }

    std::shared_ptr<Pipeline> pipeline_;
    std::unique_ptr<client::Link> link_;
};

}  // namespace

std::unique_ptr<Episode> make_pipeline_backups(RunState& state,
                                               std::shared_ptr<Pipeline> pipeline) {
    return std::make_unique<PipelineBackups>(state, std::move(pipeline));
}

}  // namespace mortar::sim
