#include "metaserver/backup/lacking.h"

#include <fmt/format.h>
#include <leveldb/db.h>
#include <sys/stat.h>

#include <algorithm>
#include <map>
#include <memory>
#include <unordered_set>

#include "common/proto/record.pb.h"
#include "metaserver/db/keys.h"
#include "metaserver/db/slice.h"
#include "metaserver/db/verified.h"

namespace shoal::meta {
namespace {

constexpr size_t kMostShorter = 100'000;  // inodes that are kept in memory until their names are found
constexpr size_t kDeepest = 4096;

// The records of one kind. What can't be read is passed over.
template <typename T>
class Records {
 public:
  Records(leveldb::DB* db, const Key& prefix)
      : end_(prefix.PrefixEnd()), it_(db->NewIterator(Verified(nullptr, false))) {
    it_->Seek(SliceOf(prefix));
  }
  bool valid() const { return it_->Valid() && ViewOf(it_->key()) < end_.view(); }
  bool whole() const { return it_->status().ok(); }
  std::string_view key() const { return ViewOf(it_->key()); }
  const T& record() {
    (void)record_.ParseFromArray(it_->value().data(), static_cast<int>(it_->value().size()));
    return record_;
  }
  void Next() { it_->Next(); }
  // Goes on to this key; whether it is there.
  bool Find(std::string_view key) {
    while (valid() && this->key() < key) Next();
    return valid() && this->key() == key;
  }

 private:
  const Key end_;
  std::unique_ptr<leveldb::Iterator> it_;
  T record_;
};

class Comparison {
 public:
  Comparison(leveldb::DB* old, leveldb::DB* restored, size_t most) : old_(old), restored_(restored), most_(most) {}

  Lacking Run() {
    FindShorter();
    FindNames();
    return std::move(lacking_);
  }

 private:
  void FindShorter() {
    Records<pb::InodeRecord> old(old_, Key(KeyKind::kInode)), restored(restored_, Key(KeyKind::kInode));
    for (; old.valid(); old.Next()) {
      if (!restored.Find(old.key())) continue;
      const pb::InodeRecord& before = old.record();
      if (!S_ISREG(before.mode()) || before.size() <= restored.record().size()) continue;
      lacking_.shorter++;
      if (shorter_.size() < kMostShorter) shorter_.insert(Key::FromBytes(old.key()).number(0));
    }
    lacking_.complete &= old.whole();
  }

  void FindNames() {
    Records<pb::DentryBucket> old(old_, Key(KeyKind::kDentry)), restored(restored_, Key(KeyKind::kDentry));
    for (; old.valid(); old.Next()) {
      const uint64_t parent = Key::FromBytes(old.key()).number(0);
      const pb::DentryBucket& before = old.record();
      const pb::DentryBucket none;
      const pb::DentryBucket& now = restored.Find(old.key()) ? restored.record() : none;
      for (const pb::DentryRecord& entry : before.entries()) {
        const bool there = std::ranges::any_of(now.entries(), [&](const pb::DentryRecord& e) {
          return e.name() == entry.name() && e.inode() == entry.inode();
        });
        lacking_.names += !there;
        if (there && !shorter_.contains(entry.inode())) continue;
        if (lacking_.files.size() < most_) lacking_.files.push_back({PathOf(parent, entry.name()), there});
      }
    }
    lacking_.complete &= old.whole();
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

  // Its parent and its name. A directory whose records can't be read stands in the root, by its number.
  std::pair<uint64_t, std::string> FindDirectory(uint64_t inode) const {
    std::string value;
    pb::InodeRecord record;
    const Key key = InodeKey(InodeId(inode));
    if (old_->Get(Verified(), SliceOf(key), &value).ok() && record.ParseFromString(value)) {
      Records<pb::DentryBucket> buckets(old_, Key(KeyKind::kDentry, record.parent()));
      for (; buckets.valid(); buckets.Next()) {
        for (const pb::DentryRecord& entry : buckets.record().entries()) {
          if (entry.inode() == inode) return {record.parent(), entry.name()};
        }
      }
    }
    return {kRootInode.value, fmt::format("(inode {:#x})", inode)};
  }

  leveldb::DB* old_;
  leveldb::DB* restored_;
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
