// Reach: tracks which chunkservers are unreachable from other chunkservers, from clients or from the metaserver.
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

// Tracks which chunkservers are unreachable from where, as reported by chunkservers and clients or found by the
// metaserver. Two chunkservers are "partitioned" if one can't connect to the other; placement and recovery then avoid
// putting both in one write chain. Namespace thread; owner: Chunkservers. Nothing here is durable.
class Reach {
 public:
  struct Broken {
    WhyUnreached why;
    BootTime since{0};
  };
  using Servers = std::map<ServerId, Broken>;
  using Told = std::map<ServerId, WhyUnreached>;

  // Records a newly registered server's machine, and whether its address is a loopback one, which other machines can't
  // use.
  void Registered(ServerId server, std::string machine, bool loopback);
  // Replaces the set of servers that the chunkserver or client `from` reports as unreachable. Returns true if a server
  // that it reported before is no longer in the set.
  bool Say(ServerId from, const Told& told, BootTime now);
  bool Say(SessionId from, const Told& told, BootTime now);
  void Forget(ServerId server);  // call when the server's connection to the metaserver has ended
  void Forget(SessionId session) { by_session_.erase(session); }
  // Records the result of the metaserver's own attempt to connect to `server`.
  void Tried(ServerId server, const Status& connected, BootTime now);
  // Replaces the set of links on which the chunkservers' test messages to each other fail, keyed by sender. Returns
  // true if some sender has fewer failing links than before.
  bool SetProbed(std::map<ServerId, Servers> failing);

  bool all_well() const {
    return probed_.empty() && by_server_.empty() && by_session_.empty() && by_metaserver_.empty() && !mixed();
  }
  bool ArePartitioned(ServerId a, ServerId b) const;
  // For each server at either end of a broken link, the other ends. Omits links that fail only because a server has a
  // loopback address.
  using BrokenLinks = std::map<ServerId, std::set<ServerId>>;
  BrokenLinks ListBroken() const;
  // Returns since when `from` has reported that it can't connect to `to`, or 0 if it does not report that.
  BootTime ReportedSince(ServerId from, ServerId to) const;
  bool CanReach(SessionId from, ServerId to) const;
  // Returns whether the metaserver has failed to connect to `server`, which then gets no new replicas.
  bool IsCutOff(ServerId server) const { return by_metaserver_.contains(server); }

  const std::map<ServerId, Servers>& by_server() const { return by_server_; }
  const std::unordered_map<SessionId, Servers>& by_session() const { return by_session_; }
  const std::map<ServerId, Servers>& probed() const { return probed_; }
  const Servers& by_metaserver() const { return by_metaserver_; }
  // Returns whether the server has a loopback address while there are servers on other machines, which can't reach it.
  bool IsHidden(ServerId server) const;

 private:
  struct Place {
    std::string machine;
    bool loopback = false;
  };
  void Unplace(ServerId server);
  // Returns whether some server has a loopback address although the cluster spans several machines.
  bool mixed() const { return loopbacks_ > 0 && machines_.size() > 1; }

  std::map<ServerId, Place> places_;
  std::map<std::string, size_t> machines_;  // number of servers in places_ on each machine
  size_t loopbacks_ = 0;                    // number of servers in places_ with a loopback address
  std::map<ServerId, Servers> by_server_, probed_;
  std::unordered_map<SessionId, Servers> by_session_;
  Servers by_metaserver_;
};

}  // namespace shoal::meta
