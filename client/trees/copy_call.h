// CopyCall: a call of the library that runs the Copier within one cluster.
#pragma once

#include "client/trees/copier.h"
#include "client/trees/remote_tree.h"
#include "client/trees/tree_work.h"
#include "common/base/mutex.h"

namespace shoal::trees {

// Base class of the library calls that copy a tree. It is shared by the caller and the thread that runs the copy, which
// goes on for a while if the caller cancels.
class CopyCall : public CopyListener, public std::enable_shared_from_this<CopyCall> {
 public:
  // Executes Run and returns its result. If the calling thread has a callback for cancelling long calls (see LongCall),
  // Run gets its own thread, and this one asks the callback at intervals whether to cancel.
  Status Call();
  // Returns the progress and the per-file failures. The failures may be read once Call has succeeded.
  const api_internal::TreeWork& work() const { return work_; }

 protected:
  CopyCall(std::shared_ptr<api_internal::Shared> shared, bool bare_errors)
      : shared_(std::move(shared)), tree_(MakeRemoteTree(shared_, "", bare_errors)) {}

  virtual Status Run() = 0;
  // Copies `source` to `spot`. Returns false if the copy was stopped or met a temporary error, so that another run may
  // copy more.
  bool Copy(const Node& source, const Spot& spot, CopyOptions options, const CopyMark& mark);
  // Copies to a name that must not exist. Returns an error only if it ended the whole copy; failures of single files
  // are in work_.
  Status CopyAnew(const Node& source, const Spot& spot, CopyOptions options);
  void Failed(const std::string& path, const Error& error) override;
  virtual bool EndsAll(const Error& error) const {
    return api_internal::EndsTreeWork(error) || error.code == ErrorCode::kQuota;
  }

  const std::shared_ptr<api_internal::Shared> shared_;
  const std::unique_ptr<FileTree> tree_;
  std::atomic<bool> stop_{false};
  Mutex mutex_;  // guards the fields below while the Copier runs
  api_internal::TreeWork work_;

 private:
  Status RunWatched();
  void NoteProgress();

  const Copier* copier_ SHOAL_GUARDED_BY(mutex_) = nullptr;
  std::vector<std::string> tops_;  // root paths of the copy and its source; failures are reported relative to them
  Status fatal_;
};

// Returns the call that moves by copying, for FileSystem::Move after a rename has failed with kCrossDevice. If its
// Call() succeeds, work().failures lists what could not be removed from `from`. If it fails, `to` was not made, unless
// the call was cancelled or the answer to the final rename was lost.
std::shared_ptr<CopyCall> MakeMove(std::shared_ptr<api_internal::Shared> shared, Spot from, Spot to, bool replace);

}  // namespace shoal::trees
