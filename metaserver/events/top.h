// Top: who does what at this moment: operations, bytes and latencies by mount, user, method, server and directory.
#pragma once

#include <array>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "common/base/busiest.h"
#include "common/base/event_loop.h"
#include "common/base/ids.h"
#include "metaserver/events/history.h"
#include "metaserver/txn/applier.h"
#include "metaserver/txn/call.h"
#include "metaserver/txn/component.h"
#include "metaserver/txn/context.h"

namespace shoal::pb {
class Activity;
class HeartbeatRequest;
class TopResponse;
class Traffic;
}  // namespace shoal::pb

namespace shoal::meta {

class SessionTable;

// Sums over some time. A plain value.
struct ActivitySums {
  uint64_t operations = 0, operation_ns = 0;
  uint64_t reads = 0, read_bytes = 0, writes = 0, written_bytes = 0, transfer_ns = 0;

  void Add(const ActivitySums& other);
  void Add(const pb::Traffic& traffic);
  void Fill(pb::Activity* out) const;
  // Orders by how much is going on.
  uint64_t weight() const { return operations + reads + writes; }
};

// Counts what passes in windows of some seconds; the last whole one is what is shown, and sums of all are kept
// (History). Counting takes well under a microsecond. Owner: Core; namespace thread.
class Top final : public Component, public CallCounter, public RecordWatcher, CoreContext {
 public:
  // Takes in the history of before.
  Top(const CoreContext& context, SessionTable& sessions);
  void Register() override;
  Task<Status> Start() override;
  // Ends those that wait, once the driver is stopping.
  Task<void> Stop() override;

  // An operation of a client on the metadata has ended.
  void Count(int method, const pb::Caller& caller, const Subject& subject, Duration latency) override;
  // What clients did at a chunkserver since its last heartbeat.
  void Count(const pb::HeartbeatRequest& heartbeat);

  // The last whole window. Names of directories are looked up first, as far as that has to be.
  Task<void> Fill(pb::TopResponse* out, std::function<std::string(uint32_t)> server_name);
  // How far back: an hour, a day, or a month at most. It goes on after a restart, but for the last half minute after
  // a kill.
  void FillHistory(uint32_t seconds, pb::TopResponse* out) const { history_.Fill(seconds, out); }
  // Until there is a later window than `window`, or the deadline.
  Task<void> WaitForNext(uint64_t window, SteadyTime deadline);

 private:
  static constexpr size_t kMethods = 256;
  static constexpr size_t kHomes = 1 << 15;
  struct Mount {
    std::string name{};
    uint64_t session = 0;
    ActivitySums sums{};
  };
  using User = std::pair<SessionId, uint32_t>;
  struct Window {
    SteadyTime start{};
    ActivitySums all;
    std::array<ActivitySums, kMethods> methods{};
    std::array<uint32_t, 40> latencies{};  // how many operations took up to 2^i ns
    std::unordered_map<SessionId, ActivitySums> sessions;
    std::unordered_map<std::string, ActivitySums> clients;  // by the name that they give themselves
    std::unordered_map<uint32_t, ActivitySums> servers;
    std::map<User, ActivitySums> users;
    Busiest<uint64_t, ActivitySums> directories{128};
    Busiest<uint64_t, ActivitySums> chunks{128};
    std::vector<Mount> mounts;  // the busiest, once they were found among many
  };
  void Changed(const RecordChange& change) override;
  void Roll();
  void Keep();
  Task<std::vector<Mount>> FindMounts(std::shared_ptr<Window> window) const;
  Task<void> FindNames(std::vector<uint64_t> directories);
  // Gives the traffic of chunks to the directories and users of their files.
  Task<void> PlaceTraffic(std::shared_ptr<Window> window);
  void FillUsers(const Window& window, pb::TopResponse* out) const;
  uint64_t HomeOf(uint64_t inode) const;
  static uint64_t Percentile99(const Window& window);

  SessionTable& sessions_;
  std::shared_ptr<Window> now_, last_;
  uint32_t last_ms_ = 0;
  uint64_t rolled_ = 0;  // windows
  WaitList next_;
  History history_;
  SteadyTime kept_{};  // when it was written last
  // In which directory an inode was last seen; one place for each hash.
  std::vector<std::pair<uint64_t, uint64_t>> homes_;
  std::vector<std::pair<uint64_t, User>> users_;  // in the same way: who last opened a file or asked for its chunks
  // In the same way: the file that a chunk had before its last change. A rewrite or a rename deletes chunks
  // before their traffic is placed.
  std::vector<std::pair<uint64_t, uint64_t>> former_files_;
  std::unordered_map<uint64_t, std::string> names_;  // of directories
  SteadyTime names_since_{};
  std::unique_ptr<EventLoop::Timer> timer_;
};

}  // namespace shoal::meta
