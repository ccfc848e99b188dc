#include "metaserver/events/history.h"

#include <algorithm>

#include "common/base/checksum.h"
#include "common/base/log.h"

namespace shoal::meta {
namespace {

constexpr size_t kSumBytes = 8;
constexpr char kHistoryFile[] = "/events.history";
constexpr size_t kMostHistory = 4 << 20;
constexpr int64_t kHourNs = 3600'000'000'000;

size_t LevelFor(uint32_t seconds) { return seconds <= 3600 ? 0 : seconds <= 24 * 3600 ? 1 : 2; }

}  // namespace

void History::Sum(const pb::Sample& sample, pb::Sample* into) {
  into->set_time_ns(sample.time_ns());
  into->set_window_ms(into->window_ms() + sample.window_ms());
  into->set_operation_p99_ns(std::max(into->operation_p99_ns(), sample.operation_p99_ns()));
  const pb::Activity& a = sample.all();
  pb::Activity& sum = *into->mutable_all();
  sum.set_operations(sum.operations() + a.operations());
  sum.set_operation_ns(sum.operation_ns() + a.operation_ns());
  sum.set_reads(sum.reads() + a.reads());
  sum.set_read_bytes(sum.read_bytes() + a.read_bytes());
  sum.set_writes(sum.writes() + a.writes());
  sum.set_written_bytes(sum.written_bytes() + a.written_bytes());
  sum.set_transfer_ns(sum.transfer_ns() + a.transfer_ns());
}

void History::Add(const pb::Sample& sample) {
  // Expire the finest samples by age as well as by count, because after a long downtime they may be over an hour old.
  std::deque<pb::Sample>& recent = levels_[0].samples;
  while (!recent.empty() && recent.front().time_ns() < sample.time_ns() - kHourNs) recent.pop_front();
  for (Level& level : levels_) {
    Sum(sample, &level.open);
    if (level.open.window_ms() < level.step_ms) continue;
    if (level.samples.size() >= level.kept) level.samples.pop_front();
    level.samples.push_back(std::move(level.open));
    level.open.Clear();
  }
}

void History::Fill(uint32_t seconds, pb::TopResponse* out) const {
  const Level& level = levels_[LevelFor(seconds)];
  for (const pb::Sample& sample : level.samples) *out->add_history() = sample;
  if (level.open.window_ms() > 0) *out->add_history() = level.open;
}

void History::Take(uint32_t seconds, const pb::TopResponse& filled) {
  Level& level = levels_[LevelFor(seconds)];
  level.samples.assign(filled.history().begin(), filled.history().end());
  level.open.Clear();
  if (!level.samples.empty() && level.samples.back().window_ms() < level.step_ms) {
    level.open = level.samples.back();
    level.samples.pop_back();
  }
  while (level.samples.size() > level.kept) level.samples.pop_front();
}

void History::Load(Files& files, const std::string& dir) {
  const Result<std::string> bytes = ReadSmallFile(files, dir + kHistoryFile, kMostHistory);
  if (bytes && !Decode(*bytes)) LogWarning("the history of the cluster's activity is damaged: it begins anew");
}

// Replaces the file without syncing it. If a power cut leaves it incomplete, its checksum reveals that on loading.
void History::Save(Files& files, const std::string& dir, const std::string& bytes) {
  const std::string path = dir + kHistoryFile, fresh = path + ".new";
  (void)files.Unlink(fresh);
  Result<std::unique_ptr<DiskFile>> file = files.Open(fresh, Files::Mode::kCreate);
  Status kept =
      file ? (*file)->Write(0, {reinterpret_cast<const uint8_t*>(bytes.data()), bytes.size()}) : Fail(file.error());
  if (kept) kept = files.Rename(fresh, path);
  if (!kept) LogWarning("the history of the cluster's activity could not be saved: {}", kept.error().message);
}

// The format is a checksum followed by a HistoryFile message. The per-minute and half-hour sums share one list; Decode
// tells them apart by their window length.
std::string History::Encode() const {
  pb::HistoryFile all;
  for (const Level& level : levels_) {
    for (const pb::Sample& sample : level.samples) *(level.step_ms == 0 ? all.add_recent() : all.add_sums()) = sample;
    if (level.step_ms != 0) *all.add_open() = level.open;
  }
  const std::string bytes = all.SerializeAsString();
  const uint64_t sum = Checksum(bytes);
  return std::string(reinterpret_cast<const char*>(&sum), kSumBytes) + bytes;
}

bool History::Decode(const std::string& bytes) {
  pb::HistoryFile all;
  uint64_t sum = 0;
  if (bytes.size() >= kSumBytes) bytes.copy(reinterpret_cast<char*>(&sum), kSumBytes);
  const std::string_view rest = std::string_view(bytes).substr(std::min(kSumBytes, bytes.size()));
  if (bytes.size() < kSumBytes || sum != Checksum(rest) ||
      !all.ParseFromArray(rest.data(), static_cast<int>(rest.size())))
    return false;
  levels_[0].samples.assign(all.recent().begin(), all.recent().end());
  if (all.open_size() == 2) {
    levels_[1].open = all.open(0);
    levels_[2].open = all.open(1);
  }
  for (const pb::Sample& sample : all.sums()) {
    Level& level = levels_[sample.window_ms() < levels_[2].step_ms ? 1 : 2];
    if (level.samples.size() < level.kept) level.samples.push_back(sample);
  }
  return true;
}

}  // namespace shoal::meta
