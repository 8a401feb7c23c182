// GroupTopics knows which topics each Kafka group uses: those in which it has an offset, and those to which a member subscribes.
// Permissions and retention both depend on it. Subscriptions are parsed only when somebody asks, not at each join.
// Suspends: nothing.
#pragma once

#include <set>

#include "core/kafka/groups/group_protocol.h"
#include "core/kafka/store/coordinator_log.h"

namespace mortar::kafka {

class GroupTopics {
  public:
    GroupTopics(const MetadataLog& metadata, const CoordinatorLog& log)
        : metadata_(metadata), log_(log) {}

    // The name and the members are borrowed until on_erased.
    void on_changed(std::string_view group, const GroupProtocol& members);
    void on_committed(std::string_view group, const Offsets& offsets);
    void on_erased(std::string_view group);

    // The records that a group's commits have passed after they were removed, in this term.
    void add_expired(std::string_view group, TopicId topic_id, std::uint64_t count);
    std::uint64_t expired_count(std::string_view group, TopicId topic_id) const;

    TopicNames topics_of(std::string_view group);
    TopicNames subscribed_by(std::string_view group) const;
    // Without those that have no offset in it, and whose subscribers may not read it. They must not hold back its retention.
    std::vector<std::string_view> groups_of(const Topic& topic);
    // The topics that have gained or lost a group, or had a commit, since the last call.
    std::set<TopicId> take_changed_topics();

  private:
    struct Entry {
        const GroupProtocol* members = nullptr;
        std::vector<TopicId> topics;
        bool awaits_topic = false;  // a member subscribes to one that does not exist
    };

    bool can_consume(std::string_view group, const Topic& topic) const;
    void notice_new_topics();
    void refresh_all();
    void refresh(std::string_view group);
    void link(std::string_view group, Entry& entry, TopicId topic_id);
    void link_offsets(std::string_view group, Entry& entry, const Offsets& offsets);
    void unlink(std::string_view group, Entry& entry);

    const MetadataLog& metadata_;
    const CoordinatorLog& log_;
    std::map<std::string_view, Entry> groups_;
    std::set<std::pair<TopicId, std::string_view>> by_topic_;
    std::map<std::pair<std::string_view, TopicId>, std::uint64_t> expired_;  // only counts above 0
    std::set<std::string_view> outdated_;
    std::set<TopicId> changed_;
    TopicId next_topic_id_;  // when new topics were last looked for
};

}  // namespace mortar::kafka
