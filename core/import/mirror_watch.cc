#include "core/import/mirror_watch.h"

#include <algorithm>

#include "core/import/mirror_settings.h"

namespace mortar {
namespace {

constexpr std::uint64_t REPORT_VALID_MS_MAX = 3'600'000;

}  // namespace

std::optional<MirrorStatus> stored_mirror_status(const Topic& topic) {
    if (!topic.cleanup.is_mirror) return std::nullopt;
    MirrorStatus status{.cause = text_setting(topic.settings, SETTING_MIRROR_FAULT)};
    if (!status.cause.empty()) status.state = MirrorStatus::State::STOPPED;
    return status;
}

void MirrorWatch::on_reported(const wire::ReportMirrors& request) {
    const auto valid_ms =
        static_cast<std::int64_t>(std::min(request.valid_ms, REPORT_VALID_MS_MAX));
    for (const wire::MirrorReport& report : request.reports)
        reports_[report.topic_id] = {report, clock_.now() + milliseconds(valid_ms)};
    std::erase_if(reports_, [this](const auto& each) {
        const Topic* topic = metadata_.catalog().find_topic(each.first);
        return topic == nullptr || !topic->cleanup.is_mirror;
    });
}

std::optional<MirrorStatus> MirrorWatch::status_of(const Topic& topic) const {
    using enum MirrorStatus::State;
    std::optional<MirrorStatus> status = stored_mirror_status(topic);
    if (!status) return status;
    status->state = IDLE;
    if (const auto found = reports_.find(topic.topic_id); found != reports_.end()) {
        const auto& [said, valid_until] = found->second;
        status->lag = lag_of(topic, said);
        if (clock_.now() < valid_until) status->state = COPYING;
        if (status->cause.empty()) status->cause = said.problem;
    }
    if (!status->cause.empty()) status->state = STOPPED;
    return status;
}

std::optional<std::uint64_t> MirrorWatch::lag_of(const Topic& topic,
                                                 const wire::MirrorReport& said) const {
    if (said.source_ends.empty()) return std::nullopt;
    std::uint64_t lag = 0;
    for (std::size_t i = 0; i < said.source_ends.size(); ++i) {
        const Partition* partition =
            partitions_.find({topic.topic_id, PartitionIndex(static_cast<std::uint16_t>(i))});
        if (i < topic.partition_count && (partition == nullptr || !partition->is_end_known()))
            return std::nullopt;
        const std::uint64_t copied = partition == nullptr ? 0 : partition->commit_seq().value;
        lag += said.source_ends[i] - std::min(said.source_ends[i], copied);
    }
    return lag;
}

}  // namespace mortar
