// Access is the Caller of one connection, with the checks of the native requests.
// A request is checked when it starts, against the leader's catalog. ACK, NACK, PULL and the like need a subscription, so the
// check of SUB covers them: the connection is closed if its token is revoked, or another reserves the name of one of its groups.
// Errors: NOT_AUTHORIZED. What does not exist yet is refused as unknown here, because it may exist by the time the request runs.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "core/session/connect.h"
#include "core/session/declare.h"
#include "core/session/query.h"

namespace mortar {

class Access : public ConnectedCaller {
  public:
    Access(Env& env, const ClientAuth& auth, std::string peer, Principal principal,
           std::string client_name)
        : ConnectedCaller(env, std::move(peer), std::move(principal), std::move(client_name)),
          auth_(auth) {}

    Result<void> check_publish(TopicId topic_id) {
        if (permissions() == nullptr || topic_id == last_published_) return {};
        return check_new_publish(topic_id);
    }
    Result<void> check_subscribe(std::string_view group, TopicId topic_id);
    // Whether it may still be a member of these groups, and of the one that it is joining.
    Result<void> check_memberships(const std::vector<GroupId>& groups) const;
    void on_subscribe_ended() { joining_.reset(); }
    // It also narrows the request to what was checked.
    Result<void> check(DeclareRequest& request);
    Result<void> check(const QueryRequest& query);
    using Caller::require;

    using Caller::audit_start;
    void audit_start(const DeclareRequest& request) const;
    using Caller::audit;
    void audit(const DeclareRequest& request, const Error* refusal) const;
    // Logs the first of a series of replays to one topic.
    void audit_replay(TopicId topic_id);

  private:
    const Catalog& catalog() const { return auth_.metadata->catalog(); }
    Result<const Topic*> find_topic(TopicId topic_id) const;
    Result<void> check_new_publish(TopicId topic_id);
    Result<void> check_topic(DeclareRequest& request);
    Result<void> check_group(DeclareRequest& request);
    Result<void> check_describe(const wire::Describe& request);
    // The client has sent only the topic's id.
    Result<void> require(bool is_allowed, std::string_view action, const Topic& topic);

    const ClientAuth& auth_;
    std::optional<std::string> joining_;
    std::set<TopicId> replayed_;
    std::optional<TopicId> last_published_;  // topic ids are never reused
};

}  // namespace mortar
