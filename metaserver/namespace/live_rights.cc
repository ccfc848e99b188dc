#include "metaserver/namespace/live_rights.h"

#include <linux/capability.h>
#include <sys/stat.h>

#include <algorithm>
#include <ranges>
#include <set>

#include "metaserver/db/scans.h"
#include "metaserver/namespace/ancestors.h"
#include "metaserver/namespace/buckets.h"
#include "metaserver/namespace/dentry.h"
#include "metaserver/namespace/permission.h"
#include "metaserver/namespace/versions.h"

namespace shoal::meta {
namespace {

constexpr size_t kBucketsInSearch = 1024;

// One name on the path from a live directory down to a removed inode.
struct RemovedStep {
  std::string name;
  bool own = false;  // the caller owned the inode of that name
};
using RemovedSteps = std::vector<RemovedStep>;  // the lowest first

Status CheckLiveRecord(const pb::Caller& caller, const pb::InodeRecord& inode, uint32_t access) {
  if (access == 0 || MayActAsOwner(caller, inode) || CheckUnseenRecord(caller, inode, access)) return {};
  return Fail(ErrorCode::kAccessDenied, "the present permissions also apply to old versions");
}

bool IsTopOfCaller(const pb::Caller& caller, InodeId id) {
  return id == kRootInode || id.value == caller.root() || std::ranges::contains(caller.tops(), id.value);
}

Status CheckLiveWay(View& view, const pb::Caller& caller, InodeId directory) {
  Status way;
  TRY(WalkUp(view, When::kNow, directory, [&](InodeId id, const pb::InodeRecord& record) {
    way = CheckLiveRecord(caller, record, kExecute);
    return way && !IsTopOfCaller(caller, id);
  }));
  return way;
}

std::vector<InodeId> ParentsOf(const pb::InodeRecord& inode) {
  std::vector<InodeId> parents;
  if (inode.parent()) parents.emplace_back(inode.parent());
  for (const uint64_t other : inode.other_parents()) parents.emplace_back(other);
  return parents;
}

// Passes if `check` passes for one of the inode's directories, or none is known.
Status CheckAnyParent(View& view, const pb::InodeRecord& inode, FunctionRef<Status(InodeId)> check) {
  Status passed;
  for (const InodeId parent : ParentsOf(inode)) {
    passed = check(parent);
    if (passed || view.abandoned()) break;
  }
  return passed;
}

// Follows `steps` down from the live `directory`, as far as they exist.
Status CheckSteps(View& view, const pb::Caller& caller, InodeId directory, const RemovedSteps& steps, uint32_t access) {
  TRY(CheckLiveWay(view, caller, directory));
  for (const RemovedStep& step : steps | std::views::reverse) {
    TRY_ASSIGN(const Dentry entry, FindDentry(view, directory, step.name));
    if (!entry) break;
    TRY_ASSIGN(const pb::InodeRecord* stand_in, view.GetInode(entry.inode));
    const bool last = &step == &steps.front();
    if (!stand_in || (!last && !S_ISDIR(stand_in->mode()))) break;
    if (!step.own) {
      TRY(CheckLiveRecord(caller, *stand_in, last ? access : kExecute));
    }
    directory = entry.inode;
  }
  return {};
}

// Runs `read` on the live tree, for a view that reads a snapshot.
template <typename Read>
auto InLiveTree(View& view, Read read) -> decltype(read()) {
  const uint64_t snapshot = view.snapshot();
  view.ReadAtUnlisted(0);
  auto result = read();
  view.ReadAtUnlisted(snapshot);
  return result;
}

// Returns null if the inode has no name now.
Result<const pb::InodeRecord*> LiveVersionOf(View& view, InodeId id) {
  TRY_ASSIGN(const pb::InodeRecord* live, InLiveTree(view, [&] { return view.GetInode(id); }));
  return live && live->nlink() > 0 ? live : nullptr;
}

// Returns the permissions and the directory that a removed inode had last, or null if its snapshots show those. The
// view must read the live tree.
Result<const pb::InodeRecord*> LastRightsOf(View& view, InodeId id) {
  TRY_ASSIGN(const pb::InodeRecord* nameless, view.GetInode(id));
  return nameless ? nameless : view.Get<pb::InodeRecord>(LastRightsKey(id));
}

// Checks what a removed inode allowed last, and the directories above its last name as far as they are known. The view
// must read the live tree.
Status CheckLastRights(View& view, const pb::Caller& caller, InodeId id, uint32_t access) {
  for (std::set<InodeId> seen; id && seen.insert(id).second; access = kExecute) {
    TRY_ASSIGN(const pb::InodeRecord* last, LastRightsOf(view, id));
    if (!last) break;
    if (last->nlink() > 0) return CheckLiveWay(view, caller, id);
    TRY(CheckLiveRecord(caller, *last, access));
    id = InodeId(last->parent());
  }
  return {};
}

// Notes the names in `directory` of `snapshot` as hints, until it has found that of `wanted`.
Task<Status> SearchName(Driver* driver, Store* store, NameHints* hints, uint64_t snapshot, InodeId directory,
                        InodeId wanted) {
  auto options = Store::ScanOptions::Of({DentryKey(directory, 0), Key(KeyKind::kDentry, directory.value).PrefixEnd()},
                                        kBucketsInSearch);
  while (!options.start.empty()) {
    CO_TRY_ASSIGN(const Store::ScanResult page, co_await ScanBuckets(*driver, *store, options, snapshot));
    for (const ScannedRecord& record : page.records) {
      CO_TRY_ASSIGN(const auto bucket, ParseScanned<pb::DentryBucket>(record));
      for (const pb::DentryRecord& entry : bucket.entries()) {
        hints->Note(InodeId(entry.inode()), entry.name(), directory);
        if (entry.inode() == wanted.value) co_return Status();
      }
    }
    options.start = page.next;
  }
  co_return Fail(ErrorCode::kStale, "it is not in that snapshot");
}

// The check of one inode of a snapshot. Lives within one attempt of an operation.
struct SnapshotCheck {
  Driver& driver;
  Store& store;
  View& view;
  const pb::Caller& caller;

  // Lookups and listings leave hints, so the search is needed only after a restart or a collision.
  Result<std::string> NameOf(InodeId id, InodeId directory) {
    NameHints* hints = &view.file_system().name_hints;
    TRY_ASSIGN(const pb::DentryBucket* bucket,
               view.Get<pb::DentryBucket>(DentryKey(directory, hints->BucketOf(id, directory))));
    for (int i = 0; bucket && i < bucket->entries_size(); ++i) {
      if (bucket->entries(i).inode() == id.value) return bucket->entries(i).name();
    }
    return Fail(view.Require([driver = &driver, store = &store, hints, snapshot = view.snapshot(), directory, id] {
                      return SearchName(driver, store, hints, snapshot, directory, id);
                    })
                    .error());
  }

  // Checks the removed inode `id` by its name in `directory`.
  Status CheckRemoved(InodeId id, const pb::InodeRecord* then, InodeId directory, uint32_t access) {
    RemovedSteps steps;
    for (const pb::InodeRecord* live = nullptr; !live;) {
      const bool own = MayActAsOwner(caller, *then);
      if (!own) {
        TRY(InLiveTree(view, [&] { return CheckLastRights(view, caller, id, steps.empty() ? access : kExecute); }));
      }
      if (own && steps.empty()) {
        access = kExecute;  // the next step is a directory above
      } else {
        TRY_ASSIGN(std::string name, NameOf(id, directory));
        steps.push_back({std::move(name), own});
      }
      TRY_ASSIGN(live, LiveVersionOf(view, directory));
      if (live) break;
      id = directory;
      TRY_ASSIGN(then, view.GetInode(id));
      if (!then) return Fail(ErrorCode::kStale, "it is not in that snapshot");
      directory = InodeId(then->parent());
    }
    return InLiveTree(view, [&] { return CheckSteps(view, caller, directory, steps, access); });
  }
};

}  // namespace

Status CheckLiveRights(View& view, const pb::Caller& caller, InodeId id, uint32_t access) {
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  if (!inode) return {};
  TRY(CheckLiveRecord(caller, *inode, access));
  if (IsTopOfCaller(caller, id)) return {};
  return CheckAnyParent(view, *inode, [&](InodeId parent) { return CheckLiveWay(view, caller, parent); });
}

Status CheckStandIns(View& view, const pb::Caller& caller, InodeId directory, const std::string& name,
                     const pb::InodeRecord& inode, uint32_t access) {
  if (IsCapable(caller, CAP_DAC_READ_SEARCH)) return {};
  RemovedSteps steps{{name, MayActAsOwner(caller, inode)}};
  TRY_ASSIGN(const bool whole, WalkUp(view, When::kNow, directory, [&](InodeId id, const pb::InodeRecord& record) {
               directory = id;
               if (record.nlink() == 0) steps.push_back({record.trash().name(), MayActAsOwner(caller, record)});
               return record.nlink() == 0;
             }));
  return whole ? CheckSteps(view, caller, directory, steps, access) : Status();
}

Status CheckRightsSinceSnapshot(Driver& driver, Store& store, View& view, const pb::Caller& caller, InodeId id,
                                uint32_t access) {
  if (!view.snapshot() || IsCapable(caller, CAP_DAC_READ_SEARCH)) return {};
  TRY_ASSIGN(const pb::InodeRecord* live, LiveVersionOf(view, id));
  TRY_ASSIGN(const pb::InodeRecord* then, view.GetInode(id));
  // Whoever has moved a file to a closed place must not keep its owner from getting it back.
  if (live && then && MayActAsOwner(caller, *live) && MayActAsOwner(caller, *then)) return {};
  // The caller has passed the directory that had the file then. If its directories are unknown, only an unchanged ctime
  // shows that it has not left that one.
  if (live && then && !live->parent() && !S_ISDIR(live->mode()) && live->ctime_ns() != then->ctime_ns() &&
      !MayActAsOwner(caller, *live))
    return Fail(ErrorCode::kAccessDenied, "it has too many hard links to tell who may reach it now");
  if (live) return InLiveTree(view, [&] { return CheckLiveRights(view, caller, id, access); });
  if (!then) return {};
  if (!then->parent() && !MayActAsOwner(caller, *then))
    return InLiveTree(view, [&] { return CheckLastRights(view, caller, id, access); });
  SnapshotCheck check{driver, store, view, caller};
  return CheckAnyParent(view, *then, [&](InodeId parent) { return check.CheckRemoved(id, then, parent, access); });
}

Result<bool> HaveRightsChanged(View& view, InodeId id, const pb::InodeRecord& then) {
  if (!view.snapshot()) return false;
  TRY_ASSIGN(const pb::InodeRecord* live, LiveVersionOf(view, id));
  return !live || !HaveSameRights(*live, then);
}

}  // namespace shoal::meta
