#include "core/meta/id_salt.h"

#include <array>

#include "core/base/hash.h"

namespace mortar {
namespace {

constexpr std::string_view SETTING_ID_SALT = "id.salt";
static_assert(ID_SALT_BYTES == 4 + SETTING_ID_SALT.size() + 2 * sizeof(IdSalt));

using SaltBytes = std::array<std::byte, sizeof(IdSalt)>;

}  // namespace

TopicSettings with_id_salt(TopicSettings settings, IdSalt salt) {
    if (salt == 0) return settings;
    SaltBytes bytes{};
    store_be(bytes.data(), salt);
    settings[std::string(SETTING_ID_SALT)] = to_hex(bytes);
    return settings;
}

// Any other spelling stays a setting, so that encoding the result gives the same bytes.
IdSalt take_id_salt(TopicSettings& stored) {
    const auto found = stored.find(SETTING_ID_SALT);
    SaltBytes bytes{};
    if (found == stored.end() || !from_hex(found->second, bytes) || to_hex(bytes) != found->second)
        return 0;
    const auto salt = load_be<IdSalt>(bytes.data());
    if (salt != 0) stored.erase(found);
    return salt;
}

}  // namespace mortar
