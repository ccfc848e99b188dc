#include "tests/unit/chunkserver/power_cut.h"

#include <gtest/gtest.h>
#include <pthread.h>

#include <algorithm>
#include <cstring>

#include "chunkserver/replica/layout.h"

namespace shoal::test {
namespace {

constexpr size_t kMaxImages = 400;  // not yet taken

bool OnThread(std::string_view wanted) {
  char name[16] = "";
  pthread_getname_np(pthread_self(), name, sizeof name);
  return std::string_view(name) == wanted;
}

bool IsReplica(const std::string& path) { return path.starts_with("/data/chunks/"); }

}  // namespace

bool Promise::Allows(uint32_t at, std::string_view piece, bool exact) const {
  auto same = [&](const Content& content) { return std::string_view(*content).substr(at, piece.size()) == piece; };
  auto first = later.begin();
  if (exact && !later.empty()) first = later.end() - (under_way ? 2 : 1);
  return (!exact && synced && same(synced)) || std::any_of(first, later.end(), same);
}

void Promise::Synced(const Content& content) {
  made = exists = true;
  cut = damaged = under_way = false;
  synced = content;
  later = {content};
}

bool ChunkImage::ExactFile(uint64_t chunk) const {
  auto file = promises.find({kFile, chunk});
  if (file == promises.end()) return false;
  // One that forgot looks like one that was killed.
  if (std::ranges::any_of(file->second.chain, [&](size_t member) { return fates[member] == Fate::kForgot; }))
    return false;
  return std::ranges::any_of(file->second.chain, [&](size_t member) {
    auto own = promises.find({member, chunk});
    // During the first write it may have no replica yet, and another's torn block is all there is.
    return own != promises.end() && own->second.made && Exact(member, own->second) && !own->second.damaged;
  });
}

ChunkSyncRules::Pages ChunkSyncRules::PagesOf(FakeFiles& files, const std::string& path) {
  Page pages[3] = {};
  std::string bytes = files.Content(path, 0, sizeof pages);
  std::memcpy(pages, bytes.data(), bytes.size());
  Pages found;
  if (auto header = ReplicaHeader::Decode(pages[0])) found.version = header->version.value;
  auto first = ReplicaState::Decode(pages[1]), second = ReplicaState::Decode(pages[2]);
  auto& newest = second && (!first || second->sequence > first->sequence) ? second : first;
  if (newest) found.dirty = newest->dirty_regions.to_string();
  return found;
}

std::string ChunkSyncRules::RuleOfPack() {
  if (OnThread("disk-remove")) return "slot-of-dropped";
  if (in_batch) return OnThread("disk") ? "shared-version" : "shared-copy";
  if (OnThread("disk")) return "slot";
  if (syncs_of_packed_copy_ == 0) return "packed-replica";
  --syncs_of_packed_copy_;
  return "packed-copy";
}

std::string ChunkSyncRules::RuleOf(FakeFiles& files, const std::string& call, const std::string& path) {
  std::string& changed = names_changed_by_[std::this_thread::get_id()];
  const bool temporary = path.starts_with("/data/tmp/");
  if (call == "rename" && !temporary) changed = path.substr(6, path.rfind('.') - 6);
  if (call == "rename" && temporary) changed = copies_.erase(path) ? "name-of-copy" : "name-of-unpacked";
  // A copy that goes into a pack loses its file, and then has its blocks and its slot synced.
  if (call == "unlink" && copies_.contains(path) && !OnThread("disk")) syncs_of_packed_copy_ = 2;
  // A copy begins by removing what may be in its way.
  if (call == "unlink" && temporary && !copies_.erase(path) && !*files.Exists(path)) copies_.insert(path);
  if (call == "unlink" && IsReplica(path)) changed = "name-of-dropped";
  if (call == "sync directory") {
    std::string what = std::exchange(changed, "");
    if (!what.empty()) return what;
    if (path == "/data/packs") return "name-of-pack";
    return IsReplica(path) ? "name-of-replica" : "data-directory";
  }
  if (call != "sync") return "";
  if (path.ends_with(".new")) return path.substr(6, path.size() - 10);  // ReplaceFile
  if (temporary) return copies_.contains(path) ? "copy" : "unpacked";
  if (path.starts_with("/data/packs/")) return RuleOfPack();
  if (path == "/data/history") return "history";
  if (!IsReplica(path)) return "unknown: " + path;
  Pages now = PagesOf(files, path);
  auto [before, first] = synced_.try_emplace(path, now);
  Pages last = std::exchange(before->second, now);
  if (!OnThread("disk")) return "replica";
  if (now.version != last.version) return "version";
  for (size_t i = 0; i < now.dirty.size() && i < last.dirty.size(); ++i) {
    if (now.dirty[i] > last.dirty[i]) return "region-before-write";
  }
  return "data-before-version";
}

std::vector<std::unique_ptr<FakeFiles>> ChunkRecorder::NewFiles() {
  std::vector<std::unique_ptr<FakeFiles>> made;
  for (size_t i = 0; i < kCutMembers; ++i) {
    auto files = std::make_unique<FakeFiles>(mutex_);
    EXPECT_TRUE(files->CreateDirectory("/data").has_value());
    files->SyncAll();
    files->sector = random_() % 2 ? 512 : 4096;
    files->WriteBackAtRandom(random_());
    Listen(*files, i);
    made.push_back(std::move(files));
  }
  return made;
}

std::vector<std::unique_ptr<FakeFiles>> ChunkRecorder::FilesOf(ChunkImage& image) {
  std::vector<std::unique_ptr<FakeFiles>> files;
  promises = image.promises;
  joined = image.joined;
  pack_bytes = image.pack_bytes;
  for (size_t i = 0; i < kCutMembers; ++i) {
    for (auto& [key, promise] : promises) promise.cut |= key.first == i && image.fates[i] != Fate::kKilled;
    // With the mutex of this recorder.
    files.push_back(image.files[i]->Copy(mutex_));
    Listen(*files.back(), i);
  }
  // A recovery may take what one that forgot has, and make the others equal to it: what clients may find, each may
  // have.
  for (auto& [key, promise] : promises) {
    auto file = promises.find({kFile, key.second});
    if (key.first == kFile || file == promises.end() || image.ExactFile(key.second)) continue;
    promise.cut = true;
    if (promise.later.empty()) continue;
    std::vector<Content> allowed = file->second.later;
    if (file->second.synced) allowed.push_back(file->second.synced);
    promise.later.insert(promise.later.begin(), allowed.begin(), allowed.end());
  }
  return files;
}

void ChunkRecorder::Listen(FakeFiles& files, size_t member) {
  files_.push_back(&files);
  files.before = [this, member](const std::string& call, const std::string& path) { Step(member, call, path); };
  files.fails = [this, &files, member](const std::string& call, const std::string& path) {
    if (call != "rename" && call != "unlink" && !call.starts_with("sync")) return 0;
    auto hold = Hold();
    std::string rule = names_[member].RuleOf(files, call, path);
    if (rule.empty()) return 0;
    seen_.insert(rule);
    return rule == leave_out_ ? FakeFiles::kLeaveOut : 0;
  };
}

void ChunkRecorder::Deafen() {
  auto hold = Hold();
  for (FakeFiles* files : files_) files->fails = nullptr;
  files_.clear();
}

ChunkImage ChunkRecorder::Start(const std::string& what) {
  ChunkImage image;
  image.promises = promises;
  image.joined = joined;
  image.pack_bytes = pack_bytes;
  image.step = steps_;
  image.what = what;
  return image;
}

void ChunkRecorder::Add(ChunkImage& image, size_t member, Fate fate) {
  const bool nothing_more = random_() % 4 == 0;
  image.fates[member] = fate;
  image.files[member] =
      fate == Fate::kKilled ? files_[member]->Copy() : files_[member]->AfterPowerCut(nothing_more ? nullptr : &random_);
  if (fate == Fate::kForgot) image.files[member]->SetBootId(files_[member]->BootId());
}

void ChunkRecorder::Step(size_t member, const std::string& call, const std::string& path) {
  if (files_.empty()) return;
  ++steps_;
  if (images_.size() >= kMaxImages || files_.size() < kCutMembers) return;
  auto any_fate = [this] { return static_cast<Fate>(random_() % 3); };
  const auto dice = static_cast<int>(random_() % 1000);
  const std::string what = call + " " + path;
  if (dice < one_) {
    ChunkImage image = Start(what);
    Add(image, member, any_fate());
    images_.push_back(std::move(image));
  } else if (dice < one_ + all_) {
    ChunkImage image = Start(what);
    const bool together = random_() % 2 == 0;
    const Fate fate = any_fate();
    for (size_t i = 0; i < kCutMembers; ++i) Add(image, i, together ? fate : any_fate());
    images_.push_back(std::move(image));
  }
}

std::vector<ChunkImage> ChunkRecorder::TakeImages() {
  auto hold = Hold();
  return std::exchange(images_, {});
}

}  // namespace shoal::test
