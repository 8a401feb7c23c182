// Explains why OpenSSL could not read a PEM file, in terms of what the file holds.
#pragma once

#include <cstdint>
#include <string>

namespace mortar::tls {

enum class PemContent : std::uint8_t { CERTIFICATES, PRIVATE_KEY };

// Reads the file again, and never quotes it. Returns `openssl_reason` if it finds no better cause.
std::string explain_pem_file(const std::string& path, PemContent wanted,
                             const std::string& openssl_reason);

// To append to an error about a file: where a relative path was looked up. Empty for an absolute one.
std::string relative_path_note(const std::string& path);

}  // namespace mortar::tls
