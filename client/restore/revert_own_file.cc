#include "client/restore/revert_own_file.h"

#include <fcntl.h>

#include <algorithm>
#include <climits>

#include "client/restore/revert_plan.h"

namespace shoal::api_internal {
namespace {

using client::Attr;
using client::Opened;

constexpr uint32_t kPrivate = 0600;

Task<Status> CheckOpens(Shared& shared, InodeId file, int flags) {
  CO_TRY_ASSIGN(Opened opened, co_await shared.engine->Open(shared.cred, file, flags));
  co_return co_await shared.engine->Release(std::move(opened.handle));
}

// Has the metaserver check that the caller may put a file of `bytes` into the directory, by making one without a name
// or data. Returns the caller's user, which its key may have set.
Task<Result<uint32_t>> CheckRoom(Shared& shared, InodeId directory, uint64_t bytes) {
  CO_TRY_ASSIGN(Opened probe,
                co_await shared.engine->Create(shared.cred, directory, "", kPrivate, O_TMPFILE | O_WRONLY));
  client::AttrChange change;
  change.size = bytes;
  Result<Attr> sized = co_await shared.engine->SetAttr(shared.cred, probe.attr.inode, change, probe.handle.get());
  change.size = 0;  // the file counts until the metaserver has heard of the close
  if (sized) sized = co_await shared.engine->SetAttr(shared.cred, probe.attr.inode, change, probe.handle.get());
  (void)co_await shared.engine->Release(std::move(probe.handle));
  CO_TRY(sized);
  co_return probe.attr.uid;
}

// Gives the open file `target` the content of `original`, and its modification time if the caller may set that.
Task<Status> Fill(Shared& shared, Work& work, const Attr& original, client::Handle& target) {
  client::Engine& engine = *shared.engine;
  CO_TRY_ASSIGN(Opened source, co_await engine.Open(shared.cred, original.inode, O_RDONLY));
  const Status cloned = co_await CloneBytes(shared, source, target, work);
  (void)co_await engine.Release(std::move(source.handle));
  CO_TRY(cloned);
  client::AttrChange change;
  change.mtime_ns = original.mtime_ns;
  const Result<Attr> dated = co_await engine.SetAttr(shared.cred, target.inode(), change, &target);
  if (!dated && dated.error().code != ErrorCode::kNotPermitted) co_return Fail(dated.error());
  co_return co_await engine.Fsync(target, false);
}

Task<Status> FillAndClose(Shared& shared, Work& work, const Attr& original, Opened target) {
  const Status filled = co_await Fill(shared, work, original, *target.handle);
  const Status closed = co_await shared.engine->Release(std::move(target.handle));
  co_return filled ? closed : filled;
}

std::unexpected<Error> HasWriters() {
  return Fail(ErrorCode::kBusy, "it is being written, and stays: stop its writers and try again");
}

Task<Status> Overwrite(Shared& shared, Work& work, const RevertSource& source, const OwnFileRevert& how) {
  client::Engine& engine = *shared.engine;
  CO_TRY_ASSIGN(Opened copy,
                co_await engine.Create(shared.cred, source.directory, how.kept, kPrivate, O_WRONLY | O_CREAT | O_EXCL));
  CO_TRY(co_await FillAndClose(shared, work, how.present, std::move(copy)));
  CO_TRY_ASSIGN(const Attr now, co_await engine.GetAttr(shared.cred, how.present.inode));
  if (now.written_elsewhere || now.mtime_ns != how.present.mtime_ns || now.size != how.present.size)
    co_return HasWriters();
  CO_TRY_ASSIGN(Opened file, co_await engine.Open(shared.cred, how.present.inode, O_WRONLY | O_TRUNC));
  co_return co_await FillAndClose(shared, work, source.top, std::move(file));
}

Task<Result<bool>> HasTrash(Shared& shared, InodeId directory) {
  CO_TRY_ASSIGN(const pb::GetAreasResponse over, co_await AreasOver(shared, directory));
  const auto nearest =
      std::ranges::find_if(over.areas(), [](const pb::AreaInfo& area) { return area.record().has_trash(); });
  co_return nearest != over.areas().end() && nearest->record().trash().on();
}

}  // namespace

bool IsSingleFile(const RevertSource& source) { return source.way.size() == 1 && S_ISREG(source.top.mode); }

Task<Result<OwnFileRevert>> PlanOwnFile(Shared& shared, const RevertSource& source, const TreePlan& plan,
                                        const std::string& suffix) {
  const std::string& name = source.way[0].first;
  const Result<Attr> found = co_await shared.engine->Lookup(shared.cred, source.directory, name);
  if (!found && found.error().code != ErrorCode::kNotFound) co_return Fail(found.error());
  OwnFileRevert how{.present = found.value_or(Attr())};
  if (found && !S_ISREG(found->mode))
    co_return Fail(ErrorCode::kExists, "something other than a file has its name now: move that away first");
  CO_TRY(co_await CheckOpens(shared, source.top.inode, O_RDONLY));
  if (found) {
    CO_TRY(co_await CheckOpens(shared, found->inode, O_RDWR));
    if (found->written_elsewhere) co_return HasWriters();
  }
  const Result<uint32_t> user =
      co_await CheckRoom(shared, source.directory, std::max(source.top.size, how.present.size));
  if (!user) co_return FailAt("both versions must fit into its directory; or use cp from .snapshots", user.error());
  const bool is_own = *user == 0 || (source.top.uid == *user && (!found || found->uid == *user));
  if (!found && !is_own) co_return Fail(ErrorCode::kNotPermitted, "it was another user's: use cp from .snapshots");
  how.in_place = !is_own;
  const bool replaces =
      how.in_place || std::ranges::any_of(plan.names, [&](const auto& one) { return plan.Changes(one); });
  if (found && replaces) how.kept = name.substr(0, NAME_MAX - suffix.size()) + suffix;
  co_return how;
}

Task<Status> RestoreOwnFile(Shared& shared, TreeWork& work, const RevertSource& source, TreePlan& plan,
                            const OwnFileRevert& how) {
  client::Engine& engine = *shared.engine;
  if (how.kept.empty()) co_return co_await ApplyRevertPlan(shared, work, plan);
  CO_TRY_ASSIGN(const bool has_trash, co_await HasTrash(shared, source.directory));
  if (how.in_place) {
    CO_TRY(co_await Overwrite(shared, work, source, how));
  } else {
    CO_TRY(co_await engine.Link(shared.cred, how.present.inode, source.directory, how.kept));
    CO_TRY(co_await ApplyRevertPlan(shared, work, plan));
  }
  // After a failure, the file has stayed, and `kept` is only a second name for it.
  if (has_trash || work.failed > 0) {
    CO_TRY(co_await engine.Unlink(shared.cred, source.directory, how.kept));
  }
  co_return Status{};
}

}  // namespace shoal::api_internal
