#include "metaserver/db/metadata_scrubber.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <sstream>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/proto/events.pb.h"
#include "metaserver/db/database.h"
#include "metaserver/db/manifest.h"
#include "metaserver/db/table_reader.h"

namespace shoal::meta {
namespace {

constexpr char kScrubTitle[] = "shoal metadata scrub";
constexpr int kScrubFormat = 1;
// The delay before scrubbing starts, and before a second look for database files that seemed missing.
constexpr Duration kSettling = 100ms;
constexpr Duration kKeepPosition = 60s;
constexpr Duration kLookAtFiles = 2s;
// Between two checks for missing files, wait at least this many times as long as the last check took.
constexpr int kLookPause = 200;
// The extra checks of all tables between scheduled passes are spaced to average at most 1/50 of the scrub rate.
constexpr uint64_t kVerifyShare = 50;
constexpr uint64_t kAtOnce = 256 << 10;  // bytes to read between two sleeps

}  // namespace

std::string MetadataScrubPosition::Encode() const {
  return fmt::format("{}\nformat {}\ncluster {} {}\ntable {}\npass {}\nlast {} {} {}\ndamaged {}\n", kScrubTitle,
                     kScrubFormat, cluster, incarnation, table, pass_started_ns, last_started_ns, last_ended_ns,
                     last_errors, fmt::join(damaged, " "));
}

Result<MetadataScrubPosition> MetadataScrubPosition::Decode(const std::string& text) {
  std::istringstream in(text);
  std::string title, words[6];
  std::getline(in, title);
  int format = 0;
  MetadataScrubPosition p;
  in >> words[0] >> format >> words[1] >> p.cluster >> p.incarnation >> words[2] >> p.table;
  in >> words[3] >> p.pass_started_ns >> words[4] >> p.last_started_ns >> p.last_ended_ns >> p.last_errors >> words[5];
  const bool good = in && title == kScrubTitle && words[0] == "format" && words[1] == "cluster" &&
                    words[2] == "table" && words[3] == "pass" && words[4] == "last" && words[5] == "damaged";
  if (!good) return Fail(ErrorCode::kCorrupt, "it is not a valid scrub position");
  if (format != kScrubFormat)
    return Fail(ErrorCode::kNotSupported, fmt::format("it has format {}, not {}", format, kScrubFormat));
  for (uint64_t number; in >> number;) p.damaged.insert(number);
  return p;
}

MetadataScrubber::MetadataScrubber(Database& database, const MetaServerOptions& options, Metrics& metrics)
    : database_(database),
      options_(options),
      cluster_(database.cluster().uuid()),
      incarnation_(database.life().incarnation()),
      files_(*options.files.files),
      dir_(options.data_dir + "/db"),
      last_gauge_(
          metrics.gauge("shoal_metaserver_metadata_scrub_timestamp_seconds",
                        "End of the last complete scrubbing pass over the metadata, in seconds since 1970; 0: none")),
      damaged_gauge_(metrics.gauge("shoal_metaserver_metadata_damaged_files",
                                   "Files of the metadata that scrubbing found to be damaged")) {}

void MetadataScrubber::Start() {
  if (options_.scrub_rate > 0) thread_.Start([this] { Run(); });
}

void MetadataScrubber::StartForMember() {
  first_check_ = options_.scrub_rate > 0;
  Start();
}

bool MetadataScrubber::IsVerified() const { return !first_check_ && database_.damage().found().empty(); }

bool MetadataScrubber::Verify() {
  uint64_t bytes = 0;
  for (const auto& [number, size] : Tables()) {
    if (!Check(number, size)) return false;
    bytes += size;
  }
  verify_at_ =
      Now() + std::max<Duration>(kLookAtFiles, std::chrono::seconds(kVerifyShare * bytes / options_.scrub_rate));
  first_check_ = false;
  return true;
}

std::string MetadataScrubber::PathOf(uint64_t number) const { return fmt::format("{}/{:06}.ldb", dir_, number); }

// Returns the sizes of the live tables by file number. Uses the manifest, because the directory also has tables that
// are still being written.
std::map<uint64_t, uint64_t> MetadataScrubber::Tables() const {
  const Result<std::string> path = CurrentManifest(files_, dir_);
  return (path ? ReadManifest(files_, *path) : Fail(path.error())).value_or(Manifest()).sizes;
}

// Describes which of the database's files are missing or damaged. Returns "" if none is, or if that can't be determined
// now.
std::string MetadataScrubber::WhatIsGone() const {
  const Result<bool> there = CheckFiles(files_, dir_);
  if (!there) return there.error().code == ErrorCode::kCorrupt ? "files of " + dir_ + " are missing or damaged" : "";
  if (!*there) return dir_ + " is missing or empty";
  const Result<std::string> path = CurrentManifest(files_, dir_);
  const Result<Manifest> manifest = path ? ReadManifest(files_, *path) : Fail(path.error());
  const bool bad = manifest && (manifest->first_log == 0 || (manifest->damaged_at && !manifest->only_its_end));
  return bad ? *path + " is damaged" : "";
}

// Checks, if due, that the database's files still exist. LevelDB keeps using deleted files that it has open, and would
// notice only at the next start.
void MetadataScrubber::LookAtFiles() {
  const SteadyTime began = Now();
  if (began < look_at_) return;
  std::string gone = WhatIsGone();
  look_at_ = Now() + std::max<Duration>(kLookAtFiles, kLookPause * (Now() - began));
  // A compaction between listing the directory and reading the manifest can make files seem missing, so check again.
  for (int again = 0; again < 3 && !gone.empty(); ++again) gone = thread_.Rest(kSettling) ? WhatIsGone() : "";
  if (const Status log = database_.log()->CheckLog(); !log && log.error().code == ErrorCode::kCorrupt)
    gone = log.error().message;
  if (gone.empty()) return;
  database_.damage().Note(gone);
  const MutexLock lock(mutex_);
  if (gone_.empty()) gone_ = std::move(gone);
}

void MetadataScrubber::Load() {
  Result<std::string> text = ReadSmallFile(files_, options_.data_dir + "/" + kScrubFile);
  if (!text) return;
  Result<MetadataScrubPosition> position = MetadataScrubPosition::Decode(*text);
  if (position) position_ = std::move(*position);
  if (!position) LogWarning("{}: {}: scrubbing starts from the beginning", kScrubFile, position.error().message);
}

void MetadataScrubber::Keep(bool now) {
  bool changed;
  {
    const MutexLock lock(mutex_);
    std::set<uint64_t> damaged;
    for (const auto& [number, what] : damage_) damaged.insert(number);
    changed = damaged != position_.damaged;
    position_.damaged = std::move(damaged);
    position_.cluster = cluster_;
    position_.incarnation = incarnation_;
    shown_ = position_;
  }
  const SteadyTime at = std::chrono::steady_clock::now();
  if (!now && !changed && at - kept_ < kKeepPosition) return;
  kept_ = at;
  last_gauge_.Set(position_.last_ended_ns / 1'000'000'000);
  Status kept = ReplaceFile(files_, options_.data_dir, kScrubFile, position_.Encode());
  if (!kept) LogWarning("the position of scrubbing could not be saved: {}", kept.error().message);
}

void MetadataScrubber::Run() {
  if (first_check_ && !Verify()) return;
  if (!thread_.Rest(kSettling)) return;
  Load();
  for (const auto& [number, size] : Tables()) {
    if (position_.damaged.contains(number) && !Check(number, size)) return;
  }
  Keep(false);
  const Duration every = options_.scrub_every;
  // Damage that an ordinary read reports triggers one extra pass over the tables. True if that pass is no longer
  // needed.
  bool searched = !position_.damaged.empty();
  while (!thread_.stopping()) {
    LookAtFiles();
    // Set the gauge again on each iteration, because a primary that steps down clears all gauges.
    last_gauge_.Set(position_.last_ended_ns / 1'000'000'000);
    const Duration since = std::chrono::nanoseconds(WallClock() - position_.last_started_ns);
    const bool due = position_.pass_started_ns != 0 || position_.last_started_ns == 0 || since >= every || since < 0s;
    const bool searches = !database_.damage().found().empty() && !std::exchange(searched, true);
    if (!due && !searches) {
      if (Now() >= verify_at_ && !Verify()) return;
      thread_.Rest(std::min<Duration>(every - since, kLookAtFiles / 4));
    } else if (!Pass()) {
      return Keep(true);
    }
  }
}

bool MetadataScrubber::Pass() {
  if (position_.pass_started_ns == 0) {
    position_.pass_started_ns = WallClock();
    position_.table = 0;
  }
  const std::map<uint64_t, uint64_t> tables = Tables();
  size_t seen = 0;
  for (const auto& [number, size] : tables) {
    const size_t before = seen++;
    if (number <= position_.table) continue;
    {
      const MutexLock lock(mutex_);
      part_ = static_cast<double>(before) / static_cast<double>(tables.size());
      shown_ = position_;
    }
    if (!Check(number, size)) return false;
    position_.table = number;
    Keep(false);
  }
  MetadataScrubPosition done;
  done.last_started_ns = position_.pass_started_ns;
  done.last_ended_ns = WallClock();
  {
    const MutexLock lock(mutex_);
    std::erase_if(damage_, [&](const auto& d) { return !tables.contains(d.first); });
    done.last_errors = damage_.size();
    part_ = 0;
  }
  damaged_gauge_.Set(static_cast<int64_t>(done.last_errors));
  position_ = std::move(done);
  Keep(true);
  return true;
}

// Verifies one table, and records any damage. A table that no longer exists counts as good, since a compaction has read
// all of it. Returns false if the thread was told to stop.
bool MetadataScrubber::Check(uint64_t number, uint64_t size) {
  const std::string path = PathOf(number);
  Result<std::unique_ptr<TableReader>> table = TableReader::Open(files_, path);
  if (!table && table.error().code == ErrorCode::kNotFound) {
    SetDamage(number, "");
    return true;
  }
  std::string what;
  if (!table && IsDamage(table.error())) what = table.error().message;
  uint64_t bytes = 0;
  size_t bad = 0;
  if (table && (*table)->size() != size) {
    what = path + " is another table than the database has written";
  } else if (table) {
    for (const TableReader::Block& block : (*table)->blocks()) {
      Status good = (*table)->Check(block);
      if (!good && IsDamage(good.error()) && bad++ == 0) what = good.error().message;
      bytes += block.size;
      if (bytes >= kAtOnce && !Pace(std::exchange(bytes, 0))) return false;
    }
    if (bad > 1) what += fmt::format(" ({} of its {} blocks are damaged)", bad, (*table)->blocks().size());
  }
  Result<bool> there = files_.Exists(path);
  SetDamage(number, there && !*there ? "" : std::move(what));
  return Pace(bytes);
}

bool MetadataScrubber::Pace(uint64_t bytes) {
  LookAtFiles();
  if (first_check_) return !thread_.stopping();
  return thread_.Rest(std::chrono::nanoseconds(bytes * 1'000'000'000 / options_.scrub_rate));
}

void MetadataScrubber::SetDamage(uint64_t number, std::string what) {
  if (!what.empty()) database_.damage().Note(what);
  size_t damaged;
  {
    const MutexLock lock(mutex_);
    if (what.empty()) {
      damage_.erase(number);
    } else {
      damage_[number] = what;
    }
    damaged = damage_.size();
  }
  damaged_gauge_.Set(static_cast<int64_t>(damaged));
}

void MetadataScrubber::Fill(pb::MetadataScrub* out) const {
  const MutexLock lock(mutex_);
  pb::ScrubProgress* progress = out->mutable_progress();
  progress->set_started_ns(shown_.pass_started_ns);
  progress->set_permille(static_cast<uint32_t>(1000 * part_));
  progress->set_errors(damage_.size());
  progress->set_last_ended_ns(shown_.last_ended_ns);
  progress->set_last_errors(shown_.last_errors);
  for (const auto& [number, what] : damage_) out->add_damage(what);
  if (!gone_.empty()) {
    out->add_damage(gone_);
    out->set_next(
        "the metaserver may not start again: while it runs, back the metadata up with 'shoal meta backup FILE'");
  }
  if (const std::string found = database_.damage().found(); out->damage().empty() && !found.empty())
    out->add_damage(dir_ + ": " + found);
}

}  // namespace shoal::meta
