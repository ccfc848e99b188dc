// The part of the simulated chunkserver that calls the metaserver: registration and heartbeats.
#include "tests/bench/played/server.h"

#include "common/base/log.h"
#include "common/base/version.h"
#include "common/os/host_name.h"
#include "common/proto/marks.pb.h"
#include "common/rpc/client_key.h"

namespace shoal::played {
namespace {

// The same timeouts and limits as in a real chunkserver (chunkserver/server/control.cc).
constexpr Duration kConnectTimeout = 3s, kHeartbeatTimeout = 3s, kRegisterTimeout = 10s, kRetry = 200ms;
constexpr int kSilentHeartbeats = 8;

constexpr uint64_t kDiskBytes = uint64_t{16} << 40;

std::string PathOf(uint32_t disk) { return fmt::format("/srv/disk-{:02}/shoal", disk); }

}  // namespace

PlayedServer::PlayedServer(EventLoop& loop, const Settings& settings, uint32_t number, FindPeer find_peer)
    : loop_(loop),
      number_(number),
      disks_(settings.disks),
      name_(MadeUpLayout::ServerName(number)),
      find_peer_(std::move(find_peer)),
      replicas_(settings.layout, number, settings.disks),
      listener_({&loop}, context_, dispatcher_),
      metaservers_(loop, context_, settings.meta, &dispatcher_),
      tasks_(loop) {
  context_.key = settings.key;
  context_.role = pb::ROLE_CHUNKSERVER;
  context_.name = name_;
  TakeOrders();
  CHECK(listener_.Listen({"127.0.0.1", 0}).has_value());
  address_ = Address{"127.0.0.1", listener_.port()}.ToString();
}

void PlayedServer::Kill() {
  loop_.Sync([this] {
    killed_ = true;
    metaservers_.Close();
  });
  listener_.Stop();
}

void PlayedServer::Write(ChunkId chunk, InstanceId instance, uint32_t version) {
  replicas_.SetVersion(chunk, instance, version);
  written_ = true;
}

Task<void> PlayedServer::Run() {
  while (!killed_) {
    const Result<std::shared_ptr<Connection>> connection = co_await metaservers_.Get(kConnectTimeout);
    Status outcome = connection ? Status() : Fail(connection.error());
    if (outcome) outcome = co_await Register(*connection);
    for (int silent = 0; outcome && !killed_;) {
      const SteadyTime begin = Now();
      outcome = co_await Heartbeat(*connection);
      silent = outcome ? 0 : silent + 1;
      if (!outcome && outcome.error().code == ErrorCode::kTimeout && silent < kSilentHeartbeats) outcome = Status();
      const Duration interval = serves() ? heartbeat_ : kRetry + metaservers_.RetryPause();
      if (outcome && Now() < begin + interval) co_await loop_.Sleep(begin + interval - Now());
    }
    if (connection && !outcome) {
      LogWarning("{}: {}", name_, ToString(outcome.error()));
      (*connection)->Close(outcome.error());
    }
    co_await loop_.Sleep(kRetry + metaservers_.RetryPause());
  }
}

void PlayedServer::ReportDisks(google::protobuf::RepeatedPtrField<pb::DiskReport>* disks) const {
  for (uint32_t disk = 0; disk < disks_; ++disk) {
    pb::DiskReport* report = disks->Add();
    report->set_path(PathOf(disk));
    report->set_file_system(1 + number_ * disks_ + disk);
    report->set_replicas(replicas_.CountOn(disk));
    report->set_used_bytes(report->replicas() * MadeUpLayout::kFileBytes);
    report->set_capacity_bytes(kDiskBytes);
    report->set_free_bytes(kDiskBytes - report->used_bytes());
    report->set_fs_capacity_bytes(kDiskBytes);
    report->set_fs_free_bytes(report->free_bytes());
    report->set_failed(replicas_.IsFailed(disk));
    if (report->failed()) report->set_reason("Input/output error");
  }
}

Task<Status> PlayedServer::Register(std::shared_ptr<Connection> connection) {
  pb::MarksRequest ask;
  ask.set_server_uuid(name_);
  ask.set_name(name_);
  ask.set_ask(true);
  CO_TRY(co_await CallTyped<pb::MarksResponse>(connection, pb::MARKS, ask, Payload(), kRegisterTimeout));

  pb::RegisterRequest request;
  request.set_server_uuid(name_);
  request.set_name(name_);
  request.set_host(name_);
  request.set_machine(MachineId());
  request.set_host_given(true);
  request.set_cluster_uuid(context_.cluster());
  request.set_address(address_);
  request.set_rack(MadeUpLayout::RackName(number_));
  request.set_version(Version());
  request.set_start_id(1);
  request.set_incarnation(context_.incarnation);
  ReportDisks(request.mutable_disks());
  compared_ = false;
  const SteadyTime sent = Now();
  CO_TRY_ASSIGN(const auto reply,
                co_await CallTyped<pb::RegisterResponse>(connection, pb::REGISTER, request, Payload(),
                                                         kRegisterTimeout + metaservers_.queue_time()));
  id_ = reply.message.server();
  heartbeat_ = reply.message.heartbeat_ms() * 1ms;
  metaservers_.SetJitter(reply.message.jitter_ms() * 1ms);
  lease_end_ = std::max<SteadyTime>(lease_end_, sent + reply.message.lease_ms() * 1ms);
  written_ = true;
  co_return Status();
}

Task<Status> PlayedServer::Heartbeat(std::shared_ptr<Connection> connection) {
  pb::HeartbeatRequest request;
  request.set_server(id_);
  request.set_lease_ended(!serves());
  ReportDisks(request.mutable_disks());
  for (const uint64_t id : KeyIds(context_.key)) request.add_keys(id);
  for (const pb::ProbeTarget& target : probe_targets_) {
    const PlayedServer* peer = find_peer_(target.address());
    pb::ProbeReport* probe = request.add_probes();
    probe->set_server(target.server());
    probe->set_failures(peer && !peer->killed() ? 0 : 2);
    probe->set_time_ms(1);
    probe->set_round_trip_ms(1);
  }
  const SteadyTime sent = Now();
  CO_TRY_ASSIGN(const auto reply, co_await CallTyped<pb::HeartbeatResponse>(connection, pb::HEARTBEAT, request,
                                                                            Payload(), kHeartbeatTimeout));
  lease_end_ = std::max<SteadyTime>(lease_end_, sent + reply.message.lease_ms() * 1ms);
  metaservers_.Confirmed();
  metaservers_.SetJitter(reply.message.jitter_ms() * 1ms);
  probe_targets_.assign(reply.message.probe_targets().begin(), reply.message.probe_targets().end());
  if (reply.message.send_inventory()) {
    pb::InventoryReadyRequest ready;
    ready.set_server(id_);
    connection->Call(pb::INVENTORY_READY, ready, Payload(), kHeartbeatTimeout);
  }
  if (std::exchange(written_, false)) TellMarks(*connection);
  co_return Status();
}

void PlayedServer::TellMarks(Connection& connection) {
  pb::MarksRequest request;
  request.set_server_uuid(name_);
  ++mark_;
  for (uint32_t disk = 0; disk < disks_; ++disk) {
    pb::DiskMark* mark = request.add_disks();
    mark->set_disk((uint64_t{number_} * disks_ + disk + 1) * 0x9e3779b97f4a7c15);
    mark->set_path(PathOf(disk));
    mark->set_mark(mark_);
  }
  connection.Call(pb::MARKS, request, Payload(), kHeartbeatTimeout);
}

}  // namespace shoal::played
