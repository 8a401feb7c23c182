#include "sim/checkers/library_checker.h"

#include <fmt/format.h>

#include <algorithm>

namespace mortar::sim {

void LibraryChecker::on_consumer_started(const SimNode& node, const std::string& group,
                                         client::Consumer& consumer, bool renews) {
    apps_[node.index()] = {&node, group, &consumer, renews};
    acknowledged_.try_emplace(group);
}

void LibraryChecker::on_handler_started(const SimNode& node, const client::Message& message) {
    std::optional<Session>& session = apps_.at(node.index()).session;
    const auto carrier = carriers_.find(message.delivery_id);
    if (carrier == carriers_.end()) return;  // the tap had given the connection up
    if (!session || session->number != message.session)
        session = Session{message.session, carrier->second, message.topic_id};
    session->handler = Handler{{message.partition, message.sequence}, world_.now()};
}

void LibraryChecker::on_settle(const SimNode& node, const client::Message& message,
                               std::optional<wire::NackReason> reason) {
    App& app = apps_.at(node.index());
    const Position position{message.partition, message.sequence};
    if (!reason) acknowledged_[app.group].insert(position);
    if (!app.session || !app.session->handler) return;
    app.session->handler.reset();
    app.session->unsent[position] = {world_.now(), reason};
}

void LibraryChecker::on_consumer_request(ConnId conn, const ConsumerRequest& request) {
    using enum ConsumerRequest::Kind;
    const Position position{request.where.key.partition, request.sequence};
    const auto acknowledged = acknowledged_.find(request.where.group);
    if (request.kind == ACK && acknowledged != acknowledged_.end()) {
        judge(acknowledged->second.contains(position),
              "the library acknowledges only what the application has", [&] {
                  return Seen{fmt::format("{}: sequence {} of partition {}", request.where.group,
                                          position.second.value, position.first.value),
                              {request.where.key, position.second.value, request.where.group}};
              });
    }
    if (request.kind == LEAVE) ending_.insert(conn);
    for (auto& [index, app] : apps_) {
        if (!app.session || app.session->conn != conn) continue;
        Session& session = *app.session;
        session.quiet_since = NEVER;
        if (request.kind == HEARTBEAT) session.heartbeat_at = world_.now();
        if (request.kind == PROGRESS && session.handler && session.handler->position == position)
            session.handler->is_marked = true;
        // What the application still holds of a partition that is given back goes to the next owner.
        if (request.kind == CONFIRM_REVOKE) {
            session.handler.reset();
            session.unsent.clear();
        }
        const auto unsent = session.unsent.find(position);
        if ((request.kind != ACK && request.kind != NACK) || unsent == session.unsent.end())
            continue;
        if (!ending_.contains(conn)) judge_sent(app, position, unsent->second);
        judge(unsent->second.reason == request.reason,
              "the library settles a message as the application said",
              [&, &app = app] { return seen_in(app, position, "is settled in another way"); });
        session.unsent.erase(unsent);
    }
}

void LibraryChecker::on_idle() {
    for (auto& [index, app] : apps_) {
        const client::Link& link = app.consumer->link();
        if (app.session && (!link.is_up() || link.session() != app.session->number ||
                            ending_.contains(app.session->conn)))
            app.session.reset();
        if (!app.session) continue;
        for (const auto& [position, settlement] : app.session->unsent)
            judge_sent(app, position, settlement);
        judge_liveness(app);
    }
}

Duration LibraryChecker::had_time(const App& app, MonoTime since) const {
    if (app.node->paused()) return {};
    const Duration elapsed = world_.now() - std::max(since, app.node->paused_until());
    // Its clock may run slow.
    return (view_.clocks_keep_margin ? elapsed - elapsed / 16 : elapsed / 2) - milliseconds(1);
}

void LibraryChecker::judge_sent(const App& app, Position position, const Settlement& settlement) {
    judge(had_time(app, settlement.at) <= milliseconds(20),
          "C6: an ACK or NACK is sent within 20 ms", [&] {
              return seen_in(app, position,
                             fmt::format("waited {} ms", (world_.now() - settlement.at).to_ms()));
          });
}

void LibraryChecker::judge_liveness(App& app) {
    Session& session = *app.session;
    session.quiet_since = app.consumer->link().unanswered_count() > 0
                              ? NEVER
                              : std::min(session.quiet_since, world_.now());
    judge(session.quiet_since == NEVER || had_time(app, session.quiet_since) <= seconds(3),
          "C6: a member that has no request outstanding sends HEARTBEAT after 3 s", [&] {
              return Seen{app.node->name() + " is silent", {{}, 0, app.group}};
          });
    if (!session.handler || !app.renews) return;
    const Handler& handler = *session.handler;
    judge(had_time(app, std::max(handler.started_at, session.heartbeat_at)) <= lease_ / 3,
          "C6, D7: leases are renewed while a handler runs",
          [&] { return seen_in(app, handler.position, "is handled without HEARTBEATs"); });
    // After a stall the lease may be over, and then there is nothing to mark.
    const bool has_stalled = app.node->paused_until() > handler.started_at;
    judge(handler.is_marked || has_stalled || had_time(app, handler.started_at) <= lease_,
          "D7: a message that is being handled gets PROGRESS",
          [&] { return seen_in(app, handler.position, "has none after a whole lease"); });
}

Seen LibraryChecker::seen_in(const App& app, Position position, const std::string& text) {
    return {
        fmt::format("{}: sequence {} of partition {} {}", app.node->name(), position.second.value,
                    position.first.value, text),
        {PartitionKey{app.session->topic_id, position.first}, position.second.value, app.group}};
}

}  // namespace mortar::sim
