// kernel_network: a network of real kernels for the brokers: each has a namespace of its own, and every IP packet between them
//                 goes through here, where it may be late or lost.
// Shape:    a tun device in each namespace and one in ours; a thread carries packets from one to another. What TCP makes of
//           loss and delay is the kernel's doing. The faults are those of the simulated network's ways.
// Owns:     namespaces, devices and the thread; all vanish with the object.
// Errors:   create: PERMISSION_DENIED where namespaces or tun devices are not allowed.
// Invariant: create comes before any thread: it moves this process to a network of its own, for good.
#pragma once

#include <array>
#include <atomic>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "io-sim/sim_net.h"

namespace mortar::realsim {

class KernelNetwork {
  public:
    static Result<std::unique_ptr<KernelNetwork>> create(std::size_t broker_count);
    ~KernelNetwork();
    KernelNetwork(const KernelNetwork&) = delete;
    KernelNetwork& operator=(const KernelNetwork&) = delete;

    std::string host_of(std::size_t broker) const;
    // What a program is started through to be there.
    std::vector<std::string> wrapper(std::size_t broker) const;

    // Between two runs nothing is carried.
    void start();
    void stop();
    // Of the way from one broker to another, from now on.
    void set_fault(std::size_t from, std::size_t to, const sim::PathFault& fault);
    std::uint64_t lost_count() const { return lost_count_; }

  private:
    static constexpr std::size_t HOSTS_MAX = 4;  // three brokers and we
    struct Host {
        int namespace_fd = -1;
        int device_fd = -1;
    };
    struct Way {
        sim::PathFault fault;
        std::int64_t busy_until_ns = 0;  // a bottleneck
    };
    class Carrier;

    KernelNetwork() = default;

    std::vector<Host> hosts_;  // ours is the last
    std::mutex ways_mutex_;
    std::array<std::array<Way, HOSTS_MAX>, HOSTS_MAX> ways_;  // by ways_mutex_
    std::atomic<std::uint64_t> lost_count_ = 0;
    std::atomic<bool> stops_ = false;
    std::thread thread_;
};

}  // namespace mortar::realsim
