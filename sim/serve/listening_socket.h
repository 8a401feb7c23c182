// listening_socket: a real TCP port. It can be opened before the run that serves it.
// Errors:   open: ADDRESS_INVALID or ADDRESS_IN_USE, with the address and the reason.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "core/base/result.h"

namespace mortar::sim {

class ListeningSocket {
  public:
    // `host` is an IPv4 address. Port 0 is any free one.
    static Result<std::unique_ptr<ListeningSocket>> open(const std::string& host,
                                                         std::uint16_t port,
                                                         const std::string& advertised_host);
    ~ListeningSocket() { close(); }
    ListeningSocket(const ListeningSocket&) = delete;
    ListeningSocket& operator=(const ListeningSocket&) = delete;

    // With the advertised host.
    const std::string& address() const { return address_; }
    // A non-blocking descriptor that the caller owns, or -1 if no connection can be accepted now.
    int accept() const;
    void close();

  private:
    explicit ListeningSocket(int descriptor) : descriptor_(descriptor) {}

    int descriptor_;
    std::string address_;
};

}  // namespace mortar::sim
