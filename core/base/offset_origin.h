// OffsetOrigin tells who wrote a Kafka group's offset in a mirror: an import, or a client of this cluster. For a client's offset it
// also identifies the imported one that it replaced, which shows whether the group has moved in the other cluster since.
// Shape: it is stored in place of the offset's leader epoch. No cluster reaches these epochs, so OffsetFetch reports none.
#pragma once

#include <cstdint>

namespace mortar {

struct OffsetOrigin {
    static constexpr std::uint32_t IMPORTED = INT32_MAX;
    // The codes from here up to IMPORTED are remainders of the replaced offset.
    static constexpr std::uint32_t FIRST_REPLACING = 1U << 30;

    std::uint32_t code = 0;  // 0: a client's, and no imported one is known

    static constexpr OffsetOrigin of_leader_epoch(std::int32_t stored) {
        const auto code = static_cast<std::uint32_t>(stored);
        return {stored > 0 && code >= FIRST_REPLACING ? code : 0};
    }
    static constexpr OffsetOrigin replacing(std::uint64_t imported) {
        return {FIRST_REPLACING +
                static_cast<std::uint32_t>(imported % (IMPORTED - FIRST_REPLACING))};
    }

    constexpr std::int32_t as_leader_epoch() const { return static_cast<std::int32_t>(code); }
    constexpr bool is_imported() const { return code == IMPORTED; }

    // In all three, `own` is the offset that has this origin.
    constexpr OffsetOrigin after_commit(std::uint64_t own) const {
        return is_imported() ? replacing(own) : *this;
    }
    constexpr bool has_moved_here(std::uint64_t own) const {
        return after_commit(own) != replacing(own);
    }
    constexpr bool has_moved_at_source(std::uint64_t own, std::uint64_t of_source) const {
        return after_commit(own) != replacing(of_source);
    }

    bool operator==(const OffsetOrigin&) const = default;
};

}  // namespace mortar
