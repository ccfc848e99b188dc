#include "chunkserver/store/store.h"

#include <fmt/format.h>

#include <algorithm>
#include <thread>

#include "common/base/log.h"
#include "common/base/test_cap.h"

namespace shoal {
namespace {

const size_t kHeadersAtOnce = TestCap<size_t>(64);  // read in one go, before others get their turn
constexpr Duration kHeaderRetry = 100ms;

std::string Describe(const Replica& replica) {
  const std::string part = replica.part ? fmt::format(" part {}", replica.part.load()) : "";
  return fmt::format("chunk {:016x}{} instance {:x} in {}", replica.chunk.value, part, replica.instance.value,
                     replica.disk.path());
}

}  // namespace

ReplicaStore::ReplicaStore(std::vector<std::unique_ptr<Disk>> disks, size_t open_files, ChunkMetrics& metrics,
                           BadSink sink, uint64_t pack_bytes)
    : disks_(std::move(disks)),
      open_files_(open_files),
      pack_bytes_(std::min<uint64_t>(pack_bytes, kMaxPackedBytes)),
      metrics_(metrics),
      sink_(std::move(sink)) {}

ReplicaStore::~ReplicaStore() { Stop(); }

void ReplicaStore::Start() {
  std::vector<std::thread> scans;
  headers_left_.fetch_add(static_cast<int64_t>(disks_.size()));  // the scans themselves
  for (auto& disk : disks_) scans.emplace_back([this, &disk] { ScanDisk(*disk); });
  for (auto& scan : scans) scan.join();
}

void ReplicaStore::Stop(bool cleanly) {
  stopping_ = true;
  for (auto& disk : disks_) disk->StopThreads();
  for (auto& disk : disks_) {
    if (!cleanly) break;
    SaveDamaged(*disk);
    Status ended = SyncMany(*disk, disk->DirtyReplicas());
    if (ended && !AllTrusted(*disk)) ended = Fail(ErrorCode::kIo, "syncing a replica failed");
    if (ended) ended = disk->EndCleanly();
    if (!ended)
      LogWarning("{} could not be closed cleanly, and is checked at the next start: {}", disk->path(),
                 ended.error().message);
  }
  if (!cleanly) return;
  std::vector<std::thread> saving;
  for (auto& disk : disks_) {
    if (!disk->failed()) saving.emplace_back([this, &disk] { disk->index_file().SaveAtStop(cluster()); });
  }
  for (auto& thread : saving) thread.join();
}

void ReplicaStore::SaveIndex(Disk& disk) {
  disk.syncs().Push([this, &disk] {
    if (!stopping_ && disk.index_file().Step(cluster())) return SaveIndex(disk);
    freed_ += disk.replicas();
  });
}

// What a failed sync has left is trusted by nobody, not after the next start either.
bool ReplicaStore::AllTrusted(const Disk& disk) const {
  std::lock_guard lock(bad_mutex_);
  return std::ranges::none_of(bad_, [&](const auto& entry) {
    const auto& [report, why] = entry.second;
    return &entry.first->disk == &disk && report.bad() && !report.damaged() && why.code != ErrorCode::kCorrupt &&
           why.code != ErrorCode::kNoReplica;
  });
}

void ReplicaStore::SetCluster(const std::string& uuid) {
  std::lock_guard lock(mutex_);
  cluster_ = uuid;
}

std::string ReplicaStore::cluster() const {
  std::lock_guard lock(mutex_);
  return cluster_;
}

void ReplicaStore::ScanDisk(Disk& disk) {
  auto unread = disk.Scan(cluster());
  if (!unread) {
    LogError("the replicas in {} can't be listed: {}", disk.path(), unread.error().message);
    disk.Note(Error{ErrorCode::kIo, unread.error().message});
    headers_left_.fetch_sub(1);
    return;
  }
  auto names = std::make_shared<std::vector<Name>>(std::move(*unread));
  LogInfo("{}: {} replicas; the headers of {} must be read", disk.path(), disk.replicas(), names->size());
  disk.syncs().Push([this, &disk, names] { ReadHeaders(disk, names, 0); });
}

void ReplicaStore::ReadHeaders(Disk& disk, std::shared_ptr<std::vector<Name>> names, size_t next, bool said) {
  size_t end = std::min(names->size(), next + kHeadersAtOnce);
  Status read;
  while (next < end && !stopping_ && (read = ReadOneHeader(disk, (*names)[next]))) ++next;
  if (!read && !stopping_) {
    if (!std::exchange(said, true))
      LogWarning("{}: a replica can't be read yet, and is tried again: {}", disk.path(), read.error().message);
    std::this_thread::sleep_for(kHeaderRetry);
  }
  if (next == names->size() || stopping_) {
    freed_ += disk.replicas();
    headers_left_.fetch_sub(1);
    return;
  }
  disk.syncs().Push([this, &disk, names, next, said] { ReadHeaders(disk, names, next, said); });
}

// An error: nothing can be said of it now, as too many files are open, or memory is short.
Status ReplicaStore::ReadOneHeader(Disk& disk, const Name& name) {
  const auto [chunk, instance] = name;
  const std::optional<FileTimes> times = disk.index_file().SettledTimes(name);
  auto file = disk.OpenReplica(chunk, instance, false);
  if (!file && file.error().code == ErrorCode::kNotFound) return {};  // dropped meanwhile
  Status readable, undamaged;
  bool in_doubt = false;
  ChunkVersion version;
  uint32_t sequence = 0;
  if (file) {
    if (auto bytes = (*file)->AllocatedBytes(); bytes && Count(disk, name)) disk.AddUsed(static_cast<int64_t>(*bytes));
    if (!IsItsFile(disk, name, **file)) readable = Fail(ErrorCode::kCorrupt, "the file was replaced by another one");
    auto loaded = ReplicaFile::Load(std::move(*file), chunk, instance, cluster(), disk.run());
    if (loaded) version = (*loaded)->header().version;
    if (loaded) sequence = (*loaded)->sequence();
    if (loaded && (*loaded)->header().part) {
      NotePart(disk, name, (*loaded)->header().part);
      if (!disk.failed()) (void)disk.AllowParts();  // its identity file may be a copy of another directory's
    }
    if (loaded && readable && times) disk.index_file().Learn(*times, **loaded);
    in_doubt = loaded && readable && (*loaded)->in_doubt();
    if (!loaded && readable) readable = Fail(loaded.error());
    // A replica may list a lost block that has been overwritten since. That counts only where no list says more.
    const bool has_lost = loaded && (*loaded)->has_lost() && ((*loaded)->header().part || !disk.damaged().was_loaded());
    if (has_lost || (loaded && disk.damaged().Has({chunk, instance})))
      undamaged = Fail(ErrorCode::kCorrupt, "it was found damaged before this server started");
    if (loaded && (*loaded)->header_damaged())
      undamaged = Fail(ErrorCode::kCorrupt, "the header or the state does not match its checksum");
  } else {
    readable = Fail(file.error());
  }
  if (!readable && readable.error().code == ErrorCode::kOverloaded) return readable;
  disk.index().Update(name, [&](IndexEntry& entry) {
    if (!entry.version) entry.version = version;  // a newer one, from a request, counts
    if (!entry.sequence) entry.sequence = sequence;
    if (!readable) entry.bad = true;
  });
  const std::shared_ptr<Replica> replica = readable && undamaged && !in_doubt ? nullptr : FindOn(disk, name);
  if (readable) disk.NoteReadable();
  if (replica && !readable) MarkBad(replica, disk.JudgeUnreadable(chunk, instance, readable.error()));
  if (replica && !undamaged) MarkDamaged(replica, undamaged.error());
  if (!replica || !in_doubt) return {};
  {
    std::lock_guard lock(replica->mutex);
    if (!replica->version) replica->version = version;
  }
  ReportDoubt(replica, {ErrorCode::kNotReady, "the server was killed, or lost power, after writing to it"});
  return {};
}

void ReplicaStore::NotePart(Disk& disk, const Name& name, const PartLabel& part) {
  disk.index().Update(name, [&](IndexEntry& entry) { entry.SetPart(part); });
  Shard& shard = ShardOf(name.first);
  std::lock_guard lock(shard.mutex);
  if (const auto live = shard.replicas.find(name); live != shard.replicas.end() && &live->second->disk == &disk)
    live->second->part = part.number;
  disk.history().suspects().Remove(name);
}

// A file that was put in the place of another one, while this process knew of that, is another time's or another
// replica's.
bool ReplicaStore::IsItsFile(Disk& disk, const Name& name, DiskFile& file) {
  const uint64_t number = file.Number();
  bool same = true;
  disk.index().Update(name, [&](IndexEntry& entry) {
    if (entry.packed || number == 0) return;
    if (entry.file == 0) entry.file = number;
    same = entry.file == number;
  });
  return same;
}

// Whether nobody has counted or dropped it before: after a start, drops come while headers are still being read.
bool ReplicaStore::Count(Disk& disk, const Name& name) {
  bool first = false;
  disk.index().Update(name, [&](IndexEntry& entry) {
    first = !entry.counted;
    entry.counted = true;
  });
  return first;
}

Result<std::shared_ptr<Replica>> ReplicaStore::FindOrCreate(ChunkId chunk, InstanceId instance, ChunkVersion version,
                                                            Disk& disk) {
  if (!chunk || !instance || !version)
    return Fail(ErrorCode::kInvalidArgument, "a new replica must have a chunk, a version and an instance");
  Shard& shard = ShardOf(chunk);
  std::lock_guard lock(shard.mutex);
  if (std::shared_ptr<Replica> there = FindIn(shard, {chunk, instance})) return there;
  auto replica = std::make_shared<Replica>(chunk, instance, disk);
  replica->exists = false;
  replica->name_synced = false;
  replica->version = version;
  replica->order.Start(version);
  disk.index().Change(replica->name(), [&](IndexEntry& entry) {
    entry.listed = entry.counted = true;
    entry.version = version;
  });
  shard.replicas.emplace(replica->name(), replica);
  disk.AddReplicas(1);
  return replica;
}

Status ReplicaStore::Add(std::shared_ptr<Replica> replica, std::unique_ptr<ReplicaFile> file) {
  const PartLabel part = file->header().part;
  const bool has_lost = file->has_lost();
  const ChunkVersion version = file->header().version;
  const uint64_t number = file->file().Number();
  replica->part = part.number;
  {
    std::lock_guard lock(replica->mutex);
    replica->version = version;
    replica->file = std::move(file);
    replica->exists = replica->name_synced = true;
    replica->disk.AddCleanable(replica);
  }
  Shard& shard = ShardOf(replica->chunk);
  {
    std::lock_guard lock(shard.mutex);
    if (FindIn(shard, replica->name())) {
      return Fail(ErrorCode::kExists, "there is already a replica: " + Describe(*replica));
    }
    replica->disk.index().Change(replica->name(), [&](IndexEntry& entry) {
      entry.listed = entry.counted = true;
      entry.version = version;
      if (!entry.packed) entry.file = number;
      entry.SetPart(part);
    });
    shard.replicas.emplace(replica->name(), replica);
  }
  replica->disk.AddReplicas(1);
  Opened(replica);
  if (has_lost) MarkDamaged(replica, {ErrorCode::kCorrupt, "it was made without blocks that no source has"});
  return {};
}

void ReplicaStore::Erase(const Replica& replica) {
  replica.disk.RemoveDirty(replica);
  Shard& shard = ShardOf(replica.chunk);
  std::lock_guard lock(shard.mutex);
  const auto live = shard.replicas.find(replica.name());
  if (live == shard.replicas.end() || live->second.get() != &replica) return;  // a drop that was repeated
  shard.replicas.erase(live);
  replica.disk.index().Update(replica.name(), [](IndexEntry& entry) { entry.listed = false; });
  replica.disk.history().suspects().Remove(replica.name());
  replica.disk.damaged().Remove(replica.name());
  replica.disk.AddReplicas(-1);
  std::lock_guard bad(bad_mutex_);
  bad_.erase(&replica);
  in_doubt_.erase(&replica);
}

void ReplicaStore::SetAside(Replica& replica) {
  {
    std::lock_guard lock(replica.mutex);
    replica.set_aside = true;
  }
  replica.disk.RemoveDirty(replica);
  std::lock_guard bad(bad_mutex_);
  in_doubt_.erase(&replica);
  auto report = bad_.find(&replica);  // what is bad stays so for AllTrusted
  if (report != bad_.end() && report->second.first.in_doubt()) bad_.erase(report);
}

void ReplicaStore::EndSetAside() {
  for (Shard& shard : shards_) {
    std::lock_guard lock(shard.mutex);
    for (auto& [name, replica] : shard.replicas) {
      std::lock_guard replica_lock(replica->mutex);
      replica->set_aside = false;
    }
  }
}

void ReplicaStore::Forget(const std::shared_ptr<Replica>& replica) {
  {
    std::lock_guard lock(replica->mutex);
    CHECK(!replica->exists);
    replica->dropped = true;
  }
  Erase(*replica);
}

void ReplicaStore::NoteVersion(const Replica& replica, ChunkVersion version) {
  replica.disk.index().Update(replica.name(), [&](IndexEntry& entry) { entry.version = version; });
}

void ReplicaStore::MarkBad(const std::shared_ptr<Replica>& replica, const Error& why) {
  if (!Report(replica, why, false)) return;
  replica->disk.index().Update(replica->name(), [](IndexEntry& entry) { entry.bad = true; });
  replica->disk.LoseDirty(*replica, why);
}

void ReplicaStore::MarkDamaged(const std::shared_ptr<Replica>& replica, const Error& why) {
  Report(replica, why, true);
}

void ReplicaStore::ReportAgain(const Replica& replica) {
  std::lock_guard lock(bad_mutex_);
  if (bad_.contains(&replica)) to_repeat_.insert(replica.instance);
}

std::set<InstanceId> ReplicaStore::TakeReportsToRepeat() {
  std::lock_guard lock(bad_mutex_);
  return std::exchange(to_repeat_, {});
}

void ReplicaStore::SaveDamaged(Disk& disk) {
  if (disk.failed()) return;
  if (const Result<bool> saved = disk.damaged().Save(disk.files(), disk.path(), true); !saved)
    LogDebug("the list of damaged replicas could not be saved yet: {}", saved.error().message);
}

void ReplicaStore::Judge(const std::shared_ptr<Replica>& replica, const Error& why) {
  if (why.code == ErrorCode::kCorrupt) return MarkDamaged(replica, why);
  MarkBad(replica, why);
}

bool ReplicaStore::Report(const std::shared_ptr<Replica>& replica, const Error& why, bool damaged) {
  if (why.code == ErrorCode::kCorrupt) metrics_.corrupt_blocks.Add();
  replica->disk.Note(why);
  pb::ReplicaReport report;
  report.set_chunk(replica->chunk.value);
  report.set_instance(replica->instance.value);
  report.set_bad(true);
  report.set_damaged(damaged);
  report.set_part(replica->part);
  {
    std::lock_guard lock(replica->mutex);
    if (replica->bad || replica->dropped || (damaged && replica->damaged)) return false;
    (damaged ? replica->damaged : replica->bad) = why;
    if (damaged) replica->disk.damaged().Add({replica->name()});
    report.set_version(replica->version.value);
    std::lock_guard reports(bad_mutex_);
    bad_.insert_or_assign(replica.get(), std::pair(report, why));
    if (!damaged) in_doubt_.erase(replica.get());
  }
  metrics_.bad_replicas.Add();
  LogError("{} replica of {}: {} ({})", damaged ? "damaged" : "bad", Describe(*replica), why.message,
           ErrorName(why.code));
  if (sink_) sink_(report, why);
  return true;
}

bool ReplicaStore::Mend(const std::shared_ptr<Replica>& replica, ReplicaFile& file) {
  std::unique_lock io(replica->io);
  Result<uint32_t> mended = file.Mend(false);
  if (!mended) LogWarning("{} could not be repaired: {}", Describe(*replica), mended.error().message);
  if (!mended || *mended == 0) return false;
  LogWarning("{}: repaired {} pages of the header and checksum table", Describe(*replica), *mended);
  return true;
}

void ReplicaStore::ReportDoubt(const std::shared_ptr<Replica>& replica, const Error& why) {
  if (replica->part) return;
  pb::ReplicaReport report;
  report.set_chunk(replica->chunk.value);
  report.set_instance(replica->instance.value);
  report.set_in_doubt(true);
  {
    std::lock_guard lock(replica->mutex);
    // Whoever knows the order of its writes has seen them, or a recovery.
    if ((replica->order.known() && !replica->suspect()) || replica->bad || replica->dropped || replica->set_aside)
      return;
    replica->in_doubt = true;
    report.set_version(replica->version.value);
    std::lock_guard reports(bad_mutex_);
    in_doubt_.insert_or_assign(replica.get(), report);
    if (!bad_.emplace(replica.get(), std::pair(report, why)).second) return;  // its damage leads to a recovery, too
  }
  LogInfo("{} needs a recovery: {}", Describe(*replica), why.message);
  if (sink_) sink_(report, why);
}

void ReplicaStore::Settled(Replica& replica) {
  std::lock_guard lock(replica.mutex);
  replica.in_doubt = replica.all_in_doubt = false;
  if (!replica.damaged) replica.disk.damaged().Remove(replica.name());
  std::lock_guard reports(bad_mutex_);
  in_doubt_.erase(&replica);
  if (!replica.bad && !replica.damaged) bad_.erase(&replica);
}

std::vector<pb::ReplicaReport> ReplicaStore::InDoubt(const Disk& disk, size_t max) const {
  std::vector<pb::ReplicaReport> in_doubt;
  std::lock_guard lock(bad_mutex_);
  for (const auto& [replica, report] : in_doubt_) {
    if (in_doubt.size() < max && &replica->disk == &disk) in_doubt.push_back(report);
  }
  return in_doubt;
}

ReplicaStore::BadReports ReplicaStore::NextBadReports(size_t max,
                                                      const std::function<bool(const pb::ReplicaReport&)>& wanted) {
  std::lock_guard lock(bad_mutex_);
  BadReports reports;
  auto next = bad_.upper_bound(last_reported_);
  for (size_t i = 0; i < bad_.size() && reports.size() < max; ++i, ++next) {
    if (next == bad_.end()) next = bad_.begin();
    last_reported_ = next->first;
    if (wanted(next->second.first)) reports.push_back(next->second);
  }
  return reports;
}

}  // namespace shoal
