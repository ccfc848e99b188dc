#include "metaserver/survey/loss_watch.h"

#include <algorithm>

#include "common/base/log.h"
#include "metaserver/chunks/chunkservers.h"
#include "metaserver/chunks/damage.h"
#include "metaserver/chunks/repair.h"
#include "metaserver/events/journal.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {
namespace {

constexpr size_t kMaxLost = 100000;   // looked at for one answer
constexpr size_t kReadAtOnce = 256;   // read in one operation
constexpr size_t kUsersPerScan = 10;  // what the search for the files of a shared chunk counts for in kMaxLost
constexpr size_t kMaxNamed = 16;
constexpr size_t kMaxDepth = 4096;  // of a path
constexpr Duration kLookEvery = 5s, kFindEvery = 60s;

}  // namespace

void LossWatch::Tick() {
  auto now = std::chrono::steady_clock::now();
  size_t bad = damage_.bad.size() + damage_.lost_blocks.size();
  bool changed = bad != bad_before_;
  if (!looking_ && (changed || (bad > 0 && now >= next_look_))) {
    bad_before_ = bad;
    next_look_ = now + kLookEvery;
    looking_ = true;
    background_.Spawn(LookAtBad());
  }
}

std::set<uint64_t> LossWatch::BadChunks() const {
  std::set<uint64_t> chunks;
  for (const auto& [instance, copy] : damage_.bad) {
    if (chunks.size() < kMaxLost) chunks.insert(copy.chunk.value);
  }
  for (const auto& [chunk, blocks] : damage_.lost_blocks) chunks.insert(chunk.value);
  return chunks;
}

Task<void> LossWatch::LookAtBad() {
  std::set<uint64_t> chunks = BadChunks();
  Result<Found> found = co_await JudgeAll(std::move(chunks));
  looking_ = false;
  if (found) SetHealth(*found);
}

void LossWatch::SetHealth(const Found& found) {
  bool before = health_.has_value();
  if (found.chunks_lost == 0) {
    if (!before) journal_.Note({.kind = EventKind::kFilesBack, .text = "no lost chunks are left"});
    health_ = {};
    return;
  }
  std::string name = found.files_lost.empty() ? "" : NameOf(*found.files_lost.begin());
  health_ = Fail(
      ErrorCode::kCorrupt,
      fmt::format("{} chunks of {} files are lost, as they have no good copy{}{}; to list the files, run 'shoal fsck'",
                  found.chunks_lost, found.files_lost.size(), found.coded_lost ? " or too few parts" : "",
                  name.empty() ? "" : " (/" + name + ")"));
  if (before) journal_.Note({.kind = EventKind::kFilesLost, .text = health_.error().message});
}

Task<Result<LossWatch::Found>> LossWatch::Look() {
  std::set<uint64_t> chunks = BadChunks();
  for (ChunkId chunk : repairer_.Backlog(kMaxLost)) chunks.insert(chunk.value);
  CO_TRY(co_await AddAway(&chunks));
  Result<Found> found = co_await JudgeAll(std::move(chunks));
  if (found) SetHealth(*found);
  co_return found;
}

Task<Status> LossWatch::AddAway(std::set<uint64_t>* chunks) {
  std::vector<ServerId> away;
  for (const auto& [id, entry] : servers_.registry().all()) {
    if (servers_.registry().State(entry, BootNow()) != ServerState::kLive) away.push_back(id);
  }
  for (ServerId server : away) {
    Key next(KeyKind::kByServer, server.value);
    Key end = next.PrefixEnd();
    while (!next.empty() && chunks->size() < kMaxLost) {
      Store::ScanOptions options;
      options.start = next;
      options.end = end;
      options.filter = [chunks](const Key& key, std::string_view) {
        chunks->insert(key.number(1));
        return false;
      };
      CO_TRY_ASSIGN(Store::ScanResult found, co_await store_.Scan(std::move(options)));
      next = found.next;
    }
  }
  co_return Status();
}

Status LossWatch::JudgeSome(View& view, const ClusterHealth& health, const std::vector<uint64_t>& chunks, size_t at,
                            std::vector<Judged>* judged) {
  judged->clear();
  size_t end = std::min(chunks.size(), at + kReadAtOnce);
  for (size_t i = at; i < end; i++) view.Want<pb::ChunkRecord>(ChunkKey(ChunkId(chunks[i])));
  for (size_t i = at; i < end; i++) {
    TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(ChunkId(chunks[i])));
    pb::Safety safety = record ? health.Judge(ChunkId(chunks[i]), *record) : pb::SAFE;
    if (!IsTrouble(safety)) continue;
    Judged& one = judged->emplace_back();
    one.safety = safety;
    one.coded = IsCoded(*record);
    if (safety < pb::UNAVAILABLE) continue;
    if (record->references() > 0) {
      one.shared = ChunkId(chunks[i]);
    } else {
      TRY(AddUserOfExtent(view, InodeId(record->inode()), record->index(), &one.users));
    }
  }
  return {};
}

Task<Result<LossWatch::Found>> LossWatch::JudgeAll(std::set<uint64_t> chunks) {
  ClusterHealth health(servers_, damage_);
  std::vector<uint64_t> all(chunks.begin(), chunks.end());
  Found found;
  size_t users_read = 0;
  for (size_t at = 0; at < all.size(); at += kReadAtOnce) {
    std::vector<Judged> judged;
    auto op = [&](View& view) { return JudgeSome(view, health, all, at, &judged); };
    CO_TRY(co_await driver_.Execute(op));
    for (Judged& j : judged) {
      const bool counted_only = j.shared && users_read >= kMaxLost;
      if (j.shared && !counted_only) {
        CO_TRY_ASSIGN(j.users, co_await UsersOfShared(driver_, store_, j.shared));
        users_read += kUsersPerScan + j.users.size();
      }
      if (j.safety >= pb::UNAVAILABLE && j.users.empty() && !counted_only) continue;  // deleted
      found.chunks_short += IsShort(j.safety);
      found.chunks_unavailable += j.safety == pb::UNAVAILABLE;
      found.chunks_lost += j.safety == pb::LOST;
      found.coded_unavailable += j.coded && j.safety == pb::UNAVAILABLE;
      found.coded_lost += j.coded && j.safety == pb::LOST;
      if (j.safety == pb::UNAVAILABLE) found.files_unavailable.insert(j.users.begin(), j.users.end());
      if (j.safety == pb::LOST) found.files_lost.insert(j.users.begin(), j.users.end());
    }
  }
  co_return found;
}

void LossWatch::FillTroubled(const Found& found, pb::ClusterStatusResponse* out) {
  auto add = [&](const std::set<ChunkUser>& users, pb::Safety safety) {
    for (const ChunkUser& user : users) {
      if (out->troubled_size() >= static_cast<int>(kMaxNamed)) return;
      pb::TroubledFile* file = out->add_troubled();
      file->set_inode(user.inode);
      file->set_safety(safety);
      file->set_path(NameOf(user));
    }
  };
  add(found.files_lost, pb::LOST);
  add(found.files_unavailable, pb::UNAVAILABLE);
}

// ---- names: an inode does not know its own, so all directories are looked through, once ----

std::string LossWatch::NameOf(const ChunkUser& file) {
  if (file.keeper != ChunkUser::Keeper::kName) return file.Label();
  const uint64_t inode = file.inode;
  auto known = names_.find(inode);
  if (known != names_.end() && !known->second.empty()) return known->second;
  if (known == names_.end()) {
    if (names_.size() >= 4 * kMaxNamed) names_.clear();
    names_.emplace(inode, "");
    new_names_ = true;
  }
  auto now = std::chrono::steady_clock::now();
  if (!finding_ && !background_.stopping() && (new_names_ || now >= next_find_)) {
    finding_ = true;
    new_names_ = false;
    next_find_ = now + kFindEvery;
    background_.Spawn(FindNames());
  }
  return {};
}

// Parent and name of those inodes that have an entry in the range.
Task<Result<std::map<uint64_t, std::pair<uint64_t, std::string>>>> LossWatch::FindEntries(Key start, Key end,
                                                                                          std::set<uint64_t> inodes) {
  std::map<uint64_t, std::pair<uint64_t, std::string>> found;
  Key next = start;
  while (!next.empty() && found.size() < inodes.size()) {
    if (background_.stopping()) co_return Fail(ErrorCode::kCancelled, "the metaserver is stopping");
    Store::ScanOptions options;
    options.start = next;
    options.end = end;
    options.filter = [&found, &inodes](const Key& key, std::string_view value) {
      pb::DentryBucket bucket;
      if (!bucket.ParseFromArray(value.data(), static_cast<int>(value.size()))) return false;
      for (const pb::DentryRecord& entry : bucket.entries()) {
        if (inodes.contains(entry.inode())) found.try_emplace(entry.inode(), key.number(0), entry.name());
      }
      return false;
    };
    CO_TRY_ASSIGN(Store::ScanResult scanned, co_await store_.Scan(std::move(options)));
    next = scanned.next;
  }
  co_return found;
}

Task<Result<std::string>> LossWatch::PathOf(uint64_t parent, std::string name) {
  std::string path = std::move(name);
  for (size_t depth = 0; parent != kRootInode.value; depth++) {
    uint64_t above = 0;
    auto op = [&](View& view) -> Status {
      TRY_ASSIGN(const pb::InodeRecord* directory, view.GetInode(InodeId(parent)));
      above = directory ? directory->parent() : 0;
      return {};
    };
    CO_TRY(co_await driver_.Execute(op));
    if (above == 0 || depth > kMaxDepth) co_return Fail(ErrorCode::kNotFound, "it was removed meanwhile");
    Key start(KeyKind::kDentry, above);
    std::set<uint64_t> wanted{parent};
    CO_TRY_ASSIGN(auto found, co_await FindEntries(start, start.PrefixEnd(), std::move(wanted)));
    if (found.empty()) co_return Fail(ErrorCode::kNotFound, "it was renamed meanwhile");
    path = found.begin()->second.second + "/" + path;
    parent = above;
  }
  co_return path;
}

Task<void> LossWatch::FindNames() {
  std::set<uint64_t> inodes;
  for (const auto& [inode, name] : names_) {
    if (name.empty()) inodes.insert(inode);
  }
  Key start(KeyKind::kDentry);
  auto found = co_await FindEntries(start, start.PrefixEnd(), std::move(inodes));
  if (found) {
    for (const auto& [inode, place] : *found) {
      Result<std::string> path = co_await PathOf(place.first, place.second);
      if (path) names_[inode] = *path;
    }
  }
  finding_ = false;
  next_look_ = {};  // so that health() names it
}

}  // namespace shoal::meta
