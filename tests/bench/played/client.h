// PlayedClient: a real client's session, without caches or data behind it.
#pragma once

#include <atomic>
#include <functional>
#include <random>
#include <set>

#include "client/session/session.h"
#include "tests/bench/made_up_layout.h"

namespace shoal::played {

// Of all clients together. Any thread.
struct ClientCounts {
  std::atomic<uint64_t> opened{0}, resumed{0}, lost_sessions{0}, lost_leases{0}, recalls{0}, errors{0};
  std::atomic<uint64_t> written{0}, longest_write_ms{0};
};

// It keeps and hands back leases as a mount does. Lives on `loop`, until the process ends.
class PlayedClient final : client::SessionListener {
 public:
  // Gives the extent's replicas their first write, or returns a server that can't take it.
  using Chain = std::function<std::optional<ServerId>(const pb::Extent&)>;

  PlayedClient(EventLoop& loop, client::ClientOptions options, ClientCounts& counts);

  // Now and then it looks up a made-up file, or asks for the free space. It always has a lease on the root.
  Task<void> Browse(MadeUpLayout layout);
  // Makes a synced file of one block after each pause, unless the pause is zero.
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
  std::shared_ptr<const client::Cred> RenewCredentials(const client::Cred&) override { return nullptr; }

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
