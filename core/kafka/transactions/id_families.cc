#include "core/kafka/transactions/id_families.h"

#include <algorithm>

#include "core/base/assert.h"
#include "core/base/hash.h"

namespace mortar::kafka {
namespace {

constexpr std::string_view DIGITS = "0123456789";
constexpr std::string_view HEXADECIMAL_DIGITS = "0123456789abcdefABCDEF";
constexpr std::string_view ID_SEPARATORS = "-_.:/ ";
constexpr std::size_t HEXADECIMAL_LENGTH_MIN = 4;  // the shortest part of a UUID
constexpr std::size_t COUNTER_LENGTH_MIN = 3;      // shorter ones tell job1 from job2

void append_word_pattern(std::string& pattern, std::string_view word) {
    const std::string_view digits =
        word.size() < HEXADECIMAL_LENGTH_MIN ? DIGITS : HEXADECIMAL_DIGITS;
    if (!word.empty() && word.find_first_not_of(digits) == std::string_view::npos) {
        pattern += '#';
        return;
    }
    while (!word.empty()) {
        const std::size_t digit_count = std::min(word.find_first_not_of(DIGITS), word.size());
        const std::size_t length = std::max<std::size_t>(digit_count, 1);
        pattern += digit_count >= COUNTER_LENGTH_MIN ? "#" : word.substr(0, length);
        word.remove_prefix(length);
    }
}

}  // namespace

std::string id_pattern(std::string_view id) {
    std::string pattern;
    while (true) {
        const std::size_t end = id.find_first_of(ID_SEPARATORS);
        append_word_pattern(pattern, id.substr(0, end));
        if (end == std::string_view::npos) return pattern;
        pattern += id[end];
        id.remove_prefix(end + 1);
    }
}

IdFamilies::Family IdFamilies::family_of(std::string_view id, std::uint64_t token_id) {
    const Hash128 hash = siphash128({}, as_byte_span(id_pattern(id)));
    return {token_id, std::uint64_t{hash[0]} << 32 | hash[1]};
}

void IdFamilies::remove(const Family& family) {
    const auto found = counts_.find(family);
    MORTAR_ASSERT(found != counts_.end());
    if (--found->second == 0) counts_.erase(found);
}

std::size_t IdFamilies::count_of(const Family& family) const {
    const auto found = counts_.find(family);
    return found == counts_.end() ? 0 : found->second;
}

std::optional<IdFamilies::Family> IdFamilies::largest(std::optional<std::uint64_t> token_id) const {
    std::optional<Family> found;
    std::size_t found_count = 0;
    for (const auto& [family, count] : counts_) {
        if (count <= found_count || (token_id && family.token_id != *token_id)) continue;
        found = family;
        found_count = count;
    }
    return found;
}

}  // namespace mortar::kafka
