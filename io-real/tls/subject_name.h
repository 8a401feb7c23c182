// The name in a certificate as Java's X500Principal.getName() spells it, which is what Kafka's ACLs hold.
// It is RFC 2253, but differs from OpenSSL's form in its keywords, its escapes and the order within a multi-valued part.
#pragma once

#include <string>

#include "io-real/tls/openssl.h"

namespace mortar::tls {

// UTF-8, which may have control characters.
std::string java_name(const X509_NAME* name);

}  // namespace mortar::tls
