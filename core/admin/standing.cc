#include "core/admin/standing.h"

#include "core/base/assert.h"

namespace mortar {

std::string_view standing_name(Standing standing) {
    switch (standing) {
        case Standing::VOTER:
            return "voter";
        case Standing::LEARNER:
            return "learner";
        case Standing::JOINING:
            return "joining";
        case Standing::REMOVED:
            return "removed";
    }
    MORTAR_UNREACHABLE();
}

}  // namespace mortar
