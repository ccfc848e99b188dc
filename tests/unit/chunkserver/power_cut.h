// Power cuts under chunkservers: what is there after each of them, against what was promised before.
#pragma once

#include <array>
#include <atomic>
#include <map>
#include <memory>
#include <random>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "common/base/ids.h"
#include "tests/support/fake_files.h"

namespace shoal::test {

constexpr size_t kCutMembers = 3;

// The parts of a chunk that the workload uses, one behind the other in Content: over the borders of regions and of a
// page of the table, and far from all others.
constexpr uint32_t kWindowBytes = 16 << 10;
constexpr std::array<uint32_t, 4> kWindows = {0, 248 << 10, 511 * 4096 - (8 << 10), 40 << 20};
constexpr uint32_t kContentBytes = kWindowBytes * kWindows.size();
constexpr uint32_t ChunkOffset(uint32_t at) { return kWindows[at / kWindowBytes] + at % kWindowBytes; }

using Content = std::shared_ptr<const std::string>;

// What was promised of a replica, or to clients of a chunk. A plain value.
struct Promise {
  bool made = false;           // something of it was acknowledged
  bool exists = false;         // durable: it is there after a power cut
  bool gone = false;           // durable: it is not
  bool cut = false;            // lost its power since it was made or recovered: what was not synced may be lost already
  bool damaged = false;        // a bit was flipped
  uint32_t version = 0;        // durable: at least this
  Content synced;              // of what exists
  std::vector<Content> later;  // what it was since, last the newest; a write under way is the last or not yet
  bool under_way = false;
  std::vector<size_t> chain;  // of a chunk: its replicas, as the metaserver has them on record

  // Whether this may be there; `exact`: nothing that was acknowledged is lost.
  bool Allows(uint32_t at, std::string_view piece, bool exact) const;
  void Synced(const Content& content);
};

// By member and chunk; kFile in place of the member: what was promised to clients.
using Promises = std::map<std::pair<size_t, uint64_t>, Promise>;
constexpr size_t kFile = SIZE_MAX;

// How a member ended. kForgot: its disk lost what a power cut may take, but the operating system goes on.
enum class Fate { kKilled, kCut, kForgot };

// What was left of the members at one moment.
struct ChunkImage {
  std::array<std::unique_ptr<FakeFiles>, kCutMembers> files;  // null: not looked at
  std::array<Fate, kCutMembers> fates{};
  Promises promises;
  uint64_t pack_bytes = 0;
  bool joined = false;  // the members belong to a cluster
  uint64_t step = 0;
  std::string what;  // the call that was to come

  bool whole() const { return files[0] && files[1] && files[2]; }
  bool Exact(size_t member, const Promise& of_member) const { return fates[member] == Fate::kKilled && !of_member.cut; }
  // Of a chunk: somebody who has all of it was only killed.
  bool ExactFile(uint64_t chunk) const;
};

// Says which rule of durability (docs/internals/power-cuts.md) a call that syncs something carries out. Called with all
// calls on one member's files, as FakeFiles calls `fails`.
class ChunkSyncRules {
 public:
  // "" for calls that sync nothing.
  std::string RuleOf(FakeFiles& files, const std::string& call, const std::string& path);

  std::atomic<bool> in_batch{false};  // the member carries one out

 private:
  // Of a replica file, at its last sync. A plain value.
  struct Pages {
    uint32_t version = 0;
    std::string dirty;
  };
  static Pages PagesOf(FakeFiles& files, const std::string& path);
  std::string RuleOfPack();
  std::map<std::string, Pages> synced_;
  std::set<std::string> copies_;                             // in tmp/; what else is there is being unpacked
  std::map<std::thread::id, std::string> names_changed_by_;  // what a directory's next sync on that thread is for
  int syncs_of_packed_copy_ = 0;                             // that are still to come
};

// Takes images at the steps of all members, which share a mutex. Owner: a test; any thread.
class ChunkRecorder {
 public:
  // `one`, `all`: of 1000 steps, so many give images of that member alone, and of all.
  ChunkRecorder(uint64_t seed, int one, int all, std::string leave_out)
      : random_(seed), one_(one), all_(all), leave_out_(std::move(leave_out)) {}
  ~ChunkRecorder() { Deafen(); }
  std::vector<std::unique_ptr<FakeFiles>> NewFiles();
  // The files of an image, for members that come back. From now on only these.
  std::vector<std::unique_ptr<FakeFiles>> FilesOf(ChunkImage& image);
  void Deafen();
  void SetInBatch(bool in_batch) {
    for (ChunkSyncRules& rules : names_) rules.in_batch = in_batch;
  }

  std::atomic<uint64_t> pack_bytes{0};  // of the members
  std::atomic<bool> joined{false};
  Promises promises;  // with the files held

  std::vector<ChunkImage> TakeImages();
  uint64_t steps() const { return steps_; }
  const std::set<std::string>& rules() const { return seen_; }
  const std::string& leave_out() const { return leave_out_; }
  [[nodiscard]] std::unique_lock<std::recursive_mutex> Hold() { return std::unique_lock(*mutex_); }

 private:
  void Listen(FakeFiles& files, size_t member);
  void Step(size_t member, const std::string& call, const std::string& path);
  ChunkImage Start(const std::string& what);
  void Add(ChunkImage& image, size_t member, Fate fate);

  std::shared_ptr<std::recursive_mutex> mutex_ = std::make_shared<std::recursive_mutex>();
  std::vector<FakeFiles*> files_;  // empty: deaf
  std::array<ChunkSyncRules, kCutMembers> names_;
  std::mt19937_64 random_;
  const int one_, all_;
  const std::string leave_out_;
  std::atomic<uint64_t> steps_{0};
  std::set<std::string> seen_;
  std::vector<ChunkImage> images_;
};

}  // namespace shoal::test
