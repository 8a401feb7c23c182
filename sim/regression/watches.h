// What a script can see of the brokers' insides, to assert that it has reached the state that it is about.
// Each watch sees what happens while it exists.
#pragma once

#include <set>
#include <string>

#include "sim/drill/site.h"

namespace mortar::sim {

// Collects the names of the events in one broker's log.
class LoggedEvents {
  public:
    explicit LoggedEvents(BrokerNode& broker);
    ~LoggedEvents();
    LoggedEvents(const LoggedEvents&) = delete;
    LoggedEvents& operator=(const LoggedEvents&) = delete;

    bool has(const std::string& event) const { return events_.contains(event); }

  private:
    SimWorld& world_;
    SimWorld::LogSink outer_sink_;
    std::set<std::string> events_;
};

// Reports the frames that one broker sends to its peers. Only one may exist.
class SentPeerFrames {
  public:
    SentPeerFrames(Site& site, const BrokerNode& broker,
                   std::function<void(const PeerFrameSent&)> on_frame);
    ~SentPeerFrames();
    SentPeerFrames(const SentPeerFrames&) = delete;
    SentPeerFrames& operator=(const SentPeerFrames&) = delete;

  private:
    Site& site_;
};

}  // namespace mortar::sim
