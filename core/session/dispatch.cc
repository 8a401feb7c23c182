#include "core/session/dispatch.h"

#include <algorithm>
#include <bitset>
#include <utility>

#include "core/fiber/deadline.h"
#include "core/group/member.h"
#include "core/import/import_handler.h"
#include "core/meta/authorization.h"
#include "core/service/overlapping_changes.h"
#include "core/session/group_handler.h"
#include "core/session/limits.h"
#include "core/session/pub_handler.h"
#include "core/session/token_handler.h"
#include "core/wire/codec.h"
#include "core/wire/release.h"

namespace mortar {
namespace {

using wire::Op;

// May suspend: its handler runs in the fiber of such requests.
bool suspends(Op op, ByteSpan payload) {
    if (op != Op::HEARTBEAT) return op == Op::DECLARE || op == Op::SUB;
    const Result<wire::Heartbeat> beat = wire::decode_heartbeat(payload);
    return beat.ok() && beat->state != wire::HeartbeatState::ACTIVE;
}

// Applications declare their topics at every start, which changes nothing if they exist.
bool creates_topic(const DeclareRequest& request, const Catalog& catalog) {
    return !request.manage && (request.flags & wire::DECLARE_FLAGS_DEFINED) == 0 &&
           request.may_create && catalog.find_topic(request.name) == nullptr;
}

// Decodes, then hands message and reply on; what does not decode, or may not be served now, is answered.
template <class T, class Handler>
void with(const Result<T>& message, const Result<void>& allowed, Reply& reply,
          const Handler& handler) {
    if (!message.ok()) return reply.error(message.error());
    if (!allowed.ok()) return reply.error(allowed.error());
    handler(*message, std::move(reply));
}

template <class T>
const Error* refusal_of(const Result<T>& result) {
    return result.ok() ? nullptr : &result.error();
}

// CANCELLED gets no response, because the node is stopping.
template <class T>
void respond(Reply& reply, const Result<T>& result) {
    if (result.ok()) return reply.ok(*result);
    if (!result.is(ErrorCode::CANCELLED)) reply.error(result.error());
}

// On slow disks, a long series of DECLAREs needs more than one timeout. It gets it while the responses keep coming in time.
void restart_declares(auto& deadlines, std::uint64_t answered_slot, MonoTime now) {
    const bool was_in_time = !deadlines.empty() && deadlines.front().slot <= answered_slot;
    const auto allows_it = [answered_slot](const auto& each) {
        return each.slot < answered_slot || each.op == Op::DECLARE;
    };
    if (!was_in_time || !std::ranges::all_of(deadlines, allows_it)) return;
    for (auto& each : deadlines) {
        if (each.slot > answered_slot) each.at = now + REQUEST_TIMEOUT;
    }
}

// Estimates to how many partitions some PUBs go. Two of them may count as one.
class PartitionCounter {
  public:
    void add(TopicId topic_id, PartitionIndex partition) {
        constexpr std::size_t TOPIC_STRIDE = 131;
        const std::size_t bit = (topic_id.value * TOPIC_STRIDE + partition.value) % seen_.size();
        if (partition == ANY_PARTITION || !seen_[bit]) ++count_;
        seen_[bit] = true;
    }
    int count() const { return count_; }

  private:
    std::bitset<4096> seen_;
    int count_ = 0;
};

}  // namespace

Dispatch::Dispatch(SessionContext& context, SessionShared& shared, Session& session,
                   std::shared_ptr<ReplyQueue> replies, Group& requests)
    : context_(context),
      shared_(shared),
      session_(session),
      replies_(std::move(replies)),
      requests_(requests),
      reads_(context.env, shared, context.full_reads_max),
      deadline_timer_(shared.timers, [this] { on_deadline(); }) {}

void Dispatch::on_connected(const wire::Connect& connect, std::unique_ptr<Access> access) {
    version_ = connect.protocol_version;
    topic_ids_ = connect.topic_ids();
    access_ = std::move(access);
}

bool Dispatch::open_request(const wire::FrameView& frame, Reply& reply) {
    const Op op{frame.op};
    if (op == Op::ERR) {
        handle_err(frame);
        return false;
    }
    // A query is small and its result is not. Counted as a whole frame, only two are unanswered at a time.
    const bool is_query = frame.op > wire::LAST_OP;
    reply = replies_->open(
        op, is_query ? wire::MAX_FRAME_LEN : wire::FRAME_HEAD_BYTES + frame.payload.size());
    if (!wire::op_known(frame.op, version_)) {
        reply.error(make_error(ErrorCode::UNKNOWN_OP,
                               "op " + std::to_string(frame.op) + " is not in this version"));
        return false;
    }
    if (!wire::client_may_send(op)) {
        reply.error(make_error(ErrorCode::MALFORMED_PAYLOAD,
                               std::string(wire::op_name(op)) + " is sent by brokers only"));
        return false;
    }
    return true;
}

void Dispatch::handle_early(const wire::FrameView& frame) {
    Reply reply;
    if (!open_request(frame, reply)) return;
    if (!wire::allowed_before_connect(reply.op()))
        return reply.error(make_error(ErrorCode::NOT_AUTHENTICATED, "CONNECT first"));
    with(wire::decode_ping(frame.payload), {}, reply, [](const wire::Ping&, Reply r) { r.ok(); });
}

void Dispatch::handle(Fiber& fiber, const wire::FrameView& frame) {
    std::shared_ptr<Serving> serving = enter();
    if (Op{frame.op} != Op::PULL && serving) serving->delivery.on_other_frame(session_);
    Reply reply;
    if (!open_request(frame, reply)) return;
    if (!queue_.empty() && !suspends(reply.op(), frame.payload)) [[unlikely]] {
        wait_until_all_started(fiber);
        // One of them closes the connection, or it is closed: this one is not executed.
        if (!may_start()) return;
    }
    if (serving == nullptr && reply.op() != Op::CONNECT && reply.op() != Op::PING) {
        wait_for_leader(fiber, reply);
        if (!may_start()) return;
        serving = enter();
    }
    const Result<void> allowed = context_.gate.check(reply.op());
    switch (reply.op()) {
        case Op::CONNECT:
            return reply.error(
                make_error(ErrorCode::MALFORMED_PAYLOAD, "CONNECT is sent once a connection"));
        case Op::DECLARE:
            return with(wire::decode_declare_of(version_, frame.payload, topic_ids_), allowed,
                        reply, [this](const wire::Declare& declare, Reply r) {
                            start_declare(declare, std::move(r));
                        });
        case Op::PUB:
            return with(wire::decode_pub_of(version_, frame.payload, topic_ids_), allowed, reply,
                        [this, &serving](const wire::Pub& pub, Reply r) {
                            start_pub(serving->publisher, pub, std::move(r));
                        });
        case Op::SUB:
            return with(wire::decode_sub(frame.payload, topic_ids_), allowed, reply,
                        [this](const wire::Sub& sub, Reply r) { start_sub(sub, std::move(r)); });
        case Op::ACK:
            return with(wire::decode_ack(frame.payload, topic_ids_), allowed, reply,
                        [this, &serving](const wire::Ack& ack, Reply r) {
                            serving->delivery.handle_ack(session_, ack, std::move(r));
                        });
        case Op::NACK:
            return with(wire::decode_nack_of(version_, frame.payload, topic_ids_), allowed, reply,
                        [this, &serving](wire::Nack nack, Reply r) {
                            // Wire version 1 has no such flag, and ignores unknown ones.
                            if (version_ == wire::WIRE_VERSION)
                                nack.flags &= static_cast<std::uint16_t>(~wire::NACK_FLAG_RELEASE);
                            serving->delivery.handle_nack(session_, nack, std::move(r));
                        });
        case Op::PING:
            return with(wire::decode_ping(frame.payload), {}, reply,
                        [](const wire::Ping&, Reply r) { r.ok(); });
        case Op::PULL:
            return with(wire::decode_pull(frame.payload), allowed, reply,
                        [this, &serving](const wire::Pull& pull, Reply r) {
                            serving->delivery.handle_pull(session_, pull, std::move(r));
                        });
        case Op::HEARTBEAT:
            return with(wire::decode_heartbeat(frame.payload), allowed, reply,
                        [this, &fiber, &serving](const wire::Heartbeat& beat, Reply r) {
                            if (beat.state != wire::HeartbeatState::ACTIVE)
                                return start_leave(beat, std::move(r));
                            serving->delivery.handle_heartbeat(fiber, session_, beat, std::move(r));
                        });
        case Op::CONTROL_ACK:
            return with(wire::decode_control_ack(frame.payload), allowed, reply,
                        [this, &serving](const wire::ControlAck& control_ack, Reply r) {
                            serving->delivery.handle_control_ack(session_, control_ack,
                                                                 std::move(r));
                        });
        case Op::CREDIT:
            return with(wire::decode_credit(frame.payload), allowed, reply,
                        [this, &serving](const wire::Credit& credit, Reply r) {
                            serving->delivery.handle_credit(session_, credit, std::move(r));
                        });
        case Op::LIST:
        case Op::DESCRIBE:
        case Op::LOCATE:
        case Op::READ:
        case Op::SEEK:
            return with(
                decode_query(reply.op(), frame.payload, topic_ids_), allowed, reply,
                [this](const QueryRequest& query, Reply r) { start_query(query, std::move(r)); });
        case Op::TOKEN:
            return with(wire::decode_token_request(frame.payload), allowed, reply,
                        [this](const wire::TokenRequest& request, Reply r) {
                            start_token(request, std::move(r));
                        });
        case Op::BACKUP:
            return with(wire::decode_backup_request(frame.payload), allowed, reply,
                        [this](const wire::BackupRequest& request, Reply r) {
                            start_backup(request, std::move(r));
                        });
        case Op::GROUP:
            return with(wire::decode_group_request(frame.payload, topic_ids_), allowed, reply,
                        [this](const wire::GroupRequest& request, Reply r) {
                            start_group(request, std::move(r));
                        });
        case Op::IMPORT:
            return allowed.ok() ? start_import(frame.payload, std::move(reply))
                                : reply.error(allowed.error());
        case Op::ERR:
        case Op::OK:
        case Op::MSG:
        case Op::NOTICE:
            break;  // open_request let none of them through
    }
    MORTAR_UNREACHABLE();
}

bool Dispatch::try_handle_pubs(const NoSuspension& proof, ByteSpan first, const NextPub& next) {
    if (!queue_.empty() || !context_.gate.check(Op::PUB).ok()) return false;
    const std::shared_ptr<Serving> serving = enter();
    end_waiting_pulls();
    Publisher& publisher = serving->publisher;
    publisher.publish_together(proof, [&] {
        PartitionCounter partitions;
        for (std::optional<ByteSpan> payload = first; payload; payload = next(publisher)) {
            Reply reply = replies_->open(Op::PUB, wire::FRAME_HEAD_BYTES + payload->size());
            with(wire::decode_pub_of(version_, *payload, topic_ids_), {}, reply,
                 [&](const wire::Pub& pub, Reply r) {
                     partitions.add(pub.topic_id, pub.partition);
                     start_pub(publisher, pub, std::move(r));
                 });
            // Each takes a record, which costs as much as a lone PUB. The disk and the followers should start on these.
            if (partitions.count() >= FRAMES_A_TURN) break;
        }
    });
    return true;
}

TopicId Dispatch::topic_of_pub(ByteSpan payload) const {
    const Result<wire::Pub> pub = wire::decode_pub_of(version_, payload, topic_ids_);
    return pub.ok() ? pub->topic_id : TopicId(0);
}

// The subscriptions of a session end with the office that they were made in.
std::shared_ptr<Serving> Dispatch::enter() {
    std::shared_ptr<Serving> serving = context_.gate.serving();
    // Compares owners, because lock() would take two atomic operations for each frame.
    if (serving == nullptr || (!serving.owner_before(entered_) && !entered_.owner_before(serving)))
        return serving;
    leave();
    entered_ = serving;
    return serving;
}

void Dispatch::leave() {
    if (const std::shared_ptr<Serving> entered = entered_.lock())
        entered->delivery.on_session_closed(session_);
    session_.subscriptions.reset();
    entered_.reset();
}

Result<void> Dispatch::check_memberships() const {
    if (access_->permissions() == nullptr) return {};
    std::vector<GroupId> groups;
    if (session_.subscriptions != nullptr) {
        for (const std::shared_ptr<GroupMember>& member : session_.subscriptions->members())
            groups.push_back(member->group_id());
    }
    return access_->check_memberships(groups);
}

void Dispatch::revoke(const Error& error) {
    end_waiting_pulls();
    leave();
    for (const Deadline& request : deadlines_) {
        if (request.op == Op::READ || request.op == Op::BACKUP)
            replies_->expire(request.slot, request.op, error);
    }
}

void Dispatch::end_waiting_pulls() {
    if (const std::shared_ptr<Serving> entered = entered_.lock())
        entered->delivery.on_other_frame(session_);
}

void Dispatch::close() {
    closed_ = true;
    queue_.clear();
    deadline_timer_.cancel();
    started_.notify_all();
}

// Contract S1: a well-formed one is for our log.
void Dispatch::handle_err(const wire::FrameView& frame) {
    const Result<wire::Err> err = wire::decode_err(frame.payload);
    if (!err.ok()) {
        return replies_->open(Op::ERR, wire::FRAME_HEAD_BYTES + frame.payload.size())
            .error(err.error());
    }
    context_.env.log.warn("client_error", {{"code", std::to_string(err->code)},
                                           {"message", std::string(err->message)}});
}

void Dispatch::start_pub(Publisher& publisher, const wire::Pub& pub, Reply reply) {
    const Result<void> may = access_->check_publish(pub.topic_id);
    if (!may.ok()) return reply.error(may.error());
    if ((pub.flags & wire::PUB_FLAG_REPLAY) != 0) access_->audit_replay(pub.topic_id);
    handle_pub(publisher, pub, std::move(reply), version_);
}

void Dispatch::start_declare(const wire::Declare& declare, Reply reply) {
    DeclareRequest request{std::string(declare.topic), declare.partition_count, declare.flags,
                           declare.manage, topic_ids_};
    request.options = declare.options;
    request.proposed = declare.proposed;
    request.watches = declare.watches;
    if (request.options) request.flags = 0;
    const std::uint16_t action = request.flags & wire::DECLARE_FLAGS_DEFINED;
    const bool may_overlap =
        !request.manage && (action == 0 || action == wire::DECLARE_FLAG_DELETE);
    start(
        std::move(reply),
        [this, request = std::move(request)](Fiber& fiber, Serving& serving, Reply r) mutable {
            const Result<void> may = access_->check(request);
            if (!may.ok()) return r.error(may.error());
            access_->audit_start(request);
            if (creates_topic(request, serving.metadata.catalog()))
                access_->audit_start(TopicAction::CREATE, request.name);
            Result<wire::DeclareResult> result = serving.declare.handle(fiber, request);
            if (result.ok() && request.watches) watched_.set(watch_bit(result->topic_id));
            if (result.ok() && result->managed)
                conceal_group(result->managed->hold, request.name, access_->permissions());
            access_->audit(request, refusal_of(result));
            if (result.ok() && result->created == wire::DeclareOutcome::CREATED)
                access_->audit(TopicAction::CREATE, request.name, nullptr);
            respond(r, result);
        },
        may_overlap ? std::string(declare.topic) : "");
}

void Dispatch::start_sub(const wire::Sub& sub, Reply reply) {
    start(std::move(reply),
          [this, sub, group = std::string(sub.group)](Fiber& fiber, Serving& serving, Reply r) {
              const Result<void> may = access_->check_subscribe(group, sub.topic_id);
              if (!may.ok()) return r.error(may.error());
              wire::Sub owned = sub;
              owned.group = group;
              if (version_ == wire::WIRE_VERSION)
                  owned.flags &= static_cast<std::uint16_t>(~wire::SUB_FLAGS_OF_VERSION_2);
              serving.delivery.handle_sub(fiber, session_, owned, std::move(r));
              access_->on_subscribe_ended();
          });
}

void Dispatch::start_query(QueryRequest query, Reply reply) {
    start(std::move(reply), [this, query = std::move(query), arrived_at = context_.env.clock.now()](
                                Fiber& fiber, Serving& serving, Reply r) {
        const Result<void> may = access_->check(query);
        if (!may.ok()) return r.error(may.error());
        const auto serve = [&](const QueryRequest& request, Reply response) {
            const auto* seek = std::get_if<wire::Seek>(&request);
            if (seek != nullptr) access_->audit_start("move group", seek->group);
            const Result<void> served =
                serving.queries->handle(fiber, request, arrived_at, std::move(response),
                                        access_->permissions(), topic_ids_);
            if (seek != nullptr) access_->audit("move group", seek->group, refusal_of(served));
        };
        const auto* read = std::get_if<wire::Read>(&query);
        if (read == nullptr) return serve(query, std::move(r));
        reads_.run(fiber, *read, arrived_at, std::move(r), serve);
    });
}

void Dispatch::start_token(wire::TokenRequest request, Reply reply) {
    start(std::move(reply),
          [this, request = std::move(request)](Fiber& fiber, Serving& serving, Reply r) {
              const Result<void> may = access_->check_administrator("manage tokens");
              if (!may.ok()) return r.error(may.error());
              const bool is_change = request.action != wire::TokenAction::LIST;
              const char* action =
                  request.action == wire::TokenAction::CREATE ? "create token" : "revoke token";
              if (is_change) access_->audit_start(action, request.name);
              Result<wire::TokenList> list = serve_token_request(fiber, serving.metadata, request);
              if (is_change) access_->audit(action, request.name, refusal_of(list));
              if (!list.ok()) return respond(r, Result<ByteVector>(list.error()));
              list->admits_anonymous = admits_anonymous(context_.auth);
              r.ok(wire::encode_result(*list));
          });
}

void Dispatch::start_group(wire::GroupRequest request, Reply reply) {
    start(std::move(reply),
          [this, request = std::move(request)](Fiber& fiber, Serving& serving, Reply r) {
              respond(r, serve_group_request(fiber, *serving.groups, *serving.group_settings,
                                             *access_, request));
          });
}

void Dispatch::start_backup(const wire::BackupRequest& request, Reply reply) {
    start(std::move(reply), [this, request](Fiber& fiber, Serving& serving, Reply r) {
        const Result<void> may = access_->check_administrator("take a backup");
        if (!may.ok()) return r.error(may.error());
        const Result<ByteVector> result = serving.backups->serve(fiber, request);
        if (wire::is_manifest(request.action) && request.from == 0)
            access_->audit("start backup", std::to_string(request.backup_id), refusal_of(result));
        respond(r, result);
    });
}

void Dispatch::start_import(ByteSpan payload, Reply reply) {
    // Before a large request is copied.
    const Permissions* permissions = access_->permissions();
    const Result<void> may = access_->require(
        permissions == nullptr || !permissions->administer.empty(), "import topics");
    if (!may.ok()) return reply.error(may.error());
    Result<wire::ImportRequest> decoded = wire::decode_import_request(payload);
    if (!decoded.ok()) return reply.error(decoded.error());
    start(std::move(reply),
          [this, request = std::move(*decoded)](Fiber& fiber, Serving& serving, Reply r) {
              respond(r, serving.imports->serve(fiber, *access_, request));
          });
}

void Dispatch::start_leave(const wire::Heartbeat& heartbeat, Reply reply) {
    start(std::move(reply), [this, heartbeat](Fiber& fiber, Serving& serving, Reply r) {
        serving.delivery.handle_heartbeat(fiber, session_, heartbeat, std::move(r));
    });
}

void Dispatch::start(Reply reply, Work work, std::string topic) {
    if (!has_fiber_ && !take_fiber()) {
        return reply.error(make_error(ErrorCode::QUOTA_EXCEEDED,
                                      "too many requests are under way on this node: retry later"));
    }
    watch_deadline(reply);
    queue_.push_back({std::move(reply), std::move(work), std::move(topic)});
    if (std::exchange(has_fiber_, true)) return;
    requests_.spawn("session.requests", [this](Fiber& fiber) { run_requests(fiber); });
}

bool Dispatch::take_fiber() {
    if (shared_.request_fiber_count < shared_.request_fibers_max &&
        context_.env.scheduler.has_room(1)) {
        ++shared_.request_fiber_count;
        return true;
    }
    if (!std::exchange(shared_.is_refusing_requests, true)) {
        context_.env.log.warn("requests_refused",
                              {{"reason", "no fiber is free for DECLARE, SUB and LEAVE"},
                               {"under_way", std::to_string(shared_.request_fiber_count)}});
    }
    return false;
}

// The start of a request is its handler's first step: whoever waits for that runs after it.
void Dispatch::run_requests(Fiber& fiber) {
    while (!queue_.empty() && may_start()) {
        if (queue_.front().topic.empty()) {
            run_next_request(fiber);
        } else {
            run_topic_changes(fiber);
        }
    }
    queue_.clear();
    started_.notify_all();
    has_fiber_ = false;
    --shared_.request_fiber_count;
    shared_.is_refusing_requests = false;
}

void Dispatch::run_topic_changes(Fiber& fiber) {
    std::set<std::string> changing;
    const auto has_next = [&] {
        return !queue_.empty() && may_start() && !queue_.front().topic.empty() &&
               !changing.contains(queue_.front().topic);
    };
    overlap_changes(fiber, context_.env, has_next, [&](Fiber& own) {
        const auto topic = changing.insert(queue_.front().topic).first;
        const std::shared_ptr<Serving> serving = context_.gate.serving();
        const MetadataLog* metadata = serving == nullptr ? nullptr : &serving->metadata;
        const Sequence before = metadata == nullptr ? Sequence() : metadata->commit_seq();
        run_next_request(own);
        changing.erase(topic);
        return metadata != nullptr && metadata->commit_seq() > before;
    });
}

void Dispatch::run_next_request(Fiber& fiber) {
    Request request = std::move(queue_.front());
    queue_.pop_front();
    if (queue_.empty()) started_.notify_all();
    const Result<void> allowed = context_.gate.check(request.reply.op());
    const std::shared_ptr<Serving> serving = enter();
    if (!allowed.ok()) return request.reply.error(allowed.error());
    const std::uint64_t slot = request.reply.slot();
    const auto check_token = [this]() -> Result<void> {
        if (is_still_accepted(context_.auth, access_->principal()))
            return access_->check_memberships({});
        return make_error(ErrorCode::AUTH_FAILED, "the token was revoked");
    };
    const Authorization authorization(serving->metadata, fiber, access_->principal().token_id.value,
                                      check_token);
    request.work(fiber, *serving, std::move(request.reply));
    // A consumer's heartbeats must not wait behind a long queue.
    if (session_.subscriptions == nullptr)
        restart_declares(deadlines_, slot, context_.env.clock.now());
}

// Also once the node stops: what was read before is answered. The deadlines bound it.
void Dispatch::wait_until_all_started(Fiber& fiber) {
    while (!queue_.empty()) {
        const Result<void> waited = started_.wait(fiber, NEVER, CancelMode::DEFERRED);
        MORTAR_ASSERT(waited.ok());
    }
}

// The answer is in time all the same (contract R2); only a PULL may wait longer.
void Dispatch::wait_for_leader(Fiber& fiber, const Reply& reply) {
    if (reply.op() != Op::PULL) watch_deadline(reply);
    context_.gate.await_leader(fiber, deadline_after(context_.env.clock, LEADER_WAIT_MAX));
}

void Dispatch::watch_deadline(const Reply& reply) {
    while (!deadlines_.empty() && !replies_->is_awaited(deadlines_.front().slot))
        deadlines_.pop_front();
    deadlines_.push_back(
        {reply.slot(), reply.op(), deadline_after(context_.env.clock, REQUEST_TIMEOUT)});
    deadline_timer_.arm(deadlines_.front().at);
}

void Dispatch::on_deadline() {
    const MonoTime now = context_.env.clock.now();
    while (!deadlines_.empty() && deadlines_.front().at <= now) {
        const Deadline due = deadlines_.front();
        deadlines_.pop_front();
        replies_->expire(due.slot, due.op,
                         make_error(ErrorCode::READ_ONLY_DEGRADED,
                                    "not confirmed in time: the outcome is unknown, send the same "
                                    "request again"));
    }
    const auto is_expired = [](const Request& request) { return !request.reply.is_awaited(); };
    if (std::erase_if(queue_, is_expired) > 0 && queue_.empty()) started_.notify_all();
    if (!deadlines_.empty()) deadline_timer_.arm(deadlines_.front().at);
}

}  // namespace mortar
