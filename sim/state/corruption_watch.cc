#include "sim/state/corruption_watch.h"

#include "sim/image/salvaged_records.h"

namespace mortar::sim {

CorruptionWatch::CorruptionWatch(RunState& state)
    : state_(state), corruptions_(state.view.corruptions) {
    for (const auto& broker : state.brokers) {
        broker->node().disk().set_corruption_hook(
            std::bind_front(&CorruptionWatch::before_corruption, this, broker->index()));
    }
}

void CorruptionWatch::before_corruption(std::size_t broker, const std::string& path,
                                        ByteSpan intact) {
    corruptions_.salvaged(broker)->add_bytes(path, intact);
}

void CorruptionWatch::on_corrupted(BrokerNode& broker, const std::string& path) {
    if (path.ends_with(".seg")) {
        corruptions_.salvaged(broker.index())
            ->exclude_misdirected(path,
                                  broker.node().disk().durable_read_part(path, 0, UINT32_MAX));
    }
    std::vector<PartitionKey> logs;
    if (path.starts_with("journal/")) logs = broker.on_journal_rot();
    if (path.starts_with("metadata/")) logs = {METADATA_LOG};
    if (const auto key = log_of_folder(path.substr(0, path.rfind('/')))) logs = {*key};
    for (const PartitionKey log : logs)
        state_.view.rotten.insert({broker.index(), log});
    corruptions_.add(broker.index(),
                     {path, {logs.begin(), logs.end()}, broker.node().disk().durable_inode(path)});
    if (!broker.node().alive()) before_recovery(broker);
    for (auto& checker : state_.checkers)
        checker->on_rot(broker.index());
}

void CorruptionWatch::extend_to_later_records(BrokerNode& broker) {
    const Image image = broker.durable_image();
    for (const PartitionKey log : image.journal->logs_after_corrupt_heads(image))
        state_.view.rotten.insert({broker.index(), log});
}

void CorruptionWatch::before_recovery(BrokerNode& broker) {
    const Image& image = state_.view.durable[broker.index()];
    if (corruptions_.has_file(broker.index(), "journal/"))
        corruptions_.add_journaled(broker.index(), image.journal->logs());
    for (const PartitionKey log : corruptions_.logs(broker.index()))
        corruptions_.salvaged(broker.index())->add_log(image, log);
}

void CorruptionWatch::on_segment_rewritten(std::size_t broker, PartitionKey log,
                                           const std::string& path) {
    if (corruptions_.affects(broker, log))
        corruptions_.salvaged(broker)->add_file(state_.view.durable[broker], path);
}

void CorruptionWatch::before_blank(BrokerNode& broker) {
    const std::size_t index = broker.index();
    // A blank broker has confirmed nothing since it lost the disk before.
    if (read_state(broker.durable_image())) {
        ReplacedDisk disk{copy_logs(broker.durable_image()),
                          corruptions_.has_file(index) ? corruptions_.salvaged(index) : nullptr};
        if (const auto earlier = state_.view.replaced.find(index);
            earlier != state_.view.replaced.end())
            disk.earlier = std::make_shared<const ReplacedDisk>(earlier->second);
        state_.view.replaced[index] = std::move(disk);
    }
    for (auto& checker : state_.checkers)
        checker->on_disk_replaced(index);
}

void CorruptionWatch::before_wipe(BrokerNode& broker) {
    before_blank(broker);
    const std::size_t index = broker.index();
    corruptions_.forget(index);
    std::erase_if(state_.view.rotten, [index](const auto& copy) { return copy.first == index; });
}

}  // namespace mortar::sim
