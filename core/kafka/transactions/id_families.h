// IdFamilies tells the transactional ids of one application from those of others, which works without tokens too. A family is the
// ids of one token that differ only in their numbers, such as orders-3-1207 and orders-4-1208.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

namespace mortar::kafka {

// The id with # for each number: each hexadecimal word that is not a short name, and each run of three or more digits.
std::string id_pattern(std::string_view id);

class IdFamilies {
  public:
    struct Family {
        std::uint64_t token_id = 0;
        std::uint64_t pattern_hash = 0;
        auto operator<=>(const Family&) const = default;
    };
    static Family family_of(std::string_view id, std::uint64_t token_id);

    void add(const Family& family) { ++counts_[family]; }
    void remove(const Family& family);
    std::size_t count_of(const Family& family) const;
    // Of one token, or of all.
    std::optional<Family> largest(std::optional<std::uint64_t> token_id) const;

  private:
    std::map<Family, std::size_t> counts_;
};

}  // namespace mortar::kafka
