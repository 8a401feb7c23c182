// Handles SIGHUP: reloads the client token digests, the TLS certificates and the log level.
// Each keeps its old state if its file is bad, and `reload_failed` says why.
// Invariant: a broker that requires tokens never stops requiring them through a reload.
#pragma once

#include "core/broker.h"
#include "core/fiber/event.h"
#include "io-real/real_env.h"
#include "io-real/thread_pool.h"
#include "tools/programs/mortarmqd/settings.h"
#include "tools/programs/mortarmqd/tls_ports.h"

namespace mortar {

class Reloader {
  public:
    // `running` is what `settings` gave at the start.
    Reloader(RealEnv& env, ThreadPool& thread, const Settings& settings, Config running,
             TlsPorts& tls)
        : env_(env),
          thread_(thread),
          settings_(settings),
          running_(std::move(running)),
          tls_(tls) {}

    void request();
    // Start it when the broker is ready. Earlier requests are served then.
    void run(Fiber& fiber, Broker& broker);

  private:
    Result<void> reload_tokens(Fiber& fiber, Broker& broker);
    Result<void> reload_config(Fiber& fiber);
    Result<void> reload_certificates(Fiber& fiber, Broker& broker);

    RealEnv& env_;
    ThreadPool& thread_;
    const Settings& settings_;
    Config running_;
    TlsPorts& tls_;
    bool is_requested_ = false;
    Event requested_;
};

}  // namespace mortar
