// Finds what the other nodes and the clients will refuse in this node's certificate, given its configuration.
// The node sees only its own files and clock, so some problems are likely rather than certain.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/node/config.h"
#include "io-real/tls/context.h"

namespace mortar {

struct CertificateProblem {
    enum class Severity : std::uint8_t {
        MINOR,    // publishing and consuming work
        LIKELY,   // it works only if others have other authorities, clocks or settings
        CERTAIN,  // it cannot work
    };
    Severity severity = Severity::CERTAIN;
    std::string kind;  // the same for the same problem in another certificate
    std::string text;  // names the file, the certificate and the cause
};

// The most severe first. `running` is the context that this one would replace, or null.
std::vector<CertificateProblem> check_certificate(const Config& config, const tls::Context& context,
                                                  const tls::Context* running = nullptr);

}  // namespace mortar
