// FileSystem::Clone: a copy that shares the chunks of its source.
#include "client/trees/copy_call.h"

namespace shoal {
namespace trees {
namespace {

class TreeClone final : public CopyCall {
 public:
  TreeClone(std::shared_ptr<api_internal::Shared> shared, std::string_view from, std::string_view to)
      : CopyCall(std::move(shared), true), from_(from), to_(to) {}

 private:
  Status Run() override;
  Status CheckTarget(const Node& source, const Spot& spot);
  static bool IsRefusal(const Error& error) {
    return error.code == ErrorCode::kQuota || error.code == ErrorCode::kNotSupported;
  }
  bool EndsAll(const Error& error) const override { return IsRefusal(error) || CopyCall::EndsAll(error); }
  void Made(const Node&, const Node& copy) override {
    if (copy.IsDirectory() && !top_) top_ = copy;
  }

  const std::string from_, to_;
  std::optional<Node> top_;
};

Status TreeClone::Run() {
  TRY_ASSIGN(const Node source, tree_->Find(from_, false));
  TRY_ASSIGN(const Spot spot, FindSpot(*tree_, to_.empty() ? "/" : to_));
  TRY(CheckTarget(source, spot));
  const Status cloned = CopyAnew(source, spot, {.clone = true});
  if (uint64_t removed = 0; !cloned && IsRefusal(cloned.error()) && top_)
    (void)tree_->RemoveAll(spot.directory, spot.name, *top_, &removed);
  TRY(cloned);
  // Sync the clone's tree. If somebody has renamed the clone already, sync the whole file system instead.
  const Result<Node> there = tree_->Child(spot.directory, spot.name);
  return shared_->Run(shared_->engine->SyncAll(shared_->cred, there ? there->attr.inode : InodeId()));
}

Status TreeClone::CheckTarget(const Node& source, const Spot& spot) {
  const Result<Node> there = IsName(spot.name) ? tree_->Child(spot.directory, spot.name) : spot.directory;
  if (there) return Fail(ErrorCode::kExists, to_ + " exists: give the clone a new name");
  if (there.error().code != ErrorCode::kNotFound) return Fail(there.error());
  if (to_.ends_with('/') && !source.IsDirectory())
    return Fail(ErrorCode::kNotDirectory, "the new name ends with a slash, and the source is not a directory");
  bool live = false;
  shared_->link->loop.Sync([&] { live = IsLive(*shared_, spot.directory.attr.inode); });
  return live ? Status() : Fail(ErrorCode::kReadOnly, to_ + " is in a snapshot, which never changes");
}

}  // namespace
}  // namespace trees

FsStatus FileSystem::Clone(std::string_view from, std::string_view to) {
  const auto clone = std::make_shared<trees::TreeClone>(shared_, from, to);
  return TreeOutcome(clone->Call(), clone->work(), from);
}

}  // namespace shoal
