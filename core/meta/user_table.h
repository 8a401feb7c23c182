// The Kafka users in the catalog, with their SCRAM credentials (RFC 5802), and the mutation that changes them.
// A user exists while it has a credential. No password is stored, nor anything that is enough to log in.
// Errors: INVALID_ARGUMENT with the reason, NOT_FOUND for deleting no credential, QUOTA_EXCEEDED.
#pragma once

#include <map>

#include "core/base/hash.h"
#include "core/base/result.h"

namespace mortar {

inline constexpr std::size_t USER_COUNT_MAX = 4096;
inline constexpr std::size_t USER_NAME_BYTES_MAX = 255;
inline constexpr std::size_t SCRAM_SALT_BYTES_MAX = 255;
inline constexpr std::uint32_t SCRAM_ITERATIONS_MIN = 4096;
inline constexpr std::uint32_t SCRAM_ITERATIONS_MAX = 16384;

struct ScramCredential {
    std::uint32_t iterations = 0;
    ByteVector salt = {};
    ByteVector stored_key = {};
    ByteVector server_key = {};
    bool operator==(const ScramCredential&) const = default;
};

struct CredentialChanged {
    std::string user;
    HashFunction function = HashFunction::SHA_256;
    std::optional<ScramCredential> credential = {};  // nothing: it is deleted
    SecretKey decoy_key = {};  // random; the table keeps that of its first user

    std::size_t encoded_bytes() const;
    void encode(ByteWriter& writer) const;
    static CredentialChanged decode(ByteReader& reader);
    bool operator==(const CredentialChanged&) const = default;
};

Result<void> check_user_name(std::string_view name);

class UserTable {
  public:
    struct User {
        MutationId user_id;  // the mutation that created it, so no token has the same id
        std::map<HashFunction, ScramCredential> credentials = {};
    };

    Result<void> check(const CredentialChanged& mutation) const;
    void apply(MutationId mutation_id, const CredentialChanged& mutation);

    // Valid until the next change.
    const ScramCredential* find(std::string_view user, HashFunction function) const;
    const std::map<std::string, User, std::less<>>& all() const { return users_; }
    // The secret from which all nodes make up the same salts for unknown users.
    const SecretKey& decoy_key() const { return decoy_key_; }

    void encode(ByteWriter& writer) const;
    bool decode(ByteReader& reader);

  private:
    std::map<std::string, User, std::less<>> users_;
    SecretKey decoy_key_ = {};
};

}  // namespace mortar
