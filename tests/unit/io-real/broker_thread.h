#pragma once

#include <thread>

#include "io-real/client.h"
#include "io-real/real_env.h"
#include "tests/unit/client/fake_broker.h"

namespace mortar::testing {

// A FakeBroker on a loop thread of its own, listening on a free port.
class BrokerThread {
  public:
    explicit BrokerThread(const std::function<void(FakeBroker&)>& prepare) {
        real_ = std::move(RealEnv::create()).value();
        env_.emplace(real_->env());
        broker_ = std::make_unique<FakeBroker>(real_->scheduler(), env_->clock);
        prepare(*broker_);
        listener_ = std::move(env_->net.listen("127.0.0.1:0")).value();
        real_->scheduler().spawn("fake.accept", [this](Fiber& fiber) {
            while (true) {
                Result<std::unique_ptr<Conn>> conn = listener_->accept(fiber);
                if (!conn.ok()) return;
                broker_->serve_connection(std::move(conn).value());
            }
        });
        thread_ = std::thread([this] { real_->run(); });
    }
    // The broker may be looked at afterwards.
    FakeBroker& stop() {
        if (thread_.joinable()) {
            real_->scheduler().stop();
            thread_.join();
            real_->shutdown();
            listener_.reset();
        }
        return *broker_;
    }
    ~BrokerThread() { stop(); }
    mortarmq::ClientOptions options() const {
        mortarmq::ClientOptions options;
        options.addresses = {"127.0.0.1:" + std::to_string(listener_->port())};
        return options;
    }
    void post(std::function<void(FakeBroker&)> call) {
        real_->scheduler().post([this, call = std::move(call)] { call(*broker_); });
    }

  private:
    std::unique_ptr<RealEnv> real_;
    std::optional<Env> env_;
    std::unique_ptr<FakeBroker> broker_;
    std::unique_ptr<Listener> listener_;
    std::thread thread_;
};

}  // namespace mortar::testing
