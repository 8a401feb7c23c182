// Access decides what one connection may do, and logs its denials and its destructive requests.
// A request is checked when it starts, against the leader's catalog. ACK, NACK, PULL and the like need a subscription, so the
// check of SUB covers them: permissions never change, and a revocation closes the connection.
// Errors: NOT_AUTHORIZED. What does not exist yet is refused as unknown here, because it may exist by the time the request runs.
#pragma once

#include <string>

#include "core/session/connect.h"
#include "core/session/declare.h"
#include "core/session/query.h"

namespace mortar {

class Access {
  public:
    Access(Env& env, const ClientAuth& auth, std::string peer, Principal principal,
           std::string client_name)
        : env_(env),
          auth_(auth),
          peer_(std::move(peer)),
          principal_(std::move(principal)),
          client_name_(std::move(client_name)) {}

    const Principal& principal() const { return principal_; }
    const std::string& client_name() const { return client_name_; }
    // Null: everything is allowed.
    const Permissions* permissions() const { return principal_.permissions.get(); }

    Result<void> check_publish(TopicId topic_id) {
        if (permissions() == nullptr || topic_id == last_published_) return {};
        return check_new_publish(topic_id);
    }
    Result<void> check_subscribe(std::string_view group, TopicId topic_id);
    // It also narrows the request to what was checked.
    Result<void> check(DeclareRequest& request);
    Result<void> check(const QueryRequest& query);
    Result<void> check_administrator(std::string_view action);
    // name: from the request, so the client knows it.
    Result<void> require(bool is_allowed, std::string_view action, std::string_view name = {});

    // refusal: null if the request succeeded.
    void audit(std::string_view action, std::string_view name, const Error* refusal) const;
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
    void log_audit(std::string_view action, std::string_view name, const char* outcome) const;
    Error deny(std::string_view action, const std::string& logged, const std::string& shown);

    Env& env_;
    const ClientAuth& auth_;
    std::string peer_;
    Principal principal_;
    std::string client_name_;
    std::optional<TopicId> last_replayed_;
    std::optional<TopicId> last_published_;  // topic ids are never reused
    MonoTime quiet_until_;
    std::uint64_t unlogged_count_ = 0;
};

}  // namespace mortar
