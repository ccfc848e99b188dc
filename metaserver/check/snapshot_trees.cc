// Checks that snapshots are complete: each name has its inode, and each inode has as many entries, extents and xattrs
// as it says.
//
// All snapshots are walked at once, so an inode is usually visited once however many of them contain it. A tree that
// was moved between snapshots, or a file with several names, may be visited again.
#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>

#include "common/base/printable.h"
#include "metaserver/check/invariants.h"

namespace shoal::meta {
namespace {

constexpr size_t kFilesSorted = 200'000;

// A directory entry through which an inode is reached in consecutive snapshots of one tree. [begin, end) are those
// snapshots' positions in SnapshotTrees::order_.
struct Sight {
  uint64_t directory = 0;  // the entry's directory; 0 if the inode is the snapshots' root
  uint32_t type = 0;
  size_t begin = 0, end = 0;
  auto operator<=>(const Sight&) const = default;
};
using Sights = std::vector<Sight>;

// A counter for each snapshot. Stores the differences between adjacent snapshots' counters, so that adding to a range
// of snapshots takes two updates.
struct SnapshotTally {
  void Add(const Sight& sight, uint64_t n) {
    if (n == 0) return;
    steps[sight.begin] += n;
    steps[sight.end] -= n;
  }
  std::map<size_t, uint64_t> steps;
};

// Cursors over the current records of one kind, and over the lists of their old versions.
template <typename T>
struct VersionCursors {
  VersionCursors(CheckRun& run, KeyKind of)
      : kind(of), live(run.reader(), of), lists(run.reader(), VersionsKey(Key(of, 0)).kind()) {}
  KeyKind kind;
  RecordCursor<T> live;
  RecordCursor<pb::VersionList> lists;
};

class SnapshotTrees {
 public:
  explicit SnapshotTrees(CheckRun& run) : run_(run) {}

  Status Run() {
    for (const auto& [number, snapshot] : run_.snapshots) {
      if (snapshot.state() != pb::SnapshotRecord::DELETING) order_.push_back({snapshot.area(), number});
    }
    std::ranges::sort(order_);
    for (size_t i = 0; i < order_.size(); ++i) directories_[order_[i].area].push_back({0, S_IFDIR, i, i + 1});
    // Visit directories in repeated sweeps by ascending inode number. A directory then usually comes after every parent
    // that it has in any snapshot, and so is visited only once.
    for (uint64_t last = 0; !directories_.empty();) {
      const auto next = directories_.upper_bound(last);
      auto directory = directories_.extract(next == directories_.end() ? directories_.begin() : next);
      last = directory.key();
      TRY(Visit(last, std::move(directory.mapped())));
      if (files_.size() < kFilesSorted && !directories_.empty()) continue;
      for (auto& [id, sights] : std::exchange(files_, {})) {
        TRY(Visit(id, std::move(sights)));
      }
    }
    return {};
  }

 private:
  struct Taken {
    uint64_t area = 0, number = 0;
    auto operator<=>(const Taken&) const = default;
  };

  Status Visit(uint64_t id, Sights named) {
    named = Joined(std::move(named));
    SnapshotTally missing, entries, extents, xattrs;
    for (const Sight& sight : named) missing.Add(sight, 1);
    Sights found;
    TRY(EachSeen(inodes_, id, named, [&](const Sight& sight, const pb::InodeRecord& inode) {
      if (!Fits(id, inode, sight)) return;
      missing.Add(sight, -1);
      found.push_back({0, 0, sight.begin, sight.end});
    }));
    ExpectZero(missing, id, "it is missing, or is not what its name refers to");
    // Merge the ranges, so that each snapshot counts once even if the inode has several names in it.
    found = Joined(std::move(found));
    TRY(EachSeen(counts_, id, found, [&](const Sight& sight, const pb::InodeRecord& inode) {
      entries.Add(sight, inode.entries());
      extents.Add(sight, inode.extents());
      xattrs.Add(sight, inode.has_xattrs());
    }));
    TRY(EachSeen(buckets_, id, found, [&](const Sight& sight, const pb::DentryBucket& bucket) {
      entries.Add(sight, -bucket.entries_size());
      for (const pb::DentryRecord& entry : bucket.entries())
        (S_ISDIR(entry.type()) ? directories_ : files_)[entry.inode()].push_back(
            {id, entry.type(), sight.begin, sight.end});
    }));
    TRY(EachSeen(extents_, id, found, [&](const Sight& sight, const auto&) { extents.Add(sight, -1); }));
    TRY(EachSeen(xattrs_, id, found, [&](const Sight& sight, const auto&) { xattrs.Add(sight, -1); }));
    ExpectZero(entries, id, "it does not have as many entries as it counts");
    ExpectZero(extents, id, "it does not have as many chunks as it counts");
    ExpectZero(xattrs, id, "its extended attributes are not as it is marked");
    return {};
  }

  // Returns whether `inode` matches the entry that led to it. A directory matches only an entry in its recorded parent,
  // and a snapshot's root matches no entry, so the walk ends even if damaged metadata has cycles.
  bool Fits(uint64_t id, const pb::InodeRecord& inode, const Sight& sight) const {
    if ((inode.mode() & S_IFMT) != sight.type || inode.nlink() == 0 || inode.trash().dormant()) return false;
    if (!S_ISDIR(inode.mode()) || sight.directory == 0) return true;
    return inode.parent() == sight.directory && order_[sight.begin].area != id;
  }

  Sights Joined(Sights sights) const {
    std::ranges::sort(sights);
    Sights joined;
    for (const Sight& sight : sights) {
      Sight* last = joined.empty() ? nullptr : &joined.back();
      const bool joins = last && last->directory == sight.directory && last->type == sight.type &&
                         last->end >= sight.begin && order_[last->begin].area == order_[sight.begin].area;
      if (joins) last->end = std::max(last->end, sight.end);
      else joined.push_back(sight);
    }
    return joined;
  }

  // Returns `sights` restricted to the snapshots numbered `first` to `last`, inclusive.
  Sights Clipped(const Sights& sights, uint64_t first, uint64_t last) const {
    Sights clipped;
    for (Sight sight : sights) {
      const Taken *begin = order_.data() + sight.begin, *end = order_.data() + sight.end;
      sight.begin = std::ranges::lower_bound(begin, end, first, {}, &Taken::number) - order_.data();
      sight.end = std::ranges::upper_bound(begin, end, last, {}, &Taken::number) - order_.data();
      if (sight.begin < sight.end) clipped.push_back(sight);
    }
    return clipped;
  }

  // Calls `each(sight, record)` for each current or old version of inode `id`'s records, once per range of snapshots in
  // `sights` that includes that version. `sight` is that range, cut to the version's lifetime.
  template <typename T, typename Each>
  Status EachSeen(VersionCursors<T>& of, uint64_t id, const Sights& sights, Each each) {
    const Key first(of.kind, id);
    for (of.live.Seek(first); of.live.valid() && of.live.key().number(0) == id; of.live.Next()) {
      TRY(run_.Step());
      for (const Sight& sight : Clipped(sights, of.live.record().since(), UINT64_MAX)) each(sight, of.live.record());
    }
    for (of.lists.Seek(VersionsKey(first)); of.lists.valid() && of.lists.key().number(0) == id; of.lists.Next()) {
      for (const auto& version : of.lists.record().versions()) {
        TRY(run_.Step());
        for (const Sight& sight : Clipped(sights, version.since(), version.holder())) {
          const Key key = PastKey(version.holder(), LiveKey(of.lists.key()));
          TRY_ASSIGN(const auto past, run_.Get<T>(key));
          if (past) each(sight, *past);
          if (std::ranges::none_of(version.areas(), [&](uint64_t a) { return !a || a == order_[sight.begin].area; }))
            Report(key, sight.begin, "it is needed, but would be deleted with the snapshot that holds it");
        }
      }
    }
    TRY(of.live.read_status());
    return of.lists.read_status();
  }

  void ExpectZero(const SnapshotTally& tally, uint64_t id, const char* what) {
    const auto step = std::ranges::find_if(tally.steps, [](const auto& one) { return one.second != 0; });
    if (step != tally.steps.end()) Report(InodeKey(InodeId(id)), step->first, what);
  }

  void Report(const Key& key, size_t position, const char* what) {
    const Taken& taken = order_[position];
    run_.Problem("snapshot_trees", key,
                 fmt::format("in snapshot \"{}\" of directory {:x} {}",
                             Printable(run_.snapshots.at(taken.number).name()), taken.area, what),
                 kNext);
  }

  CheckRun& run_;
  std::vector<Taken> order_;
  std::map<uint64_t, Sights> directories_, files_;  // the inodes still to be visited, by number
  // Inodes are read twice, and moving a cursor backwards is slow, so each read has its own cursors.
  VersionCursors<pb::InodeRecord> inodes_{run_, KeyKind::kInode}, counts_{run_, KeyKind::kInode};
  VersionCursors<pb::DentryBucket> buckets_{run_, KeyKind::kDentry};
  VersionCursors<pb::ExtentRecord> extents_{run_, KeyKind::kExtent};
  VersionCursors<pb::XattrsRecord> xattrs_{run_, KeyKind::kXattrs};
};

}  // namespace

Status CheckSnapshotTrees(CheckRun& run) { return run.snapshots.empty() ? Status() : SnapshotTrees(run).Run(); }

}  // namespace shoal::meta
