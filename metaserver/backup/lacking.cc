#include "metaserver/backup/lacking.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <map>
#include <unordered_set>

#include "common/proto/record.pb.h"
#include "metaserver/db/cursor.h"

namespace shoal::meta {
namespace {

// The most shortened files whose inode numbers are remembered to find their paths. Further ones are only counted.
constexpr size_t kMostShorter = 100'000;
constexpr size_t kDeepest = 4096;

// Advances `cursor` to the first record at or after `key`. Returns whether `key` exists.
template <typename T>
bool AdvanceTo(RecordCursor<T>& cursor, const Key& key) {
  while (cursor.valid() && cursor.key() < key) cursor.Next();
  return cursor.valid() && cursor.key() == key;
}

class Comparison {
 public:
  Comparison(leveldb::DB* old, leveldb::DB* restored, size_t most)
      : old_{.db = old, .fill_cache = false}, restored_{.db = restored, .fill_cache = false}, most_(most) {}

  Lacking Run() {
    FindShorter();
    FindNames();
    return std::move(lacking_);
  }

 private:
  void FindShorter() {
    RecordCursor<pb::InodeRecord> old(old_, KeyKind::kInode), restored(restored_, KeyKind::kInode);
    for (; old.valid(); old.Next()) {
      if (!AdvanceTo(restored, old.key())) continue;
      const pb::InodeRecord& before = old.record();
      if (!S_ISREG(before.mode()) || before.size() <= restored.record().size()) continue;
      lacking_.shorter++;
      if (shorter_.size() < kMostShorter) shorter_.insert(old.key().number(0));
    }
    lacking_.complete &= old.status().has_value();
  }

  void FindNames() {
    RecordCursor<pb::DentryBucket> old(old_, KeyKind::kDentry), restored(restored_, KeyKind::kDentry);
    for (; old.valid(); old.Next()) {
      const uint64_t parent = old.key().number(0);
      const pb::DentryBucket& before = old.record();
      const pb::DentryBucket none;
      const pb::DentryBucket& now = AdvanceTo(restored, old.key()) ? restored.record() : none;
      for (const pb::DentryRecord& entry : before.entries()) {
        const bool there = std::ranges::any_of(now.entries(), [&](const pb::DentryRecord& e) {
          return e.name() == entry.name() && e.inode() == entry.inode();
        });
        lacking_.names += !there;
        if (there && !shorter_.contains(entry.inode())) continue;
        if (lacking_.files.size() < most_) lacking_.files.push_back({PathOf(parent, entry.name()), there});
      }
    }
    lacking_.complete &= old.status().has_value();
  }

  std::string PathOf(uint64_t parent, std::string path) {
    for (size_t depth = 0; parent != kRootInode.value && depth < kDeepest; ++depth) {
      auto [known, fresh] = directories_.try_emplace(parent);
      if (fresh) known->second = FindDirectory(parent);
      path = known->second.second + "/" + path;
      parent = known->second.first;
    }
    return path;
  }

  // Returns the directory's parent and name. If its records can't be read, returns the root and a name made of its
  // inode number.
  std::pair<uint64_t, std::string> FindDirectory(uint64_t inode) const {
    pb::InodeRecord record;
    if (DbReader{old_.db}.Find(InodeKey(InodeId(inode)), &record).value_or(false)) {
      RecordCursor<pb::DentryBucket> buckets(old_, Key(KeyKind::kDentry, record.parent()));
      for (; buckets.valid(); buckets.Next()) {
        for (const pb::DentryRecord& entry : buckets.record().entries()) {
          if (entry.inode() == inode) return {record.parent(), entry.name()};
        }
      }
    }
    return {kRootInode.value, fmt::format("(inode {:#x})", inode)};
  }

  const DbReader old_, restored_;
  const size_t most_;
  Lacking lacking_;
  std::unordered_set<uint64_t> shorter_;
  std::map<uint64_t, std::pair<uint64_t, std::string>> directories_;  // parent and name, by inode
};

}  // namespace

Lacking FindLacking(leveldb::DB* old, leveldb::DB* restored, size_t most) {
  return Comparison(old, restored, most).Run();
}

}  // namespace shoal::meta
