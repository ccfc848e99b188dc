// PlayedClient: a simulated client for benchmarks. It has a real session with the metaserver, but no caches or data.
#pragma once

#include <atomic>
#include <functional>
#include <random>
#include <set>

#include "client/session/session.h"
#include "tests/bench/made_up_layout.h"

namespace shoal::played {

// Event counters that all simulated clients share. Thread-safe.
struct ClientCounts {
  std::atomic<uint64_t> opened{0}, resumed{0}, lost_sessions{0}, lost_leases{0}, recalls{0}, errors{0};
  std::atomic<uint64_t> written{0}, longest_write_ms{0};
};

// A simulated client. Like a mount, it keeps the cache leases that the metaserver grants, and returns them when they
// are recalled. It runs on `loop`, and must live until the process ends.
class PlayedClient final : client::SessionListener {
 public:
  // Simulates the first write to all replicas of the extent's chunk. Returns a server that is unavailable, or nullopt
  // on success.
  using Chain = std::function<std::optional<ServerId>(const pb::Extent&)>;

  PlayedClient(EventLoop& loop, client::ClientOptions options, ClientCounts& counts);

  // Opens the session. Then, about once a minute, asks for the free space and looks up a random file of `layout`.
  // Before each pause it gets a lease on the root directory, if it has none. Never returns.
  Task<void> Browse(MadeUpLayout layout);
  // Opens the session, and then keeps creating and syncing files of one block. `*pause` is the mean time between files
  // (100 ms if it is less). While it is zero, no files are created.
  Task<void> Write(Chain chain, const Duration* pause);

 private:
  Task<void> Open();
  Task<Result<InodeId>> LookUp(InodeId parent, std::string name);
  Task<Status> LookAround(MadeUpLayout layout);
  Task<Result<InodeId>> MakeDirectory();
  Task<Status> WriteFile(InodeId directory, std::string name, const Chain* chain);
  void Keep(const pb::Attr& attr);
  void Count(const Status& outcome);
  Duration Around(Duration mean);

  void FillOpen(pb::OpenSessionRequest& request) override;
  void Resumed() override { ++counts_.resumed; }
  void LeasesLost(bool certain) override;
  void HearRecall(Request request) override;
  void HearMode(Request request) override { request.AnswerRaw(ErrorCode::kOk, {}); }
  void HearPause(Request request) override { request.AnswerRaw(ErrorCode::kOk, {}); }
  void HearCreditRecall(Request request) override { request.AnswerRaw(ErrorCode::kOk, {}); }
  bool IsClosed(InodeId) const override { return true; }
  void HearRights(const pb::ClientRights&) override {}
  void LocksLost(const pb::OpenSessionResponse&) override {}
  void ChangesLost(const std::set<InodeId>&) override { ++counts_.errors; }
  void AmendOutdated(pb::Method, google::protobuf::MessageLite&) override {}
  void FillKeepAlive(pb::KeepAliveRequest&) override;
  void HearKeepAlive(const pb::KeepAliveResponse&) override {}
  Task<std::shared_ptr<const client::Cred>> RenewCredentials(const client::Cred&) override { co_return nullptr; }
  Task<std::vector<InodeId>> TopsOf(const client::Cred&) override { co_return std::vector<InodeId>(); }

  EventLoop& loop_;
  const client::ClientOptions options_;
  ClientCounts& counts_;
  RpcContext context_;
  client::Session session_;
  const client::Cred root_;
  std::minstd_rand random_;
  uint64_t session_id_ = 0;
  std::set<uint64_t> shared_, exclusive_;
};

}  // namespace shoal::played
