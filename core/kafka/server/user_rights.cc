#include "core/kafka/server/user_rights.h"

#include "core/kafka/protocol/shown_name.h"
#include "core/kafka/protocol/topic_names.h"
#include "core/meta/metadata_log.h"

namespace mortar::kafka {
namespace {

// A listener on an IPv6 address sees an IPv4 client as [::ffff:192.0.2.1].
std::string_view acl_host_of(std::string_view peer) {
    constexpr std::string_view MAPPED = "[::ffff:";
    if (!peer.starts_with(MAPPED)) return peer.substr(0, peer.rfind(':'));
    return peer.substr(MAPPED.size(), peer.find(']') - MAPPED.size());
}

class AclRights final : public UserRights {
  public:
    AclRights(const MetadataLog& metadata, std::string_view user, std::string_view host)
        : metadata_(metadata), user_(user), host_(host) {}

    bool allows(Right right, ResourceKind kind, std::string_view name) const override {
        if (kind == ResourceKind::CLUSTER) name = ACL_CLUSTER_NAME;
        if (kind != ResourceKind::TOPIC) return acls().allows({user_, host_, right, kind, name});
        const std::optional<std::string> topic = kafka_topic_name(name);
        return topic && acls().allows({user_, host_, right, kind, *topic});
    }
    bool may_publish_somewhere() const override {
        return acls().allows_some({user_, host_, Right::PUBLISH, ResourceKind::TOPIC});
    }

  private:
    const AclTable& acls() const { return metadata_.catalog().acls(); }

    const MetadataLog& metadata_;
    std::string user_;
    std::string host_;
};

}  // namespace

Principal principal_of_user(const MetadataLog& metadata, const std::string& user,
                            std::string_view peer) {
    const Permissions permissions{
        .user = std::make_shared<AclRights>(metadata, user, acl_host_of(peer))};
    return {std::string(USER_PRINCIPAL_PREFIX) + shown_name(user), std::nullopt,
            metadata.catalog().users().all().at(user).user_id,
            std::make_shared<const Permissions>(permissions)};
}

}  // namespace mortar::kafka
