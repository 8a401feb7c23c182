#include "core/replica/replication/leader.h"

#include <algorithm>
#include <span>
#include <utility>

#include "core/base/assert.h"
#include "core/env/raise_alarm.h"
#include "core/fiber/deadline.h"
#include "core/peer/peer_codec.h"
#include "core/replica/replication/record_outline.h"

namespace mortar {
namespace {

// ReplicatedLog::used_between leaves out no shorter gap.
constexpr std::uint64_t LARGE_GAP_SPAN_MIN = 1U << 20;
// A follower asks more often than this for as long as a reader waits there.
constexpr Duration READERS_REMEMBERED = seconds(2);

}  // namespace

Leader::Leader(Env& env, peer::PeerRoster* peers, ReplicatedLogs& logs, Term term,
               std::function<void(NodeId)> on_out_of_reach)
    : env_(env),
      peers_(peers),
      logs_(logs),
      term_(std::move(term)),
      on_out_of_reach_(std::move(on_out_of_reach)),
      fibers_(env.scheduler) {
    MORTAR_ASSERT(peers_ != nullptr || term_.followers.empty());
    for (const std::vector<NodeId>* nodes : {&term_.followers, &term_.learners}) {
        for (const NodeId node : *nodes) {
            followers_.push_back(std::make_unique<Follower>());
            followers_.back()->node_id = node;
        }
    }
}

Leader::~Leader() = default;

void Leader::start() {
    for (std::size_t i = 0; i < followers_.size(); ++i)
        fibers_.spawn("replica.sender", [this, i](Fiber& fiber) { run_sender(fiber, i); });
}

void Leader::take_office() {
    MORTAR_ASSERT(is_majority_installed());
    in_office_ = true;
    for (const PartitionKey key : logs_.keys()) {
        if (ReplicatedLog* log = logs_.find(key)) update_commit(*log);
    }
}

void Leader::close(Fiber& fiber) {
    fibers_.cancel_and_join(fiber);
}

// --- what happens to the logs of this node

void Leader::on_appended(ReplicatedLog& log) {
    LogState& state = state_of(log.key());
    count_appended(log, state);
    for (std::size_t i = 0; i < followers_.size(); ++i)
        enqueue(i, log.key(), state.progress[i]);
}

void Leader::on_flushed(ReplicatedLog& log) {
    update_commit(log);
}

void Leader::on_opened(ReplicatedLog& log) {
    // One that is retired may still be opened again, or turn out to be damaged: nobody will ever confirm it.
    if (logs_.find(log.key()) != &log || log.is_offline()) return;
    LogState& state = state_of(log.key());
    count_appended(log, state);
    for (std::size_t i = 0; i < followers_.size(); ++i) {
        if (state.progress[i].sent < log.end().last) enqueue(i, log.key(), state.progress[i]);
    }
    update_commit(log);
}

void Leader::on_retired(PartitionKey key) {
    const auto found = states_.find(key);
    if (found == states_.end()) return;
    for (std::size_t i = 0; i < followers_.size(); ++i) {
        Follower& follower = *followers_[i];
        Progress& progress = found->second.progress[i];
        drop_unconfirmed(follower, progress);
        set_paused(follower, progress, false);
        follower.lag_records -= sequence_distance(progress.flushed, found->second.counted_end);
        follower.work.notify_all();
    }
    // The queues may still name it: a sender skips what it does not find.
    states_.erase(found);
}

// The base was the same everywhere before this term; what came since is counted as it comes.
void Leader::count_appended(ReplicatedLog& log, LogState& state) {
    const Sequence end = log.end().last;
    if (end <= state.counted_end) return;
    const std::uint64_t count = sequence_distance(state.counted_end, end);
    state.counted_end = end;
    appended_count_ += count;
    for (const auto& follower : followers_)
        follower->lag_records += count;
}

// The highest sequence that a majority has: of n + 1 nodes, the one at place (n + 1) / 2 from the top.
void Leader::update_commit(ReplicatedLog& log) {
    if (!in_office_ || log.is_offline()) return;
    const LogState& state = state_of(log.key());
    // A damaged copy confirms nothing; alone there is no other one.
    const bool counts_itself = voting_count() == 0 || !log.faulty_from().has_value();
    std::vector<Sequence> flushed{counts_itself ? log.flushed() : Sequence(0)};
    for (std::size_t i = 0; i < voting_count(); ++i) {
        flushed.push_back(followers_[i]->is_installed ? state.progress[i].flushed : Sequence(0));
    }
    const std::size_t majority_place = flushed.size() / 2;
    std::nth_element(flushed.begin(), flushed.begin() + static_cast<std::ptrdiff_t>(majority_place),
                     flushed.end(), std::greater<>());
    const Sequence committed = flushed[majority_place];
    if (committed <= log.commit_seq()) return;
    MORTAR_SOMETIMES(committed > log.flushed(), "leader: committed before its own disk had it");
    MORTAR_ASSERT(is_majority_installed());  // V3, V4
    last_commit_at_ = env_.clock.now();
    const PartitionKey key = log.key();
    log.advance_commit(committed);
    const auto found =
        states_.find(key);  // a mutation that was committed may have deleted its own kind
    if (found != states_.end()) {
        for (std::size_t i = 0; i < followers_.size(); ++i)
            owe_commit(i, key, found->second.progress[i]);
    }
}

// --- what followers say

void Leader::on_installed(NodeId node, const peer::Installed& installed) {
    const std::size_t index = index_of(node);
    if (index == followers_.size() || installed.leader_epoch != term_.leader_epoch) return;
    end_install(index);
    Follower* follower = followers_[index].get();
    follower->is_installed = true;
    std::map<PartitionKey, LogEnd> positions;
    for (const peer::InstallBase& position : installed.positions)
        positions[position.log] = position.end;
    std::vector<PartitionKey> uncommitted;
    for (const PartitionKey key : logs_.keys()) {
        ReplicatedLog* log = logs_.find(key);
        if (log == nullptr || log->is_offline()) continue;
        LogState& state = state_of(key);
        count_appended(*log, state);
        Progress& progress = state.progress[index];
        const auto position = positions.find(key);
        const Sequence base = base_of(key).last;
        const Sequence confirmed = progress.flushed;
        set_paused(*follower, progress,
                   position != positions.end() && !may_count(node, key, position->second));
        if (progress.takes_nothing) {
            progress.continue_after(base);
            progress.flushed = Sequence(0);
            follower->lag_records += sequence_distance(progress.flushed, confirmed);
            continue;
        }
        progress.continue_after(position == positions.end() ? base : position->second.last);
        if (progress.sent < base) {
            // It said that it had synced all of the base, and now has less: it must find that out before it counts again.
            env_.log.error("follower_lost_records",
                           {{"node", std::to_string(node.value)},
                            {"log", log_name(key)},
                            {"position", std::to_string(progress.sent.value)},
                            {"base", std::to_string(base.value)}});
            MORTAR_SOMETIMES(true, "leader: a follower lost what it had installed");
            end_install(index);
            return;
        }
        // Before it is confirmed a position is only what the follower holds; the base is what it has synced.
        progress.flushed = base;
        // Wraps around when it takes from 0 up to the base: so the sum is right both ways.
        follower->lag_records += sequence_distance(progress.flushed, confirmed);
        if (progress.sent < log->end().last) enqueue(index, key, progress);
        owe_commit(index, key, progress);
        if (in_office_ && log->commit_seq() < base) uncommitted.push_back(key);
    }
    follower->work.notify_all();
    for (const PartitionKey key : uncommitted) {
        if (ReplicatedLog* log = logs_.find(key)) update_commit(*log);
    }
}

// A follower whose log ends with a record that this leader never had holds other records than it would confirm.
bool Leader::may_count(NodeId node, PartitionKey key, LogEnd end) const {
    if (end == peer::TAKES_NOTHING) return false;
    if (end.last < base_of(key).last) return true;
    if (end.last <= appended_through(key) && end == sent_end(key, end.last)) return true;
    report_foreign_end(node, key, end.last);
    return false;
}

void Leader::report_foreign_end(NodeId node, PartitionKey key, Sequence last) const {
    raise_alarm(env_.log, Alarm::FOLLOWER_IS_AHEAD,
                {{"node", std::to_string(node.value)},
                 {"log", log_name(key)},
                 {"position", std::to_string(last.value)}});
}

void Leader::on_flushed_by(NodeId node, const peer::Flushed& flushed) {
    const std::size_t index = index_of(node);
    if (index == followers_.size() || !followers_[index]->is_installed) return;
    Follower* follower = followers_[index].get();
    if (flushed.leader_epoch != term_.leader_epoch) return;
    for (const peer::FlushedLog& each : flushed.logs) {
        const auto found = states_.find(each.log);
        ReplicatedLog* log = logs_.find(each.log);
        if (found == states_.end() || log == nullptr) continue;
        Progress& progress = found->second.progress[index];
        // A late LOG_GAP has set `sent` back. If that was to trimmed records, the sender waits for a LOG_GAP that will not come.
        const bool is_ahead = each.flushed > progress.sent;
        confirm(index, found->second, each.flushed);
        if (is_ahead && progress.sent < log->end().last) enqueue(index, each.log, progress);
        update_commit(*log);
    }
    follower->work.notify_all();
}

void Leader::confirm(std::size_t index, LogState& state, Sequence flushed) {
    Follower& follower = *followers_[index];
    Progress& progress = state.progress[index];
    flushed = std::min(flushed, state.counted_end);
    if (flushed <= progress.flushed || progress.takes_nothing) return;
    follower.lag_records -= sequence_distance(progress.flushed, flushed);
    progress.flushed = flushed;
    progress.sent = std::max(progress.sent, flushed);
    auto first_left = progress.unconfirmed.begin();
    for (; first_left != progress.unconfirmed.end() && first_left->last <= flushed; ++first_left) {
        follower.in_flight_bytes -= first_left->size_bytes;
        follower.confirmed_bytes += first_left->size_bytes;
    }
    progress.unconfirmed.erase(progress.unconfirmed.begin(), first_left);
}

void Leader::on_log_gap(NodeId node, const peer::LogGap& gap) {
    const std::size_t index = index_of(node);
    if (index == followers_.size() || !followers_[index]->is_installed) return;
    Follower* follower = followers_[index].get();
    if (gap.leader_epoch != term_.leader_epoch) return;
    const auto found = states_.find(gap.log);
    // A deleted log's last sync brings its state back, and nothing would ever end its pause.
    MORTAR_SOMETIMES(found != states_.end() && logs_.find(gap.log) == nullptr,
                     "leader: a follower refuses a log that is deleted");
    if (found == states_.end() || logs_.find(gap.log) == nullptr) return;
    Progress& progress = found->second.progress[index];
    if (!may_count(node, gap.log, gap.end)) return pause(*follower, found->second, progress);
    if (gap.end.last < base_of(gap.log).last) {
        // It lost what it had synced when it was installed: damage, which it repairs before it takes more.
        MORTAR_SOMETIMES(true, "leader: a follower fell behind its base");
        return;
    }
    MORTAR_SOMETIMES(true, "leader: sends again from a gap");
    drop_unconfirmed(*follower, progress);
    set_paused(*follower, progress, false);
    // What it has lost is sent again, and leaves the window only when it is confirmed again.
    if (gap.end.last < progress.flushed) {
        follower->lag_records += sequence_distance(gap.end.last, progress.flushed);
        progress.flushed = gap.end.last;
    }
    progress.told_commit = Sequence(0);  // lost with the records that did not fit
    owe_commit(index, gap.log, progress);
    progress.continue_after(std::min(gap.end.last, found->second.counted_end));
    enqueue(index, gap.log, progress);
    follower->work.notify_all();  // there is room in flight again
}

void Leader::on_read_index(NodeId node, const peer::ReadIndexRequest& request, bool holds_lease) {
    const std::size_t index = index_of(node);
    if (index == followers_.size() || request.leader_epoch != term_.leader_epoch) return;
    Follower& follower = *followers_[index];
    const bool is_confirmed =
        holds_lease && follower.in_sync_since != NEVER && follower.paused_count == 0;
    if (is_confirmed) follower.has_readers_until = env_.clock.now() + READERS_REMEMBERED;
    follower.read_reply =
        peer::ReadIndexReply{term_.leader_epoch, request.number, is_confirmed, {}};
    follower.work.notify_all();
}

void Leader::on_repair_state(NodeId node, bool needs_repair) {
    const std::size_t index = index_of(node);
    if (index < followers_.size()) followers_[index]->needs_repair = needs_repair;
}

void Leader::set_paused(Follower& follower, Progress& progress, bool is_paused) {
    if (std::exchange(progress.takes_nothing, is_paused) == is_paused) return;
    MORTAR_ASSERT(is_paused || follower.paused_count > 0);
    follower.paused_count = is_paused ? follower.paused_count + 1 : follower.paused_count - 1;
}

void Leader::drop_unconfirmed(Follower& follower, Progress& progress) {
    for (const InFlight& in_flight : progress.unconfirmed) {
        MORTAR_ASSERT(follower.in_flight_bytes >= in_flight.size_bytes);
        follower.in_flight_bytes -= in_flight.size_bytes;
    }
    progress.unconfirmed.clear();
}

// What it confirmed before it was damaged may be what is damaged.
void Leader::pause(Follower& follower, const LogState& state, Progress& progress) {
    MORTAR_SOMETIMES(true, "leader: a follower's log is damaged");
    drop_unconfirmed(follower, progress);
    follower.lag_records += sequence_distance(Sequence(0), state.counted_end) -
                            sequence_distance(progress.flushed, state.counted_end);
    progress.flushed = Sequence(0);
    set_paused(follower, progress, true);
    follower.work.notify_all();
}

void Leader::on_channel_down(NodeId node) {
    const std::size_t index = index_of(node);
    if (index < followers_.size()) end_install(index);
}

// What it confirmed stays durable, but positions are learned anew with the next INSTALLED.
void Leader::end_install(std::size_t index) {
    Follower& follower = *followers_[index];
    follower.is_installed = false;
    ++follower.install_count;
    follower.queue.clear();
    follower.commits.clear();
    follower.read_reply.reset();
    follower.in_flight_bytes = 0;
    follower.paused_count = 0;
    follower.in_sync_since = NEVER;
    for (auto& [key, state] : states_) {
        Progress& progress = state.progress[index];
        progress.unconfirmed.clear();
        progress.told_commit = Sequence(0);  // what was told last may be lost
        progress.is_queued = progress.owes_commit = progress.takes_nothing = false;
    }
}

// No APPEND carries a snapshot: the follower fetches what it lacks when it is asked to be installed again, and counts for
// nothing until then.
void Leader::put_out_of_reach(std::size_t index, const Error& reason) {
    MORTAR_SOMETIMES(true, "leader: a follower lacks what only a snapshot has");
    const NodeId node = followers_[index]->node_id;
    env_.log.info("follower_needs_snapshot",
                  {{"node", std::to_string(node.value)}, {"reason", reason.to_string()}});
    end_install(index);
    if (on_out_of_reach_) on_out_of_reach_(node);
}

// --- sending

void Leader::enqueue(std::size_t index, PartitionKey key, Progress& progress) {
    Follower& follower = *followers_[index];
    if (!follower.is_installed || progress.takes_nothing) return;
    if (std::exchange(progress.is_queued, true)) return;
    if (key == METADATA_LOG) {
        follower.queue.push_front(key);
    } else {
        follower.queue.push_back(key);
    }
    follower.work.notify_all();
}

// Also of a paused log: a full follower trims only what it knows to be committed.
void Leader::owe_commit(std::size_t index, PartitionKey key, Progress& progress) {
    Follower& follower = *followers_[index];
    if (!follower.is_installed) return;
    if (std::exchange(progress.owes_commit, true)) return;
    follower.commits.push_back(key);
    if (has_readers(follower)) follower.work.notify_all();
}

bool Leader::has_readers(const Follower& follower) const {
    return follower.has_readers_until > env_.clock.recent();
}

// Only the sender calls it, between two frames, so that the reply overtakes no commit position that counts as told.
void Leader::serve_readers(std::size_t index) {
    Follower& follower = *followers_[index];
    tell_commits(index);
    std::optional<peer::ReadIndexReply> reply = std::exchange(follower.read_reply, std::nullopt);
    peer::PeerChannel* channel = peers_->channel(follower.node_id, peer::Lane::BULK);
    if (!reply || channel == nullptr) return;
    reply->metadata_commit_seq = logs_.find(METADATA_LOG)->commit_seq();
    channel->send_message(*reply);
}

bool Leader::may_send(const Follower& follower) const {
    if (!follower.is_installed || follower.queue.empty()) return false;
    const bool is_window_full = follower.in_flight_bytes >= term_.flow.in_flight_bytes;
    MORTAR_SOMETIMES(is_window_full && follower.queue.front() == METADATA_LOG,
                     "leader: metadata passes a full window");
    return !is_window_full || follower.queue.front() == METADATA_LOG;
}

bool Leader::is_held(const Follower& follower) const {
    return follower.may_send_at > env_.clock.now() && follower.queue.front() != METADATA_LOG;
}

void Leader::run_sender(Fiber& fiber, std::size_t index) {
    Follower& follower = *followers_[index];
    while (true) {
        if (follower.read_reply || has_readers(follower)) serve_readers(index);
        if (follower.queue.empty()) ++follower.drained_count;
        const Result<void> sent = !may_send(follower) ? follower.work.wait(fiber)
                                  : is_held(follower)
                                      ? follower.work.wait(fiber, follower.may_send_at)
                                      : send_some(fiber, index);
        if (sent.is(ErrorCode::CANCELLED)) return;
    }
}

Result<void> Leader::send_some(Fiber& fiber, std::size_t index) {
    Follower& follower = *followers_[index];
    const std::uint64_t install_count = follower.install_count;
    peer::PeerChannel* channel = peers_->channel(follower.node_id, peer::Lane::BULK);
    if (channel == nullptr) {
        end_install(index);
        return {};
    }
    if (channel->queued_bytes() > term_.flow.in_flight_bytes) return channel->drained().wait(fiber);

    peer::OutAppend append;
    std::size_t frame_bytes = 0;
    const std::size_t frame_bytes_max = term_.flow.append_frame_bytes;
    while (may_send(follower) && !is_held(follower) &&
           append.sections.size() < APPEND_SECTION_COUNT_MAX && frame_bytes < frame_bytes_max) {
        const PartitionKey key = follower.queue.front();
        follower.queue.pop_front();
        const bool is_gathered =
            MORTAR_TRY(gather(fiber, index, key, frame_bytes_max - frame_bytes, append));
        // A read may have slept over a new connection, whose positions are others.
        if (follower.install_count != install_count) return {};
        if (is_gathered) frame_bytes += append.sections.back().records.size_bytes;
    }
    repeat_commits(index, append);
    if (!append.sections.empty()) send(index, std::move(append));
    keep_to_rate(follower, frame_bytes);
    return {};
}

// While the frame waited for a read, tell_commits may have overtaken it, and a follower forgets a commit beyond its log's end.
void Leader::repeat_commits(std::size_t index, peer::OutAppend& append) const {
    for (auto& section : append.sections) {
        const auto found = states_.find(section.log);
        if (found == states_.end() || section.records.size_bytes == 0) continue;
        section.commit_seq =
            std::max(section.commit_seq, found->second.progress[index].told_commit);
    }
}

std::uint64_t Leader::in_sync_bytes() const {
    std::uint64_t most = 0;
    std::size_t in_sync_count = 0;
    for (const auto& follower : std::span(followers_).first(voting_count())) {
        if (follower->in_sync_since == NEVER) continue;
        ++in_sync_count;
        most = std::max(most, follower->confirmed_bytes);
    }
    // With fewer, commits wait for a follower that is behind.
    return in_sync_count >= (voting_count() + 1) / 2 ? most : 0;
}

void Leader::keep_to_rate(Follower& follower, std::size_t bytes) {
    const std::uint64_t others_bytes = in_sync_bytes();
    // The only one that confirms is never held.
    if (follower.in_sync_since != NEVER || others_bytes == 0 || samples_.empty()) return;
    const MonoTime now = env_.clock.now();
    const Sample& oldest = samples_.front();
    const auto since_ms =
        static_cast<std::uint64_t>(std::max((now - oldest.at).to_ms(), std::int64_t{1}));
    const std::uint64_t gained = others_bytes - std::min(others_bytes, oldest.in_sync_bytes);
    const bool is_learner = std::ranges::count(term_.learners, follower.node_id) > 0;
    const std::uint64_t bytes_per_second =
        std::max(is_learner ? LEARNER_BYTES_PER_SECOND : BACKLOG_BYTES_PER_SECOND,
                 gained * 2 * 1000 / since_ms);
    const Duration cost{static_cast<std::int64_t>(bytes * 1'000'000'000 / bytes_per_second)};
    follower.may_send_at = std::max(follower.may_send_at, now - BACKLOG_BURST) + cost;
    MORTAR_SOMETIMES(follower.may_send_at > now, "leader: a follower's backlog is sent slowly");
}

// One log's share of an APPEND; false when it has none.
Result<bool> Leader::gather(Fiber& fiber, std::size_t index, PartitionKey key,
                            std::size_t bytes_max, peer::OutAppend& append) {
    Follower& follower = *followers_[index];
    const std::uint64_t install_count = follower.install_count;
    const auto found = states_.find(key);
    ReplicatedLog* log = logs_.find(key);
    if (found == states_.end() || log == nullptr) return false;
    found->second.progress[index].is_queued = false;
    if (found->second.progress[index].takes_nothing) return false;
    const Sequence from = found->second.progress[index].sent.next();
    if (from > log->end().last) return false;
    Result<RecordBytes> read = log->read_bytes(fiber, from, log->end().last, bytes_max);
    if (read.is(ErrorCode::CANCELLED)) return read.error();
    // What was true before the read: is it still?
    const auto again = states_.find(key);
    log = logs_.find(key);
    if (follower.install_count != install_count || again == states_.end() || log == nullptr)
        return false;
    Progress& progress = again->second.progress[index];
    const bool is_asked_still = progress.sent.next() == from && !progress.takes_nothing;
    if (key == METADATA_LOG && read.is(ErrorCode::NOT_FOUND)) {
        if (is_asked_still) put_out_of_reach(index, read.error());
        return false;
    }
    if (!read.ok() && from <= log->trimmed().last) {
        MORTAR_SOMETIMES(true, "leader: a follower lacks what is trimmed");
        // Its LOG_GAP says when it has adopted the start.
        append.sections.push_back({key, {log->trimmed().last, peer::TRIMMED_EPOCH}, {}, {}});
        return true;
    }
    if (!read.ok()) {
        // Damage is repaired, a closed log makes the leader step down: neither is a sender's matter.
        env_.log.warn("append_not_read",
                      {{"log", log_name(key)}, {"reason", read.error().to_string()}});
        if (!log->is_closed() && !log->faulty_from())
            unread_.try_emplace(key, deadline_after(env_.clock, READ_RETRY));
        return false;
    }
    if (is_asked_still && !can_take(follower, key, from, *read)) {
        pause(follower, again->second, progress);
        return false;
    }
    if (is_asked_still) {
        const LogEnd previous = sent_end(key, progress.sent);
        // It rises gradually, because one large message says little of the next ones.
        progress.sequence_bytes =
            std::min(read->size_bytes / sequence_distance(progress.sent, read->last),
                     4 * (progress.sequence_bytes + 1));
        progress.sent = read->last;
        progress.told_commit = log->commit_seq();
        progress.unconfirmed.push_back({read->last, read->size_bytes});
        follower.in_flight_bytes += read->size_bytes;
        append.sections.push_back({key, previous, log->commit_seq(), std::move(read).value()});
    }
    if (progress.sent < log->end().last) enqueue(index, key, progress);
    return append.sections.size() > 0 && append.sections.back().log == key;
}

bool Leader::can_take(const Follower& follower, PartitionKey key, Sequence from,
                      const RecordBytes& records) const {
    // Its log ends inside a record of this one, so it holds another record there.
    if (key != METADATA_LOG && records.first != from) {
        report_foreign_end(follower.node_id, key, Sequence(from.value - 1));
        return false;
    }
    return true;
}

bool Leader::send(std::size_t index, peer::OutAppend append) {
    peer::PeerChannel* channel = peers_->channel(followers_[index]->node_id, peer::Lane::BULK);
    if (channel == nullptr) {
        end_install(index);
        return false;
    }
    append.leader_epoch = term_.leader_epoch;
    append.metadata_commit_seq = logs_.find(METADATA_LOG)->commit_seq();
    channel->send(peer::encode_append(std::move(append)));
    return true;
}

// An idle log would otherwise wait for its next append.
void Leader::retry_reads(MonoTime now) {
    std::erase_if(unread_, [&](const auto& each) {
        if (each.second > now) return false;
        const auto found = states_.find(each.first);
        for (std::size_t i = 0; i < followers_.size() && found != states_.end(); ++i)
            enqueue(i, each.first, found->second.progress[i]);
        return true;
    });
}

void Leader::on_tick() {
    const MonoTime now = env_.clock.now();
    retry_reads(now);
    for (std::size_t i = 0; i < followers_.size(); ++i) {
        judge_lag(*followers_[i], now);
        tell_commits(i);
    }
    samples_.push_back({now, appended_count_, in_sync_bytes()});
    while (samples_.size() > 1 && samples_[1].at + SOFT_GAP_TIME <= now)
        samples_.pop_front();
}

void Leader::tell_commits(std::size_t index) {
    Follower& follower = *followers_[index];
    const peer::PeerChannel* channel = peers_->channel(follower.node_id, peer::Lane::BULK);
    if (!follower.is_installed || channel == nullptr) return;
    peer::OutAppend append;
    for (const PartitionKey key : std::exchange(follower.commits, {})) {
        const auto found = states_.find(key);
        const ReplicatedLog* log = logs_.find(key);
        if (found == states_.end() || log == nullptr) continue;
        Progress& progress = found->second.progress[index];
        progress.owes_commit = false;
        if (progress.told_commit >= log->commit_seq()) continue;
        progress.told_commit = log->commit_seq();
        append.sections.push_back({key, sent_end(key, progress.sent), log->commit_seq(), {}});
        if (append.sections.size() < APPEND_SECTION_COUNT_MAX) continue;
        if (!send(index, std::exchange(append, {}))) return;
    }
    if (!append.sections.empty()) send(index, std::move(append));
}

// Unsent messages are taken to be as large as the last ones sent of their log.
bool Leader::lacks_many_bytes(const Follower& follower) const {
    const std::size_t index = index_of(follower.node_id);
    std::uint64_t bytes = follower.in_flight_bytes;
    for (const PartitionKey key : follower.queue) {
        const auto found = states_.find(key);
        if (found == states_.end()) continue;
        const Progress& progress = found->second.progress[index];
        const std::uint64_t unsent =
            sequence_distance(progress.sent, std::max(progress.sent, found->second.counted_end));
        bytes += std::min(unsent, SOFT_GAP_BYTES) * progress.sequence_bytes;
        if (bytes > SOFT_GAP_BYTES) return true;
    }
    return false;
}

// Behind by many bytes, or by what was appended over a second ago.
void Leader::judge_lag(Follower& follower, MonoTime now) {
    const bool has_old_sample = !samples_.empty() && samples_.front().at + SOFT_GAP_TIME <= now;
    const std::uint64_t confirmed_count =
        appended_count_ - std::min(appended_count_, follower.lag_records);
    const bool is_late = has_old_sample && confirmed_count < samples_.front().appended_count;
    const bool is_in_sync = follower.is_installed && follower.paused_count == 0 && !is_late &&
                            !lacks_many_bytes(follower);
    if (!is_in_sync) {
        follower.in_sync_since = NEVER;
    } else if (follower.in_sync_since == NEVER) {
        follower.in_sync_since = now;
    }
    // One that is now behind, now not, is one line in the log until it stays in sync.
    const bool stays_in_sync = is_in_sync && follower.in_sync_since + SOFT_GAP_TIME <= now;
    if (follower.is_installed && (follower.is_lag_told ? stays_in_sync : !is_in_sync))
        tell_lag(follower);
}

void Leader::tell_lag(Follower& follower) {
    follower.is_lag_told = !follower.is_lag_told;
    const std::string node = std::to_string(follower.node_id.value);
    if (!follower.is_lag_told) return env_.log.info("follower_in_sync", {{"node", node}});
    env_.log.warn("follower_lag",
                  {{"code", std::string(error_name(ErrorCode::FOLLOWER_LAG))},
                   {"node", node},
                   {"lag_records", std::to_string(lacking_count(follower.node_id))}});
}

// --- what others ask

std::size_t Leader::installed_count() const {
    return 1 + static_cast<std::size_t>(std::ranges::count_if(
                   std::span(followers_).first(voting_count()),
                   [](const auto& follower) { return follower->is_installed; }));
}

bool Leader::is_majority_installed() const {
    return installed_count() > (voting_count() + 1) / 2;
}

bool Leader::can_commit(const ReplicatedLog& log) const {
    const auto state = states_.find(log.key());
    std::size_t count = log.faulty_from().has_value() ? 0 : 1;
    for (std::size_t i = 0; i < voting_count(); ++i) {
        const bool takes = state == states_.end() || !state->second.progress[i].takes_nothing;
        if (followers_[i]->is_installed && takes) ++count;
    }
    return count > (voting_count() + 1) / 2;
}

std::vector<FollowerStatus> Leader::statuses(std::size_t first, std::size_t end) const {
    std::vector<FollowerStatus> all;
    for (const auto& follower : std::span(followers_).subspan(first, end - first)) {
        FollowerStatus status;
        status.node_id = follower->node_id;
        status.is_connected = peers_->channel(follower->node_id, peer::Lane::BULK) != nullptr;
        status.is_installed = follower->is_installed;
        status.is_in_sync = follower->in_sync_since != NEVER;
        status.needs_repair = follower->needs_repair;
        status.lag_records = follower->lag_records;
        status.confirmed_bytes = follower->confirmed_bytes;
        status.drained_count = follower->drained_count;
        status.in_sync_since = follower->in_sync_since;
        all.push_back(status);
    }
    return all;
}

std::uint64_t Leader::lacking_count(NodeId node) const {
    const std::size_t index = index_of(node);
    if (index == followers_.size()) return 0;
    std::uint64_t count = followers_[index]->lag_records;
    if (count < LARGE_GAP_SPAN_MIN) return count;
    for (const auto& [key, state] : states_) {
        const Sequence flushed = state.progress[index].flushed;
        const ReplicatedLog* log = logs_.find(key);
        if (log == nullptr || flushed >= state.counted_end) continue;
        count -= std::min(count, sequence_distance(flushed, state.counted_end) -
                                     log->used_between(flushed, state.counted_end));
    }
    return count;
}

bool Leader::has_all(NodeId node) const {
    const std::size_t index = index_of(node);
    return index < followers_.size() && followers_[index]->is_installed &&
           followers_[index]->lag_records == 0;
}

bool Leader::is_only_here(PartitionKey key, Sequence sequence) const {
    const auto state = states_.find(key);
    if (state == states_.end()) return false;
    std::size_t lacking_count = 0;
    for (std::size_t i = 0; i < voting_count(); ++i) {
        const Progress& progress = state->second.progress[i];
        if (!followers_[i]->is_installed || progress.takes_nothing) continue;
        if (progress.sent >= sequence) return false;
        ++lacking_count;
    }
    // If a majority lacks it, it is not committed, and they can elect a leader without it.
    return voting_count() == 0 || lacking_count > (voting_count() + 1) / 2;
}

bool Leader::is_awaited(PartitionKey key, Sequence sequence) const {
    const auto state = states_.find(key);
    for (std::size_t i = 0; state != states_.end() && i < followers_.size(); ++i) {
        const Progress& progress = state->second.progress[i];
        if (followers_[i]->is_installed && !progress.takes_nothing && progress.sent < sequence)
            return true;
    }
    return false;
}

Sequence Leader::appended_through(PartitionKey key) const {
    const auto found = states_.find(key);
    return found == states_.end() ? base_of(key).last : found->second.counted_end;
}

Sequence Leader::given_through(NodeId node, PartitionKey key) const {
    const auto found = states_.find(key);
    const std::size_t index = index_of(node);
    if (found == states_.end() || index == followers_.size()) return appended_through(key);
    const Progress& progress = found->second.progress[index];
    return std::max({base_of(key).last, progress.given_before, progress.sent});
}

std::size_t Leader::index_of(NodeId node) const {
    std::size_t index = 0;
    while (index < followers_.size() && followers_[index]->node_id != node)
        ++index;
    return index;
}

Leader::LogState& Leader::state_of(PartitionKey key) {
    const auto [at, is_new] = states_.try_emplace(key);
    if (is_new) {
        const LogEnd base = base_of(key);
        Progress at_base;
        at_base.sent = at_base.flushed = base.last;
        at->second.counted_end = base.last;
        at->second.progress.assign(followers_.size(), at_base);
    }
    return at->second;
}

LogEnd Leader::base_of(PartitionKey key) const {
    const auto found = term_.base.find(key);
    return found == term_.base.end() ? LogEnd{} : found->second;
}

// Everything behind the base was appended in this term.
LogEnd Leader::sent_end(PartitionKey key, Sequence sent) const {
    const LogEnd base = base_of(key);
    MORTAR_ASSERT(sent >= base.last);
    return sent == base.last ? base : LogEnd{sent, term_.leader_epoch};
}

}  // namespace mortar
