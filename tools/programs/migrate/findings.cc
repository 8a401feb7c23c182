#include "tools/programs/migrate/findings.h"

#include <fmt/format.h>

#include <algorithm>

#include "tools/programs/migrate/migration.h"

namespace mortar::migrate {

void Findings::warn(const std::string& text) {
    remarks_.push_back("warning: " + text);
}

void Findings::add(Risk risk, const std::string& text) {
    const std::string name = RISK_NAMES.at(static_cast<std::size_t>(risk));
    if (std::ranges::count(accepted_, name) > 0) {
        remarks_.push_back("accepted: " + text);
    } else {
        add_undecided(fmt::format("{}, or pass --accept {}", text, name));
    }
}

void Findings::add_undecided(const std::string& text) {
    refusals_.push_back("risk: " + text);
}

std::size_t Findings::print(void (*print_remark)(std::string_view)) const {
    std::ranges::for_each(remarks_, print_remark);
    std::ranges::for_each(refusals_, print_result);
    return refusals_.size();
}

}  // namespace mortar::migrate
