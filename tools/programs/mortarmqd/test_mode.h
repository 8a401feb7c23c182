// What `mortarmqd --test` does beyond its settings: temporary data, a report of its addresses, and an end with its parent.
// Owns: the temporary directory, which it removes. It must outlive the broker.
#pragma once

#include <sys/types.h>

#include <string>

#include "core/broker.h"

namespace mortar {

class TestMode {
  public:
    // Remembers the parent process, so construct it early.
    TestMode();
    ~TestMode();
    TestMode(const TestMode&) = delete;
    TestMode& operator=(const TestMode&) = delete;

    // In TMPDIR, or else in /tmp. Errors: IO_ERROR.
    Result<std::string> create_data_dir();
    // Prints the addresses of the ready broker, and stops it when the parent has ended.
    void run(Fiber& fiber, Env env, const Config& config, Broker& broker) const;

  private:
    pid_t parent_;
    std::string data_dir_;
};

}  // namespace mortar
