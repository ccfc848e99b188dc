#include "tests/unit/metaserver/chunks/fake_cluster.h"

#include <fmt/format.h>
#include <stdlib.h>

#include "common/base/checksum.h"
#include "common/cluster/compare_replicas.h"
#include "metaserver/registry/metrics.h"
#include "tests/support/eventually.h"
#include "tests/support/idle_client.h"

namespace shoal::meta {

// ---- FakeServer ----

FakeServer::FakeServer(FakeCluster& cluster, std::string server_name)
    : name(std::move(server_name)), cluster_(cluster) {
  context_.key = ClusterKey::ForTest();
  context_.role = pb::ROLE_CHUNKSERVER;
  context_.name = name;
  On<pb::FreezeReplicaRequest, pb::FreezeReplicaResponse>(
      pb::FREEZE_REPLICA, [this](const auto& request, auto* response) { return Freeze(request, response); });
  On<pb::SetVersionRequest, pb::SetVersionResponse>(
      pb::SET_VERSION, [this](const auto& request, auto* response) { return SetVersion(request, response); });
  On<pb::WriteChunkRequest, pb::WriteChunkResponse>(pb::WRITE_CHUNK,
                                                    [this](const auto& request, auto*) { return Write(request); });
  On<pb::DropReplicaRequest, pb::DropReplicaResponse>(pb::DROP_REPLICA, [this](const auto& request, auto*) -> Status {
    if (undroppable.contains(request.chunk())) return Fail(ErrorCode::kIo, "as the test says");
    orders.push_back(
        fmt::format("{} {} {}", request.keep_file() ? "set aside" : "drop", request.chunk(), request.instance()));
    auto it = replicas.find(request.chunk());
    const bool here = it != replicas.end() && it->second.instance == request.instance();
    if (here) replicas.erase(it);
    if (!here && request.keep_file() && !set_aside.contains(request.instance()))
      return Fail(ErrorCode::kNoReplica, "not here");
    if (request.keep_file()) set_aside.insert(request.instance());
    else set_aside.erase(request.instance());
    return {};
  });
  On<pb::ReplicateRequest, pb::ReplicateResponse>(pb::REPLICATE, [this](const auto& request, auto* response) -> Status {
    for (auto& source : cluster_.servers) {
      auto it = source->replicas.find(request.chunk());
      const bool is_source = it != source->replicas.end() && it->second.instance == request.source_instance();
      if (is_source && it->second.version != request.version())
        return Fail(ErrorCode::kVersionMismatch, "the source has another");
    }
    response->set_behind(copies_are_behind);
    copy_rates.insert(request.max_bytes_per_second());
    orders.push_back(fmt::format("replicate {} v{} from {} with {} others", request.chunk(), request.version(),
                                 request.source(), request.others_size()));
    if (auto old = replicas.find(request.chunk()); old != replicas.end()) set_aside.insert(old->second.instance);
    replicas[request.chunk()] = FakeReplica{request.instance(), request.version(), 0, true, false};
    return {};
  });
  On<pb::SyncReplicasRequest, pb::SyncReplicasResponse>(pb::SYNC_REPLICAS,
                                                        [this](const auto&, auto* response) -> Status {
                                                          orders.push_back("sync");
                                                          for (const auto& [chunk, replica] : replicas) {
                                                            if (!replica.in_doubt) continue;
                                                            pb::ReplicaReport& report = *response->add_in_doubt();
                                                            report.set_chunk(chunk);
                                                            report.set_instance(replica.instance);
                                                            report.set_version(replica.version);
                                                            report.set_in_doubt(true);
                                                          }
                                                          return {};
                                                        });
  On<pb::CompareReplicasRequest, pb::CompareReplicasResponse>(
      pb::COMPARE_REPLICAS, [this](const auto& request, auto* response) { return Compare(request, response); });
  On<pb::VerifyChunkRequest, pb::VerifyChunkResponse>(
      pb::VERIFY_CHUNK, [this](const auto& request, auto* response) { return Verify(request, response); });
  On<pb::ScrubReplicaRequest, pb::ScrubReplicaResponse>(
      pb::SCRUB_REPLICA, [this](const auto& request, auto* response) { return Scrub(request, response); });
  dispatcher_.On(pb::ORDERS, [this](Request request) { RunBatch(std::move(request)); });
}

template <typename Req, typename Resp>
void FakeServer::On(pb::Method method, std::function<Status(const Req&, Resp*)> handle) {
  handlers_[method] = [handle](std::string_view bytes) -> Result<std::string> {
    Req message;
    CHECK(message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())));
    Resp response;
    TRY(handle(message, &response));
    return response.SerializeAsString();
  };
  dispatcher_.On(method, [this, method](Request request) {
    if (frozen_ || ignore.contains(method)) return held_.push_back(std::move(request));
    const Result<std::string> response = Run(method, request.message().view());
    if (response) request.AnswerRaw(ErrorCode::kOk, *response);
    else request.AnswerError(response.error());
  });
}

Result<std::string> FakeServer::Run(pb::Method method, std::string_view request) {
  if (auto& failures = fail[method]; !failures.empty()) {
    const ErrorCode code = failures.front();
    failures.pop_front();
    return Fail(code, "as the test says");
  }
  const size_t before = orders.size();
  Result<std::string> response = handlers_.at(method)(request);
  if (on_order && orders.size() > before) on_order(orders.back());
  return response;
}

void FakeServer::RunBatch(Request request) {
  pb::OrdersRequest batch;
  ASSERT_TRUE(request.Parse(batch));
  pb::OrdersResponse response;
  for (const pb::OrdersRequest::Order& order : batch.orders()) {
    if (frozen_ || ignore.contains(static_cast<int>(order.method()))) continue;
    const Result<std::string> done = Run(static_cast<pb::Method>(order.method()), order.request());
    pb::ErrorDetail detail;
    if (!done) detail.set_message(done.error().message);
    pb::OrdersResponse::Answer& answer = *response.add_answers();
    answer.set_id(order.id());
    answer.set_status(done ? 0 : static_cast<uint32_t>(done.error().code));
    answer.set_response(done ? *done : detail.SerializeAsString());
  }
  if (response.answers_size() > 0) return request.Answer(response);
  // The metaserver calls again at once while answers are missing.
  const auto waiting = std::make_shared<Request>(std::move(request));
  empty_batch_ = cluster_.loop.RunAfter(50ms, [waiting] { waiting->Answer(pb::OrdersResponse()); });
}

Status FakeServer::Freeze(const pb::FreezeReplicaRequest& request, pb::FreezeReplicaResponse* response) {
  orders.push_back(fmt::format("freeze {} v{}", request.chunk(), request.version()));
  response->set_full(free == 0);
  for (const std::string& other : unreachable) response->add_unreachable(other);
  auto it = replicas.find(request.chunk());
  if (it == replicas.end() || it->second.instance != request.instance()) return {};
  FakeReplica& replica = it->second;
  if (replica.version < request.version()) return Fail(ErrorCode::kVersionMismatch, "older");
  replica.frozen = true;
  response->set_exists(true);
  response->set_version(replica.version);
  response->set_applied(replica.applied);
  response->set_known(replica.known);
  response->set_in_doubt(replica.in_doubt);
  response->set_rebooted(replica.rebooted);
  response->set_damaged(replica.damaged);
  response->set_suspect(replica.suspect);
  if (!replica.known) response->set_table_digest(replica.digest);
  return {};
}

Status FakeServer::SetVersion(const pb::SetVersionRequest& request, pb::SetVersionResponse* response) {
  orders.push_back(fmt::format("set {} v{}{} with {} others, {} sure", request.chunk(), request.new_version(),
                               request.source().empty() ? "" : " from " + request.source(), request.others_size(),
                               request.sure_others()));
  auto it = replicas.find(request.chunk());
  if (it == replicas.end() || it->second.instance != request.instance()) return Fail(ErrorCode::kNoReplica, "not here");
  if (it->second.version > request.new_version()) return Fail(ErrorCode::kVersionMismatch, "newer");
  if (it->second.found_with && request.sure_others() >= it->second.found_with) it->second.lost.clear();
  if (request.source().empty() && it->second.damaged) {
    response->mutable_lost_blocks()->Add(it->second.lost.begin(), it->second.lost.end());
    if (!it->second.lost.empty() && !request.accept_lost()) return Fail(ErrorCode::kCorrupt, "good nowhere");
  }
  it->second.damaged = !it->second.lost.empty() || request.lost_blocks_size() > 0;
  it->second.version = request.new_version();
  it->second.applied = 0;
  it->second.known = true;
  it->second.frozen = it->second.in_doubt = false;
  return {};
}

Status FakeServer::Write(const pb::WriteChunkRequest& request) {
  orders.push_back(fmt::format("write {} v{} kind {} at {} chain {}{}", request.chunk(), request.version(),
                               static_cast<int>(request.kind()), request.segments(0).offset(), request.chain_size(),
                               request.sync() ? " synced" : ""));
  auto it = replicas.find(request.chunk());
  if (it == replicas.end() || it->second.instance != request.instance()) return Fail(ErrorCode::kNoReplica, "not here");
  if (it->second.version != request.version()) return Fail(ErrorCode::kVersionMismatch, "another version");
  return {};
}

Status FakeServer::Scrub(const pb::ScrubReplicaRequest& request, pb::ScrubReplicaResponse* response) {
  orders.push_back(fmt::format("scrub {}{}", request.chunk(), request.table_only() ? " table" : ""));
  auto it = replicas.find(request.chunk());
  if (it == replicas.end() || it->second.instance != request.instance()) return Fail(ErrorCode::kNoReplica, "not here");
  const FakeReplica& replica = it->second;
  if (replica.version != request.version()) return Fail(ErrorCode::kVersionMismatch, "another version");
  if (replica.bad) return Fail(ErrorCode::kCorrupt, "as the test says");
  response->set_bytes(request.table_only() ? 0 : 4096);
  response->set_digest(replica.digest);
  response->set_applied(replica.applied);
  response->set_known(replica.known);
  response->set_in_doubt(replica.in_doubt);
  return {};
}

Status FakeServer::Verify(const pb::VerifyChunkRequest& request, pb::VerifyChunkResponse* response) {
  auto it = replicas.find(request.chunk());
  bool here = it != replicas.end() && (!request.instance() || it->second.instance == request.instance());
  if (!here) return Fail(ErrorCode::kNoReplica, "not here");
  if (request.version() && it->second.version != request.version()) return Fail(ErrorCode::kVersionMismatch);
  response->set_good(!it->second.bad);
  return {};
}

Status FakeServer::Compare(const pb::CompareReplicasRequest& request, pb::CompareReplicasResponse* response) {
  if (notes_compares_) orders.push_back(fmt::format("compare from {}", request.first()));
  auto list = [this](ChunkId from, size_t max) {
    std::vector<pb::ReplicaReport> reports;
    const auto& all = listed ? *listed : replicas;
    for (auto it = all.lower_bound(from.value); it != all.end() && reports.size() < max; ++it) {
      pb::ReplicaReport& report = reports.emplace_back();
      report.set_chunk(it->first);
      report.set_version(it->second.version);
      report.set_instance(it->second.instance);
      report.set_bad(it->second.bad);
    }
    return reports;
  };
  TRY_ASSIGN(*response, CompareReplicas(request, list));
  return {};
}

void FakeServer::FillUnreachable(google::protobuf::RepeatedPtrField<pb::Unreachable>* out) const {
  for (const std::string& other : unreachable) {
    pb::Unreachable* one = out->Add();
    one->set_address(other);
    one->set_why("no answer in time");
  }
}

void FakeServer::FillDisk(pb::DiskReport* disk) const {
  disk->set_path("/data");
  disk->set_capacity_bytes(capacity);
  disk->set_free_bytes(free - std::min(free, replica_bytes * replicas.size()));
  disk->set_used_bytes(capacity - disk->free_bytes());
  disk->set_file_system(1);
  disk->set_replicas(replicas.size());
}

pb::RegisterRequest FakeServer::Registration() const {
  pb::RegisterRequest request;
  request.set_server_uuid("uuid of " + name);
  request.set_name(name);
  request.set_address(address.empty() ? name + ":1" : address);
  request.set_machine(machine);
  request.set_seen_from(seen_from);
  request.set_host(host.empty() ? "host of " + name : host);
  request.set_host_given(!host.empty());
  request.set_rack(rack);
  request.set_start_id(start_id);
  cluster_.loop.Sync([&] { FillDisk(request.add_disks()); });
  return request;
}

void FakeServer::Connect() {
  cluster_.loop.Sync([&] {
    beat_.reset();  // of the connection before
    channel_ = std::make_unique<Channel>(cluster_.loop, context_, Address{"127.0.0.1", cluster_.port()}, &dispatcher_);
    frozen_ = false;
  });
  auto connected = RunOn(cluster_.loop, channel_->Get(10s, true));
  ASSERT_TRUE(connected) << ToString(connected.error());
  connection = *connected;
  pb::RegisterRequest request = Registration();
  auto registered =
      RunOn(cluster_.loop, CallTyped<pb::RegisterResponse>(connection, pb::REGISTER, request, Payload(), 10s));
  ASSERT_TRUE(registered) << ToString(registered.error());
  id = registered->message.server();
  create_floor = registered->message.create_floor();
  lease_ms = registered->message.lease_ms();
  cluster_.loop.Sync([&] { Beat(); });
}

void FakeServer::Beat() {
  if (!frozen_ && connection && !connection->closed()) {
    pb::HeartbeatRequest request;
    request.set_server(id);
    FillDisk(request.add_disks());
    FillUnreachable(request.mutable_unreachable());
    connection->Call(pb::HEARTBEAT, request, Payload(), 1s);
  }
  beat_ = cluster_.loop.RunAfter(100ms, [this] { Beat(); });
}

ErrorCode FakeServer::Heartbeat(bool* want_inventory) {
  pb::HeartbeatRequest request;
  request.set_server(id);
  cluster_.loop.Sync([&] {
    FillDisk(request.add_disks());
    FillUnreachable(request.mutable_unreachable());
  });
  auto reply =
      RunOn(cluster_.loop, CallTyped<pb::HeartbeatResponse>(connection, pb::HEARTBEAT, request, Payload(), 5s));
  if (!reply) return reply.error().code;
  lease_ms = reply->message.lease_ms();
  if (want_inventory) *want_inventory = reply->message.send_inventory();
  return ErrorCode::kOk;
}

void FakeServer::SayReady() {
  pb::InventoryReadyRequest request;
  request.set_server(id);
  const auto answer = RunOn(
      cluster_.loop, CallTyped<pb::InventoryReadyResponse>(connection, pb::INVENTORY_READY, request, Payload(), 20s));
  EXPECT_TRUE(answer) << ToString(answer.error());
}

int FakeServer::SendInventory() {
  const ChunkMetrics counters(cluster_.core->parts().env.metrics);
  const uint64_t ended = counters.inventories.value(), judged = counters.judged_replicas.value();
  cluster_.loop.Sync([this] { notes_compares_ = false; });
  SayReady();
  EXPECT_TRUE(cluster_.Eventually([&] { return counters.inventories.value() > ended; }));
  return static_cast<int>(counters.judged_replicas.value() - judged);
}

void FakeServer::Die() {
  cluster_.loop.Sync([&] {
    beat_.reset();
    empty_batch_.reset();
    held_.clear();
    if (channel_) channel_->Close();
    channel_.reset();
    connection.reset();
  });
  EXPECT_TRUE(cluster_.Eventually([&] { return !cluster_.IsConnected(context_.name); }));
}

void FakeServer::Freeze() {
  cluster_.loop.Sync([&] { frozen_ = true; });
}

void FakeServer::Thaw() {
  cluster_.loop.Sync([&] { frozen_ = false; });
}

std::vector<std::string> FakeServer::TakeOrders() {
  std::vector<std::string> taken;
  cluster_.loop.Sync([&] { taken.swap(orders); });
  return taken;
}

// ---- FakeClient ----

FakeClient::FakeClient(FakeCluster& cluster) : cluster_(cluster) {
  context_.key = ClusterKey::ForTest();
  context_.role = pb::ROLE_CLIENT;
  context_.name = "client";
  test::AnswerAsIdleClient(dispatcher_);
}

void FakeClient::Connect(std::vector<uint64_t> open_inodes, std::vector<pb::LockOwnerState> locks) {
  cluster_.loop.Sync([&] {
    if (channel_) channel_->Close();
    connection_.reset();
    channel_ = std::make_unique<Channel>(cluster_.loop, context_, Address{"127.0.0.1", cluster_.port()}, &dispatcher_);
  });
  auto connected = RunOn(cluster_.loop, channel_->Get(10s, true));
  ASSERT_TRUE(connected) << ToString(connected.error());
  connection_ = *connected;
  pb::OpenSessionRequest request;
  request.set_session(session);
  request.set_client_uuid(fmt::format("client {}", static_cast<void*>(this)));
  for (uint64_t inode : open_inodes) request.add_open_inodes(inode);
  for (const auto& lock : locks) *request.add_locks() = lock;
  request.set_leases(takes_leases);
  auto opened = Call<pb::OpenSessionResponse>(pb::OPEN_SESSION, request);
  ASSERT_TRUE(opened) << ToString(opened.error());
  EXPECT_EQ(opened->resumed(), session != 0);
  session = opened->session();
}

pb::Caller FakeClient::caller(bool mutating) {
  pb::Caller caller;
  caller.set_session(session);
  if (mutating) caller.set_sequence(++sequence_);
  return caller;
}

uint64_t FakeClient::Create(const std::string& file_name) {
  pb::CreateRequest request;
  *request.mutable_caller() = caller(true);
  request.set_parent(kRootInode.value);
  request.set_name(file_name);
  request.set_mode(0644);
  request.set_open(true);
  request.set_open_flags(2);
  auto created = Call<pb::OpenResponse>(pb::CREATE, request);
  EXPECT_TRUE(created) << ToString(created.error());
  return created ? created->attr().inode() : 0;
}

Result<pb::Extent> FakeClient::Grant(uint64_t inode, uint64_t index) {
  pb::GrantWriteRequest request;
  *request.mutable_caller() = caller(true);
  request.set_inode(inode);
  request.set_first_index(index);
  request.set_count(1);
  TRY_ASSIGN(auto response, Call<pb::GrantWriteResponse>(pb::GRANT_WRITE, request));
  if (response.extents_size() != 1) return Fail(ErrorCode::kInternal, "not one extent");
  return response.extents(0);
}

Result<pb::Attr> FakeClient::Commit(uint64_t inode, const pb::Extent& extent, uint64_t end) {
  pb::CommitWriteRequest request;
  *request.mutable_caller() = caller(true);
  request.set_inode(inode);
  request.set_end(end);
  request.add_written_indices(extent.index());
  request.add_chunk_ids(extent.chunk());
  TRY_ASSIGN(auto response, Call<pb::CommitWriteResponse>(pb::COMMIT_WRITE, request));
  return response.attr();
}

Result<pb::Attr> FakeClient::SetSize(uint64_t inode, uint64_t size) {
  pb::SetAttrRequest request;
  *request.mutable_caller() = caller(true);
  request.set_inode(inode);
  request.set_size(size);
  request.set_opened_for_write(true);
  TRY_ASSIGN(auto response, Call<pb::AttrResponse>(pb::SET_ATTR, request));
  return response.attr();
}

Result<pb::Extent> FakeClient::Report(uint64_t inode, const pb::Extent& extent, uint32_t server, bool for_write,
                                      ErrorCode reason) {
  pb::ReportReplicaRequest request;
  *request.mutable_caller() = caller();
  request.set_inode(inode);
  request.set_index(extent.index());
  request.set_chunk(extent.chunk());
  request.set_version(extent.version());
  request.set_server(server);
  request.set_reason(static_cast<uint32_t>(reason));
  request.set_for_write(for_write);
  TRY_ASSIGN(auto response, Call<pb::ReportReplicaResponse>(pb::REPORT_REPLICA, request));
  return response.extent();
}

std::vector<pb::Extent> FakeClient::Extents(uint64_t inode, uint64_t first, uint32_t count) {
  pb::GetExtentsRequest request;
  *request.mutable_caller() = caller();
  request.set_inode(inode);
  request.set_first_index(first);
  request.set_count(count);
  auto response = Call<pb::GetExtentsResponse>(pb::GET_EXTENTS, request);
  EXPECT_TRUE(response) << ToString(response.error());
  if (!response) return {};
  return {response->extents().begin(), response->extents().end()};
}

// ---- FakeCluster ----

FakeCluster::FakeCluster() : loop("test") {
  options.data_dir = directory_.path() + "/meta";
  options.key = ClusterKey::ForTest();
  options.hand_in_wait = 0s;  // no restart waits for sessions
  options.server_lease = 1s;
  options.server_lease_margin = 100ms;
  options.rereplication_grace = 600s;
  options.drop_delay = 0s;
  options.balance = false;
  loop.Start();
  StartMeta();
}

FakeCluster::~FakeCluster() {
  for (auto& server : servers) server->Die();
  StopMeta();
  loop.Sync([&] {
    clients.clear();
    servers.clear();
  });
  loop.Stop();
}

void FakeCluster::StartMeta() {
  meta_ = std::make_unique<Meta>();
  meta_->context.key = options.key;
  meta_->context.role = pb::ROLE_METASERVER;
  meta_->context.name = "metaserver";
  core = std::make_unique<Core>(loop, options, meta_->metrics, meta_->context, meta_->dispatcher);
  Status started = core->Start(MakeChunkService);
  ASSERT_TRUE(started) << ToString(started.error());
  rpc_ = std::make_unique<RpcServer>(std::vector<EventLoop*>{&loop}, meta_->context, meta_->dispatcher);
  rpc_->OnConnection([this](const std::shared_ptr<Connection>& made) { accepted_[made->peer_name()] = made; });
  Status listening = rpc_->Listen(Address{"127.0.0.1", 0});
  ASSERT_TRUE(listening) << ToString(listening.error());
}

void FakeCluster::StopMeta() {
  if (!core) return;
  rpc_->Stop();
  core->Stop();
  core.reset();
  rpc_.reset();
  meta_.reset();
}

bool FakeCluster::IsConnected(const std::string& name) {
  const std::shared_ptr<Connection> connection = accepted_[name].lock();
  return connection && !connection->closed();
}

void FakeCluster::RestartMeta() {
  StopMeta();
  StartMeta();
}

FakeServer& FakeCluster::AddServer(std::string rack) {
  servers.push_back(std::make_unique<FakeServer>(*this, fmt::format("s{}", servers.size() + 1)));
  servers.back()->rack = std::move(rack);
  servers.back()->Connect();
  return *servers.back();
}

FakeClient& FakeCluster::AddClient() {
  clients.push_back(std::make_unique<FakeClient>(*this));
  clients.back()->Connect();
  return *clients.back();
}

Status FakeCluster::Execute(std::function<Status(View&)> op) {
  Result<TxnId> done = RunOn(loop, core->parts().driver.Execute(std::move(op)));
  if (!done) return Fail(done.error());
  return {};
}

pb::ChunkRecord FakeCluster::Chunk(uint64_t chunk) {
  pb::ChunkRecord record;
  Status read = Execute([&](View& view) -> Status {
    TRY_ASSIGN(const pb::ChunkRecord* found, view.GetChunk(ChunkId(chunk)));
    record.Clear();
    if (found) record = *found;
    return {};
  });
  EXPECT_TRUE(read);
  return record;
}

bool FakeCluster::Eventually(const std::function<bool()>& condition) {
  return test::Eventually([&] {
    bool holds = false;
    loop.Sync([&] { holds = condition(); });
    return holds;
  });
}

void FakeCluster::Materialize(const pb::Extent& extent, uint64_t applied) {
  loop.Sync([&] {
    for (const pb::Replica& r : extent.replicas()) {
      server(r.server()).replicas[extent.chunk()] = FakeReplica{r.instance(), extent.version(), applied, true, false};
    }
  });
}

FakeServer& FakeCluster::server(uint32_t id) {
  for (auto& s : servers) {
    if (s->id == id) return *s;
  }
  ADD_FAILURE() << "no server " << id;
  return *servers.front();
}

}  // namespace shoal::meta
