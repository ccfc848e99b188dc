// The C interface: trash, quotas, clones and snapshots.
#include "client/api/c_objects.h"
#include "client/api/shared.h"

// Programs allocate these structs, so their sizes are part of the ABI.
static_assert(sizeof(struct shoal_undelete_options) == 64 && sizeof(struct shoal_undeleted) == 64 &&
              sizeof(struct shoal_schedule) == 64);
static_assert(SHOAL_UNLIMITED == shoal::QuotaInfo::kUnlimited);

namespace shoal::c_api {
namespace {

// Each ToC converts a value to its C struct, whose strings point into the argument.
shoal_trash ToC(const TrashInfo& trash) {
  return {trash.directory.c_str(), trash.keep.count(), trash.names, trash.bytes, trash.on};
}

shoal_trash_entry ToC(const TrashEntry& entry) {
  return {entry.path.c_str(), ToStat(entry.info), ToNs(entry.removed),    ToNs(entry.expires),
          entry.removed_by,   entry.replaced,     entry.directory_removed};
}

shoal_quota ToC(const QuotaInfo& quota) {
  return {.directory = quota.directory.c_str(),
          .inode = quota.inode,
          .max_bytes = quota.max_bytes,
          .max_files = quota.max_files,
          .bytes = quota.bytes,
          .files = quota.files,
          .directories = quota.directories,
          .full_in_seconds = quota.full_in ? quota.full_in->count() : -1};
}

shoal_snapshot ToC(const SnapshotInfo& snapshot) {
  return {snapshot.name.c_str(), ToNs(snapshot.created), snapshot.bytes, snapshot.inherited, snapshot.scheduled};
}

int ToC(Change::Kind kind) {
  switch (kind) {
    case Change::Kind::kAdded: return SHOAL_ADDED;
    case Change::Kind::kRemoved: return SHOAL_REMOVED;
    case Change::Kind::kConflict: return SHOAL_CONFLICT;
    case Change::Kind::kModified: break;
  }
  return SHOAL_MODIFIED;
}

shoal_change ToC(const Change& change) {
  return {change.path.c_str(), ToC(change.kind), api_internal::ToTypeBits(change.type)};
}

shoal_reverted ToC(const RevertResult& done) {
  return {done.from.c_str(), done.backup.c_str(), done.reverted, done.conflicts};
}

shoal_mirrored ToC(const MirrorResult& done) {
  return {done.snapshot.c_str(), ToNs(done.created), done.files, done.bytes};
}

// Returns `result` as a C struct, in one allocation with its `texts`, to be freed with shoal_free. If `result` is an
// error, reports it and returns null.
template <typename Struct, typename Value>
Struct* Allocated(const FsResult<Value>& result, std::initializer_list<const char * Struct::*> texts) {
  if (!result) return Report(result.error()), nullptr;
  return InOneBlock(ToC(*result), texts);
}

// Wraps a C callback, which returns 0 to continue, as the callback type of the C++ API.
template <typename Value, typename Struct>
std::function<bool(const Value&)> Calling(int (*each)(void*, const Struct*), void* argument) {
  if (!each) return {};
  return [each, argument](const Value& value) {
    const Struct told = ToC(value);
    return each(argument, &told) == 0;
  };
}

// Validates `flags`, calls `revert(dry_run)`, and returns its result as a C struct.
template <typename Revert>
shoal_reverted* RevertWithFlags(int flags, Revert revert) {
  if (flags & ~SHOAL_DRY_RUN) return Refuse("the only flag is SHOAL_DRY_RUN"), nullptr;
  return Allocated(revert(flags != 0), {&shoal_reverted::snapshot, &shoal_reverted::backup});
}

}  // namespace
}  // namespace shoal::c_api

using shoal::c_api::Allocated;
using shoal::c_api::Calling;
using shoal::c_api::FromNs;
using shoal::c_api::OrEmpty;
using shoal::c_api::Refuse;
using shoal::c_api::Report;
using shoal::c_api::RevertWithFlags;
using shoal::c_api::UsesReserved;
using shoal::c_api::With;

void shoal_free(void* result) { ::operator delete(result); }

// ---- trash ----

int shoal_set_trash(shoal_fs* fs, const char* directory, int on, int64_t keep_seconds) {
  return With(fs, -1, {directory}, [&] {
    if (keep_seconds == -1) return Report(fs->fs->SetTrash(directory, on != 0));
    return Report(fs->fs->SetTrash(directory, on != 0, std::chrono::seconds(keep_seconds)));
  });
}

struct shoal_trash* shoal_get_trash(shoal_fs* fs, const char* path) {
  return With<shoal_trash*>(fs, nullptr, {path},
                            [&] { return Allocated(fs->fs->GetTrash(path), {&shoal_trash::directory}); });
}

int shoal_list_trash(shoal_fs* fs, const char* directory, shoal_each_trash_entry each, void* argument) {
  return With(fs, -1, {directory}, [&] {
    if (!each) return Refuse("an argument is NULL");
    return Report(fs->fs->ListTrash(directory, Calling<shoal::TrashEntry>(each, argument)));
  });
}

int64_t shoal_empty_trash(shoal_fs* fs, const char* directory) {
  return With<int64_t>(fs, -1, {directory},
                       [&]() -> int64_t { return shoal::c_api::ReportSize(fs->fs->EmptyTrash(directory)); });
}

int shoal_undelete(shoal_fs* fs, const char* path, const struct shoal_undelete_options* options,
                   struct shoal_undeleted* into) {
  return With(fs, -1, {path}, [&] {
    shoal::UndeleteOptions how;
    if (options) {
      if (UsesReserved(*options)) return Refuse("the reserved fields of the options must be 0");
      how.to = OrEmpty(options->to);
      if (options->since_ns) how.since = FromNs(options->since_ns);
      if (options->before_ns) how.before = FromNs(options->before_ns);
    }
    const shoal::FsResult<shoal::UndeleteResult> done = fs->fs->Undelete(path, how);
    if (!done) return Report(done.error());
    if (into) *into = {done->names, done->bytes, done->earlier, done->taken, {}};
    return 0;
  });
}

// ---- quotas and clones ----

int shoal_set_quota(shoal_fs* fs, const char* directory, uint64_t max_bytes, uint64_t max_files) {
  const auto given = [](uint64_t limit) { return limit == SHOAL_UNCHANGED ? std::nullopt : std::optional(limit); };
  return With(fs, -1, {directory},
              [&] { return Report(fs->fs->SetQuota(directory, given(max_bytes), given(max_files))); });
}

int shoal_remove_quota(shoal_fs* fs, const char* directory) {
  return With(fs, -1, {directory}, [&] { return Report(fs->fs->RemoveQuota(directory)); });
}

struct shoal_quota* shoal_get_quota(shoal_fs* fs, const char* path) {
  return With<shoal_quota*>(fs, nullptr, {path},
                            [&] { return Allocated(fs->fs->GetQuota(path), {&shoal_quota::directory}); });
}

int shoal_statfs_at(shoal_fs* fs, const char* path, struct shoal_statfs* into) {
  return With(fs, -1, {path}, [&] { return shoal::c_api::StoreSpace(fs->fs->Statfs(path), into); });
}

int shoal_move(shoal_fs* fs, const char* from, const char* to, int replace) {
  return With(fs, -1, {from, to}, [&] { return Report(fs->fs->Move(from, to, replace != 0)); });
}

int shoal_clone(shoal_fs* fs, const char* from, const char* to) {
  return With(fs, -1, {from, to}, [&] { return Report(fs->fs->Clone(from, to)); });
}

// ---- snapshots ----

struct shoal_snapshot* shoal_create_snapshot(shoal_fs* fs, const char* directory, const char* name) {
  return With<shoal_snapshot*>(fs, nullptr, {directory}, [&] {
    return Allocated(fs->fs->CreateSnapshot(directory, OrEmpty(name)), {&shoal_snapshot::name});
  });
}

int shoal_delete_snapshot(shoal_fs* fs, const char* directory, const char* name) {
  return With(fs, -1, {directory, name}, [&] { return Report(fs->fs->DeleteSnapshot(directory, name)); });
}

int shoal_rename_snapshot(shoal_fs* fs, const char* directory, const char* name, const char* new_name) {
  return With(fs, -1, {directory, name, new_name},
              [&] { return Report(fs->fs->RenameSnapshot(directory, name, new_name)); });
}

int shoal_list_snapshots(shoal_fs* fs, const char* directory, shoal_each_snapshot each, void* argument) {
  return With(fs, -1, {directory}, [&] {
    if (!each) return Refuse("an argument is NULL");
    const auto all = fs->fs->ListSnapshots(directory);
    if (!all) return Report(all.error());
    const auto goes_on = Calling<shoal::SnapshotInfo>(each, argument);
    for (const shoal::SnapshotInfo& snapshot : *all) {
      if (!goes_on(snapshot)) break;
    }
    return 0;
  });
}

int shoal_set_snapshot_schedule(shoal_fs* fs, const char* directory, const struct shoal_schedule* schedule) {
  return With(fs, -1, {directory}, [&] {
    if (!schedule) return Refuse("an argument is NULL");
    if (UsesReserved(*schedule)) return Refuse("the reserved fields of the schedule must be 0");
    const std::chrono::seconds every(schedule->every_seconds), keep(schedule->keep_seconds);
    return Report(fs->fs->SetSnapshotSchedule(directory, {every, keep}));
  });
}

int shoal_get_snapshot_schedule(shoal_fs* fs, const char* directory, struct shoal_schedule* into) {
  return With(fs, -1, {directory}, [&] {
    if (!into) return Refuse("an argument is NULL");
    const shoal::FsResult<shoal::SnapshotSchedule> schedule = fs->fs->GetSnapshotSchedule(directory);
    if (!schedule) return Report(schedule.error());
    *into = {schedule->every.count(), schedule->keep.count(), {}};
    return 0;
  });
}

int shoal_diff_snapshots(shoal_fs* fs, const char* directory, const char* from, const char* to, shoal_each_change each,
                         void* argument) {
  return With(fs, -1, {directory}, [&] {
    if (!each) return Refuse("an argument is NULL");
    return Report(fs->fs->DiffSnapshots(directory, OrEmpty(from), OrEmpty(to), Calling<shoal::Change>(each, argument)));
  });
}

struct shoal_reverted* shoal_restore(shoal_fs* fs, const char* path, const char* snapshot, int flags,
                                     shoal_each_change each, void* argument) {
  return With<shoal_reverted*>(fs, nullptr, {path, snapshot}, [&] {
    return RevertWithFlags(flags, [&](bool dry_run) {
      return fs->fs->Restore(path, snapshot, dry_run, Calling<shoal::Change>(each, argument));
    });
  });
}

struct shoal_reverted* shoal_undo(shoal_fs* fs, const char* directory, uid_t uid, int64_t since_ns, int flags,
                                  shoal_each_change each, void* argument) {
  return With<shoal_reverted*>(fs, nullptr, {directory}, [&] {
    return RevertWithFlags(flags, [&](bool dry_run) {
      return fs->fs->Undo(directory, uid, FromNs(since_ns), dry_run, Calling<shoal::Change>(each, argument));
    });
  });
}

struct shoal_mirrored* shoal_mirror(shoal_fs* fs, const char* directory, shoal_fs* other, const char* target) {
  return With<shoal_mirrored*>(fs, nullptr, {directory}, [&] {
    return With<shoal_mirrored*>(other, nullptr, {target}, [&] {
      return Allocated(fs->fs->Mirror(directory, *other->fs, target), {&shoal_mirrored::snapshot});
    });
  });
}
