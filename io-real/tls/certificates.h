// A private certificate authority: creates it, and issues and renews the certificates of nodes. Keys are ECDSA P-256.
// Everything is PEM text in memory; the caller stores it.
// Errors: INVALID_ARGUMENT, which names the cause and never quotes a key.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/base/result.h"

namespace mortar::tls {

struct Certificate {
    std::string pem;
    std::string expires_on;  // YYYY-MM-DD, in UTC
};

struct Credentials {
    Certificate certificate;
    std::string key_pem;  // without a passphrase
};

Result<Credentials> create_authority(const std::string& common_name, std::uint32_t valid_days);

// For both server and client authentication. Each host is a DNS name or an IP address without brackets.
// A certificate never outlives its authority, whatever valid_days says.
Result<Credentials> issue_certificate(const Credentials& authority, const std::string& common_name,
                                      const std::vector<std::string>& hosts,
                                      std::uint32_t valid_days);

// The same key and names with a new validity period. The old certificate may have expired, but must be from this authority.
Result<Certificate> renew_certificate(const Credentials& authority, const std::string& old_pem,
                                      std::uint32_t valid_days);

}  // namespace mortar::tls
