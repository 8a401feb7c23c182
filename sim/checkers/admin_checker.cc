#include "sim/checkers/admin_checker.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/assert.h"
#include "core/wire/codec.h"
#include "sim/checkers/synced_copies.h"

namespace mortar::sim {
namespace {

// What operators have set, taken without the catalog's own encoding.
struct CatalogContents {
    std::map<TopicId, Topic> topics;
    std::map<GroupId, std::pair<std::string, std::vector<Sequence>>> groups;
    std::map<MutationId, TokenCreated> tokens;
    std::uint64_t revocation_count;
    std::set<std::uint64_t> backups;

    explicit CatalogContents(const Catalog& catalog)
        : topics(catalog.topics()),
          revocation_count(catalog.tokens().revocation_count()),
          backups(catalog.running_backups()) {
        for (const auto& [group_id, group] : catalog.groups())
            groups.try_emplace(group_id, group.name, group.start_after);
        for (const auto& [token_id, token] : catalog.tokens().all())
            tokens.emplace(token_id, token.grant);
    }
    bool operator==(const CatalogContents&) const = default;
};

class AdminDurable final : public Checker {
  public:
    AdminDurable(const std::vector<std::unique_ptr<BrokerNode>>& brokers, const WorldView& world,
                 Violations& violations)
        : Checker(51, violations), brokers_(brokers), world_(world), compared_(brokers.size()) {}

    void on_admin(const AdminRequest& admin) override {
        const auto* request = std::get_if<DeclareRequest>(&admin.request);
        if (request == nullptr) return;
        if (request->flags == (wire::DECLARE_FLAG_DELETE | wire::DECLARE_FLAG_GROUP)) {
            for (const auto& broker : brokers_) {
                if (broker->is_ready())
                    applied_before_[admin.id] =
                        std::max(applied_before_[admin.id], broker->applied());
            }
        }
        if (!request->manage || request->manage->action != wire::ManageAction::ALTER) return;
        std::map<std::uint64_t, std::optional<RetentionPolicy>>& open = open_alters_[request->name];
        const Catalog* newest = newest_catalog();
        const Topic* topic = newest == nullptr ? nullptr : newest->find_topic(request->name);
        const bool is_alone = open.empty();
        for (auto& [id, before] : open)
            before.reset();
        open[admin.id] =
            is_alone && topic != nullptr ? std::optional(topic->retention.policy) : std::nullopt;
    }

    void on_admin_error(const AdminRequest& admin, ErrorCode code) override {
        const DeclareRequest* request = admin.managing();
        if (request != nullptr && error_info(code).outcome != ErrorOutcome::UNKNOWN)
            open_alters_[request->name].erase(admin.id);
    }

    void on_admin_ok(const AdminRequest& admin, ByteSpan result) override {
        const Catalog* catalog = responding_catalog();
        if (catalog == nullptr) return;
        std::visit(
            [&](const auto& request) { this->judge_effect(*catalog, admin.id, request, result); },
            admin.request);
    }

    void on_query_ok(const Query& query, ByteSpan result) override {
        const auto* seek = std::get_if<wire::Seek>(&query.request);
        const Catalog* catalog = seek == nullptr ? nullptr : responding_catalog();
        if (catalog == nullptr) return;
        MORTAR_SOMETIMES(true, "admin: a seek gets its OK");
        expect(*catalog, catalog->was_given_out(wire::decode_seek_result(result)->group_id),
               "the seek of " + seek->group);
    }

    void on_idle() override {
        for (const auto& broker : brokers_) {
            if (!broker->is_ready()) continue;
            const Catalog& catalog = broker->broker()->catalog();
            const std::pair position{broker->node().life(), catalog.last_mutation()};
            if (std::exchange(compared_[broker->index()], position) == position) continue;
            // Copying a large catalog at every look would slow its run down.
            if (catalog.topics().size() > COMPARED_TOPICS_MAX) continue;
            const CatalogContents contents(catalog);
            const auto [known, is_new] = contents_.try_emplace(
                {catalog.last_leader_epoch(), catalog.last_mutation()}, contents);
            if (is_new) judge_snapshot(catalog, contents);
            if (is_new && known != contents_.begin())
                judge_trims(std::prev(known)->second, contents);
            judge(known->second == contents, "the same mutations give the same catalog", [&] {
                return Seen{fmt::format("{} has another after mutation {}", broker->name(),
                                        catalog.last_mutation().value)};
            });
        }
    }

  private:
    static constexpr std::size_t COMPARED_TOPICS_MAX = 200;

    void judge_snapshot(const Catalog& catalog, const CatalogContents& contents) {
        ByteVector snapshot;
        catalog.encode(snapshot);
        const Result<Catalog> loaded = Catalog::decode(snapshot);
        judge(loaded.ok() && CatalogContents(*loaded) == contents &&
                  loaded->groups() == catalog.groups() && loaded->ledger() == catalog.ledger(),
              "a snapshot holds the whole catalog", [&] {
                  return Seen{fmt::format("not after mutation {}", catalog.last_mutation().value)};
              });
    }

    void judge_trims(const CatalogContents& before, const CatalogContents& after) {
        for (const auto& entry : before.topics) {
            const Topic& topic = entry.second;
            const auto later = after.topics.find(entry.first);
            for (std::size_t i = 0;
                 later != after.topics.end() && i < topic.retention.trimmed.size(); ++i) {
                judge(later->second.retention.trimmed_through(i) >= topic.retention.trimmed[i],
                      "removed messages never return", [&] {
                          return Seen{
                              fmt::format("partition {} of {} starts earlier", i, topic.name)};
                      });
            }
        }
    }

    // The OK is being sent by a fiber of that broker. A corrupt metadata log may have emptied its catalog since.
    const Catalog* responding_catalog() const {
        for (const auto& broker : brokers_) {
            if (broker->node().scheduler().current() != nullptr && broker->applied() > MutationId())
                return &broker->broker()->catalog();
        }
        return nullptr;
    }

    // Null unless a leader shows that it is the newest.
    const Catalog* newest_catalog() const {
        for (const auto& broker : brokers_) {
            const ReplicaView view = broker->replica_view();
            if (view.is_leader && view.lease_until > view.now && world_.clocks_keep_margin)
                return &broker->broker()->catalog();
        }
        return nullptr;
    }

    void judge_effect(const Catalog& catalog, std::uint64_t id, const DeclareRequest& request,
                      ByteSpan result) {
        const Result<wire::DeclareResult> declared = wire::decode_declare_result(result);
        if (!declared.ok()) return;
        const Topic* topic = catalog.find_topic(declared->topic_id);
        const unsigned flags = request.flags & wire::DECLARE_FLAGS_DEFINED;
        if (request.manage) {
            judge_managed(catalog, id, request, topic);
        } else if (flags == 0) {
            MORTAR_SOMETIMES(declared->created == wire::DeclareOutcome::CREATED,
                             "admin: a creation gets its OK");
            expect(catalog,
                   catalog.was_given_out(declared->topic_id) &&
                       (topic == nullptr || topic->name == request.name),
                   "the creation of " + request.name);
        } else if (flags == wire::DECLARE_FLAG_DELETE) {
            MORTAR_SOMETIMES(true, "admin: a deletion gets its OK");
            expect(catalog,
                   topic == nullptr && catalog.find_topic(declared->topic_id.next()) == nullptr,
                   "the deletion of " + request.name);
        } else if (flags == (wire::DECLARE_FLAG_DELETE | wire::DECLARE_FLAG_GROUP)) {
            const ConsumerGroup* group = catalog.find_group(request.name);
            expect(catalog, group == nullptr || group->created_by > applied_before_[id],
                   "the deletion of group " + request.name);
        }
    }

    // Checker 50 judges the effect of a purge.
    void judge_managed(const Catalog& catalog, std::uint64_t id, const DeclareRequest& request,
                       const Topic* topic) {
        const wire::Manage& manage = *request.manage;
        if (manage.action == wire::ManageAction::DESCRIBE) return;
        MORTAR_SOMETIMES(manage.action == wire::ManageAction::PURGE, "admin: a purge gets its OK");
        MORTAR_SOMETIMES(manage.action == wire::ManageAction::ALTER, "admin: a policy gets its OK");
        const auto alter = open_alters_[request.name].extract(id);
        bool is_applied = topic == nullptr || topic->partition_count >= manage.partition_total;
        if (!alter.empty() && alter.mapped() && topic != nullptr) {
            RetentionPolicy policy = *alter.mapped();
            const auto sets = [&manage](std::uint8_t field) {
                return (manage.fields & field) != 0;
            };
            if (sets(wire::ALTER_MAX_AGE)) policy.max_age_ms = manage.policy.max_age_ms;
            if (sets(wire::ALTER_MAX_BYTES)) policy.max_bytes = manage.policy.max_bytes;
            if (sets(wire::ALTER_WHEN_SETTLED)) policy.when_settled = manage.policy.when_settled;
            if (sets(wire::ALTER_DROPS_UNSETTLED))
                policy.drops_unsettled = manage.policy.drops_unsettled;
            is_applied = topic->retention.policy == policy;
        }
        expect(catalog, is_applied,
               "the change of " + (request.name.empty() ? "the format" : request.name));
    }

    void judge_effect(const Catalog& catalog, std::uint64_t, const wire::TokenRequest& request,
                      ByteSpan) {
        const TokenTable& tokens = catalog.tokens();
        if (request.action == wire::TokenAction::CREATE) {
            MORTAR_SOMETIMES(true, "admin: a new token gets its OK");
            const NamedToken* token = tokens.find(request.digest);
            expect(catalog,
                   token == nullptr ? tokens.revocation_count() > request.expected
                                    : token->grant.permissions == request.permissions,
                   "the creation of token " + request.name);
        } else if (request.action == wire::TokenAction::REVOKE) {
            MORTAR_SOMETIMES(true, "admin: a revocation gets its OK");
            expect(catalog, tokens.find(MutationId(request.expected)) == nullptr,
                   "the revocation of token " + request.name);
        }
    }

    void judge_effect(const Catalog& catalog, std::uint64_t, const wire::BackupRequest& request,
                      ByteSpan) {
        if (request.action != wire::BackupAction::END) return;
        // A delayed request for the manifest starts it again, but not in the instant of this OK.
        expect(catalog, !catalog.running_backups().contains(request.backup_id),
               "the end of a backup");
    }

    void judge_effect(const Catalog& catalog, std::uint64_t, const wire::ImportRequest& request,
                      ByteSpan) {
        const auto* promotion = std::get_if<wire::PromoteMirror>(&request);
        if (promotion == nullptr) return;
        const Topic* topic = catalog.find_topic(promotion->topic_id);
        expect(catalog, topic == nullptr || !topic->cleanup.is_mirror, "a promotion");
    }

    void expect(const Catalog& catalog, bool is_applied, const std::string& what) {
        judge(is_applied, "an administrative request gets OK only after it has taken effect",
              [&] { return Seen{what + " is not in the catalog"}; });
        const MutationId last = catalog.last_mutation();
        std::size_t copies = 0;
        const auto find = [&](std::size_t broker) -> std::optional<LeaderEpoch> {
            if (!has_synced_mutation(world_, broker, last)) return std::nullopt;
            ++copies;
            return catalog.last_leader_epoch();
        };
        judge(world_.is_on_majority(find),
              "an administrative request gets OK only after a majority has synced it", [&] {
                  return Seen{fmt::format("{} needs mutation {}, which {} disks hold", what,
                                          last.value, copies)};
              });
    }

    const std::vector<std::unique_ptr<BrokerNode>>& brokers_;
    const WorldView& world_;
    std::map<std::uint64_t, MutationId> applied_before_;  // a group's deletion, by request
    // By topic and request: the policy before it, unless another request may come in between.
    std::map<std::string, std::map<std::uint64_t, std::optional<RetentionPolicy>>> open_alters_;
    std::vector<std::pair<std::uint64_t, MutationId>> compared_;  // life and mutation, by broker
    std::map<std::pair<LeaderEpoch, MutationId>, CatalogContents> contents_;
};

}  // namespace

std::unique_ptr<Checker> make_admin_checker(const std::vector<std::unique_ptr<BrokerNode>>& brokers,
                                            const WorldView& world, Violations& violations) {
    return std::make_unique<AdminDurable>(brokers, world, violations);
}

}  // namespace mortar::sim
