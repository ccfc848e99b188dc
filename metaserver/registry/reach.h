// Reach: who can't connect to which chunkserver.
#pragma once

#include <map>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "common/base/clock.h"
#include "common/base/ids.h"
#include "common/base/result.h"
#include "common/cluster/unreached.h"

namespace shoal::meta {

// What chunkservers and clients say of the addresses that they were given, and what the metaserver has found itself.
// Two chunkservers of which one can't connect to the other are *apart*, and never in one chain. Namespace thread;
// owner: Chunkservers. Nothing here is durable.
class Reach {
 public:
  struct Broken {
    WhyUnreached why;
    BootTime since{0};
  };
  using Servers = std::map<ServerId, Broken>;
  using Told = std::map<ServerId, WhyUnreached>;

  // A server registered: on which machine it is, and whether its address leads other machines to themselves (loopback).
  void Registered(ServerId server, std::string machine, bool loopback);
  // All that one of them can't reach now. True: some that it could not reach before are not among them.
  bool Say(ServerId from, const Told& told, BootTime now);
  bool Say(SessionId from, const Told& told, BootTime now);
  void Forget(ServerId server);  // its connection has ended
  void Forget(SessionId session) { by_session_.erase(session); }
  // The metaserver has tried itself.
  void Tried(ServerId server, const Status& connected, BootTime now);
  // All links on which the probes of chunkservers fail now, by who probes. True: some server has fewer.
  bool SetProbed(std::map<ServerId, Servers> failing);

  bool all_well() const {
    return probed_.empty() && by_server_.empty() && by_session_.empty() && by_metaserver_.empty() && !mixed();
  }
  bool Apart(ServerId a, ServerId b) const;
  // For each server at either end of a broken link, the other ends. Hidden servers are apart from more.
  using BrokenLinks = std::map<ServerId, std::set<ServerId>>;
  BrokenLinks ListBroken() const;
  BootTime ReportedSince(ServerId from, ServerId to) const;  // that it can't connect there; 0: it does not say so
  bool CanReach(SessionId from, ServerId to) const;
  // The metaserver could not connect there, and gives it nothing new.
  bool IsCutOff(ServerId server) const { return by_metaserver_.contains(server); }

  const std::map<ServerId, Servers>& by_server() const { return by_server_; }
  const std::unordered_map<SessionId, Servers>& by_session() const { return by_session_; }
  const std::map<ServerId, Servers>& probed() const { return probed_; }
  const Servers& by_metaserver() const { return by_metaserver_; }
  // Its address is a loopback one, and there are servers on other machines.
  bool IsHidden(ServerId server) const;

 private:
  struct Place {
    std::string machine;
    bool loopback = false;
  };
  void Unplace(ServerId server);
  bool mixed() const { return loopbacks_ > 0 && machines_.size() > 1; }  // some are hidden

  std::map<ServerId, Place> places_;
  std::map<std::string, size_t> machines_;  // of places_
  size_t loopbacks_ = 0;                    // likewise
  std::map<ServerId, Servers> by_server_, probed_;
  std::unordered_map<SessionId, Servers> by_session_;
  Servers by_metaserver_;
};

}  // namespace shoal::meta
