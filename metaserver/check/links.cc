// Links: every name names an inode of its type, and an inode has as many names as it counts.
#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <vector>

#include "metaserver/check/invariants.h"
#include "metaserver/namespace/parents.h"

namespace shoal::meta {
namespace {

// What the names of one inode say. A plain value.
struct Names {
  uint64_t count = 0;
  InodeId parent;                 // of the last one
  std::vector<uint64_t> parents;  // of the first ones
};

// Where it is known in which directories a file has its names, it must be right.
void CheckParentsOfFile(CheckRun& run, const Key& key, const pb::InodeRecord& inode, const Names& names) {
  if (!inode.parent() || names.count == 0) return;
  std::vector<uint64_t> told(inode.other_parents().begin(), inode.other_parents().end()), right = names.parents;
  told.push_back(inode.parent());
  std::ranges::sort(told);
  std::ranges::sort(right);
  if (told == right) return;
  if (names.count > kMostParents) right.clear();
  // The first one decides which quotas count the file.
  if (const auto first = std::ranges::find(right, inode.parent()); first != right.end())
    std::iter_swap(first, right.begin());
  run.Mendable("parents", key, "its names are in other directories than it says", key,
               CheckRun::Edit<pb::InodeRecord>([right](pb::InodeRecord& r) {
                 r.set_parent(right.empty() ? 0 : right.front());
                 r.clear_other_parents();
                 for (size_t i = 1; i < right.size(); ++i) r.add_other_parents(right[i]);
               }));
}

void CheckFile(CheckRun& run, const Key& key, const pb::InodeRecord& inode, const Names& names) {
  CheckParentsOfFile(run, key, inode, names);
  if (inode.nlink() == names.count) return;
  if (names.count == 0) {
    run.Problem("links", key, fmt::format("it counts {} links, but has no name", inode.nlink()), kNext);
    return;
  }
  auto count = static_cast<uint32_t>(names.count);
  run.Mendable("links", key, fmt::format("it counts {} links, but has {} names", inode.nlink(), names.count), key,
               CheckRun::Edit<pb::InodeRecord>([count](pb::InodeRecord& r) { r.set_nlink(count); }));
}

void CheckDirectoryLinks(CheckRun& run, const Key& key, const pb::InodeRecord& inode, const Names& names) {
  bool root = key.number(0) == kRootInode.value;
  uint64_t wanted = root || inode.nlink() == 0 ? 0 : 1;
  if (names.count != wanted) {
    run.Problem("links", key, fmt::format("the directory has {} names", names.count), kNext);
  } else if (names.count == 1 && names.parent.value != inode.parent()) {
    uint64_t parent = names.parent.value;
    run.Mendable("parents", key,
                 fmt::format("its name is in directory {:x}, but its parent is {:x}", parent, inode.parent()), key,
                 CheckRun::Edit<pb::InodeRecord>([parent](pb::InodeRecord& r) { r.set_parent(parent); }));
  }
}

Status CheckLinksOf(CheckRun& run, const CheckPart& part) {
  RecordCursor<pb::DentryRecord> name = run.SortedNames(part);
  RecordCursor<pb::InodeRecord> inode(run.reader(), part.Of(KeyKind::kInode));
  while (name.valid() || inode.valid()) {
    TRY(run.Step());
    uint64_t id = !inode.valid() ? name.key().number(0) : inode.key().number(0);
    if (name.valid()) id = std::min(id, name.key().number(0));
    bool exists = inode.valid() && inode.key().number(0) == id;
    Names names;
    for (; name.valid() && name.key().number(0) == id; name.Next()) {
      ++names.count;
      names.parent = InodeId(name.key().number(1));
      if (names.parents.size() <= kMostParents) names.parents.push_back(names.parent.value);
      Key where = DentryKey(names.parent, name.key().number(2) & ~uint64_t{0xff});
      if (!exists) {
        run.Problem("links", where, fmt::format("an entry refers to inode {:x}, which does not exist", id),
                    "restore a backup, or delete the entry if the file is not needed");
      } else if (name.record().type() != (inode.record().mode() & S_IFMT)) {
        run.Problem("links", where, fmt::format("an entry's type differs from that of inode {:x}", id), kNext);
      }
    }
    if (!exists) continue;
    if (S_ISDIR(inode.record().mode())) {
      CheckDirectoryLinks(run, inode.key(), inode.record(), names);
    } else {
      CheckFile(run, inode.key(), inode.record(), names);
    }
    inode.Next();
  }
  TRY(name.status());
  return inode.read_status();
}

}  // namespace

Status CheckLinks(CheckRun& run) { return run.InParts(KeyKind::kInode, &CheckLinksOf); }

}  // namespace shoal::meta
