// 153: an object is deleted only once no reader can need it and the deletion delay has passed, and never by a restored cluster.
//      A leader deletes an abandoned upload of another term only after it has led for that delay.
// 156: on a calm cluster, the store ends up with the objects that hold retained records, and no others.
#include <fmt/format.h>

#include "core/base/assert.h"
#include "core/tier/object_names.h"
#include "sim/checkers/store_checker.h"
#include "sim/checkers/subjects.h"

namespace mortar::sim {
namespace {

class DeletionsSafe final : public StoreChecker {
  public:
    explicit DeletionsSafe(const StoreScene& scene)
        : StoreChecker(153, scene),
          delay_(milliseconds(static_cast<std::int64_t>(scene.params["object_delay_ms"]))) {}

    void on_request(const StoreEvent& event) override {
        if (event.op == StoreEvent::Op::PUT && is_own(event)) own_.insert(event.name);
        if (event.op != StoreEvent::Op::REMOVE || event.stage == StoreEvent::Stage::ANSWERED ||
            !own_.contains(event.name))
            return;
        if (!is_data_object(event.name)) return;
        // A restored cluster has a directory of its own, and a clone writes to this cluster's.
        const bool is_of_clone = &event.node->world() == scene_.view.clone;
        if (!is_own(event) && !is_of_clone) {
            return judge(false, "a restored cluster deletes none of its predecessor's objects",
                         [&] { return Seen{"it deletes " + event.name}; });
        }
        judge_deletion(event);
    }

    void on_disk(BrokerNode& broker, const DiskOperation& done) override {
        if (done.op != DiskOp::RENAME || done.to_path != "replica/state") return;
        if (const std::optional<SeenState> state = read_state(broker.cached_image()))
            first_promised_at_.try_emplace(state->promised_epoch, scene_.world.now());
    }

  private:
    // If the index takes up an object that was swept, checker 151 misses it there.
    void judge_deletion(const StoreEvent& event) {
        const ObjectWatch::Use* use = scene_.objects.use_of(event.name);
        MORTAR_SOMETIMES(use == nullptr && scene_.bucket.find(event.name) != nullptr,
                         "objects: an abandoned upload is deleted");
        if (use == nullptr) return judge_sweep(event);
        const ObjectWatch::Partition& partition = scene_.objects.partitions().at(use->log);
        MORTAR_SOMETIMES(partition.is_deleted, "objects: those of a deleted topic are deleted");
        MORTAR_SOMETIMES(!partition.is_deleted, "objects: an expired one is deleted");
        const Subject subject = about(use->log, partition.entries.at(use->index_record).last);
        judge(use->needed_until.has_value(), "no object with retained records is deleted", [&] {
            return Seen{event.node->name() + " deletes " + event.name, subject};
        });
        MORTAR_SOMETIMES(!is_own(event), "copy: a clone deletes an object that has expired");
        if (!use->needed_until || !scene_.view.clocks_keep_margin || !is_own(event)) return;
        const Duration waited = scene_.world.now() - *use->needed_until;
        judge(on_fastest_clock(waited) >= delay_, "an expired object stays for the deletion delay",
              [&] {
                  return Seen{
                      fmt::format("{} deletes {} after at most {} of {} ms", event.node->name(),
                                  event.name, waited.to_ms(), delay_.to_ms()),
                      subject};
              });
    }

    // The cluster may have been started from old copies of its disks, and a later backup may need the object.
    void judge_sweep(const StoreEvent& event) {
        add_checks(1);
        if (event.stage != StoreEvent::Stage::SENT || !is_own(event) ||
            scene_.view.clone != nullptr || !scene_.view.clocks_keep_margin)
            return;
        const std::optional<ObjectName> name = ObjectName::parse(event.name);
        if (!name || may_be_indexed(name->key, event.name)) return;
        const auto deleter = std::ranges::find_if(
            scene_.brokers, [&event](const auto& each) { return &each->node() == event.node; });
        if (deleter == scene_.brokers.end()) return;
        const ReplicaView office = (*deleter)->replica_view();
        const auto began = first_promised_at_.find(office.leader_epoch);
        if (!office.is_leader || office.leader_epoch == name->leader_epoch ||
            began == first_promised_at_.end())
            return;
        const Duration led = scene_.world.now() - began->second;
        judge(on_fastest_clock(led) >= delay_,
              "a leader deletes another term's upload only after it has led for the deletion delay",
              [&] {
                  return Seen{fmt::format("{} deletes {} after at most {} of {} ms",
                                          event.node->name(), event.name, led.to_ms(),
                                          delay_.to_ms())};
              });
    }

    // As an object that had expired before the catalog named it.
    bool may_be_indexed(PartitionKey log, const std::string& name) const {
        if (scene_.view.may_be_deleted(log.topic_id)) return true;
        const auto found = scene_.objects.partitions().find(log);
        if (found == scene_.objects.partitions().end()) return false;
        const ObjectWatch::Partition& partition = found->second;
        return partition.entries.size() < partition.state.index_last.value ||
               std::ranges::any_of(partition.entries,
                                   [&name](const auto& each) { return each.second.name == name; });
    }

    Duration delay_;
    std::map<LeaderEpoch, MonoTime> first_promised_at_;
    std::set<std::string> own_;  // that this cluster has sent
};

class NoOrphans final : public StoreChecker {
  public:
    explicit NoOrphans(const StoreScene& scene) : StoreChecker(156, scene) {}

    void on_request(const StoreEvent& event) override {
        if (event.op == StoreEvent::Op::PUT && is_own(event)) own_.insert(event.name);
    }

    std::optional<Seen> find_left(const Catalog& catalog) override {
        std::size_t list_count = 0;
        for (const std::string& name : own_) {
            if (scene_.bucket.find(name) == nullptr) continue;
            if (!is_data_object(name)) {
                ++list_count;
                continue;
            }
            const ObjectWatch::Use* use = scene_.objects.use_of(name);
            if (use == nullptr) return Seen{"no index uses " + name};
            if (use->needed_until) return Seen{name + " has expired", about(use->log, 0)};
        }
        if (list_count > LIST_COUNT_MAX)
            return Seen{fmt::format("the store has {} lists of needs", list_count)};
        for (const auto& [topic_id, topic] : catalog.topics()) {
            if (topic.is_index() && catalog.find_topic(topic.tier.index_of) == nullptr)
                return Seen{topic.name + " outlives its topic"};
        }
        for (const auto& [log, partition] : scene_.objects.partitions()) {
            if (!partition.is_deleted && partition.index_trimmed < partition.state.index_expired)
                return Seen{"the index keeps expired records of partition " + name_of(log)};
        }
        return std::nullopt;
    }

  private:
    // The leader's, the one that it replaces, late PUTs, and what release 0.5.0 looks for.
    static constexpr std::size_t LIST_COUNT_MAX = 8;

    const char* goal() const override { return "objects that nobody can read are deleted"; }

    std::set<std::string> own_;  // that this cluster has sent
};

}  // namespace

std::unique_ptr<StoreChecker> make_deletion_checker(const StoreScene& scene) {
    return std::make_unique<DeletionsSafe>(scene);
}

std::unique_ptr<StoreChecker> make_orphan_checker(const StoreScene& scene) {
    return std::make_unique<NoOrphans>(scene);
}

}  // namespace mortar::sim
