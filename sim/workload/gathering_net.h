// GatheringNet: a client's network on which the parts of one write travel together, as on a real socket.
// SimNetwork delivers each part by itself, so a broker would seldom find several PUBs in one read and store them as a batch.
#pragma once

#include "core/client/link.h"
#include "io-sim/node.h"
#include "sim/base/params.h"

namespace mortar::sim {

class GatheringNet final : public Net {
  public:
    // The node's environment, with this network if the run's parameters say so.
    client::ClientEnv attach(SimNode& node, const Params& params) {
        const Env env = node.env();
        inner_ = &env.net;
        return {env.clock, env.scheduler, params["gathered_writes"] != 0 ? *this : env.net, env.rng,
                env.log};
    }

    Result<std::unique_ptr<Listener>> listen(const std::string& address) override {
        return inner_->listen(address);
    }
    Result<std::unique_ptr<Conn>> connect(Fiber& fiber, const std::string& address,
                                          MonoTime deadline) override {
        std::unique_ptr<Conn> conn = MORTAR_TRY(inner_->connect(fiber, address, deadline));
        return std::unique_ptr<Conn>(std::make_unique<GatheringConn>(std::move(conn)));
    }

  private:
    class GatheringConn final : public Conn {
      public:
        explicit GatheringConn(std::unique_ptr<Conn> conn) : conn_(std::move(conn)) {}

        Result<std::size_t> write_some(Fiber& fiber, std::span<const ByteSpan> parts,
                                       MonoTime deadline) override {
            constexpr std::size_t GATHERED_BYTES_MAX = 32u << 10;
            ByteVector gathered;
            for (const ByteSpan part : parts)
                ByteWriter(gathered).bytes(
                    part.first(std::min(part.size(), GATHERED_BYTES_MAX - gathered.size())));
            const ByteSpan whole(gathered);
            return conn_->write_some(fiber, {&whole, 1}, deadline);
        }
        Result<void> write(Fiber& fiber, std::span<const ByteSpan> parts,
                           MonoTime deadline) override {
            return conn_->write(fiber, parts, deadline);
        }
        Result<std::size_t> read(Fiber& fiber, MutableByteSpan into, MonoTime deadline) override {
            return conn_->read(fiber, into, deadline);
        }
        void shutdown_write() override { conn_->shutdown_write(); }
        void close() override { conn_->close(); }
        std::string peer_address() const override { return conn_->peer_address(); }

      private:
        std::unique_ptr<Conn> conn_;
    };

    Net* inner_ = nullptr;
};

}  // namespace mortar::sim
