#include "core/kafka/term.h"

namespace mortar::kafka {

Term::Term(const NodeParts& node, Serving& services, RetentionService& retention_service,
           const Coordinator::Options& options)
    : leader_epoch(node.replica.status().leader_epoch),
      serving(services),
      retention(retention_service),
      view(node.env.clock, node.metadata, node.partitions, !node.replica.is_single()),
      reader(node.env, view, *serving.messages, options.check_lease),
      coordinator({node.env, node.metadata, node.keeper, serving.publisher, retention, view, reader,
                   node.partitions, node.journal, !node.replica.is_single()},
                  options) {}

Terms::Terms(const NodeParts& node, Coordinator::Options options, bool has_listener)
    : node_(node), options_(std::move(options)), has_listener_(has_listener) {
    if (!has_listener) options_.offsets_retention = {};  // no client can keep its group in use
    options_.check_lease = [&gate = node.gate] { return gate.check_read(); };
}

Result<std::shared_ptr<Term>> Terms::enter() const {
    MORTAR_TRY(options_.check_lease());
    if (node_.metadata.is_quarantined()) return make_error(ErrorCode::METADATA_QUARANTINED);
    return std::shared_ptr<Term>(node_.gate.serving(), term_.get());
}

void Terms::on_term_started(Serving& serving, RetentionService& retention, Group& fibers) {
    term_ = std::make_unique<Term>(node_, serving, retention, options_);
    retention.set_kafka_groups(&term_->coordinator.holds());
    // Without a listener no group can appear, but those of earlier leaders still hold their messages.
    if (has_listener_ || node_.metadata.catalog().kafka_offsets_topic() != TopicId(0))
        term_->coordinator.start(fibers);
}

void Terms::on_term_ended() {
    term_->coordinator.stop();
    term_->ended.notify_all();
}

void Terms::on_term_closed() {
    term_->retention.set_kafka_groups(nullptr);
    term_.reset();
}

}  // namespace mortar::kafka
