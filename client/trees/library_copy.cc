// FileSystem::CopyTree: the Copier within one cluster.
#include <fmt/format.h>

#include <future>

#include "client/trees/copier.h"
#include "client/trees/data_copy.h"
#include "client/trees/remote_tree.h"
#include "client/trees/same_file.h"
#include "client/trees/tree_work.h"

namespace shoal {
namespace trees {
namespace {

// One call. Owner: that, and its thread, which goes on for a while if the call is given up.
class LibraryCopy final : public CopyListener {
 public:
  LibraryCopy(std::shared_ptr<api_internal::Shared> shared, std::string_view from, std::string_view to)
      : remote_(MakeRemoteTree(std::move(shared), "")), from_(from), to_(to) {}

  Status Run();
  // Any thread. False: whoever watches that thread has given the call up.
  bool AskWatcher();
  void Failed(const std::string& path, const Error& error) override;

 private:
  Status CheckTarget(const Node& source, const Spot& spot, const std::string& mark);
  bool Copy(const Node& source, const Spot& spot, const CopyMark& mark);

  const std::unique_ptr<FileTree> remote_;
  FileTree& tree_ = *remote_;
  const std::string from_, to_;
  std::atomic<bool> stop_{false};
  std::mutex mutex_;  // guards the rest
  const Copier* copier_ = nullptr;
  api_internal::Work done_;
  std::optional<Error> first_error_;
  uint64_t errors_ = 0;
};

Status LibraryCopy::Run() {
  TRY_ASSIGN(const Node source, tree_.Find(from_, false));
  TRY_ASSIGN(const Spot spot, FindSpot(tree_, to_));
  const bool takes_long = source.IsDirectory() || source.attr.size > DataCopy::kSegment;
  const uint64_t run = takes_long ? 0 : api_internal::RandomToken();  // nobody goes on with a small file
  const std::string what = fmt::format("{}/{}/{}", source.attr.inode.value, spot.name, run);
  TRY(CheckTarget(source, spot, CopyMark::NameFor(what)));
  CopyMark mark(tree_, spot.directory, what);
  if (takes_long) (void)mark.Take([] {});  // if the directory can't be written to, the copy tells
  const bool finished = Copy(source, spot, mark);
  if (finished) mark.Remove();
  if (!first_error_) return finished ? Status() : Fail(ErrorCode::kCancelled, "the copy was given up");
  if (errors_ > 1) first_error_->message += fmt::format(" (and {} more)", errors_ - 1);
  return Fail(*first_error_);
}

Status LibraryCopy::CheckTarget(const Node& source, const Spot& spot, const std::string& mark) {
  const auto is_directory = Fail(ErrorCode::kExists, "there is a directory with the new name");
  if (!IsName(spot.name)) return is_directory;
  if (to_.ends_with('/') && !source.IsDirectory())
    return Fail(ErrorCode::kNotDirectory, "the new name ends with a slash, and the source is not a directory");
  const Result<Node> there = tree_.Child(spot.directory, spot.name);
  if (!there) return there.error().code == ErrorCode::kNotFound ? Status() : Fail(there.error());
  // A link would take the place of the bytes that it leads to.
  TRY_ASSIGN(const bool leads_there, LeadsTo(tree_, source, tree_, *there));
  if (leads_there || there->IsSame(source)) return Fail(ErrorCode::kInvalidArgument, "both are the same file");
  if (!there->IsDirectory()) return source.IsDirectory() ? Fail(ErrorCode::kExists) : Status();
  return source.IsDirectory() && tree_.Child(spot.directory, mark) ? Status() : is_directory;
}

bool LibraryCopy::Copy(const Node& source, const Spot& spot, const CopyMark& mark) {
  const CopyOptions options{
      .recursive = true, .all_directories = true, .jobs = api_internal::kFilesAtOnce, .lenient = true};
  Copier copier(*this, tree_, tree_, options, mark, stop_);
  std::unique_lock lock(mutex_);
  copier_ = &copier;
  lock.unlock();
  copier.Copy(source, {std::make_shared<const Node>(spot.directory), spot.name});
  const bool finished = copier.Finish();
  lock.lock();
  copier_ = nullptr;
  return finished;
}

bool LibraryCopy::AskWatcher() {
  if (const std::lock_guard lock(mutex_); copier_) {
    done_.files = copier_->progress().files;
    done_.bytes = copier_->progress().bytes;
  }
  if (api_internal::LongCall::Ask(&done_)) return true;
  stop_ = true;
  return false;
}

void LibraryCopy::Failed(const std::string&, const Error& error) {
  const bool ends = api_internal::EndsTreeWork(error) || error.code == ErrorCode::kQuota;
  const std::lock_guard lock(mutex_);
  if (!first_error_ || (ends && !stop_)) first_error_ = error;
  ++errors_;
  if (ends) stop_ = true;
}

}  // namespace
}  // namespace trees

FsStatus FileSystem::CopyTree(std::string_view from, std::string_view to) {
  using api_internal::LongCall;
  if (const char* why = shared_->WhyRefused()) return api_internal::Refused<FsStatus>(ErrorCode::kCancelled, why);
  const auto copy = std::make_shared<trees::LibraryCopy>(shared_, from, to);
  if (!LongCall::IsWatched()) return api_internal::ToFsStatus(copy->Run());
  const LongCall call;
  std::packaged_task<Status()> task([copy] { return copy->Run(); });
  std::future<Status> outcome = task.get_future();
  std::thread thread(std::move(task));
  while (outcome.wait_for(LongCall::UntilAsked()) != std::future_status::ready) {
    if (copy->AskWatcher()) continue;
    thread.detach();  // it may wait for a server
    return api_internal::Refused<FsStatus>(ErrorCode::kCancelled, "the call was given up");
  }
  thread.join();
  return api_internal::ToFsStatus(outcome.get());
}

}  // namespace shoal
