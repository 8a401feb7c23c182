// connection_notes: tells on stderr that the broker is not there yet, that it was lost, and that it is back; also that an address
//           is another of a node's ports.
// Shape:    a fiber that looks at the link a few times a second; one line a change.
// Suspends: stop.
#pragma once

#include <set>

#include "core/fiber/group.h"
#include "tools/programs/cli/cli.h"

namespace mortar::cli {

class ConnectionNotes {
  public:
    ConnectionNotes(Session& session, client::Link& link);
    void start();
    // Before the link is closed, which would look like a loss.
    void stop(Fiber& fiber);

  private:
    void watch(Fiber& fiber);
    void look();
    void tell_loss();
    void tell_wait();
    void check_port(Fiber& fiber);
    bool tell_refused_certificate();

    Session& session_;
    client::Link& link_;
    Group group_;
    MonoTime last_up_;  // or the start
    std::uint64_t seen_session_ = 0;
    std::uint64_t newest_session_ = 0;  // also if its loss has been reported
    std::set<std::string> checked_addresses_;
    std::string seen_broker_;
    bool is_told_ = false;  // that it is not there
    bool is_certificate_told_ = false;
    bool is_election_told_ = false;
};

}  // namespace mortar::cli
