#include "chunkserver/server/scrubber.h"

#include <fmt/format.h>

#include <algorithm>
#include <sstream>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/work_queue.h"

namespace shoal {
namespace {

constexpr char kPositionTitle[] = "shoal scrub position";
constexpr char kPositionFile[] = "scrub";
constexpr int kPositionFormat = 1;
constexpr Duration kKeepEvery = 60s;
constexpr size_t kReportAtOnce = 64;
constexpr uint64_t kDirectoriesAtOnce = 16;  // whose replicas are picked from the index together
constexpr Duration kYield = 10ms;            // while the disk has other work
constexpr int kYields = 100;                 // then it goes on all the same
constexpr Duration kIdle = 60s;
constexpr Duration kSecondLook = 2s;  // at names that are no replica: a copy may just have come into its place

// Names in a directory of replicas that are none of the index's. On a disk thread.
Result<std::vector<std::string>> Orphans(ReplicaStore& store, Disk& disk, uint64_t bucket) {
  TRY_ASSIGN(auto names, disk.files().List(disk.ReplicaDirectory(ChunkId{bucket})));
  std::erase_if(names, [&](const std::string& name) {
    ChunkId chunk;
    InstanceId instance;
    return ParseReplicaFileName(name, chunk, instance) && (chunk.value & 0xff) == bucket &&
           store.Has(disk, chunk, instance);
  });
  std::ranges::sort(names);
  return names;
}

auto ScrubOrder(const ReplicaIndex::Name& name) { return std::pair(name.first.value & 0xff, name); }

// The replicas with files in these directories, in the order of scrubbing. On a disk thread.
std::vector<ReplicaIndex::Name> FilesToScrub(const Disk& disk, uint64_t first, uint64_t end) {
  std::vector<ReplicaIndex::Name> names;
  for (ReplicaIndex::Cursor cursor(disk.index()); const IndexEntry* entry = cursor.entry(); cursor.Next()) {
    const uint64_t bucket = entry->chunk.value & 0xff;
    if (!entry->in_pack() && bucket >= first && bucket < end) names.push_back(entry->name());
  }
  std::ranges::sort(names, {}, ScrubOrder);
  return names;
}

// On a disk thread.
double ShareOfFiles(const Disk& disk) {
  double all = 0, packed = 0;
  for (ReplicaIndex::Cursor cursor(disk.index()); const IndexEntry* entry = cursor.entry(); cursor.Next()) {
    all += 1;
    packed += entry->in_pack() ? 1 : 0;
  }
  return all > 0 ? 1 - packed / all : 1;
}

}  // namespace

std::string ScrubPosition::Encode() const {
  return fmt::format("{}\nformat {}\nposition {:016x} {:016x}\npass {} {} {}\nlast {} {} {}\n{}", kPositionTitle,
                     kPositionFormat, chunk.value, instance.value, pass_started_ns, errors, orphans, last_started_ns,
                     last_ended_ns, last_errors, slot ? fmt::format("pack {:016x} {}\n", pack, slot) : "");
}

Result<ScrubPosition> ScrubPosition::Decode(const std::string& text) {
  std::istringstream in(text);
  std::string title, words[4];
  std::getline(in, title);
  int format = 0;
  ScrubPosition p;
  in >> words[0] >> format >> words[1] >> std::hex >> p.chunk.value >> p.instance.value >> std::dec;
  in >> words[2] >> p.pass_started_ns >> p.errors >> p.orphans;
  in >> words[3] >> p.last_started_ns >> p.last_ended_ns >> p.last_errors;
  bool good = in && title == kPositionTitle && words[0] == "format" && words[1] == "position" && words[2] == "pass" &&
              words[3] == "last";
  if (!good) return Fail(ErrorCode::kCorrupt, "it is not a valid scrub position");
  if (format != kPositionFormat)
    return Fail(ErrorCode::kNotSupported, fmt::format("it has format {}, not {}", format, kPositionFormat));
  if (std::string word; !(in >> word >> std::hex >> p.pack >> std::dec >> p.slot) || word != "pack")
    p.pack = p.slot = 0;
  return p;
}

Scrubber::Scrubber(EventLoop& loop, Node& node, uint64_t rate, Duration every, Report report)
    : loop_(loop), node_(node), rate_(rate), every_(every), report_(std::move(report)), tasks_(loop) {
  for (const auto& disk : node.store->disks()) runs_.push_back(std::make_unique<Run>(*disk));
}

void Scrubber::Start() {
  for (auto& run : runs_) tasks_.Spawn(Scrub(run.get()));
}

void Scrubber::Begin() {
  if (!std::exchange(begun_, true)) EndNaps();
}

void Scrubber::EndNaps() {
  for (auto& run : runs_) {
    if (run->nap) run->nap->Set(true);
  }
}

Task<void> Scrubber::Stop() {
  stopping_ = true;
  EndNaps();
  co_await tasks_.Join();
}

std::vector<Scrubber::Progress> Scrubber::progress() const {
  std::vector<Progress> all;
  for (const auto& run : runs_) {
    std::lock_guard lock(run->mutex);
    Progress& one = all.emplace_back();
    one.directory = run->disk.path();
    one.position = run->shown;
    if (run->shown.pass_started_ns != 0) one.part = run->part;
  }
  return all;
}

Task<void> Scrubber::Nap(Run* run, Duration duration) {
  if (stopping_ || duration <= Duration{}) co_return;
  run->nap = std::make_shared<OneShot<bool>>(loop_);
  auto nap = run->nap;
  auto timer = loop_.RunAfter(duration, [nap] { nap->Set(true); });
  OneShot<bool>& shot = *nap;
  co_await shot;
}

Task<void> Scrubber::Scrub(Run* run) {
  OnQueue load(loop_, run->disk.syncs(),
               [run] { return ReadSmallFile(run->disk.files(), run->disk.path() + "/" + kPositionFile); });
  Result<std::string> text = co_await load;
  if (text) {
    auto position = ScrubPosition::Decode(*text);
    if (position) run->position = *position;
    if (!position)
      LogWarning("{}/{}: {}: scrubbing starts from the beginning", run->disk.path(), kPositionFile,
                 position.error().message);
  }
  while (!stopping_) {
    {
      std::lock_guard lock(run->mutex);
      run->shown = run->position;
      run->part = 0;
    }
    int64_t due = run->position.last_started_ns + std::chrono::nanoseconds(every_).count();
    bool wait = run->position.pass_started_ns == 0 && run->position.last_started_ns != 0 && WallClock() < due;
    if (!begun_ || rate_ == 0 || run->disk.failed() || wait) {
      co_await Nap(run, std::clamp<Duration>(every_, kYield, kIdle));
      continue;
    }
    co_await Pass(run);
  }
  co_await Keep(run, true);
}

Task<void> Scrubber::Pass(Run* run) {
  ScrubPosition& at = run->position;
  if (at.pass_started_ns == 0) {
    at.pass_started_ns = WallClock();
    at.errors = at.orphans = 0;
  }
  OnQueue count(loop_, run->disk.syncs(), [run] { return ShareOfFiles(run->disk); });
  run->files_share = co_await count;
  if (at.slot == 0) co_await ScrubFiles(run);
  co_await ScrubPacks(run);
  if (!GoesOn(run)) co_return;
  co_await SendGood(run);
  ScrubPosition done;
  done.last_started_ns = at.pass_started_ns;
  done.last_ended_ns = WallClock();
  done.last_errors = at.errors;
  done.orphans = at.orphans;
  LogInfo("{}: scrubbed all replicas in {} s; {} were bad, and {} files are not replicas", run->disk.path(),
          (done.last_ended_ns - done.last_started_ns) / 1'000'000'000, at.errors, at.orphans);
  at = done;
  co_await Keep(run, true);
}

Task<void> Scrubber::ScrubFiles(Run* run) {
  ScrubPosition& at = run->position;
  const bool fresh = !at.chunk && !at.instance;
  const auto last = ScrubOrder({at.chunk, at.instance});
  std::vector<ReplicaIndex::Name> names;
  size_t next = 0;
  for (uint64_t bucket = last.first, listed = 0; bucket < 256 && GoesOn(run); ++bucket) {
    if (bucket >= listed) {
      listed = bucket + kDirectoriesAtOnce;
      OnQueue list(loop_, run->disk.syncs(), [&] { return FilesToScrub(run->disk, bucket, listed); });
      names = co_await list;
      next = 0;
    }
    if (fresh || bucket > last.first) co_await CheckNames(run, bucket);
    for (; next < names.size() && ScrubOrder(names[next]).first == bucket && GoesOn(run); ++next) {
      const ReplicaIndex::Name name = names[next];
      if (!fresh && ScrubOrder(name) <= last) continue;
      co_await ScrubOne(run, name.first, name.second);
      if (stopping_) co_return;
      at.chunk = name.first;
      at.instance = name.second;
      co_await Advance(run, run->files_share * static_cast<double>(bucket) / 256);
    }
  }
}

Task<void> Scrubber::ScrubPacks(Run* run) {
  ScrubPosition& at = run->position;
  const std::vector<uint64_t> packs = run->disk.packs().Numbers();
  for (size_t i = 0; i < packs.size() && GoesOn(run); ++i) {
    const uint64_t pack = packs[i];
    if (pack < at.pack) continue;
    OnQueue list(loop_, run->disk.syncs(), [run, pack] { return run->disk.packs().MembersOf(pack); });
    const Pack::Members members = co_await list;
    for (size_t j = 0; j < members.size() && GoesOn(run); ++j) {
      const uint32_t slot = members[j].first;
      const ReplicaIndex::Name name = members[j].second;
      if (pack == at.pack && slot < at.slot) continue;
      co_await ScrubOne(run, name.first, name.second);
      if (stopping_) co_return;
      at.pack = pack;
      at.slot = slot + 1;
      const double done = static_cast<double>(i) + static_cast<double>(j) / static_cast<double>(members.size());
      co_await Advance(run, run->files_share + (1 - run->files_share) * done / static_cast<double>(packs.size()));
    }
  }
}

Task<void> Scrubber::Advance(Run* run, double part) {
  {
    std::lock_guard lock(run->mutex);
    run->shown = run->position;
    run->part = part;
  }
  co_await Keep(run, false);
}

Task<void> Scrubber::ScrubOne(Run* run, ChunkId chunk, InstanceId instance) {
  std::shared_ptr<Replica> replica = node_.store->Find(chunk, instance);
  if (!replica) co_return;
  const bool skip = !replica->Check(ReplicaUse::kScrub);
  Status done;
  if (!skip) done = co_await ScrubData(run, replica);
  node_.store->LetGo(std::move(replica));
  if (skip || stopping_) co_return;
  if (done) {
    node_.metrics.scrubbed_replicas.Add();
    run->good.push_back(chunk.value);
    if (run->good.size() >= kReportAtOnce) co_await SendGood(run);
  } else if (IsBadReplica(done.error().code)) {
    node_.metrics.scrub_errors.Add();
    ++run->position.errors;
  }
}

Task<Status> Scrubber::ScrubData(Run* run, std::shared_ptr<Replica> replica) {
  ReplicaStore& store = *node_.store;
  co_await Pace(run, 0);
  OnQueue read(loop_, run->disk.work().For(replica->chunk, DiskQueue::Priority::kBackground),
               [&] { return ScrubTable(store, replica, ChunkVersion{}); });
  Result<ScrubbedTable> table = co_await read;
  if (!table) co_return Fail(std::move(table).error());
  co_await Pace(run, kDataOffset / 2);
  for (uint32_t at = table->NextPiece(0); at < kChunkSize && !stopping_; at = table->NextPiece(at + kMaxIo)) {
    OnQueue piece(loop_, run->disk.work().For(replica->chunk, DiskQueue::Priority::kBackground),
                  [&] { return ScrubPiece(store, replica, ChunkVersion{}, at); });
    Result<uint32_t> bytes = co_await piece;
    if (!bytes) co_return Fail(std::move(bytes).error());
    node_.metrics.scrubbed_bytes.Add(*bytes);
    co_await Pace(run, *bytes);
  }
  co_return Status();
}

// What has been read is paid for; then others go first.
Task<void> Scrubber::Pace(Run* run, uint64_t bytes) {
  uint64_t rate = rate_;
  if (bytes > 0 && rate > 0) co_await Nap(run, std::chrono::nanoseconds(bytes * 1'000'000'000ull / rate));
  for (int i = 0; i < kYields && run->disk.work().size() > run->disk.work().depth() / 2 && !stopping_; ++i)
    co_await Nap(run, kYield);
}

Task<void> Scrubber::CheckNames(Run* run, uint64_t bucket) {
  ReplicaStore& store = *node_.store;
  Disk& disk = run->disk;
  OnQueue first(loop_, disk.syncs(), [&] { return Orphans(store, disk, bucket); });
  Result<std::vector<std::string>> names = co_await first;
  if (!names || names->empty()) co_return;
  co_await Nap(run, kSecondLook);
  OnQueue second(loop_, disk.syncs(), [&] { return Orphans(store, disk, bucket); });
  Result<std::vector<std::string>> still = co_await second;
  if (!still || stopping_) co_return;
  for (const std::string& name : *still) {
    if (!std::ranges::binary_search(*names, name)) continue;
    ++run->position.orphans;
    LogWarning("{}/{} is not a replica of this server: ignored", disk.ReplicaDirectory(ChunkId{bucket}), name);
  }
}

Task<void> Scrubber::SendGood(Run* run) {
  if (run->good.empty()) co_return;
  std::vector<uint64_t> good = std::exchange(run->good, {});
  Task<void> send = report_(std::move(good));
  co_await send;
}

Task<void> Scrubber::Keep(Run* run, bool now) {
  if (run->disk.failed()) co_return;  // what is at its path may not be this server's
  auto at = std::chrono::steady_clock::now();
  if ((!now && at < run->kept + kKeepEvery) || run->position.last_started_ns + run->position.pass_started_ns == 0)
    co_return;
  run->kept = at;
  OnQueue keep(loop_, run->disk.syncs(), [run] {
    return ReplaceFile(run->disk.files(), run->disk.path(), kPositionFile, run->position.Encode());
  });
  Status kept = co_await keep;
  if (!kept) LogWarning("the scrub position could not be saved: {}", kept.error().message);
}

}  // namespace shoal
