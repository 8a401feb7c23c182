#include "core/meta/user_table.h"

#include <algorithm>

#include "core/meta/stored_name.h"

namespace mortar {
namespace {

Error bad_user(std::string why) {
    return make_error(ErrorCode::INVALID_ARGUMENT, std::move(why));
}

Result<void> check_credential(HashFunction function, const ScramCredential& credential) {
    if (function != HashFunction::SHA_256 && function != HashFunction::SHA_512)
        return bad_user("the mechanism is unknown");
    if (credential.iterations < SCRAM_ITERATIONS_MIN ||
        credential.iterations > SCRAM_ITERATIONS_MAX)
        return bad_user("a credential has 4096 to 16384 iterations");
    if (credential.salt.empty() || credential.salt.size() > SCRAM_SALT_BYTES_MAX)
        return bad_user("a salt has 1 to 255 bytes");
    if (credential.stored_key.size() != digest_bytes(function) ||
        credential.server_key.size() != digest_bytes(function))
        return bad_user("a key does not have the mechanism's size");
    return {};
}

ByteVector take_sized_bytes(ByteReader& reader) {
    const ByteSpan bytes = reader.bytes(reader.u16());
    return {bytes.begin(), bytes.end()};
}

}  // namespace

Result<void> check_user_name(std::string_view name) {
    if (name.empty() || name.size() > USER_NAME_BYTES_MAX || name == "*")
        return bad_user("a user's name has 1 to 255 bytes, and is not *");
    if (name == "ANONYMOUS")
        return bad_user(
            "there is no user ANONYMOUS: a client that does not log in has no rights if the node "
            "has a token file, and otherwise all");
    return {};
}

std::size_t CredentialChanged::encoded_bytes() const {
    const std::size_t head_bytes = 4 + user.size();
    if (!credential) return head_bytes;
    return head_bytes + 10 + credential->salt.size() + credential->stored_key.size() +
           credential->server_key.size() + decoy_key.size();
}

void CredentialChanged::encode(ByteWriter& writer) const {
    put_name(writer, user);
    writer.u8(static_cast<std::uint8_t>(function));
    writer.u8(credential ? 1 : 0);
    if (!credential) return;
    writer.u32(credential->iterations);
    for (const ByteVector* bytes :
         {&credential->salt, &credential->stored_key, &credential->server_key})
        put_name(writer, as_string_view(*bytes));
    writer.bytes(decoy_key);
}

CredentialChanged CredentialChanged::decode(ByteReader& reader) {
    CredentialChanged mutation{take_name(reader), HashFunction{reader.u8()}};
    if (!take_flag(reader)) return mutation;
    mutation.credential = ScramCredential{reader.u32(), take_sized_bytes(reader),
                                          take_sized_bytes(reader), take_sized_bytes(reader)};
    std::ranges::copy(reader.bytes(mutation.decoy_key.size()), mutation.decoy_key.begin());
    return mutation;
}

Result<void> UserTable::check(const CredentialChanged& mutation) const {
    MORTAR_TRY(check_user_name(mutation.user));
    if (!mutation.credential) {
        if (find(mutation.user, mutation.function) != nullptr) return {};
        return make_error(ErrorCode::NOT_FOUND, "the user has no credential for that mechanism");
    }
    MORTAR_TRY(check_credential(mutation.function, *mutation.credential));
    if (users_.size() < USER_COUNT_MAX || users_.contains(mutation.user)) return {};
    return make_error(ErrorCode::QUOTA_EXCEEDED, "a cluster has at most 4096 users");
}

void UserTable::apply(MutationId mutation_id, const CredentialChanged& mutation) {
    if (users_.empty()) decoy_key_ = mutation.decoy_key;
    User& user = users_.try_emplace(mutation.user, User{mutation_id}).first->second;
    if (mutation.credential) {
        user.credentials[mutation.function] = *mutation.credential;
    } else {
        user.credentials.erase(mutation.function);
    }
    if (user.credentials.empty()) users_.erase(mutation.user);
    if (users_.empty()) decoy_key_ = {};
}

const ScramCredential* UserTable::find(std::string_view user, HashFunction function) const {
    const auto found = users_.find(user);
    if (found == users_.end() || !found->second.credentials.contains(function)) return nullptr;
    return &found->second.credentials.at(function);
}

void UserTable::encode(ByteWriter& writer) const {
    for (const auto& [name, user] : users_) {
        for (const auto& [function, credential] : user.credentials) {
            writer.id(user.user_id);
            CredentialChanged{name, function, credential, decoy_key_}.encode(writer);
        }
    }
    writer.id(MutationId(0));
}

bool UserTable::decode(ByteReader& reader) {
    for (auto id = reader.id<MutationId>(); id != MutationId(0); id = reader.id<MutationId>()) {
        const CredentialChanged entry = CredentialChanged::decode(reader);
        if (reader.failed() || find(entry.user, entry.function) != nullptr || !check(entry).ok())
            return false;
        apply(id, entry);
    }
    return !reader.failed();
}

}  // namespace mortar
