#include "core/peer/cluster_id.h"

#include <algorithm>
#include <string>

#include "core/base/assert.h"
#include "core/base/hash.h"

namespace mortar::peer {
namespace {

constexpr std::size_t SKIP_TAG_AT = 4;
constexpr std::uint64_t SKIP_TAG = 0x474150;  // "GAP"
constexpr std::size_t ARCHIVE_EPOCH_AT = 7;
constexpr std::size_t DRAWN_AT = 10;

// Big-endian, in the bytes [from, to).
void put_number(ClusterId& id, std::size_t from, std::size_t to, std::uint64_t number) {
    for (std::size_t at = to; at > from; --at, number >>= 8)
        id.at(at - 1) = static_cast<std::byte>(number);
}

std::uint64_t get_number(const ClusterId& id, std::size_t from, std::size_t to) {
    std::uint64_t number = 0;
    for (std::size_t at = from; at < to; ++at)
        number = number << 8 | static_cast<std::uint64_t>(id.at(at));
    return number;
}

}  // namespace

ClusterId provisional_cluster_id(std::uint64_t backup_id, LeaderEpoch archive_epoch) {
    const Sha256Digest digest =
        sha256(as_byte_span("restored from backup " + std::to_string(backup_id)));
    ClusterId id{};
    std::copy_n(digest.begin(), ARCHIVE_EPOCH_AT, id.begin());
    put_number(id, ARCHIVE_EPOCH_AT, DRAWN_AT, archive_epoch.value);
    return id;
}

ClusterId with_skipped_positions(ClusterId id) {
    put_number(id, SKIP_TAG_AT, ARCHIVE_EPOCH_AT, SKIP_TAG);
    return id;
}

bool skips_positions(const ClusterId& id) {
    return get_number(id, SKIP_TAG_AT, ARCHIVE_EPOCH_AT) == SKIP_TAG;
}

bool is_provisional(const ClusterId& id) {
    return id != ClusterId{} && get_number(id, DRAWN_AT, id.size()) == 0;
}

bool is_same_archive(const ClusterId& one, const ClusterId& other) {
    return std::equal(one.begin(), one.begin() + DRAWN_AT, other.begin());
}

LeaderEpoch archive_epoch(const ClusterId& id) {
    return LeaderEpoch(get_number(id, ARCHIVE_EPOCH_AT, DRAWN_AT));
}

ClusterId draw_cluster_id(const ClusterId& id, std::uint64_t random) {
    ClusterId drawn = id;
    put_number(drawn, DRAWN_AT, drawn.size(), random | 1);
    MORTAR_ASSERT(!is_provisional(drawn) && is_same_archive(drawn, id));
    return drawn;
}

bool may_connect(const Identity& one, const Identity& other) {
    if (one.cluster_id == ClusterId{} || other.cluster_id == ClusterId{}) return true;
    const bool is_one_unwritten = one.is_unwritten.value_or(false);
    const bool is_other_unwritten = other.is_unwritten.value_or(false);
    if (is_one_unwritten && is_other_unwritten)
        return is_same_archive(one.cluster_id, other.cluster_id);
    if (one.cluster_id != other.cluster_id) return false;
    // An older release may have run a restored directory without drawing an id.
    return is_one_unwritten == is_other_unwritten || !is_provisional(one.cluster_id);
}

}  // namespace mortar::peer
