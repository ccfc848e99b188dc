// CopyCall: a call of the library that runs the Copier within one cluster.
#pragma once

#include "client/trees/copier.h"
#include "client/trees/remote_tree.h"
#include "client/trees/tree_work.h"

namespace shoal::trees {

// Owner: the call, and its thread, which goes on for a while if the call is given up.
class CopyCall : public CopyListener, public std::enable_shared_from_this<CopyCall> {
 public:
  // Waits for Run, and meanwhile asks whoever watches this thread.
  Status Call();
  // Its failures may be read once Call has succeeded.
  const api_internal::TreeWork& work() const { return work_; }

 protected:
  CopyCall(std::shared_ptr<api_internal::Shared> shared, bool bare_errors)
      : shared_(std::move(shared)), tree_(MakeRemoteTree(shared_, "", bare_errors)) {}

  virtual Status Run() = 0;
  // False: as from Copier::Finish.
  bool Copy(const Node& source, const Spot& spot, CopyOptions options, const CopyMark& mark);
  // Copies to a name that must not exist. Gives an error that has ended all; the others are in work_.
  Status CopyAnew(const Node& source, const Spot& spot, CopyOptions options);
  void Failed(const std::string& path, const Error& error) override;
  virtual bool EndsAll(const Error& error) const {
    return api_internal::EndsTreeWork(error) || error.code == ErrorCode::kQuota;
  }

  const std::shared_ptr<api_internal::Shared> shared_;
  const std::unique_ptr<FileTree> tree_;
  std::atomic<bool> stop_{false};
  std::mutex mutex_;  // guards the rest, while the Copier runs
  api_internal::TreeWork work_;

 private:
  Status RunWatched();
  void NoteProgress();

  const Copier* copier_ = nullptr;
  std::vector<std::string> tops_;  // the paths of the copy and of its source
  Status fatal_;
};

// FileSystem::Move, after a rename has failed with kCrossDevice. An error of its Call says why `to` was not made.
// Otherwise the failures of its work say what stays at `from`.
std::shared_ptr<CopyCall> MakeMove(std::shared_ptr<api_internal::Shared> shared, Spot from, Spot to, bool replace);

}  // namespace shoal::trees
