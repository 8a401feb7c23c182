#include "sim/checkers/library_checker.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/assert.h"

namespace mortar::sim {

void LibraryChecker::on_consumer_started(const SimNode& node, const std::string& group,
                                         client::Consumer& consumer, bool renews) {
    apps_[node.index()] = {&node, group, &consumer, renews};
    acknowledged_.try_emplace(group);
}

void LibraryChecker::watch_callbacks(const SimNode& node, client::ConsumerOptions& options) {
    std::set<PartitionIndex>& assigned = assigned_[node.index()];
    assigned.clear();
    const auto judge_turn = [this, &node](bool is_in_turn, PartitionIndex partition) {
        judge(is_in_turn, "on_assigned and on_revoked take turns", [&] {
            return Seen{
                fmt::format("{} hears twice of partition {}", node.name(), partition.value)};
        });
    };
    options.on_assigned = [&assigned, judge_turn](PartitionIndex partition) {
        judge_turn(assigned.insert(partition).second, partition);
    };
    options.on_revoked = [&assigned, judge_turn](PartitionIndex partition) {
        judge_turn(assigned.erase(partition) == 1, partition);
    };
}

void LibraryChecker::on_consumer_closed(const SimNode& node) {
    judge(assigned_[node.index()].empty(), "a consumer that closes revokes its partitions",
          [&] { return Seen{node.name() + " keeps some"}; });
}

void LibraryChecker::on_waiting(const SimNode& node) {
    MonoTime& since = apps_.at(node.index()).waiting_since;
    since = std::min(since, world_.now());
}

void LibraryChecker::on_handler_started(const SimNode& node, const client::Message& message) {
    App& app = apps_.at(node.index());
    app.waiting_since = NEVER;
    ++app.handled_count;
    const auto sent = sent_.find(message.delivery_id.value);
    if (sent == sent_.end()) return;  // the tap had given the connection up
    if (!app.session || app.session->number != message.session)
        app.session = Session{message.session, sent->second.conn, message.topic_id};
    app.session->handler = Handler{{message.partition, message.sequence}, world_.now()};
    judge_message(app, message, sent->second);
}

void LibraryChecker::judge_message(const App& app, const client::Message& message,
                                   const MsgSent& sent) {
    const Position position{message.partition, message.sequence};
    const ByteSpan key = as_byte_span(message.key);
    const ByteSpan value = as_byte_span(message.value);
    judge(sent.where.key == PartitionKey{message.topic_id, message.partition} &&
              sent.sequence == message.sequence && sent.attempt == message.attempt &&
              sent.is_last == message.is_last_attempt &&
              sent.ownership_epoch == message.ownership_epoch &&
              sent.producer_id == message.producer_id &&
              sent.producer_seq == message.producer_seq &&
              sent.digest == payload_digest(key.data(), key.size(), value.data(), value.size()),
          "a handler gets a message as the broker sent it",
          [&] { return seen_in(app, position, "differs"); });
    const Result<ByteVector> headers = wire::encode_headers(message.headers, 0);
    judge(headers.ok() && seen_properties({message.timestamp_unix_ms, *headers}) ==
                              sent.properties.value_or(SeenProperties{}),
          "a handler gets headers and timestamp as the broker sent them",
          [&] { return seen_in(app, position, "differs"); });
    judge(assigned_[app.node->index()].contains(message.partition),
          "a handler gets messages only between on_assigned and on_revoked",
          [&] { return seen_in(app, position, "is handed out"); });
    const client::ConsumerStats& stats = app.consumer->stats();
    judge(stats.handed_out == app.handled_count && stats.received >= stats.handed_out &&
              stats.acked + stats.nacked <= stats.received,
          "a consumer counts what it has received and handed out",
          [&] { return seen_in(app, position, "is miscounted"); });
}

void LibraryChecker::on_awaited(const SimNode& node, const client::Message& message) {
    std::optional<Session>& session = apps_.at(node.index()).session;
    if (!session) return;
    const auto unsent = session->unsent.find({message.partition, message.sequence});
    if (unsent != session->unsent.end()) unsent->second.is_awaited = true;
}

void LibraryChecker::on_bytes_read(const SimNode& node) {
    const auto app = apps_.find(node.index());
    if (app != apps_.end() && app->second.session) app->second.session->unanswered_since = NEVER;
}

void LibraryChecker::on_settle(const SimNode& node, const client::Message& message,
                               std::optional<wire::NackReason> reason) {
    App& app = apps_.at(node.index());
    const Position position{message.partition, message.sequence};
    if (!reason) acknowledged_[app.group].insert(position);
    if (!app.session || !app.session->handler) return;
    app.session->handler.reset();
    app.session->unsent[position] = {world_.now(), reason, message.delivery_id};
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
        // The library gives up a delivery whose settlement was refused, even if a later one has come.
        const bool is_older =
            request.kind == NACK && request.delivery_id < unsent->second.delivery_id;
        MORTAR_SOMETIMES(is_older,
                         "checker: a NACK names an earlier delivery of a settled message");
        // The application may acknowledge one delivery and refuse the next before the batch is sent.
        const bool acks_older = request.kind == ACK && unsent->second.reason &&
                                request.delivery_id < unsent->second.delivery_id;
        if (is_older || acks_older) continue;
        if (!ending_.contains(conn)) {
            judge_sent(app, position, unsent->second);
            judge_batch(app);
        }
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
        judge_silence(app);
    }
}

Duration LibraryChecker::had_time(const App& app, MonoTime since) const {
    if (app.node->paused()) return {};
    const Duration elapsed = world_.now() - std::max(since, app.node->paused_until());
    // Its clock may run slow.
    return (view_.clocks_keep_margin ? elapsed - elapsed / 16 : elapsed / 2) - milliseconds(1);
}

void LibraryChecker::judge_sent(const App& app, Position position, const Settlement& settlement) {
    const auto look = [&] {
        return seen_in(app, position,
                       fmt::format("waited {} ms", (world_.now() - settlement.at).to_ms()));
    };
    judge(had_time(app, settlement.at) <= milliseconds(20),
          "C6: an ACK or NACK is sent within 20 ms", look);
    const bool is_urgent = settlement.reason || settlement.is_awaited;
    const MonoTime due = is_urgent ? settlement.at : std::max(settlement.at, app.waiting_since);
    judge(due == NEVER || had_time(app, due) <= Duration{},
          "C6: a NACK, and an ACK while the application waits, is sent at once", look);
}

void LibraryChecker::judge_batch(const App& app) {
    constexpr std::uint64_t BATCH_MAX = 32;
    const auto held_back = static_cast<std::uint64_t>(std::ranges::count_if(
        app.session->unsent,
        [&](const auto& each) { return had_time(app, each.second.at) > Duration{}; }));
    judge(held_back < BATCH_MAX && held_back * 2 < window_,
          "C6: a batch of 32 ACKs or half the window is sent at once", [&] {
              return Seen{fmt::format("{} held {} back", app.node->name(), held_back),
                          {{}, 0, app.group}};
          });
}

// A PULL waits for up to 3 s before a PING tests the broker, which then has 1.5 s. After a stall the client first reads for 1 s.
void LibraryChecker::judge_silence(App& app) {
    if (view_.durable.size() == 1) return;  // it has nowhere else to go
    MonoTime& since = app.session->unanswered_since;
    since = app.consumer->link().unanswered_count() == 0 ? NEVER : std::min(since, world_.now());
    judge(since == NEVER || had_time(app, since) <= milliseconds(5'500),
          "a client leaves a broker that has gone silent", [&] {
              return Seen{app.node->name() + " still waits", {{}, 0, app.group}};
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
