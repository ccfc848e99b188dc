// Implements ApplyRevertPlan, which carries out a restore or undo by cloning the files of a snapshot.
#include "client/restore/revert_plan.h"
#include "client/trees/attributes.h"

namespace shoal::api_internal {
namespace {

using client::Attr;

// Supplies ApplyPlan with copies of a snapshot's files and directories. Owned by the coroutine that applies the plan.
class SnapshotOriginals final : public Originals {
 public:
  SnapshotOriginals(Shared& shared, Work& work, const TreePlan& plan)
      : shared_(shared), engine_(*shared.engine), work_(work), plan_(plan) {}

  Task<Status> CheckUnchanged(const Attr& planned, const Attr& now) override;
  Task<Result<client::Xattrs>> XattrsOf(const Attr& original) override { return AllXattrs(shared_, original); }
  std::string TemporaryNameFor(const std::string&) const override { return UnfinishedName(); }
  Task<Result<InodeId>> MakeDirectory(const Attr& original, InodeId parent, const std::string& name) override;
  Task<Result<InodeId>> MakeFile(const client::Cred& maker, size_t file, InodeId parent,
                                 const std::string& name) override;

 private:
  Task<Status> CloneAndClose(const Attr& original, client::Opened target);

  Shared& shared_;
  client::Engine& engine_;
  Work& work_;
  const TreePlan& plan_;
};

Task<Status> SnapshotOriginals::CheckUnchanged(const Attr& planned, const Attr& now) {
  if (LiveInode(shared_, planned.inode) == now.inode) {
    if (now.change == planned.change && now.size == planned.size && now.mtime_ns == planned.mtime_ns)
      co_return Status{};
    // The restore's own links and renames also raise the change counter, so compare the inodes to find a real change.
    CO_TRY_ASSIGN(const InodeDiff differs, co_await CompareInodes(shared_, planned, now));
    if (!differs) co_return Status{};
  }
  co_return Fail(ErrorCode::kBusy, "it was changed meanwhile, and stays: stop its writers and try again");
}

Task<Result<InodeId>> SnapshotOriginals::MakeDirectory(const Attr& original, InodeId parent, const std::string& name) {
  pb::TrashId id;
  id.set_snapshot(engine_.OriginOf(original.inode).snapshot);
  id.set_inode(LiveInode(shared_, original.inode).value);
  Result<Attr> made = co_await engine_.Undelete(shared_.cred, id, parent, name);
  if (made) made = co_await MakeFillable(shared_, *made);
  CO_TRY(made);
  co_return made->inode;
}

Task<Result<InodeId>> SnapshotOriginals::MakeFile(const client::Cred& maker, size_t file, InodeId parent,
                                                  const std::string& name) {
  const Attr& original = plan_.names[plan_.files[file].names[0]].from;
  if (!S_ISREG(original.mode)) {
    CO_TRY_ASSIGN(const Attr made, co_await MakeSpecialLike(engine_, maker, original, parent, name));
    co_return made.inode;
  }
  CO_TRY_ASSIGN(client::Opened opened,
                co_await engine_.Create(maker, parent, name, client::kUnfinishedFileMode, O_WRONLY | O_CREAT | O_EXCL));
  const InodeId made = opened.attr.inode;
  Status done = co_await CloneAndClose(original, std::move(opened));
  if (done) co_return made;
  (void)co_await engine_.Unlink(shared_.cred, parent, name);
  co_return Fail(std::move(done).error());
}

Task<Status> SnapshotOriginals::CloneAndClose(const Attr& original, client::Opened target) {
  Status done;
  Result<client::Opened> source = co_await engine_.Open(shared_.cred, original.inode, O_RDONLY);
  if (!source) done = Fail(source.error());
  if (done) done = co_await CloneBytes(shared_, *source, *target.handle, work_, true);
  if (source) (void)co_await engine_.Release(std::move(source->handle));
  Status closed = co_await engine_.Release(std::move(target.handle));
  if (!done) co_return done;
  co_return closed;
}

}  // namespace

Task<Status> ApplyRevertPlan(Shared& shared, TreeWork& work, TreePlan& plan) {
  SnapshotOriginals originals(shared, work, plan);
  const ApplyOptions options{.with_flags = true, .reverts = true};
  const Status applied = co_await ApplyPlan(shared, work, plan, originals, options);
  if (!applied && applied.error().code == ErrorCode::kTimeout) co_return applied;
  const Status synced = co_await shared.engine->SyncAll(shared.cred, plan.directories[0].live);
  co_return applied ? synced : applied;
}

}  // namespace shoal::api_internal
