#include "io-real/resolver.h"

#include <fmt/format.h>

#include <algorithm>
#include <system_error>
#include <utility>

#include "io-real/threads.h"

namespace mortar {

// Only the loop's thread reads and writes it.
struct Resolver::Name {
    std::vector<SocketAddress> addresses;
    Error failure;  // of the last lookup that failed
    bool is_being_looked_up = false;
    std::vector<Fiber*> waiters;

    void take(const NameAnswer& answer) {
        is_being_looked_up = false;
        if (answer.addresses.ok()) {
            addresses = *answer.addresses;
            return;
        }
        failure = answer.addresses.error();
        if (!answer.is_temporary_failure) addresses.clear();
    }
};

Result<std::vector<SocketAddress>> Resolver::resolve(Fiber& fiber, const HostPort& where,
                                                     MonoTime deadline) {
    if (names_.size() >= NAMES_MAX)
        std::erase_if(names_, [](const auto& each) { return !each.second->is_being_looked_up; });
    const std::shared_ptr<Name> name =
        names_.try_emplace({where.host, where.port}, std::make_shared<Name>()).first->second;
    if (!name->is_being_looked_up) {
        const Result<void> started = start_lookup(where, name);
        if (!started.ok() && name->addresses.empty()) return started.error();
    }
    if (!name->addresses.empty()) {
        const MonoTime now = loop_.clock().now();
        deadline = now + std::min(FRESH_ANSWER_WAIT_MAX, (deadline - now) / 2);
    }
    struct Waiting {
        Name& name;
        Fiber* fiber;
        ~Waiting() { std::erase(name.waiters, fiber); }
    } const waiting{*name, &fiber};
    while (name->is_being_looked_up) {
        name->waiters.push_back(&fiber);
        const WakeReason reason = loop_.park(fiber, deadline, CancelMode::ALLOWED);
        if (reason == WakeReason::CANCELLED) return make_error(ErrorCode::CANCELLED);
        if (reason == WakeReason::DEADLINE) break;
    }
    if (!name->addresses.empty()) return name->addresses;
    if (!name->is_being_looked_up) return name->failure;
    return make_error(ErrorCode::TIMED_OUT,
                      fmt::format("no answer from the resolver for {}", where.host));
}

Result<void> Resolver::start_lookup(const HostPort& where, const std::shared_ptr<Name>& name) {
    const auto is_running = [](const auto& each) { return each.second->is_being_looked_up; };
    if (std::ranges::count_if(names_, is_running) >= LOOKUPS_MAX) {
        return make_error(ErrorCode::LIMIT_REACHED,
                          fmt::format("cannot look up {}: too many look-ups hang", where.host));
    }
    try {
        // Detached, because a lookup can hang for longer than the process wants to wait at its exit.
        start_thread("resolve", [where, name, look_up = look_up_, inbox = loop_.inbox(),
                                 loop = &loop_] {
            inbox->post([name, loop, answer = look_up(where)] {
                name->take(answer);
                for (Fiber* waiter : std::exchange(name->waiters, {}))
                    loop->wake(*waiter);
            });
        }).detach();
    } catch (const std::system_error& error) {
        return make_error(
            ErrorCode::LIMIT_REACHED,
            fmt::format("cannot start a thread to look up {}: {}", where.host, error.what()));
    }
    name->is_being_looked_up = true;
    return {};
}

}  // namespace mortar
