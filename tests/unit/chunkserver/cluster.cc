#include "tests/unit/chunkserver/cluster.h"

#include "chunkserver/replica/layout.h"
#include "common/base/checksum.h"
#include "common/proto/check.pb.h"
#include "common/proto/marks.pb.h"

namespace shoal::test {

std::string RandomBytes(size_t size, uint64_t seed) {
  std::mt19937_64 random(seed);
  std::string bytes(size, '\0');
  for (char& c : bytes) c = static_cast<char>(random());
  return bytes;
}

FakeMeta::FakeMeta(std::string cluster, uint16_t port, uint32_t incarnation, uint64_t life, uint64_t txn)
    : last_txn(txn), durable_txn(txn), life_(life) {
  context_.incarnation = incarnation;
  context_.key = ClusterKey::ForTest();
  context_.role = pb::ROLE_METASERVER;
  context_.name = "metaserver";
  context_.cluster_uuid = std::move(cluster);
  for (auto method : {pb::REGISTER, pb::HEARTBEAT, pb::REPORT_BAD_REPLICA, pb::INVENTORY_READY, pb::SCRUBBED}) {
    dispatcher_.On(method, [this](Request request) { Answer(std::move(request)); });
  }
  dispatcher_.On(pb::MARKS, [](Request request) { request.Answer(pb::MarksResponse()); });  // it remembers none
  loop_.Start();
  server_ = std::make_unique<RpcServer>(std::vector<EventLoop*>{&loop_}, context_, dispatcher_);
  Status listening = server_->Listen({"127.0.0.1", port});
  EXPECT_TRUE(listening.has_value()) << (listening ? "" : listening.error().message);
}

FakeMeta::~FakeMeta() {
  server_->Stop();
  loop_.Sync([this] {
    std::lock_guard lock(mutex_);
    connections_.clear();
  });
  loop_.Stop();
}

void FakeMeta::Answer(Request request) {
  std::lock_guard lock(mutex_);
  switch (request.method()) {
    case pb::REGISTER: {
      pb::RegisterRequest message;
      ASSERT_TRUE(request.Parse(message).has_value());
      if (refuse_heartbeats && !registrations_.empty())
        return request.AnswerError({ErrorCode::kNotPermitted, "not you"});
      std::this_thread::sleep_for(registration_ms.load() * 1ms);
      registrations_.push_back(message);
      connections_[message.name()] = request.connection();
      uint32_t& id = ids_[message.server_uuid()];
      if (id == 0) id = static_cast<uint32_t>(ids_.size());
      pb::RegisterResponse response;
      response.set_server(id);
      response.set_cluster_uuid(context_.cluster_uuid);
      response.set_lease_ms(lease_ms);
      response.set_heartbeat_ms(heartbeat_ms);
      response.set_create_floor(create_floor);
      response.set_incarnation(context_.incarnation);
      response.set_life(life_);
      response.set_last_txn(last_txn);
      response.set_durable_txn(durable_txn);
      return request.Answer(response);
    }
    case pb::HEARTBEAT: {
      pb::HeartbeatRequest message;
      ASSERT_TRUE(request.Parse(message).has_value());
      if (refuse_heartbeats) return request.AnswerError({ErrorCode::kNotPermitted, "not you"});
      heartbeats_[message.server()] = message;
      heartbeats.fetch_add(1);
      pb::HeartbeatResponse response;
      bool held = !held_.empty() && connections_[held_] == request.connection();
      response.set_lease_ms(held ? 0 : lease_ms.load());
      response.set_send_inventory(want_inventory);
      return request.Answer(response);
    }
    case pb::REPORT_BAD_REPLICA: {
      pb::ReportBadReplicaRequest message;
      ASSERT_TRUE(request.Parse(message).has_value());
      bad_.push_back(message);
      if (refuse_reports.fetch_sub(1) > 0) return request.AnswerError({ErrorCode::kNotReady, "not now"});
      return request.Answer(pb::ReportBadReplicaResponse());
    }
    case pb::INVENTORY_READY: {
      said_ready.fetch_add(1);
      return request.Answer(pb::InventoryReadyResponse());
    }
    case pb::SCRUBBED: {
      pb::ScrubbedRequest message;
      ASSERT_TRUE(request.Parse(message).has_value());
      scrubbed_.insert(message.chunks().begin(), message.chunks().end());
      return request.Answer(pb::ScrubbedResponse());
    }
    default: FAIL() << pb::Method_Name(request.method());
  }
}

std::shared_ptr<Connection> FakeMeta::ConnectionOf(const std::string& name) {
  std::lock_guard lock(mutex_);
  return connections_[name];
}
void FakeMeta::Hold(const std::string& name) {
  std::lock_guard lock(mutex_);
  held_ = name;
}
std::vector<pb::ReportBadReplicaRequest> FakeMeta::bad_reports() {
  std::lock_guard lock(mutex_);
  return bad_;
}
std::vector<pb::RegisterRequest> FakeMeta::registrations() {
  std::lock_guard lock(mutex_);
  return registrations_;
}
pb::HeartbeatRequest FakeMeta::last_heartbeat(uint32_t server) {
  pb::HeartbeatRequest last;
  EXPECT_TRUE(Eventually([&] {  // the first one
    std::lock_guard lock(mutex_);
    auto it = heartbeats_.find(server);
    if (it != heartbeats_.end()) last = it->second;
    return it != heartbeats_.end();
  }));
  return last;
}

ScrubbedSet FakeMeta::scrubbed() {
  std::lock_guard lock(mutex_);
  return scrubbed_;
}

ClusterTest::ClusterTest(size_t members, std::vector<std::unique_ptr<FakeFiles>> files, uint64_t pack_bytes)
    : pack_bytes_(pack_bytes) {
  context_.key = ClusterKey::ForTest();
  context_.role = pb::ROLE_CLIENT;
  context_.name = "test";
  loop_.Start();
  meta_ = std::make_unique<FakeMeta>("cluster-1", meta_port_.number());
  for (size_t i = 0; i < members; ++i) {
    Member& member = members_.emplace_back();
    member.name = "cs-" + std::to_string(i);
    if (i < files.size()) {
      member.files = std::move(files[i]);
    } else {
      member.files = std::make_unique<FakeFiles>();
      EXPECT_TRUE(member.files->CreateDirectory("/data").has_value());
      member.files->SyncAll();
    }
    StartMember(i);
  }
  for (size_t i = 0; i < members_.size(); ++i) WaitRegistered(i);
}

ClusterTest::~ClusterTest() {
  loop_.Sync([this] { channels_.clear(); });
  for (auto& member : members_) member.server.reset();
  meta_.reset();
  loop_.Stop();
}

void ClusterTest::StartMember(size_t i, uint64_t capacity) {
  // The client may not have seen yet that its connection to the server of before is gone.
  loop_.Sync([&] { channels_.erase(members_[i].port); });
  Member& member = members_[i];
  ChunkServerOptions options;
  options.directories = {{"/data", capacity}};
  options.directories[0].depth = disk_depth_;
  options.listen = {"127.0.0.1", member.port};
  options.metaservers = {meta_->address()};
  options.key = ClusterKey::ForTest();
  options.name = member.name;
  options.host = "host-" + std::to_string(i);
  options.network_loops = i == 1 ? 2 : 1;
  options.heartbeat = 20ms;
  options.clean_after = clean_after_;
  options.write_back_after = write_back_after_;
  options.open_files = open_files_;
  options.pack_bytes = pack_bytes_;
  options.buffered_io = buffered_io_;
  options.scrub_rate = scrub_rate_;
  options.scrub_every = scrub_every_;
  options.reserved_bytes = 1 << 20;
  options.files = member.files.get();
  member.server = std::make_unique<ChunkServer>(options);
  Status started = member.server->Start();
  ASSERT_TRUE(started.has_value()) << started.error().message;
}

std::string ClusterTest::Stored(size_t member, uint64_t chunk, size_t length) const {
  return members_[member].files->Content(PathOf(member, chunk), kDataOffset, length);
}

void ClusterTest::WaitRegistered(size_t i) {
  EXPECT_TRUE(Eventually([&] { return members_[i].server->serving(); }));
}

// Each round asks for the free space first, and rounds don't overlap.
void ClusterTest::AwaitUpkeep(size_t i) {
  const auto rounds = std::make_shared<std::atomic<int>>(0);
  members_[i].files->fails = [rounds](const std::string& call, const std::string&) {
    if (call == "space") ++*rounds;
    return 0;
  };
  EXPECT_TRUE(Eventually([&] { return *rounds >= 2; }));
  members_[i].files->fails = nullptr;
}

pb::WriteChunkRequest ClusterTest::WriteRequest(const std::vector<size_t>& chain, uint64_t chunk, uint32_t offset,
                                                const std::string& bytes) {
  pb::WriteChunkRequest message;
  message.set_chunk(chunk);
  message.set_version(version_);
  message.set_lease(lease_);
  message.set_session(1);
  message.set_write_id(++write_id_);
  message.set_instance(100 + chain[0]);
  for (size_t i = 1; i < chain.size(); ++i) {
    pb::Replica& next = *message.add_chain();
    next.set_server(static_cast<uint32_t>(chain[i] + 1));
    next.set_instance(100 + chain[i]);
    next.set_address("127.0.0.1:" + std::to_string(members_[chain[i]].port));
  }
  auto& segment = *message.add_segments();
  segment.set_offset(offset);
  segment.set_length(static_cast<uint32_t>(bytes.size()));
  for (size_t at = 0; at < bytes.size();) {
    size_t piece = std::min(bytes.size() - at, kBlockSize - (offset + at) % kBlockSize);
    message.add_checksums(BlockChecksum(bytes.data() + at, piece));
    at += piece;
  }
  return message;
}

Status ClusterTest::Send(size_t member, const pb::WriteChunkRequest& message, const std::string& bytes) {
  Payload payload;
  if (!bytes.empty()) payload.push_back(Buffer::CopyOf(bytes));
  auto reply = Call<pb::WriteChunkResponse>(member, pb::WRITE_CHUNK, message, std::move(payload));
  return reply ? Status() : Fail(reply.error());
}

Status ClusterTest::Sync(size_t member, uint64_t chunk) {
  pb::SyncChunkRequest sync;
  auto& one = *sync.add_chunks();
  one.set_chunk(chunk);
  one.set_version(version_);
  one.set_instance(100 + member);
  auto synced = Call<pb::SyncChunkResponse>(member, pb::SYNC_CHUNK, sync);
  return synced ? Status() : Fail(synced.error());
}

Status ClusterTest::Write(const std::vector<size_t>& chain, uint64_t chunk, uint32_t offset, const std::string& bytes,
                          bool create, bool sync) {
  pb::WriteChunkRequest message = WriteRequest(chain, chunk, offset, bytes);
  message.set_create(create);
  message.set_sync(sync);
  return Send(chain[0], message, bytes);
}

Result<std::string> ClusterTest::Read(size_t member, uint64_t chunk, uint32_t offset, uint32_t length) {
  std::string bytes;
  while (length > 512 << 10) {
    TRY_ASSIGN(std::string part, Read(member, chunk, offset, 512 << 10));
    bytes += part;
    offset += 512 << 10;
    length -= 512 << 10;
  }
  pb::ReadChunkRequest message;
  message.set_chunk(chunk);
  message.set_version(version_);
  message.set_instance(100 + member);
  message.set_offset(offset / kBlockSize * kBlockSize);
  uint32_t end = (offset + length + kBlockSize - 1) / kBlockSize * kBlockSize;
  message.set_length(end - message.offset());
  auto reply = Call<pb::ReadChunkResponse>(member, pb::READ_CHUNK, message);
  if (!reply) return Fail(reply.error());
  for (int i = 0; i < reply->message.checksums_size(); ++i) {
    const uint8_t* block = reply->payload.data() + static_cast<size_t>(i) * kBlockSize;
    uint64_t sum = reply->message.checksums(i);
    if (sum != 0 && BlockChecksum(block, kBlockSize) != sum) return Fail(ErrorCode::kChecksumMismatch, "block");
  }
  return bytes.append(reply->payload.view().substr(offset - message.offset(), length));
}

Result<Typed<pb::FreezeReplicaResponse>> ClusterTest::Freeze(size_t member, uint64_t chunk, uint64_t lease) {
  pb::FreezeReplicaRequest freeze;
  freeze.set_chunk(chunk);
  freeze.set_version(version_);
  freeze.set_instance(100 + member);
  freeze.set_lease(lease);
  freeze.set_order(++order_);
  return Order<pb::FreezeReplicaResponse>(member, pb::FREEZE_REPLICA, freeze);
}

pb::SetVersionRequest ClusterTest::RaiseRequest(size_t member, uint64_t chunk, uint32_t version, uint64_t lease,
                                                int source) {
  pb::SetVersionRequest raise;
  raise.set_chunk(chunk);
  raise.set_old_version(version_);
  raise.set_new_version(version);
  raise.set_instance(100 + member);
  raise.set_lease(lease);
  raise.set_order(++order_);
  if (source >= 0) {
    raise.set_source("127.0.0.1:" + std::to_string(members_[static_cast<size_t>(source)].port));
    raise.set_source_instance(100 + static_cast<uint64_t>(source));
  }
  return raise;
}

Status ClusterTest::Raise(size_t member, uint64_t chunk, uint32_t version, uint64_t lease, int source) {
  auto raised =
      Order<pb::SetVersionResponse>(member, pb::SET_VERSION, RaiseRequest(member, chunk, version, lease, source));
  return raised ? Status() : Fail(raised.error());
}

std::vector<Result<std::string>> ClusterTest::Batch(size_t member, const Orders& orders) {
  const uint64_t first = order_ + 1;
  pb::OrdersRequest request;
  for (const auto& [method, bytes] : orders) {
    pb::OrdersRequest::Order* order = request.add_orders();
    order->set_id(++order_);
    order->set_method(method);
    order->set_request(bytes);
  }
  std::vector<Result<std::string>> answers(orders.size(), Fail(ErrorCode::kTimeout, "it was not answered"));
  size_t missing = orders.size();
  for (int calls = 0; missing > 0 && calls < 300; ++calls) {
    const auto reply = Order<pb::OrdersResponse>(member, pb::ORDERS, std::exchange(request, {}));
    if (!reply) return std::vector<Result<std::string>>(orders.size(), Fail(reply.error()));
    for (const pb::OrdersResponse::Answer& answer : reply->message.answers()) {
      --missing;
      answers.at(answer.id() - first) = answer.response();
      if (answer.status() == 0) continue;
      pb::ErrorDetail detail;
      EXPECT_TRUE(detail.ParseFromString(answer.response()));
      answers[answer.id() - first] = Fail(ErrorFromWire(answer.status()), detail.message());
    }
  }
  return answers;
}

pb::ReplicateRequest ClusterTest::CopyRequest(size_t to, size_t from, uint64_t chunk) {
  pb::ReplicateRequest copy;
  copy.set_chunk(chunk);
  copy.set_version(version_);
  copy.set_instance(100 + to);
  copy.set_source("127.0.0.1:" + std::to_string(members_[from].port));
  copy.set_source_instance(100 + from);
  copy.set_order(++order_);
  return copy;
}

std::string ClusterTest::PathOf(size_t member, uint64_t chunk) const {
  return "/data/chunks/" + ReplicaDirectoryName(ChunkId{chunk}) + "/" +
         ReplicaFileName(ChunkId{chunk}, InstanceId{100 + member});
}

std::optional<Packed> ClusterTest::PackedOf(size_t member, uint64_t chunk) const {
  for (Packed& packed : PackedIn(*members_[member].files, "/data")) {
    if (packed.slot.chunk == chunk) return std::move(packed);
  }
  return std::nullopt;
}

void ClusterTest::FlipData(size_t member, uint64_t chunk, uint32_t offset) {
  const std::optional<Packed> packed = PackedOf(member, chunk);
  members_[member].files->FlipBit(packed ? packed->path : PathOf(member, chunk),
                                  (packed ? packed->data_offset() : kDataOffset) + offset);
}

uint64_t ClusterTest::Metric(size_t member, const std::string& name) {
  return members_[member].server->metrics().counter(name, "").value();
}

}  // namespace shoal::test
