// loopback_listener: a real TCP port on 127.0.0.1. It can be opened before the run that serves it.
// Errors:   open: ADDRESS_IN_USE, with the address and the reason.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "core/base/result.h"

namespace mortar::sim {

class LoopbackListener {
  public:
    // Port 0 is any free one.
    static Result<std::unique_ptr<LoopbackListener>> open(std::uint16_t port);
    ~LoopbackListener() { close(); }
    LoopbackListener(const LoopbackListener&) = delete;
    LoopbackListener& operator=(const LoopbackListener&) = delete;

    const std::string& address() const { return address_; }
    // A non-blocking descriptor that the caller owns, or -1 if no connection can be accepted now.
    int accept() const;
    void close();

  private:
    explicit LoopbackListener(int descriptor) : descriptor_(descriptor) {}

    int descriptor_;
    std::string address_;
};

}  // namespace mortar::sim
