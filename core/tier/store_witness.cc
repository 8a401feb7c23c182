#include "core/tier/store_witness.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/fiber/group.h"
#include "core/replica/election/choice.h"

namespace mortar {
namespace {

constexpr std::size_t OPEN_QUESTION_COUNT_MAX = 64;
constexpr std::size_t KNOWN_TERM_COUNT_MAX = 64;
// Heartbeats share the channel.
constexpr std::size_t WITNESS_QUEUED_BYTES_MAX = 64U << 10;

}  // namespace

void StoreWitness::attach(NodeId self, Voters voters, peer::PeerHandler& next) {
    self_ = self;
    voters_ = std::move(voters);
    next_ = &next;
    next_number_ = env_.rng.stream("tier.witness").next();
}

void StoreWitness::run(Fiber& fiber) {
    Group readers(env_.scheduler);
    do {
        for (; !questions_.empty(); questions_.pop_front()) {
            readers.spawn("tier.witness", [this, question = questions_.front()](Fiber& own) {
                using enum peer::ProofOutcome;
                const Result<bool> has_object = read_(own, question.proof);
                MORTAR_ASSERT(open_count_ > 0);
                --open_count_;
                if (!has_object.ok()) return answer(question, FAILED);
                answer(question, *has_object ? PROVED : LACKING);
            });
        }
    } while (asked_.wait(fiber).ok());
    readers.cancel_and_join(fiber);
}

Result<void> StoreWitness::ask_majority(Fiber& fiber, const ObjectProof& proof, MonoTime deadline) {
    const std::uint64_t number = next_number_++;
    Answers& answers = polls_[number];
    for (const NodeId voter : voters_()) {
        peer::PeerChannel* channel = find_usable(dialed_, voter);
        if (channel == nullptr) continue;
        channel->send_message(peer::Prove{number, as_byte_span(proof.name), proof.size_bytes,
                                          proof.entry_bytes, proof.entry_crc});
        answers[voter] = std::nullopt;
    }
    answers[self_] = peer::ProofOutcome::PROVED;
    const auto is_open = [](const auto& each) { return !each.second; };
    Result<void> woken;
    while (woken.ok() && !has_majority(answers) && std::ranges::any_of(answers, is_open))
        woken = answered_.wait(fiber, deadline);
    const Answers given = std::move(answers);
    polls_.erase(number);
    if (woken.is(ErrorCode::CANCELLED)) return woken;
    if (has_majority(given)) return {};
    return make_error(ErrorCode::STORE_UNAVAILABLE, describe(given));
}

bool StoreWitness::has_majority(const Answers& answers) const {
    const std::vector<NodeId> voters = voters_();
    const auto count = std::ranges::count_if(voters, [&answers](NodeId voter) {
        const auto found = answers.find(voter);
        return found != answers.end() && found->second == peer::ProofOutcome::PROVED;
    });
    return std::cmp_greater_equal(count, majority_of(voters.size()));
}

std::string StoreWitness::describe(const Answers& answers) const {
    std::string text;
    for (const NodeId voter : voters_()) {
        const auto found = answers.find(voter);
        const auto outcome = found == answers.end() ? std::nullopt : found->second;
        if (outcome == peer::ProofOutcome::PROVED) continue;
        const auto channel = dialed_.find(voter);
        const char* what = "does not respond";
        if (outcome == peer::ProofOutcome::LACKING) what = "does not find it in its object_store";
        if (outcome == peer::ProofOutcome::FAILED) what = "cannot read its object_store";
        if (channel != dialed_.end() && channel->second->version() < peer::PEER_VERSION_OF_FORMAT_6)
            what = "has yet to be upgraded";
        text += fmt::format("{}node {} {}", text.empty() ? "" : ", and ", voter.value, what);
    }
    return text;
}

void StoreWitness::ask_to_write() {
    for (const NodeId voter : voters_()) {
        if (peer::PeerChannel* channel = find_usable(dialed_, voter))
            channel->send_message(peer::Prove{});
    }
}

void StoreWitness::add_term(const peer::StoreTerm& term) {
    if (!terms_.emplace(term.leader_epoch, term.term).second) return;
    if (terms_.size() > KNOWN_TERM_COUNT_MAX) terms_.erase(terms_.begin());
    if (!knows_term(term.leader_epoch, term.term)) return;
    for (const auto& [node, unused] : dialed_) {
        if (peer::PeerChannel* channel = find_usable(dialed_, node)) channel->send_message(term);
    }
}

std::vector<peer::StoreSite> StoreWitness::sites() const {
    std::vector sites{site_};
    for (const auto& [node, site] : peer_sites_)
        sites.push_back(site);
    return sites;
}

void StoreWitness::on_channel_up(peer::PeerChannel& channel) {
    next_->on_channel_up(channel);
    if (channel.lane() != peer::Lane::CONTROL) return;
    (channel.is_dialed() ? dialed_ : accepted_)[channel.peer()] = &channel;
    if (!channel.is_dialed() || channel.version() < peer::PEER_VERSION_OF_FORMAT_6) return;
    if (env_.objects != nullptr) channel.send_message(site_);
    for (const auto& [leader_epoch, term] : terms_)
        channel.send_message(peer::StoreTerm{leader_epoch, term});
}

void StoreWitness::on_channel_down(peer::PeerChannel& channel) {
    const auto is_it = [&channel](const auto& each) { return each.second == &channel; };
    if (std::erase_if(accepted_, is_it) > 0) peer_sites_.erase(channel.peer());
    if (std::erase_if(dialed_, is_it) > 0) {
        for (auto& [number, answers] : polls_) {
            const auto found = answers.find(channel.peer());
            if (found != answers.end() && !found->second) answers.erase(found);
        }
        answered_.notify_all();
    }
    next_->on_channel_down(channel);
}

Result<void> StoreWitness::on_frame(Fiber& fiber, peer::PeerChannel& channel, peer::Op op,
                                    ByteSpan payload) {
    if (op == peer::Op::PROVE)
        return on_question(channel.peer(), MORTAR_TRY(peer::decode<peer::Prove>(payload)));
    if (op == peer::Op::STORE_TERM) {
        add_term(MORTAR_TRY(peer::decode<peer::StoreTerm>(payload)));
        return {};
    }
    if (op == peer::Op::STORE_SITE) {
        const peer::StoreSite site = MORTAR_TRY(peer::decode<peer::StoreSite>(payload));
        if (accepted_.contains(channel.peer())) peer_sites_[channel.peer()] = site;
        return {};
    }
    if (op != peer::Op::PROVE_REPLY) return next_->on_frame(fiber, channel, op, payload);
    const peer::ProveReply reply = MORTAR_TRY(peer::decode<peer::ProveReply>(payload));
    if (const auto poll = polls_.find(reply.number); poll != polls_.end()) {
        poll->second[channel.peer()] = reply.outcome;
        answered_.notify_all();
    }
    return {};
}

Result<void> StoreWitness::on_question(NodeId from, const peer::Prove& request) {
    if (request.name.empty()) {
        is_asked_to_write_ = true;
        return {};
    }
    Question question{from,
                      request.number,
                      {std::string(as_string_view(request.name)), request.size_bytes,
                       request.entry_bytes, request.entry_crc}};
    if (!question.proof.is_valid() || open_count_ >= OPEN_QUESTION_COUNT_MAX) {
        answer(question, peer::ProofOutcome::FAILED);
        return {};
    }
    ++open_count_;
    questions_.push_back(std::move(question));
    asked_.notify_all();
    return {};
}

void StoreWitness::answer(const Question& question, peer::ProofOutcome outcome) {
    if (peer::PeerChannel* channel = find_usable(accepted_, question.from))
        channel->send_message(peer::ProveReply{question.number, outcome});
}

peer::PeerChannel* StoreWitness::find_usable(const Channels& channels, NodeId node) {
    const auto found = channels.find(node);
    const bool is_usable = found != channels.end() &&
                           found->second->version() >= peer::PEER_VERSION_OF_FORMAT_6 &&
                           found->second->queued_bytes() < WITNESS_QUEUED_BYTES_MAX;
    return is_usable ? found->second : nullptr;
}

}  // namespace mortar
