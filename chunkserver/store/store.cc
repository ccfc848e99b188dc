#include "chunkserver/store/store.h"

#include <fmt/format.h>

#include <algorithm>
#include <thread>

#include "chunkserver/replica/part_label.h"
#include "common/base/log.h"
#include "common/base/test_cap.h"
#include "common/cluster/inventory.h"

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
  for (uint32_t i = 0; i < disks_.size(); ++i) scans.emplace_back([this, i] { ScanDisk(i); });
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

void ReplicaStore::ScanDisk(uint32_t index) {
  Disk& disk = *disks_[index];
  auto scanned = disk.Scan();
  if (!scanned) {
    LogError("the replicas in {} can't be listed: {}", disk.path(), scanned.error().message);
    disk.Note(Error{ErrorCode::kIo, scanned.error().message});
    headers_left_.fetch_sub(1);
    return;
  }
  auto names = std::make_shared<std::vector<std::pair<ChunkId, InstanceId>>>(std::move(*scanned));
  if (Status loaded = disk.damaged().Load(disk.files(), disk.path(), *names);
      !loaded && loaded.error().code != ErrorCode::kNotFound)
    LogWarning("{}: known damage is forgotten until scrubbing finds it again", loaded.error().message);
  for (auto [chunk, instance] : *names) {
    Shard& shard = ShardOf(chunk);
    std::lock_guard lock(shard.mutex);
    shard.entries.emplace(chunk.value, Entry{.instance = instance, .disk = index, .counted = false});
  }
  disk.AddReplicas(static_cast<int64_t>(names->size()));
  LogInfo("{}: {} replicas", disk.path(), names->size());
  disk.syncs().Push([this, index, names] { ReadHeaders(index, names, 0); });
}

void ReplicaStore::ReadHeaders(uint32_t disk, std::shared_ptr<std::vector<std::pair<ChunkId, InstanceId>>> names,
                               size_t next, bool said) {
  size_t end = std::min(names->size(), next + kHeadersAtOnce);
  Status read;
  while (next < end && !stopping_ && (read = ReadOneHeader(disk, (*names)[next].first, (*names)[next].second))) ++next;
  if (!read && !stopping_) {
    if (!std::exchange(said, true))
      LogWarning("{}: a replica can't be read yet, and is tried again: {}", disks_[disk]->path(), read.error().message);
    std::this_thread::sleep_for(kHeaderRetry);
  }
  if (next == names->size() || stopping_) {
    headers_left_.fetch_sub(1);
    return;
  }
  disks_[disk]->syncs().Push([this, disk, names, next, said] { ReadHeaders(disk, names, next, said); });
}

// An error: nothing can be said of it now, as too many files are open, or memory is short.
Status ReplicaStore::ReadOneHeader(uint32_t index, ChunkId chunk, InstanceId instance) {
  Disk& disk = *disks_[index];
  auto file = disk.OpenReplica(chunk, instance, false);
  if (!file && file.error().code == ErrorCode::kNotFound) return {};  // dropped meanwhile
  Status readable, undamaged;
  bool in_doubt = false;
  ChunkVersion version;
  uint32_t sequence = 0;
  if (file) {
    if (auto bytes = (*file)->AllocatedBytes(); bytes && Count(chunk, instance))
      disk.AddUsed(static_cast<int64_t>(*bytes));
    if (!IsItsFile(chunk, instance, **file))
      readable = Fail(ErrorCode::kCorrupt, "the file was replaced by another one");
    auto loaded = ReplicaFile::Load(std::move(*file), chunk, instance, cluster(), disk.run());
    if (loaded) version = (*loaded)->header().version;
    if (loaded) sequence = (*loaded)->sequence();
    if (loaded && (*loaded)->header().part) {
      NotePart(chunk, instance, (*loaded)->header().part);
      if (!disk.failed()) (void)disk.AllowParts();  // its identity file may be a copy of another directory's
    }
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
  std::shared_ptr<Replica> replica = readable && undamaged && !in_doubt ? nullptr : Find(chunk, instance);
  Shard& shard = ShardOf(chunk);
  {
    std::lock_guard lock(shard.mutex);
    Entry* entry = FindEntry(shard, chunk, instance);
    if (entry && !entry->version) entry->version = version;  // a newer one, from a request, counts
    if (entry && !entry->sequence) entry->sequence = sequence;
    if (entry && !readable) entry->bad = true;
  }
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

void ReplicaStore::NotePart(ChunkId chunk, InstanceId instance, const PartLabel& part) {
  Shard& shard = ShardOf(chunk);
  std::lock_guard lock(shard.mutex);
  Entry* entry = FindEntry(shard, chunk, instance);
  if (!entry) return;
  entry->part = part;
  if (entry->replica) entry->replica->part = part.number;
  disks_[entry->disk]->history().suspects().Remove({chunk, instance});
}

// A file that was put in the place of another one, while this process knew of that, is another time's or another
// replica's.
bool ReplicaStore::IsItsFile(ChunkId chunk, InstanceId instance, DiskFile& file) {
  const uint64_t number = file.Number();
  Shard& shard = ShardOf(chunk);
  std::lock_guard lock(shard.mutex);
  Entry* entry = FindEntry(shard, chunk, instance);
  if (!entry || number == 0) return true;
  if (entry->file == 0) entry->file = number;
  return entry->file == number;
}

// Whether nobody has counted or dropped it before: after a start, drops come while headers are still being read.
bool ReplicaStore::Count(ChunkId chunk, InstanceId instance) {
  Shard& shard = ShardOf(chunk);
  std::lock_guard lock(shard.mutex);
  Entry* entry = FindEntry(shard, chunk, instance);
  return entry && !std::exchange(entry->counted, true);
}

ReplicaStore::Entry* ReplicaStore::FindEntry(Shard& shard, ChunkId chunk, InstanceId instance) {
  auto [begin, end] = shard.entries.equal_range(chunk.value);
  Entry* best = nullptr;
  for (auto it = begin; it != end; ++it) {
    if (it->second.instance == instance) return &it->second;
    if (!instance && !it->second.part && (!best || best->instance < it->second.instance)) best = &it->second;
  }
  return best;
}

std::shared_ptr<Replica> ReplicaStore::Find(ChunkId chunk, InstanceId instance) {
  Shard& shard = ShardOf(chunk);
  std::lock_guard lock(shard.mutex);
  Entry* entry = FindEntry(shard, chunk, instance);
  return entry ? TouchedReplica(chunk, *entry) : nullptr;
}

std::vector<std::shared_ptr<Replica>> ReplicaStore::FindAll(const Disk& disk, ChunkId chunk) {
  std::vector<std::shared_ptr<Replica>> found;
  Shard& shard = ShardOf(chunk);
  std::lock_guard lock(shard.mutex);
  for (auto [it, end] = shard.entries.equal_range(chunk.value); it != end; ++it) {
    if (disks_[it->second.disk].get() == &disk) found.push_back(TouchedReplica(chunk, it->second));
  }
  return found;
}

// What an earlier process wrote to a replica of the scan, and its name, may not be durable.
std::shared_ptr<Replica> ReplicaStore::TouchedReplica(ChunkId chunk, Entry& entry) {
  if (!entry.replica) {
    entry.replica = std::make_shared<Replica>(chunk, entry.instance, *disks_[entry.disk]);
    entry.replica->part = entry.part.number;
    entry.replica->changes = 1;
    entry.replica->name_synced = false;
  }
  return entry.replica;
}

Result<std::shared_ptr<Replica>> ReplicaStore::FindOrCreate(ChunkId chunk, InstanceId instance, ChunkVersion version,
                                                            Disk& disk) {
  if (!chunk || !instance || !version)
    return Fail(ErrorCode::kInvalidArgument, "a new replica must have a chunk, a version and an instance");
  Shard& shard = ShardOf(chunk);
  std::lock_guard lock(shard.mutex);
  if (Entry* entry = FindEntry(shard, chunk, instance)) return TouchedReplica(ChunkId{chunk}, *entry);
  auto replica = std::make_shared<Replica>(chunk, instance, disk);
  replica->exists = false;
  replica->name_synced = false;
  replica->version = version;
  replica->order.Start(version);
  uint32_t index = 0;
  while (disks_[index].get() != &disk) ++index;
  shard.entries.emplace(chunk.value, Entry{instance, version, index, false, replica});
  disk.AddReplicas(1);
  return replica;
}

Status ReplicaStore::Add(std::shared_ptr<Replica> replica, std::unique_ptr<ReplicaFile> file) {
  const PartLabel part = file->header().part;
  const bool has_lost = file->has_lost();
  replica->part = part.number;
  {
    std::lock_guard lock(replica->mutex);
    replica->version = file->header().version;
    replica->file = std::move(file);
    replica->disk.AddCleanable(replica);
  }
  Shard& shard = ShardOf(replica->chunk);
  {
    std::lock_guard lock(shard.mutex);
    if (FindEntry(shard, replica->chunk, replica->instance)) {
      return Fail(ErrorCode::kExists, "there is already a replica: " + Describe(*replica));
    }
    uint32_t index = 0;
    while (disks_[index].get() != &replica->disk) ++index;
    shard.entries.emplace(replica->chunk.value, Entry{.instance = replica->instance,
                                                      .version = replica->version,
                                                      .disk = index,
                                                      .replica = replica,
                                                      .file = replica->file->file().Number(),
                                                      .part = part});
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
  auto [begin, end] = shard.entries.equal_range(replica.chunk.value);
  auto it = std::find_if(begin, end, [&](const auto& e) { return e.second.instance == replica.instance; });
  if (it == end) return;  // a drop that was repeated
  shard.entries.erase(it);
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
    for (auto& [chunk, entry] : shard.entries) {
      if (!entry.replica) continue;
      std::lock_guard replica_lock(entry.replica->mutex);
      entry.replica->set_aside = false;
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

std::optional<std::pair<ChunkId, InstanceId>> ReplicaStore::After(const Disk& disk, ChunkId chunk, InstanceId instance,
                                                                  bool first) const {
  std::optional<std::pair<ChunkId, InstanceId>> best;
  for (size_t i = first ? 0 : InventoryBucket(chunk); i < shards_.size() && !best; ++i) {
    bool here = !first && i == InventoryBucket(chunk);
    std::lock_guard lock(shards_[i].mutex);
    for (const auto& [id, entry] : shards_[i].entries) {
      std::pair<ChunkId, InstanceId> place{ChunkId{id}, entry.instance};
      if (disks_[entry.disk].get() != &disk || (here && place <= std::pair(chunk, instance))) continue;
      if (!best || place < *best) best = place;
    }
  }
  return best;
}

bool ReplicaStore::HasChunk(ChunkId chunk) const {
  const Shard& shard = shards_[InventoryBucket(chunk)];
  std::lock_guard lock(shard.mutex);
  return shard.entries.contains(chunk.value);
}

bool ReplicaStore::Has(const Disk& disk, ChunkId chunk, InstanceId instance) const {
  const Shard& shard = shards_[InventoryBucket(chunk)];
  std::lock_guard lock(shard.mutex);
  auto [begin, end] = shard.entries.equal_range(chunk.value);
  return std::any_of(
      begin, end, [&](const auto& e) { return e.second.instance == instance && disks_[e.second.disk].get() == &disk; });
}

// Such a replica is as TouchedReplica makes it.
void ReplicaStore::LetGo(std::shared_ptr<Replica> replica) {
  std::shared_ptr<ReplicaFile> closing;  // closed when no lock is held
  std::lock_guard lock(mutex_);
  auto open = std::ranges::find(open_, replica);
  Shard& shard = ShardOf(replica->chunk);
  std::lock_guard shard_lock(shard.mutex);
  Entry* entry = FindEntry(shard, replica->chunk, replica->instance);
  if (!entry || entry->replica != replica) return;
  const long ours = 2 + (open != open_.end() ? 1 : 0);  // the index, the list of open files, the caller
  std::lock_guard replica_lock(replica->mutex);
  bool untouched = replica->exists && !replica->dropped && !replica->bad && !replica->damaged && !replica->in_doubt &&
                   !replica->order.known() && !replica->order.frozen() && !replica->applying && !replica->recovering &&
                   !replica->cleaning && replica->changes == 1 && replica->synced_changes == 0 &&
                   !replica->name_synced && replica->idle_waiters.empty() &&
                   (!replica->file || replica->file.use_count() == 1);
  if (replica.use_count() != ours || !untouched) return;
  closing = std::move(replica->file);
  if (open != open_.end()) open_.erase(open);
  entry->replica = nullptr;
}

void ReplicaStore::NoteVersion(const Replica& replica, ChunkVersion version) {
  Shard& shard = ShardOf(replica.chunk);
  std::lock_guard lock(shard.mutex);
  if (Entry* entry = FindEntry(shard, replica.chunk, replica.instance)) entry->version = version;
}

void ReplicaStore::MarkBad(const std::shared_ptr<Replica>& replica, const Error& why) {
  if (!Report(replica, why, false)) return;
  {
    Shard& shard = ShardOf(replica->chunk);
    std::lock_guard lock(shard.mutex);
    if (Entry* entry = FindEntry(shard, replica->chunk, replica->instance)) entry->bad = true;
  }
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

uint64_t ReplicaStore::Digest(uint32_t bucket) const {
  uint64_t digest = 0;
  const Shard& shard = shards_[bucket % kInventoryBuckets];
  std::lock_guard lock(shard.mutex);
  for (const auto& [chunk, entry] : shard.entries) {
    if (disks_[entry.disk]->failed()) continue;
    digest += ReplicaDigest(ChunkId{chunk}, entry.version, entry.instance);
  }
  return digest;
}

std::vector<pb::ReplicaReport> ReplicaStore::Bucket(uint32_t bucket) const {
  std::vector<pb::ReplicaReport> reports;
  const Shard& shard = shards_[bucket % kInventoryBuckets];
  std::lock_guard lock(shard.mutex);
  for (const auto& [chunk, entry] : shard.entries) {
    pb::ReplicaReport& report = reports.emplace_back();
    report.set_chunk(chunk);
    report.set_version(entry.version.value);
    report.set_instance(entry.instance.value);
    report.set_bad(entry.bad || disks_[entry.disk]->failed());
    report.set_part(entry.part.number);
    if (entry.part) *report.mutable_coding() = CodingOf(entry.part);
  }
  return reports;
}

std::vector<pb::ReplicaReport> ReplicaStore::ListFrom(ChunkId from, size_t max) const {
  std::vector<pb::ReplicaReport> reports;
  for (uint32_t bucket = 0; bucket < kBuckets; ++bucket) {
    for (pb::ReplicaReport& report : Bucket(bucket)) {
      if (report.chunk() >= from.value) reports.push_back(std::move(report));
    }
  }
  std::ranges::sort(reports, {}, [](const pb::ReplicaReport& r) { return std::pair(r.chunk(), r.instance()); });
  size_t end = std::min(max, reports.size());
  while (end > 0 && end < reports.size() && reports[end].chunk() == reports[end - 1].chunk()) ++end;
  reports.resize(end);
  return reports;
}

}  // namespace shoal
