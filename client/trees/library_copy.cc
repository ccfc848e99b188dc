// FileSystem::CopyTree: the Copier within one cluster.
#include <fmt/format.h>

#include "client/trees/copy_call.h"
#include "client/trees/data_copy.h"
#include "client/trees/same_file.h"

namespace shoal {
namespace trees {
namespace {

class LibraryCopy final : public CopyCall {
 public:
  LibraryCopy(std::shared_ptr<api_internal::Shared> shared, std::string_view from, std::string_view to)
      : CopyCall(std::move(shared), false), from_(from), to_(to) {}

 private:
  Status Run() override;
  void Failed(const std::string& path, const Error& error) override;
  Status CheckTarget(const Node& source, const Spot& spot, const std::string& mark);

  const std::string from_, to_;
  std::optional<Error> first_error_;
  uint64_t errors_ = 0;
};

Status LibraryCopy::Run() {
  TRY_ASSIGN(const Node source, tree_->Find(from_, false));
  TRY_ASSIGN(const Spot spot, FindSpot(*tree_, to_));
  const bool takes_long = source.IsDirectory() || source.attr.size > DataCopy::kSegment;
  // The temporary file's name is derived from `what`. Only a long copy can be resumed and needs the same name in each
  // run, so a small file gets a random one.
  const uint64_t run = takes_long ? 0 : api_internal::RandomToken();
  const std::string what = fmt::format("{}/{}/{}", source.attr.inode.value, spot.name, run);
  TRY(CheckTarget(source, spot, CopyMark::NameFor(what)));
  CopyMark mark(*tree_, spot.directory, what);
  // Create the marker file for resuming. Ignore a failure: if the directory is not writable, the copy reports that.
  if (takes_long) (void)mark.Take([] {});
  const bool finished = Copy(source, spot, {}, mark);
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
  const Result<Node> there = tree_->Child(spot.directory, spot.name);
  if (!there) return there.error().code == ErrorCode::kNotFound ? Status() : Fail(there.error());
  // Refuse to copy a symbolic link over the file that it leads to, which would destroy that file's bytes.
  TRY_ASSIGN(const bool leads_there, LeadsTo(*tree_, source, *tree_, *there));
  if (leads_there || there->IsSame(source)) return Fail(ErrorCode::kInvalidArgument, "both are the same file");
  if (!there->IsDirectory()) return source.IsDirectory() ? Fail(ErrorCode::kExists) : Status();
  return source.IsDirectory() && tree_->Child(spot.directory, mark) ? Status() : is_directory;
}

void LibraryCopy::Failed(const std::string&, const Error& error) {
  const bool ends = EndsAll(error);
  const MutexLock lock(mutex_);
  if (!first_error_ || (ends && !stop_)) first_error_ = error;
  ++errors_;
  if (ends) stop_ = true;
}

}  // namespace
}  // namespace trees

FsStatus FileSystem::CopyTree(std::string_view from, std::string_view to) {
  return api_internal::ToFsStatus(std::make_shared<trees::LibraryCopy>(shared_, from, to)->Call());
}

}  // namespace shoal
