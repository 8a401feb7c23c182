// Verifies a context's own certificate chain as the other end of a connection will, with the context's authorities.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "io-real/tls/context.h"

namespace mortar::tls {

enum class Usage : std::uint8_t { SERVER, CLIENT };

struct CertificateInfo {
    std::string subject;  // such as CN=node; non-ASCII and control characters are escaped
    std::string issuer;
    std::string valid_from;  // 2026-01-31 12:00:00 UTC
    std::string valid_until;
    std::uint64_t expires_unix_s = 0;
    bool is_self_signed = false;
    // In the certificate file, from 1. 0 if it is only among the authorities.
    std::size_t position = 0;
};

struct ChainFault {
    enum class Kind : std::uint8_t {
        UNTRUSTED,  // the certificate is the last one of a chain that reaches no trusted root
        EXPIRED,
        NOT_YET_VALID,
        WRONG_USAGE,
        OTHER,
    };
    Kind kind = Kind::OTHER;
    CertificateInfo certificate;
    std::string openssl_reason;
};

struct ChainReport {
    std::vector<ChainFault> faults;
    std::vector<CertificateInfo> path;    // from the own certificate towards a root
    std::vector<CertificateInfo> unused;  // in the certificate file, and not on the path

    bool is_trusted() const;
};

// All four need a context with a certificate.
ChainReport verify_own_chain(const Context& context, Usage usage);
// The same, with the authorities of another context.
ChainReport verify_chain_by(const Context& verifier, const Context& context, Usage usage);
// By the rule that Dialer applies: an IP address matches only an address entry.
bool own_certificate_names(const Context& context, const std::string& host);
// Its subject alternative names, separated by commas.
std::string own_certificate_hosts(const Context& context);

// These see only the authorities of a ca_file.
bool has_root_authority(const Context& context);
// Whether a self-signed certificate for this host is itself among the authorities.
bool pins_host(const Context& context, const std::string& host);

}  // namespace mortar::tls
