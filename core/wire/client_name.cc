#include "core/wire/client_name.h"

#include <cstdint>

#include "core/base/utf8.h"

namespace mortar::wire {

bool is_client_name(std::string_view name) {
    if (name.size() > UINT8_MAX) return false;
    while (!name.empty()) {
        std::uint32_t code_point = 0;
        if (!take_code_point(name, code_point)) return false;
        if (code_point < 0x20 || (code_point >= 0x7F && code_point <= 0x9F)) return false;
    }
    return true;
}

}  // namespace mortar::wire
