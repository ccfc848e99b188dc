// Control: the connection to the metaserver.
#pragma once

#include <atomic>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "chunkserver/ops/node.h"
#include "chunkserver/server/disk_probe.h"
#include "chunkserver/store/marks.h"
#include "common/base/event_loop.h"
#include "common/cluster/identity.h"
#include "common/cluster/metaservers.h"
#include "common/cluster/prober.h"
#include "common/rpc/rpc.h"

namespace shoal::pb {
class RegisterResponse;
}

namespace shoal {

// What a server says of itself when it registers. A plain value.
struct Registration {
  std::string server_uuid;
  std::string cluster_uuid;  // empty: belongs to none yet
  std::string name;
  Address listening;
  std::vector<Address> advertised;
  std::string machine;  // MachineId
  std::string host;
  bool host_given = false;  // by an operator
  std::string rack;
  std::string storage_class;
  std::string version;    // of the program
  uint64_t start_id = 0;  // of this process
  // Of the metadata: the highest incarnation that was seen before, and its id (0: never restored).
  uint32_t incarnation = 0;
  uint64_t life = 0;
};

// Registers, sends heartbeats and with them renews the lease, reports bad replicas (all of them at each
// registration, until the metaserver has taken the report) and those that need a recovery, and answers the inventory;
// tries the metaservers in turn when there is no connection, for ever. Lives on a loop of its own, so that nothing a
// disk does keeps a heartbeat waiting; requests that the metaserver sends on the connection go to `dispatcher`. Owner:
// the server.
class Control {
 public:
  Control(EventLoop& loop, Node& node, Registration self, const std::vector<Address>& metaservers,
          const Dispatcher& dispatcher, Duration heartbeat);

  // What it calls, on the loop. Plain values.
  struct Callbacks {
    // With what is new, to be made durable: the uuid of the cluster at the first registration of a server that belonged
    // to none; a higher incarnation.
    std::function<Task<Status>(DirectoryIdentity)> joined;
    std::function<void()> connected;  // at each new connection
    std::function<void()> beat;       // after each heartbeat that was answered
    // When the addresses of the servers that are left out have changed.
    std::function<void(const std::set<std::string>&)> left_out;
    // After each try to register. An error: every metaserver has refused for good, and no more is tried.
    std::function<void(const Status&)> tried;
    // With each heartbeat, which has a report of each disk: how far their scrubbing is.
    std::function<void(pb::HeartbeatRequest*)> add_scrubbing;
  };
  // On the loop.
  void Start(Callbacks callbacks);
  Task<void> Stop();

  // On the loop: tells the metaserver which chunks were scrubbed here. What it does not take is not told again.
  Task<void> ReportScrubbed(std::vector<uint64_t> chunks);

  // Any thread.
  void ReportSoon();  // the store has a new bad replica, or another server can't be reached
  std::string state() const;
  bool reached() const { return reached_; }  // by the metaserver, as of the last heartbeat

 private:
  Task<void> Run();
  bool RefusedForGood(const Error& why);
  Task<Status> Register(std::shared_ptr<Connection> connection);
  Status CheckMetaserver(const pb::RegisterResponse& response, const std::string& peer) const;
  Task<Status> Join(const pb::RegisterResponse* response);
  Task<void> Serve(std::shared_ptr<Connection> connection);
  void Leave(Connection& connection, Error why);
  Task<Status> Heartbeat(std::shared_ptr<Connection> connection, bool* send_inventory);
  bool IsUnreported(const pb::ReplicaReport& replica) const;
  void HearPassRules(const pb::PassRules& rules);
  void AddProbes(pb::HeartbeatRequest* request);
  void HearProbeOrders(const pb::HeartbeatResponse& response);
  Task<Status> SendBadReports(std::shared_ptr<Connection> connection);
  Task<Status> SendAllBadReports(std::shared_ptr<Connection> connection);
  Task<void> SendInventory(std::shared_ptr<Connection> connection);
  Task<Status> SayReady(std::shared_ptr<Connection> connection);
  Task<void> Nap(Duration duration);
  void Wake();
  void SetState(std::string state, bool problem);

  EventLoop& loop_;
  Node& node_;
  Registration self_;
  Duration heartbeat_;
  Marks marks_;
  Prober prober_{loop_, node_.network};
  std::deque<DiskProbe> disk_probes_;  // in the order of the disks
  std::vector<uint32_t> revoked_;      // the client keys that the metaserver has last listed as revoked
  bool probe_disks_ = false;
  std::set<std::string> left_out_;
  uint32_t server_ = 0;
  std::weak_ptr<Connection> registered_;    // the connection that it is registered on
  std::optional<Metaservers> metaservers_;  // none: a server of a test that has no metaserver
  Callbacks callbacks_;
  size_t refusals_ = 0;              // for good, one after the other
  uint64_t durable_txn_ = 0;         // of self_.incarnation: what a metaserver has told to be durable
  bool durable_of_primary_ = false;  // that one had standbys
  TaskGroup tasks_;
  std::shared_ptr<OneShot<bool>> nap_;
  bool stopping_ = false;
  bool inventory_running_ = false;
  std::atomic<bool> reached_ = false;
  // Bad replicas (chunk, instance, version, damaged) that the metaserver took since Register.
  std::set<std::tuple<uint64_t, uint64_t, uint32_t, bool>> told_;
  bool reporting_all_ = false;  // SendAllBadReports runs, so heartbeats send no reports

  mutable std::mutex mutex_;  // guards what follows
  std::string state_ = "not registered yet";
};

}  // namespace shoal
