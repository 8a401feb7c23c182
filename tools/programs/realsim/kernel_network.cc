#include "tools/programs/realsim/kernel_network.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <queue>

#include "io-real/descriptor.h"
#include "io-real/os_error.h"
#include "io-real/real_rng.h"
#include "tools/programs/bench/disk_probe.h"

namespace mortar::realsim {
namespace {

constexpr std::uint32_t NETWORK = 0x0A4D0000;  // 10.77.0.0/24
constexpr std::uint32_t NETMASK = 0xFFFFFF00;
constexpr std::size_t PACKET_BYTES_MAX = 2048;
constexpr std::size_t DESTINATION_AT = 16;  // in an IPv4 header
constexpr std::size_t HEADER_BYTES = 20;
constexpr int POLL_MS = 20;
// A packet is lost for no reason at all once in so many, as on the simulated network.
const std::uint64_t LOST_ONE_IN = sim::NetSpeed{}.delay_one_in;
// A gray link loses every other large packet; none is larger than 1500 bytes.
constexpr std::size_t LARGE_BYTES = 1000;
// What would wait longer at a bottleneck finds its queue full.
constexpr std::int64_t QUEUE_NS_MAX = 200'000'000;

Error refused(const std::string& what) {
    return make_error(ErrorCode::PERMISSION_DENIED, what + ": " + os_reason(errno));
}

// Root may as it is; others are root in a user namespace of their own.
Result<void> leave_the_network() {
    if (::unshare(CLONE_NEWNET) == 0) return {};
    const uid_t user = ::getuid();
    const gid_t group = ::getgid();
    if (::unshare(CLONE_NEWUSER | CLONE_NEWNET) != 0) return refused("no network namespaces");
    std::ofstream("/proc/self/setgroups") << "deny";
    std::ofstream("/proc/self/uid_map") << "0 " << user << " 1";
    std::ofstream("/proc/self/gid_map") << "0 " << group << " 1";
    return {};
}

Result<int> open_namespace() {
    const int fd = ::open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC);
    if (fd < 0) return refused("/proc/self/ns/net");
    return fd;
}

Result<void> bring_up(int socket, ifreq& request) {
    if (::ioctl(socket, SIOCGIFFLAGS, &request) != 0) return refused("SIOCGIFFLAGS");
    request.ifr_flags = static_cast<short>(request.ifr_flags | IFF_UP);
    if (::ioctl(socket, SIOCSIFFLAGS, &request) != 0) return refused("SIOCSIFFLAGS");
    return {};
}

Result<void> set_number(int socket, ifreq& request, unsigned long what, std::uint32_t number) {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(number);
    std::memcpy(&request.ifr_addr, &address, sizeof address);
    if (::ioctl(socket, what, &request) != 0) return refused("an address for the tun device");
    return {};
}

// In the namespace where the thread is now.
Result<int> open_device(std::uint32_t address) {
    const Descriptor socket(::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
    ifreq loopback{};
    std::strncpy(loopback.ifr_name, "lo", IFNAMSIZ);
    // First: who is refused a device stays here, and needs 127.0.0.1.
    MORTAR_TRY(bring_up(socket.get(), loopback));
    const int device = ::open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
    if (device < 0) return refused("/dev/net/tun");
    ifreq request{};
    std::strncpy(request.ifr_name, "tun0", IFNAMSIZ);
    request.ifr_flags = IFF_TUN | IFF_NO_PI;
    if (::ioctl(device, TUNSETIFF, &request) != 0) return refused("no tun device");
    MORTAR_TRY(set_number(socket.get(), request, SIOCSIFADDR, address));
    MORTAR_TRY(set_number(socket.get(), request, SIOCSIFNETMASK, NETMASK));
    MORTAR_TRY(bring_up(socket.get(), request));
    return device;
}

}  // namespace

Result<std::unique_ptr<KernelNetwork>> KernelNetwork::create(std::size_t broker_count) {
    MORTAR_ASSERT(broker_count < HOSTS_MAX);
    std::unique_ptr<KernelNetwork> made(new KernelNetwork());
    // Ours is made last, and there we stay.
    for (std::size_t i = 0; i <= broker_count; ++i) {
        if (i == 0) {
            MORTAR_TRY(leave_the_network());
        } else if (::unshare(CLONE_NEWNET) != 0) {
            return refused("no further network namespace");
        }
        made->hosts_.emplace_back();
        made->hosts_.back().namespace_fd = MORTAR_TRY(open_namespace());
        made->hosts_.back().device_fd =
            MORTAR_TRY(open_device(NETWORK + static_cast<std::uint32_t>(i) + 1));
    }
    return made;
}

KernelNetwork::~KernelNetwork() {
    stop();
    for (const Host& host : hosts_) {
        if (host.device_fd >= 0) ::close(host.device_fd);
        if (host.namespace_fd >= 0) ::close(host.namespace_fd);
    }
}

std::string KernelNetwork::host_of(std::size_t broker) const {
    return fmt::format("10.77.0.{}", broker + 1);
}

std::vector<std::string> KernelNetwork::wrapper(std::size_t broker) const {
    return {"/usr/bin/nsenter",
            fmt::format("--net=/proc/{}/fd/{}", ::getpid(), hosts_[broker].namespace_fd)};
}

void KernelNetwork::set_fault(std::size_t from, std::size_t to, const sim::PathFault& fault) {
    const std::lock_guard lock(ways_mutex_);
    ways_[from][to].fault = fault;
}

// What the thread does.
class KernelNetwork::Carrier {
  public:
    explicit Carrier(KernelNetwork& network)
        : network_(network), rng_(RealRng().stream("realsim.packets")) {}

    void run() {
        std::vector<pollfd> devices;
        for (const Host& host : network_.hosts_)
            devices.push_back({host.device_fd, POLLIN, 0});
        while (!network_.stops_) {
            ::poll(devices.data(), devices.size(), late_.empty() ? POLL_MS : 1);
            for (std::size_t from = 0; from < devices.size(); ++from) {
                if ((devices[from].revents & POLLIN) != 0) take_from(from);
            }
            while (!late_.empty() && late_.top().due_ns <= bench::now_ns()) {
                deliver(late_.top().to, late_.top().bytes);
                late_.pop();
            }
        }
    }

  private:
    struct Late {
        std::int64_t due_ns;
        std::size_t to;
        std::vector<std::byte> bytes;
        bool operator<(const Late& other) const { return due_ns > other.due_ns; }
    };

    void take_from(std::size_t from) {
        std::array<std::byte, PACKET_BYTES_MAX> packet;
        while (true) {
            const ssize_t count =
                ::read(network_.hosts_[from].device_fd, packet.data(), packet.size());
            if (count <= 0) return;
            const ByteSpan bytes = ByteSpan(packet).first(static_cast<std::size_t>(count));
            const bool is_ipv4 =
                bytes.size() >= HEADER_BYTES && std::to_integer<int>(bytes[0]) >> 4 == 4;
            if (!is_ipv4) continue;
            const std::size_t to =
                load_be<std::uint32_t>(bytes.data() + DESTINATION_AT) - NETWORK - 1;
            if (to < network_.hosts_.size()) send(from, to, bytes);
        }
    }

    void send(std::size_t from, std::size_t to, ByteSpan bytes) {
        // Between us and a broker nothing is wrong: what clients suffer is simulated.
        const std::size_t us = network_.hosts_.size() - 1;
        if (from == us || to == us) return deliver(to, bytes);
        const std::int64_t now = bench::now_ns();
        std::int64_t due = now;
        {
            const std::lock_guard lock(network_.ways_mutex_);
            Way& way = network_.ways_[from][to];
            const sim::PathFault& fault = way.fault;
            const bool is_gray = fault.crawls_above_bytes != 0 &&
                                 bytes.size() > std::min(fault.crawls_above_bytes, LARGE_BYTES);
            if (fault.is_blocked || rng_.one_in(LOST_ONE_IN) || (is_gray && rng_.one_in(2)) ||
                way.busy_until_ns > now + QUEUE_NS_MAX) {
                ++network_.lost_count_;
                return;
            }
            if (fault.latency > Duration{})
                due += rng_.between(fault.latency.ns / 2, fault.latency.ns);
            if (fault.bytes_per_ms > 0) {
                const auto size = static_cast<std::int64_t>(bytes.size());
                way.busy_until_ns =
                    std::max(now, way.busy_until_ns) + size * 1'000'000 / fault.bytes_per_ms;
                due = std::max(due, way.busy_until_ns);
            }
        }
        if (due == now) return deliver(to, bytes);
        late_.push({due, to, {bytes.begin(), bytes.end()}});
    }

    // A device whose queue is full drops it, as a real one does.
    void deliver(std::size_t to, ByteSpan bytes) {
        if (::write(network_.hosts_[to].device_fd, bytes.data(), bytes.size()) < 0)
            ++network_.lost_count_;
    }

    KernelNetwork& network_;
    Rng rng_;
    std::priority_queue<Late> late_;
};

void KernelNetwork::start() {
    stops_ = false;
    thread_ = std::thread([this] { Carrier(*this).run(); });
}

void KernelNetwork::stop() {
    stops_ = true;
    if (thread_.joinable()) thread_.join();
}

}  // namespace mortar::realsim
