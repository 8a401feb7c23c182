#include "core/tier/need_board.h"

#include <algorithm>
#include <utility>

#include "core/tier/own_needs.h"

namespace mortar {
namespace {

constexpr std::size_t NEED_PAGE_COUNT = 1000;
// A bucket that refuses to delete for ten years has fewer.
constexpr std::size_t NEED_LIST_COUNT_MAX = 100'000;
constexpr std::size_t LIST_REMOVALS_PER_CHECK = 64;

}  // namespace

Result<void> NeedBoard::read(Fiber& fiber) {
    Result<void> done = read_lists(fiber);
    // The others may be unable to renew their lists.
    if (!done.ok() || parts_.node.are_puts_refused()) {
        for (auto& [term, other] : others_)
            other.unchanged_since = parts_.env.clock.now();
    }
    MORTAR_TRY(std::move(done));
    change_count_ += std::erase_if(others_, [this](const auto& each) {
        const Other& other = each.second;
        if (is_from_here(other)) {
            MORTAR_SOMETIMES(true, "object storage: a list from before a restart is recognized");
            parts_.node.witness().add_term({other.name.leader_epoch, other.name.term});
        }
        if (is_own(other.name)) return true;
        if (!listing_.contains(each.first))
            return parts_.env.clock.now() - other.listed_at >= parts_.answer_time();
        if (!has_expired(other)) return false;
        MORTAR_SOMETIMES(true, "object storage: a list of needs expires");
        expired_[each.first] = other.name;
        return true;
    });
    std::erase_if(expired_, [this](const auto& each) { return !listing_.contains(each.first); });
    return {};
}

Result<void> NeedBoard::read_lists(Fiber& fiber) {
    listing_ = MORTAR_TRY(list_all(fiber));
    for (const auto& [term, names] : listing_) {
        const auto expired = expired_.find(term);
        if (expired != expired_.end() && expired->second != names.back()) expired_.erase(expired);
        if (!is_own(names.back()) && !expired_.contains(term))
            MORTAR_TRY(read_other(fiber, names.back()));
    }
    return parts_.check_running();
}

Result<NeedBoard::Listing> NeedBoard::list_all(Fiber& fiber) {
    Listing listing;
    probes_.clear();
    bool has_own = false;
    ObjectPage page{{ListedObject()}, true};
    for (std::size_t count = 0; page.has_more; count += page.objects.size()) {
        if (count >= NEED_LIST_COUNT_MAX)
            return make_error(ErrorCode::INVALID_CONFIG,
                              "the store has too many objects under needs/: let the nodes delete");
        const std::string after = page.objects.back().name;
        page = MORTAR_TRY(parts_.store().list(fiber, NEED_LIST_DIRECTORY, after, NEED_PAGE_COUNT,
                                              parts_.node.request_deadline()));
        for (const ListedObject& object : page.objects) {
            if (object.name.starts_with(WRITE_PROBE_PREFIX) &&
                probes_.size() < LIST_REMOVALS_PER_CHECK)
                probes_.push_back(object.name);
            const std::optional<NeedListName> name = NeedListName::parse(object.name);
            if (!name) continue;
            listing[name->term].push_back(*name);
            has_own = has_own || (name == own_ && object.size_bytes == own_bytes_);
        }
    }
    if (!has_own) renew_at_ = MonoTime();
    return listing;
}

Result<void> NeedBoard::read_other(Fiber& fiber, const NeedListName& name) {
    const auto known = others_.find(name.term);
    const bool is_same = known != others_.end() && known->second.name == name;
    if (is_same) known->second.listed_at = parts_.env.clock.now();
    if (is_same && known->second.list) return {};
    const Result<ByteVector> bytes =
        parts_.store().get(fiber, name.text(), std::nullopt, parts_.node.request_deadline());
    // One that has just been replaced, or that this node may not read, counts like a corrupt one.
    if (bytes.is(ErrorCode::STORE_UNAVAILABLE) || bytes.is(ErrorCode::CANCELLED))
        return bytes.error();
    const MonoTime now = parts_.env.clock.now();
    Other& other = others_[name.term];
    other = {name, bytes.ok() ? NeedList::decode(*bytes) : std::nullopt,
             is_same ? other.unchanged_since : now, now};
    if (other.list) ++change_count_;
    return {};
}

Result<void> NeedBoard::renew_if_due(Fiber& fiber) {
    if (parts_.env.clock.now() < renew_at_) return {};
    const MonoTime began_at = parts_.env.clock.now();
    const Duration renewal = parts_.renewal_interval();
    NeedList list{parts_.term, parts_.env.clock.wall_unix_ms(),
                  static_cast<std::uint32_t>(renewal.to_ms()), parts_.node.witness().sites()};
    list.ranges = MORTAR_TRY(find_own_needs(fiber, parts_));
    list.directories = parts_.catalog().store().directories();
    // Names ascend even if the clock steps back.
    const std::uint64_t lease_ms = parts_.need_lease_ms();
    last_expiry_unix_ms_ = std::max(last_expiry_unix_ms_ + 1, list.written_unix_ms + lease_ms);
    list.written_unix_ms = last_expiry_unix_ms_ - lease_ms;
    const NeedListName name{parts_.leader_epoch, parts_.term, last_expiry_unix_ms_};
    MORTAR_ASSERT(!own_ || own_->expires_unix_ms < name.expires_unix_ms);
    const auto bytes = std::make_shared<const ByteVector>(list.encode());
    MORTAR_TRY(parts_.store().put(fiber, name.text(), bytes, parts_.node.request_deadline()));
    own_ = name;
    own_bytes_ = bytes->size();
    renew_at_ = began_at + renewal;
    listed_since_ = std::min(listed_since_, parts_.env.clock.now());
    return parts_.check_running();
}

Result<void> NeedBoard::remove_obsolete(Fiber& fiber) {
    std::size_t count = 0;
    for (const auto& [term, names] : listing_) {
        const bool is_replaced = own_ && renew_at_ != MonoTime() && is_own(names.back());
        if (!is_replaced && !expired_.contains(term)) continue;
        if (!is_replaced) MORTAR_ASSERT(!others_.contains(term));
        for (const NeedListName& name : names) {
            if (name == own_ || count == LIST_REMOVALS_PER_CHECK) break;
            MORTAR_TRY(parts_.check_running());
            Result<void> removed =
                parts_.store().remove(fiber, name.text(), parts_.node.request_deadline());
            if (removed.is(ErrorCode::CANCELLED)) return removed;
            if (removed.is(ErrorCode::STORE_UNAVAILABLE)) return {};
            // If the bucket protects young objects, it protects the next ones too.
            if (!removed.ok()) break;
            ++count;
        }
    }
    for (const std::string& name : std::exchange(probes_, {})) {
        Result<void> removed = parts_.store().remove(fiber, name, parts_.node.request_deadline());
        if (removed.is(ErrorCode::CANCELLED)) return removed;
        if (!removed.ok()) break;
    }
    return {};
}

Result<std::uint64_t> NeedBoard::remove_others(Fiber& fiber) {
    std::uint64_t count = 0;
    for (auto& [term, other] : others_) {
        const auto listed = listing_.find(term);
        if (listed == listing_.end() || !is_related(other)) continue;
        for (const NeedListName& name : listed->second)
            MORTAR_TRY(parts_.store().remove(fiber, name.text(), parts_.node.request_deadline()));
        other.listed_at = parts_.env.clock.now();
        ++count;
    }
    return count;
}

bool NeedBoard::is_needed(const ObjectName& object) const {
    return std::ranges::any_of(others_, [&object](const auto& each) {
        return !each.second.list || each.second.list->needs(object);
    });
}

bool NeedBoard::is_shared() const {
    return std::ranges::any_of(others_,
                               [this](const auto& each) { return is_related(each.second); });
}

// A deposed leader may know the term of its successor.
bool NeedBoard::is_own(const NeedListName& name) const {
    return name.term == parts_.term ||
           (name.leader_epoch < parts_.leader_epoch &&
            parts_.node.witness().knows_term(name.leader_epoch, name.term));
}

bool NeedBoard::is_related(const Other& other) const {
    if (!other.list) return true;
    const std::vector<ObjectOwner> own = parts_.catalog().store().directories();
    return std::ranges::find_first_of(own, other.list->directories) != own.end();
}

bool NeedBoard::is_from_here(const Other& other) const {
    if (!other.list || other.list->sites.empty() || other.list->sites.front().exact == 0)
        return false;
    return std::ranges::contains(parts_.node.witness().sites(), other.list->sites.front().exact,
                                 &peer::StoreSite::exact) &&
           other.list->directories.front() == parts_.catalog().store().owner &&
           other.name.leader_epoch < parts_.leader_epoch;
}

// A list with the home of a running node may be from a leader that is gone, or from before the restart of a container's host.
bool NeedBoard::may_expire(const Other& other) const {
    if (!other.list || other.list->sites.empty()) return true;
    const std::vector<peer::StoreSite> sites = parts_.node.witness().sites();
    return std::ranges::any_of(other.list->sites, [&sites](const peer::StoreSite& site) {
        return std::ranges::contains(sites, site.home, &peer::StoreSite::home);
    });
}

bool NeedBoard::has_expired(const Other& other) const {
    if (!may_expire(other)) return false;
    const Duration renewal =
        other.list ? milliseconds(other.list->renewal_ms) : parts_.renewal_interval();
    const Duration unchanged = parts_.env.clock.now() - other.unchanged_since;
    if (unchanged < renewal + parts_.answer_time()) return false;
    // The writer's clock may have been far ahead.
    const std::uint64_t lease_ms = other.list
                                       ? other.name.expires_unix_ms - other.list->written_unix_ms
                                       : parts_.need_lease_ms();
    return parts_.env.clock.wall_unix_ms() >= other.name.expires_unix_ms ||
           std::cmp_greater_equal(unchanged.to_ms(), lease_ms);
}

}  // namespace mortar
