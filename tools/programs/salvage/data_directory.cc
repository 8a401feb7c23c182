#include "tools/programs/salvage/data_directory.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>

#include <algorithm>
#include <cerrno>

#include "core/kafka/store/offset_replay.h"
#include "core/log/journal_recovery.h"
#include "core/log/whole_file.h"
#include "core/meta/metadata_format.h"
#include "core/node/bad_block_disk.h"
#include "core/node/data_folder.h"
#include "core/partition/partition.h"
#include "core/partition/progress_file.h"
#include "core/replica/promise.h"
#include "io-real/descriptor.h"
#include "io-real/real_env.h"

namespace mortar::salvage {
namespace {

constexpr std::uint64_t IDENTITY_BYTES_MAX = 4096;

template <class T>
bool is_missing(const Result<T>& result) {
    return result.is(ErrorCode::NOT_FOUND) || result.is(ErrorCode::IO_ERROR);
}

// The subdirectories whose names are numbers up to number_max.
Result<std::vector<std::uint32_t>> list_numbers(Fiber& fiber, Disk& disk,
                                                const std::string& directory,
                                                std::uint32_t number_max) {
    std::vector<std::uint32_t> numbers;
    const Result<std::vector<DirEntry>> entries = disk.list(fiber, directory);
    if (is_missing(entries)) return numbers;
    if (!entries.ok()) return entries.error();
    for (const DirEntry& entry : *entries) {
        const std::optional<std::uint64_t> number = parse_number_between(entry.name, "", "");
        if (entry.is_folder && number && *number <= number_max)
            numbers.push_back(static_cast<std::uint32_t>(*number));
    }
    return numbers;
}

std::string sequences_text(Sequence first, Sequence last) {
    return first == last ? fmt::format("sequence {}", first.value)
                         : fmt::format("sequences {} to {}", first.value, last.value);
}

}  // namespace

Result<void> DataDirectory::load(Fiber& fiber) {
    MORTAR_TRY(read_identity(fiber));
    MORTAR_TRY(read_replica_state(fiber));
    const StorageProgress progress = ProgressFile(disk_).load(fiber);
    if (!format_ || format_has_journal(*format_)) MORTAR_TRY(read_journal(fiber, progress.journal));
    const CatalogEvidence evidence{format_.value_or(1), MutationId(progress.metadata.value),
                                   MORTAR_TRY(list_logs(fiber))};
    recovered_ = MORTAR_TRY(recover_catalog(fiber, disk_, evidence, findings_));
    if (!format_ && catalog().last_mutation() == MutationId())
        return make_error(ErrorCode::INVALID_ARGUMENT,
                          "it is not a data directory: it has no identity file, no metadata and "
                          "no topics");
    if (is_cluster_member_)
        findings_.notes.emplace_back(
            "a node of a cluster lacks whatever the others acknowledged without it, and its "
            "last records may never have been acknowledged");
    if (!format_has_journal(catalog().format())) report_missing_logs(evidence.logs);
    MORTAR_TRY(read_kafka_evidence(fiber));
    for (const TopicId index : catalog().index_topics()) {
        const Topic* source = catalog().find_topic(catalog().find_topic(index)->tier.index_of);
        for (std::uint16_t i = 0; source != nullptr && i < source->tier.partitions.size(); ++i)
            MORTAR_TRY(prefer_objects(fiber, {source->topic_id, PartitionIndex(i)}));
    }
    return {};
}

// Uploaded messages that the disk has lost are no loss: the local log then begins after the objects.
Result<void> DataDirectory::prefer_objects(Fiber& fiber, PartitionKey key) {
    const Topic& topic = *catalog().find_topic(key.topic_id);
    const Sequence start = topic.log_trimmed_through(key.partition.value);
    PartitionTier state = topic.tier.of(key.partition.value);
    if (state.uploaded_through <= start) return {};
    // Whoever needs the partition reports what is still lost.
    const Findings before = findings_;
    const LogSurvey found = MORTAR_TRY(survey(fiber, key));
    findings_ = before;
    const bool lacks_uploaded = std::ranges::any_of(found.holes(), [&](const Hole& hole) {
        return hole.last > start && hole.first <= state.uploaded_through;
    });
    state.local_after = state.uploaded_through;
    if (lacks_uploaded && amend(recovered_.catalog, TierAdvanced{{{key, state}}}))
        findings_.notes.push_back(
            fmt::format("{}: some messages cannot be read here, but the object store has all up "
                        "to sequence {}",
                        name_of(key), state.uploaded_through.value));
    return {};
}

// Without a journal, nothing outside a log's directory records that it has had messages.
void DataDirectory::report_missing_logs(const std::set<PartitionKey>& logs) const {
    std::size_t missing_count = 0;
    for (const auto& [topic_id, topic] : catalog().topics()) {
        for (std::uint16_t i = 0; !topic.is_twin() && i < topic.partition_count; ++i)
            missing_count += logs.contains({topic_id, PartitionIndex(i)}) ? 0U : 1U;
    }
    if (missing_count == 0) return;
    if (logs.empty()) {
        findings_.losses.emplace_back(
            "topics/ is missing or empty, so all messages and the positions of all groups are "
            "lost, unless the broker never stored a message");
    } else {
        findings_.notes.push_back(
            fmt::format("topics/ has no directory for {} of the partitions, and storage format 1 "
                        "does not record whether those ever had messages",
                        missing_count));
    }
}

Result<void> DataDirectory::read_kafka_evidence(Fiber& fiber) {
    const PartitionKey offsets{catalog().kafka_offsets_topic(), PartitionIndex(0)};
    if (offsets.topic_id == TopicId(0)) return {};
    // Whoever needs the topic itself reports its losses.
    const std::size_t loss_count = findings_.losses.size();
    SurvivingRecords records = MORTAR_TRY(open_log(fiber, offsets));
    findings_.losses.resize(loss_count);
    kafka_evidence_ =
        MORTAR_TRY(kafka::read_evidence(fiber, catalog(), [&records](Fiber& own, Sequence from) {
            return records.read(own, from);
        }));
    return {};
}

Result<void> DataDirectory::read_identity(Fiber& fiber) {
    const Result<ByteVector> text = read_file_start(fiber, disk_, "identity", IDENTITY_BYTES_MAX);
    if (is_missing(text)) return {};
    if (!text.ok()) return text.error();
    if (as_string_view(*text) == UNFINISHED_RESTORE)
        return make_error(ErrorCode::INVALID_ARGUMENT,
                          "it holds an unfinished restore; use the archive of that instead");
    const Result<NodeIdentity> identity = parse_identity(as_string_view(*text));
    if (identity.is(ErrorCode::UNSUPPORTED_FORMAT)) return identity.error();
    if (identity.ok()) format_ = identity->format;
    return {};
}

Result<void> DataDirectory::read_replica_state(Fiber& fiber) {
    const Result<std::optional<Promise>> loaded = load_promise(fiber, disk_);
    if (loaded.is(ErrorCode::PERMISSION_DENIED) || loaded.is(ErrorCode::CANCELLED))
        return loaded.error();
    if (!loaded.ok() || !*loaded) return {};
    const Promise& promise = **loaded;
    promised_epoch_ = promise.promised_epoch;
    is_cluster_member_ = promise.member_count > 1;
    if (!promise.marks.empty())
        findings_.notes.emplace_back(
            "replica/state marks some logs as corrupt, uncertain or offline, so they may have "
            "held more than their files show");
    return {};
}

// Unlike a broker it keeps the records that are in segments too, in case those are corrupt.
Result<void> DataDirectory::read_journal(Fiber& fiber, const Manifest& progress) {
    if (!format_ && is_missing(disk_.list(fiber, JOURNAL_DIRECTORY))) return {};
    Result<RecoveredJournal> journal = recover_journal(fiber, disk_);
    if (journal.is(ErrorCode::IO_ERROR)) {
        findings_.losses.push_back("the journal cannot be read: " + journal.error().detail);
        journal = RecoveredJournal();
    }
    if (!journal.ok()) return journal.error();
    if (journal->loss == JournalLoss::TORN_TAIL) {
        findings_.notes.push_back(journal->finding +
                                  "; a crash leaves that of a write that was never acknowledged");
    } else if (journal->loss != JournalLoss::NONE) {
        findings_.losses.push_back(journal->finding + ", so any log may lack its last records");
    } else if (journal->manifest.last_file < progress.last_file) {
        findings_.losses.emplace_back(
            "journal/ is an old copy, so any log may lack its last records");
    }
    for (const auto& [log, saved] : journal->manifest.logs)
        journaled_[log].progress = saved;
    for (JournalSection& section : journal->sections)
        journaled_[section.log].backlog.push_back(std::move(section));
    for (const auto& [log, later] : progress.logs) {
        LogProgress& saved = journaled_[log].progress;
        if (later.cut_id == saved.cut_id && later.durable.last > saved.durable.last)
            saved.durable = later.durable;
    }
    return {};
}

Result<std::set<PartitionKey>> DataDirectory::list_logs(Fiber& fiber) const {
    std::set<PartitionKey> logs;
    for (const std::uint32_t topic : MORTAR_TRY(list_numbers(fiber, disk_, "topics", UINT32_MAX))) {
        const std::string directory = join_path("topics", std::to_string(topic));
        for (const std::uint32_t i : MORTAR_TRY(list_numbers(fiber, disk_, directory, UINT16_MAX)))
            logs.insert({TopicId(topic), PartitionIndex(static_cast<std::uint16_t>(i))});
    }
    for (const auto& [log, entry] : journaled_) {
        if (!entry.backlog.empty()) logs.insert(log);
    }
    return logs;
}

Result<SurvivingRecords> DataDirectory::open_log(Fiber& fiber, PartitionKey key) const {
    LogFiles files{disk_, partition_folder(key), std::nullopt};
    if (const auto entry = journaled_.find(key); entry != journaled_.end())
        files.journaled = entry->second;
    Result<SurvivingRecords> records = SurvivingRecords::open(fiber, files);
    if (!records.is(ErrorCode::IO_ERROR)) return records;
    findings_.losses.push_back(
        fmt::format("the files of {} cannot be read: {}", name_of(key), records.error().detail));
    // No directory has this name. The journal may still hold a part of the log.
    files.directory += ".unreadable";
    return SurvivingRecords::open(fiber, std::move(files));
}

Result<LogSurvey> DataDirectory::survey(Fiber& fiber, PartitionKey key, Sequence reached) const {
    SurvivingRecords records = MORTAR_TRY(open_log(fiber, key));
    LogSurvey survey =
        MORTAR_TRY(LogSurvey::begin(fiber, records, catalog(), key, kafka_evidence_));
    MORTAR_TRY(survey.read_all(
        fiber, [&records](Fiber& own, Sequence from) { return records.read(own, from); }));
    const Sequence known_end =
        catalog().known_end(*catalog().find_topic(key.topic_id), key.partition.value);
    reached = std::max({reached, records.claimed_last(), known_end, survey.known_committed(),
                        kafka_evidence_.reached(key, survey.end().leader_epoch)});
    MORTAR_TRY(survey.extend_to(fiber, {reached, {}}));
    report_holes(key, survey, records.trimmed().last);
    if (records.is_old_copy()) {
        findings_.losses.push_back(fmt::format(
            "the segments of {} are an old copy, whose last records may have been replaced since",
            name_of(key)));
    } else if (records.has_torn_end()) {
        findings_.notes.push_back(
            fmt::format("the last write to {} is incomplete; a crash leaves that, but so does a "
                        "truncated file",
                        name_of(key)));
    }
    return survey;
}

void DataDirectory::report_holes(PartitionKey key, const LogSurvey& survey,
                                 Sequence files_start) const {
    const Topic& topic = *catalog().find_topic(key.topic_id);
    const Topic& owner = catalog().owner_of(topic);
    const PartitionCompaction& state = owner.compaction.of(key.partition.value);
    const auto report = [&](const char* what, Sequence first, Sequence last) {
        first = std::max({first, owner.retention.trimmed_through(key.partition.value).next(),
                          owner.tier.local_after(key.partition.value).next()});
        if (first <= last)
            findings_.losses.push_back(fmt::format("{}: the {} at {} cannot be read", name_of(key),
                                                   what, sequences_text(first, last)));
    };
    for (const Hole& hole : survey.holes()) {
        if (hole.last <= topic.log_trimmed_through(key.partition.value)) continue;
        if (topic.is_index()) {
            const PartitionTier tier = owner.tier.of(key.partition.value);
            const Sequence first = std::max(hole.first, tier.index_expired.next());
            const Sequence last = std::min(hole.last, tier.index_last);
            if (first <= last)
                findings_.losses.push_back(fmt::format(
                    "{}: the index lacks {} of its objects, so their messages cannot be found",
                    name_of(key), sequence_distance(first, last.next())));
        } else if (!topic.is_companion()) {
            // Only retention can have moved the start of a log that was never compacted or uploaded.
            if (hole.last > files_start || topic.compaction.companion != TopicId(0) ||
                topic.tier.index_topic != TopicId(0))
                report("messages", hole.first, hole.last);
        } else if (hole.first <= state.pass_last) {
            const Sequence replaced = hole.first > state.pass_after ? Sequence(0) : state.cursor;
            report("compacted messages", std::max(hole.chunks.first, replaced.next()),
                   hole.chunks.last);
        }
    }
    for (const auto& [first, is_commit] : survey.guessed_outcomes())
        findings_.losses.push_back(name_of(key) + ": " + describe_guess(first, is_commit));
    if (!survey.can_fill_holes() && !topic.is_companion())
        findings_.losses.push_back(fmt::format(
            "{}: messages of an aborted transaction may appear as committed", name_of(key)));
}

std::string DataDirectory::name_of(PartitionKey key) const {
    const Topic* topic = catalog().find_topic(key.topic_id);
    if (topic == nullptr) return partition_folder(key);
    return fmt::format("topic {}, partition {}", catalog().owner_of(*topic).name,
                       key.partition.value);
}

Result<void> with_data_directory(const std::string& path, Findings& findings,
                                 const UseDirectory& use, std::initializer_list<int> signals) {
    if (Descriptor(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)).get() < 0)
        return make_error(
            errno == EACCES ? ErrorCode::PERMISSION_DENIED : ErrorCode::INVALID_ARGUMENT,
            "cannot open it as a directory: " + std::generic_category().message(errno));
    const Descriptor lock(::open(join_path(path, "LOCK").c_str(), O_RDONLY | O_CLOEXEC));
    if (lock.get() >= 0 && ::flock(lock.get(), LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK)
        return make_error(ErrorCode::LOCKED,
                          "a broker is running there, and its files are changing; stop it first");
    RealEnvOptions options;
    options.root = path;
    options.log_level = LogLevel::WARN;
    const std::unique_ptr<RealEnv> real = MORTAR_TRY(RealEnv::create(options));
    Env env = real->env();
    RealScheduler& loop = real->scheduler();
    if (signals.size() > 0) MORTAR_TRY(loop.catch_signals(signals, [&](int) { loop.stop(); }));
    BadBlockDisk disk(env, env.disk, [](const std::string&) { return true; });
    DataDirectory directory(disk, findings);
    Result<void> result = make_error(ErrorCode::CANCELLED);
    loop.spawn("salvage", [&](Fiber& fiber) {
        const Result<void> loaded = directory.load(fiber);
        result = loaded.ok() ? use(fiber, env, directory) : loaded;
        loop.stop();
    });
    real->run();
    real->shutdown();
    return result;
}

}  // namespace mortar::salvage
