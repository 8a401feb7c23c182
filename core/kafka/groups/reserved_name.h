// ReservedName knows who has reserved the name of a Kafka group: the tokens whose patterns ask for it, and the users whose ACLs do.
// A member keeps out all tokens that cannot read its topics. So a token that has not reserved the name may use it only with topics
// that one of its owners may read. An ACL for a prefix keeps out only members without topics.
// It borrows from the catalog, and is valid until the next suspension.
#pragma once

#include "core/kafka/groups/membership.h"
#include "core/meta/catalog.h"

namespace mortar::kafka {

class ReservedName {
  public:
    ReservedName(std::string_view group, const Catalog& catalog);

    bool is_free() const { return tokens_.empty() && users_.empty(); }
    // For a client that has not reserved it.
    bool is_open_to(const TopicNames& topics) const;

  private:
    bool may_read(const Acl& owner, const TopicNames& topics) const;

    const AclTable& acls_;
    std::vector<const Permissions*> tokens_;
    std::vector<const Acl*> users_;  // each allows a user to read the group
};

}  // namespace mortar::kafka
