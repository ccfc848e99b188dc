#include "chunkserver/server/server.h"

#include <fmt/format.h>

#include <condition_variable>
#include <mutex>
#include <optional>
#include <random>

#include "chunkserver/disk/compression.h"
#include "chunkserver/ops/node.h"
#include "chunkserver/ops/service.h"
#include "chunkserver/server/advertised.h"
#include "chunkserver/server/control.h"
#include "chunkserver/server/late_disks.h"
#include "chunkserver/server/scrubber.h"
#include "common/base/log.h"
#include "common/cluster/fill.h"
#include "common/os/descriptors.h"
#include "common/os/device.h"
#include "common/os/files.h"
#include "common/os/host_name.h"
#include "common/os/sync_count.h"
#include "common/proto/control.pb.h"
#include "common/rpc/ping.h"

namespace shoal {

// Members in the order of their dependence: what is below uses what is above.
class ChunkServer::Impl {
 public:
  explicit Impl(ChunkServerOptions options);
  ~Impl() { Stop(false); }

  Status Start();
  void Stop(bool cleanly);
  Status AwaitFirstTry(Duration limit);

  ChunkServerOptions options_;
  Files& files_;
  Metrics metrics_;
  std::optional<LateDisks> late_disks_;
  Node node_;
  DirectoryIdentity identity_;
  uint64_t start_id_ = 0;
  Dispatcher dispatcher_;
  std::vector<std::unique_ptr<EventLoop>> loops_;  // the last one is the control loop
  std::vector<std::unique_ptr<Service>> services_;
  std::unique_ptr<RpcServer> server_;
  std::unique_ptr<Control> control_;
  std::unique_ptr<Scrubber> scrubber_;
  bool started_ = false;

 private:
  Status OpenStore();
  void AddScrubbing(pb::HeartbeatRequest* heartbeat) const;
  void NoteTry(const Status& status);
  void SetLeftOut(const std::set<std::string>& addresses);
  Error Explain(const Error& refusal) const;
  void MakeLoops();
  Task<Status> Join(DirectoryIdentity identity);
  void AddGauges();

  std::mutex mutex_;  // guards what follows
  std::condition_variable tried_;
  std::optional<Status> first_try_;  // an error: refused for good
};

ChunkServer::Impl::Impl(ChunkServerOptions options)
    : options_(std::move(options)),
      files_(options_.files ? *options_.files : RealFiles()),
      node_(metrics_, options_.key, options_.name.empty() ? HostName() : options_.name) {
  node_.clean_after = options_.clean_after;
  node_.write_back_after = options_.write_back_after;
  if (options_.name.empty()) options_.name = HostName();
}

// As many descriptors as the system lets this process have, with some left for connections.
size_t AllowOpenFiles(size_t wanted) {
  constexpr size_t kOthers = 1024;
  const size_t allowed = AllowDescriptors(wanted + kOthers);
  return allowed >= wanted + kOthers ? wanted : std::max<size_t>(16, allowed / 2);
}

Status ChunkServer::Impl::OpenStore() {
  if (options_.on_late_disk) late_disks_.emplace(files_, options_.directories, options_.on_late_disk);
  TRY_ASSIGN(OpenedDisks opened, OpenDisks(files_, options_.directories, options_.reserved_bytes));
  identity_ = opened.identity;
  for (const auto& disk : opened.disks) {
    if (disk->failed() || ChooseBufferedIo(disk->path(), options_.buffered_io)) continue;
    const uint64_t device = files_.Space(disk->path()).value_or(FileSystemSpace()).id;
    if (disk->work().depth() < kSolidDepth) disk->direct_io().Enable(node_.metrics.direct_bytes);
    else disk->direct_io().Enable(node_.metrics.direct_bytes, [device] { return WorkOfDevice(device); });
  }
  // Clients and other servers of another cluster are refused from the start, once it is known whose this one is.
  node_.network.cluster_uuid = identity_.cluster_uuid;
  node_.control.cluster_uuid = identity_.cluster_uuid;
  node_.control.incarnation = identity_.incarnation;  // a metaserver of an earlier one is refused
  auto sink = [this](const pb::ReplicaReport&, const Error&) {
    if (control_) control_->ReportSoon();
  };
  node_.unreached.OnNew([this] {
    if (control_) control_->ReportSoon();
  });
  node_.store = std::make_unique<ReplicaStore>(std::move(opened.disks), AllowOpenFiles(options_.open_files),
                                               node_.metrics, sink, options_.pack_bytes);
  node_.store->SetCluster(identity_.cluster_uuid);
  node_.backups = std::make_unique<BackupStore>(node_.store->disks(), identity_.server_uuid);
  return {};
}

static void AddDisks(const ReplicaStore& store, pb::ProcessLoad* load) {
  for (const auto& disk : store.disks()) {
    const DiskMeter::Totals totals = disk->meter().totals();
    pb::ProcessLoad::Disk* one = load->add_disks();
    one->set_path(disk->path());
    one->set_depth(static_cast<uint32_t>(disk->work().depth()));
    one->set_requests(totals.requests);
    one->set_waited_ns(totals.waited / 1ns);
    one->set_worked_ns(totals.worked / 1ns);
    one->set_busy_ns(totals.busy / 1ns);
  }
}

void ChunkServer::Impl::MakeLoops() {
  int network = std::max(1, options_.network_loops);
  std::vector<Service*> services;
  for (int i = 0; i <= network; ++i) {
    loops_.push_back(std::make_unique<EventLoop>(i == network ? "control" : fmt::format("net-{}", i)));
    services_.push_back(std::make_unique<Service>(*loops_.back(), node_));
    services.push_back(services_.back().get());
  }
  Service::Register(dispatcher_, services);
  dispatcher_.On(pb::PING, [this, uuid = identity_.server_uuid](Request request) {
    pb::PingResponse response = PingResponseFor(request);
    if (response.has_load()) AddDisks(*node_.store, response.mutable_load());
    response.set_server_uuid(uuid);
    response.set_start_id(start_id_);
    pb::PingRequest asked;
    Payload echo;
    if (!request.payload().empty() && request.Parse(asked) && asked.echo()) echo.push_back(request.payload());
    request.Answer(response, std::move(echo));
  });
  for (auto& loop : loops_) loop->Start();
}

Status ChunkServer::Impl::Start() {
  if (options_.metaservers.empty())
    return Fail(ErrorCode::kInvalidArgument, "no metaserver was given: use --meta HOST:PORT");
  TRY(OpenStore());
  for (const Address& address : options_.advertise) node_.network.advertised.push_back(address.host);
  std::random_device random;
  start_id_ = (uint64_t{random()} << 32 | random()) | 1;
  MakeLoops();
  std::vector<EventLoop*> network;
  for (size_t i = 0; i + 1 < loops_.size(); ++i) network.push_back(loops_[i].get());
  server_ = std::make_unique<RpcServer>(network, node_.network, dispatcher_);
  if (Status listening = server_->Listen(options_.listen); !listening) {
    Stop(true);
    return listening;
  }
  Registration self;
  self.server_uuid = identity_.server_uuid;
  self.cluster_uuid = identity_.cluster_uuid;
  self.name = options_.name;
  self.listening = {options_.listen.host, server_->port()};
  self.advertised = options_.advertise;
  self.machine = MachineId();
  self.host_given = !options_.host.empty();
  self.host = self.host_given ? options_.host : HostName();
  self.rack = options_.rack;
  self.storage_class = options_.storage_class;
  self.version = options_.version;
  self.start_id = start_id_;
  self.incarnation = identity_.incarnation;
  self.life = identity_.life;
  node_.control.serves_at = AdvertisedAddress(self.advertised, self.listening, "");
  EventLoop& loop = *loops_.back();
  control_ = std::make_unique<Control>(loop, node_, self, options_.metaservers, dispatcher_, options_.heartbeat);
  started_ = true;
  node_.store->Start();
  scrubber_ = std::make_unique<Scrubber>(
      loop, node_, options_.scrub_rate, options_.scrub_every,
      [this](std::vector<uint64_t> chunks) { return control_->ReportScrubbed(std::move(chunks)); });
  AddGauges();
  loop.Sync([this] {
    scrubber_->Start();
    if (options_.metaservers.empty()) scrubber_->Begin();
    Service* orders = services_.back().get();
    control_->Start({.joined = [this](DirectoryIdentity identity) { return Join(std::move(identity)); },
                     .connected = [orders] { orders->ForgetOrders(); },
                     .beat =
                         [this, orders] {
                           orders->TryUnreached();
                           if (late_disks_) late_disks_->Look(node_.store->disks(), identity_.server_uuid);
                         },
                     .left_out = [this](const std::set<std::string>& addresses) { SetLeftOut(addresses); },
                     .tried = [this](const Status& status) { NoteTry(status); },
                     .add_scrubbing = [this](pb::HeartbeatRequest* heartbeat) { AddScrubbing(heartbeat); }});
  });
  LogInfo("chunkserver {} is listening on {}", options_.name,
          Address{options_.listen.host, server_->port()}.ToString());
  return {};
}

void ChunkServer::Impl::SetLeftOut(const std::set<std::string>& addresses) {
  for (const auto& service : services_)
    service->loop().Post([one = service.get(), addresses] { one->SetLeftOut(addresses); });
}

void ChunkServer::Impl::AddScrubbing(pb::HeartbeatRequest* heartbeat) const {
  const std::vector<Scrubber::Progress> all = scrubber_->progress();  // in the order of the disks
  for (int i = 0; i < heartbeat->disks_size() && i < static_cast<int>(all.size()); ++i) {
    const Scrubber::Progress& one = all[static_cast<size_t>(i)];
    pb::ScrubProgress* scrub = heartbeat->mutable_disks(i)->mutable_scrub();
    scrub->set_started_ns(one.position.pass_started_ns);
    scrub->set_permille(static_cast<uint32_t>(1000 * one.part));
    scrub->set_errors(one.position.errors);
    scrub->set_last_ended_ns(one.position.last_ended_ns);
    scrub->set_last_errors(one.position.last_errors);
  }
}

Status ChunkServer::Impl::AwaitFirstTry(Duration limit) {
  std::unique_lock lock(mutex_);
  tried_.wait_for(lock, limit, [this] { return first_try_.has_value(); });
  return first_try_.value_or(Status());
}

void ChunkServer::Impl::NoteTry(const Status& status) {
  scrubber_->Begin();
  Status outcome = status ? status : Fail(Explain(status.error()));
  {
    std::lock_guard lock(mutex_);
    if (!first_try_) first_try_ = outcome;
  }
  tried_.notify_all();
  if (outcome) return;
  LogError("{}", outcome.error().message);
  if (options_.on_refused) options_.on_refused(outcome.error());
}

// Of another cluster or server, or removed from this one: which directories that is about.
Error ChunkServer::Impl::Explain(const Error& refusal) const {
  if (refusal.code != ErrorCode::kWrongCluster && refusal.code != ErrorCode::kExists) return refusal;
  std::string directories;
  for (const DataDirectory& directory : options_.directories)
    directories += (directories.empty() ? "" : ", ") + directory.path;
  return {refusal.code, directories + ": " + refusal.message};
}

// The first registration: the data directories belong to that cluster from now on. Or the metadata was restored: no
// metaserver of before counts any more.
Task<Status> ChunkServer::Impl::Join(DirectoryIdentity identity) {
  for (const auto& disk : node_.store->disks()) {
    if (disk->failed()) continue;  // the next start takes it from the others
    OnQueue write(*loops_.back(), disk->syncs(), [&] { return disk->SetIdentity(identity); });
    Status written = co_await write;
    if (!written)
      co_return Fail(written.error().code,
                     "the identity of the data directory can't be written: " + written.error().message);
  }
  identity_ = identity;
  node_.network.BelongTo(identity.cluster_uuid);
  node_.store->SetCluster(identity.cluster_uuid);
  LogInfo("server {} now belongs to cluster {}, incarnation {}", identity.server_uuid, identity.cluster_uuid,
          identity.incarnation);
  co_return Status();
}

void ChunkServer::Impl::AddGauges() {
  for (const auto& disk : node_.store->disks()) {
    Disk* raw = disk.get();
    std::string label = Label("directory", raw->path());
    auto add = [&](const char* name, const char* help, auto value) {
      metrics_.gauge_function(
          name, help, [raw, value] { return static_cast<double>(value(raw->Report())); }, label);
    };
    add("shoal_chunkserver_used_bytes", "Bytes of replicas", [](const pb::DiskReport& r) { return r.used_bytes(); });
    add("shoal_chunkserver_filled_bytes", "The part of the capacity that is full",
        [](const pb::DiskReport& r) { return DiskUsage::Of(r).filled(); });
    add("shoal_chunkserver_free_bytes", "Free space in bytes", [](const pb::DiskReport& r) { return r.free_bytes(); });
    add("shoal_chunkserver_capacity_bytes", "Capacity", [](const pb::DiskReport& r) { return r.capacity_bytes(); });
    add("shoal_chunkserver_replicas", "Replicas", [](const pb::DiskReport& r) { return r.replicas(); });
    add("shoal_chunkserver_disk_failed", "1 if the disk has failed",
        [](const pb::DiskReport& r) { return r.failed(); });
    add("shoal_chunkserver_disk_stalled_seconds", "How long the oldest read or write has been at the disk",
        [](const pb::DiskReport& r) { return static_cast<double>(r.stalled_ms()) / 1000; });
    add("shoal_chunkserver_disk_depth", "Reads and writes that the disk gets at once, at most",
        [raw](const pb::DiskReport&) { return raw->work().depth(); });
    add("shoal_chunkserver_disk_requests", "Reads and writes that are at the disk or wait for it",
        [raw](const pb::DiskReport&) { return raw->work().size(); });
  }
  for (size_t i = 0; i < node_.store->disks().size(); ++i) {
    std::string label = Label("directory", node_.store->disks()[i]->path());
    auto add = [&](const char* name, const char* help, auto value) {
      metrics_.gauge_function(
          name, help, [this, i, value] { return scrubber_ ? value(scrubber_->progress()[i]) : 0.0; }, label);
    };
    add("shoal_chunkserver_scrub_position_ratio", "Part of the disk that the current scrubbing pass has read",
        [](const Scrubber::Progress& p) { return p.part; });
    add("shoal_chunkserver_scrub_last_pass_timestamp_seconds",
        "End of the last complete scrubbing pass, in seconds since 1970; 0: none",
        [](const Scrubber::Progress& p) { return static_cast<double>(p.position.last_ended_ns) / 1e9; });
    add("shoal_chunkserver_orphan_files", "Files that scrubbing found among the replicas, but that are none",
        [](const Scrubber::Progress& p) { return static_cast<double>(p.position.orphans); });
  }
  metrics_.gauge_function("shoal_chunkserver_disk_syncs_total", "Calls of fsync, fdatasync and syncfs",
                          [] { return static_cast<double>(syncs_of_process.value()); });
  metrics_.gauge_function("shoal_chunkserver_requests", "Requests being processed",
                          [this] { return static_cast<double>(node_.requests.load()); });
  metrics_.gauge_function("shoal_chunkserver_lease_valid", "1 while the lease from the metaserver is valid",
                          [this] { return node_.lease.valid() ? 1.0 : 0.0; });
}

void ChunkServer::Impl::Stop(bool cleanly) {
  node_.lease.End();
  if (scrubber_) RunOn(*loops_.back(), scrubber_->Stop());
  if (control_) RunOn(*loops_.back(), control_->Stop());
  if (server_) server_->Stop();
  for (size_t i = 0; i < services_.size(); ++i) RunOn(*loops_[i], services_[i]->Stop());
  node_.backups.reset();
  if (node_.store) node_.store->Stop(cleanly);  // joins the disks' threads, which may still post to the loops
  for (auto& loop : loops_) loop->Stop();
  server_.reset();
  scrubber_.reset();
  control_.reset();
  services_.clear();
  loops_.clear();
  if (started_ && node_.store) LogInfo("chunkserver {} stopped", options_.name);
  started_ = false;
  node_.store.reset();
}

ChunkServer::ChunkServer(ChunkServerOptions options) : impl_(std::make_unique<Impl>(std::move(options))) {}
ChunkServer::~ChunkServer() = default;
Status ChunkServer::Start() { return impl_->Start(); }
Status ChunkServer::AwaitFirstTry(Duration limit) { return impl_->AwaitFirstTry(limit); }
void ChunkServer::Stop() { impl_->Stop(true); }
uint16_t ChunkServer::port() const { return impl_->server_ ? impl_->server_->port() : 0; }
Metrics& ChunkServer::metrics() { return impl_->metrics_; }
bool ChunkServer::serving() const { return impl_->node_.lease.valid(); }

Status ChunkServer::Readiness() const {
  if (!serving()) return Fail(ErrorCode::kNotReady, state());
  if (impl_->control_->reached()) return {};
  return Fail(ErrorCode::kNotReady, "the metaserver has not reached this server at its address: see 'shoal health'");
}

void ChunkServer::AwaitLoops() const {
  for (const auto& loop : impl_->loops_) loop->Sync([] {});
}

std::vector<ScrubStatus> ChunkServer::scrubs() const {
  std::vector<ScrubStatus> all;
  if (!impl_->scrubber_) return all;
  for (const Scrubber::Progress& p : impl_->scrubber_->progress()) {
    const ScrubPosition& at = p.position;
    all.push_back({p.directory, at.pass_started_ns != 0, p.part, at.errors, at.orphans, at.last_errors,
                   at.last_started_ns / 1'000'000'000, at.last_ended_ns / 1'000'000'000});
  }
  return all;
}
std::string ChunkServer::state() const { return impl_->control_ ? impl_->control_->state() : "not started"; }

}  // namespace shoal
