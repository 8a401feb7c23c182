// Resolver looks up host names on threads of their own, and remembers each name's last addresses.
// A name server that is slower than a caller's deadline must not keep nodes apart, so a late answer serves the next call, and
// the last addresses stand in while a lookup is slow or fails temporarily. An answer that the name does not exist removes them.
// Errors: ADDRESS_INVALID, TIMED_OUT, CANCELLED, and LIMIT_REACHED beyond LOOKUPS_MAX at a time or if no thread can start.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "io-real/address.h"
#include "io-real/loop.h"

namespace mortar {

class Resolver {
  public:
    static constexpr int LOOKUPS_MAX = 16;
    static constexpr std::size_t NAMES_MAX = 256;
    // How long a call waits for a fresh answer when it has earlier addresses.
    static constexpr Duration FRESH_ANSWER_WAIT_MAX = milliseconds(250);

    // Runs on another thread, and may block.
    using LookUp = std::function<NameAnswer(const HostPort&)>;

    explicit Resolver(RealScheduler& loop, LookUp look_up = ask_resolver)
        : loop_(loop), look_up_(std::move(look_up)) {}

    Result<std::vector<SocketAddress>> resolve(Fiber& fiber, const HostPort& where,
                                               MonoTime deadline);

  private:
    struct Name;

    Result<void> start_lookup(const HostPort& where, const std::shared_ptr<Name>& name);

    RealScheduler& loop_;
    LookUp look_up_;
    std::map<std::pair<std::string, std::uint16_t>, std::shared_ptr<Name>> names_;
};

}  // namespace mortar
